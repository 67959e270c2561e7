package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"
)

func (s *subscriptionCommands) rewindCommand() *cobra.Command {
	var offset string
	var all bool
	cmd := &cobra.Command{
		Use: "rewind ID [STREAM]", Short: "Move a cursor back, to deliver data again", Args: argCount(1, 2),
		SuggestFor: []string{"replay", "reset", "seek"},
		Long: "Move the cursor of a stream back, or all cursors. The next wake reports the data after the offset again, and also " +
			"the close. A wake in flight ends, so its worker cannot acknowledge it.",
		Example: "  mainstem subscription rewind answers runs/42\n  mainstem subscription rewind answers --all",
		RunE: func(cmd *cobra.Command, args []string) error {
			body, done := map[string]any{"all": true}, "rewound "+args[0]
			switch {
			case all == (len(args) == 2):
				return errors.New("use either STREAM or --all")
			case !all:
				body, done = map[string]any{"stream": args[1], "offset": offset}, fmt.Sprintf("moved the cursor of %s back", args[1])
			case offset != "-1":
				return errors.New("--all moves each cursor to the start of its stream; omit --offset")
			}
			if _, err := s.request(cmd.Context(), http.MethodPost, s.path(args[0])+"/rewind", body); err != nil {
				return err
			}
			return s.printDone(done)
		},
	}
	cmd.Flags().StringVar(&offset, "offset", "-1", "new `OFFSET` of the cursor; -1 for the start of the stream")
	cmd.Flags().BoolVar(&all, "all", false, "move the cursors of all streams to their start")
	return cmd
}

func (s *subscriptionCommands) skipCommand() *cobra.Command {
	var offset string
	cmd := &cobra.Command{
		Use: "skip ID STREAM", Short: "Move a cursor forward, past data that a worker cannot process", Args: argCount(2, 2),
		Long: "Move the cursor of a stream past the next append, with all its messages. The stream keeps the data. " +
			"A wake in flight ends, and the next one reports the stream from the new cursor.",
		Example: "  mainstem subscription skip mailer orders/42",
		RunE: func(cmd *cobra.Command, args []string) error {
			body := map[string]string{"stream": args[1], "offset": offset}
			var moved struct {
				Offset string `json:"acked_offset"`
			}
			response, err := s.request(cmd.Context(), http.MethodPost, s.path(args[0])+"/skip", body)
			if err != nil {
				return err
			}
			if err := json.Unmarshal(response, &moved); err != nil {
				return fmt.Errorf("decode the response: %w", err)
			}
			return s.printDone(fmt.Sprintf("moved the cursor of %s to %s", args[1], moved.Offset))
		},
	}
	cmd.Flags().StringVar(&offset, "offset", "", "new `OFFSET` of the cursor; now for the end of the stream")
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
