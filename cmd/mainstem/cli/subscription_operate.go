package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/cobra"
)

func (s *subscriptionCommands) rewindCommand() *cobra.Command {
	var offset string
	var all bool
	cmd := &cobra.Command{
		Use: "rewind ID [STREAM]", Short: "Move a cursor back, to deliver data again", Args: argCount(1, 2),
		SuggestFor: []string{"replay", "reset", "seek"},
		Long: "Move the cursor of a stream back, or all cursors. Workers get the data after the offset again, and also the close. " +
			"A rewind to a time leaves a cursor that is already earlier. Workers lose their leases on the rewound streams, and a " +
			"claimed wake ends.",
		Example: "  mainstem subscription rewind answers runs/42\n  mainstem subscription rewind answers --all\n" +
			"  mainstem subscription rewind answers --all --offset time:2026-12-26T10:00:00Z",
		RunE: func(cmd *cobra.Command, args []string) error {
			body, done := map[string]any{"all": true}, "rewound "+args[0]
			switch {
			case all == (len(args) == 2):
				return errors.New("use either STREAM or --all")
			case !all:
				body, done = map[string]any{"stream": args[1], "offset": offset}, fmt.Sprintf("moved the cursor of %s back", args[1])
			case strings.HasPrefix(offset, "time:"):
				body["offset"] = offset
			case offset != "-1":
				return errors.New("an offset belongs to one stream; with --all, omit --offset or use a time such as time:2026-12-26T10:00:00Z")
			}
			if _, err := s.request(cmd.Context(), http.MethodPost, s.path(args[0])+"/rewind", body); err != nil {
				return err
			}
			return s.printDone(done)
		},
	}
	cmd.Flags().StringVar(&offset, "offset", "-1",
		"new `OFFSET` of the cursor; -1 for the start of the stream, or a time such as time:2026-12-26T10:00:00Z")
	cmd.Flags().BoolVar(&all, "all", false, "move the cursors of all streams")
	return cmd
}

func (s *subscriptionCommands) skipCommand() *cobra.Command {
	var offset string
	cmd := &cobra.Command{
		Use: "skip ID STREAM", Short: "Move a cursor forward, past data that a worker cannot process", Args: argCount(2, 2),
		Long: "Skip the next message of a stream, and revoke the lease on this stream. The stream keeps the data. If the workers use " +
			"raw wakes, the command skips the next append with all its messages, and ends the wake. It prints how many messages it " +
			"has skipped.\n\nWith --offset index:N, the workers continue at message N. A second run then skips nothing more.",
		Example: "  mainstem subscription skip mailer orders/42\n  mainstem subscription skip mailer orders/42 --offset index:8",
		RunE: func(cmd *cobra.Command, args []string) error {
			body := map[string]string{"stream": args[1], "offset": offset}
			var moved struct {
				Done    bool    `json:"done"`
				Offset  string  `json:"acked_offset"`
				Skipped *uint64 `json:"skipped,omitempty"`
			}
			response, err := s.request(cmd.Context(), http.MethodPost, s.path(args[0])+"/skip", body)
			if err != nil {
				return err
			}
			if err := json.Unmarshal(response, &moved); err != nil {
				return fmt.Errorf("decode the response: %w", err)
			}
			text := fmt.Sprintf("moved the cursor of %s to %s", args[1], moved.Offset)
			if moved.Skipped != nil && !s.json { // Scripts parse the standard output.
				fmt.Fprintln(s.notes, "skipped", withUnit(*moved.Skipped, "message"))
			}
			moved.Done = true
			return printLine(s.out, s.json, moved, text)
		},
	}
	cmd.Flags().StringVar(&offset, "offset", "", "new `OFFSET` of the cursor; index:N for message N, or now for the end of the stream")
	return cmd
}

func (s *subscriptionCommands) setWebhookCommand() *cobra.Command {
	return &cobra.Command{
		Use: "set-webhook ID URL", Short: "Change the URL of a webhook", Args: argCount(2, 2), SuggestFor: []string{"update", "edit"},
		Long:    "Change the URL of a webhook. The cursors stay. A wake that waits for a retry goes to the new URL at once.",
		Example: "  mainstem subscription set-webhook answers https://example.com/hook",
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := s.request(cmd.Context(), http.MethodPost, s.path(args[0])+"/webhook", map[string]string{"url": args[1]}); err != nil {
				return err
			}
			return s.printDone("changed the webhook of " + args[0])
		},
	}
}
