package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"mainstem/node/settings"
	"mainstem/stream/subs"
)

func (s *subscriptionCommands) rewindCommand() *cobra.Command {
	var offset, prefix string
	var all bool
	var confirm confirmation
	cmd := &cobra.Command{
		Use: "rewind ID [STREAM]", Short: "Move a cursor back, to deliver data again", Args: argCount(1, 2),
		SuggestFor: []string{"replay", "reset", "seek"},
		Long: "Rewind one stream's cursor, those of a folder with --prefix, or every cursor with --all. Everything after the offset " +
			"is redelivered, including the close of a closed stream. Rewinding to a time never moves a cursor forward. Leases on the " +
			"rewound streams are revoked, as is any claimed wake.",
		Example: "  mainstem subscription rewind answers runs/42 --offset index:7\n  mainstem subscription rewind answers --prefix users/42/\n" +
			"  mainstem subscription rewind answers --all --offset time:2026-12-26T10:00:00Z",
		RunE: func(cmd *cobra.Command, args []string) error {
			body, done := map[string]any{"offset": offset}, "rewound "+args[0]
			switch hasStream, hasPrefix := len(args) == 2, cmd.Flags().Changed("prefix"); {
			case hasStream && !hasPrefix && !all:
				body["stream"], done = args[1], fmt.Sprintf("moved the cursor of %s back", args[1])
			case hasStream || hasPrefix == all:
				return errors.New("use either STREAM, --prefix or --all")
			case offset != "-1" && !strings.HasPrefix(offset, "time:"):
				return errors.New("an offset belongs to one stream; for several, omit --offset or use a time such as time:2026-12-26T10:00:00Z")
			case all:
				body["all"] = true
			default:
				body["prefix"], done = prefix, fmt.Sprintf("moved the cursors in %s back", prefix)
			}
			streams := cmp.Or(strings.Join(args[1:], ""), prefix, "all its streams")
			if err := confirm.askOnTerminal(cmd, fmt.Sprintf("%s would repeat messages that it has handled in %s", args[0], streams)); err != nil {
				return err
			}
			if len(args) == 2 {
				return s.operate(cmd.Context(), args[0], "rewind", body, done)
			}
			return s.operateInSteps(cmd.Context(), args[0], "rewind", body, done)
		},
	}
	cmd.Flags().StringVar(&offset, "offset", "-1",
		"new `OFFSET` of the cursor; -1 for the start of the stream, index:N for message N, or a time such as time:2026-12-26T10:00:00Z")
	cmd.Flags().StringVar(&prefix, "prefix", "", prefixUsage)
	cmd.Flags().BoolVar(&all, "all", false, "move the cursors of all streams")
	confirm.addFlag(cmd)
	return cmd
}

const prefixUsage = "move the cursors of all streams in this `FOLDER`, which ends with a slash"

func (s *subscriptionCommands) skipCommand() *cobra.Command {
	var offset, prefix string
	var confirm confirmation
	cmd := &cobra.Command{
		Use: "skip ID [STREAM]", Short: "Move a cursor forward, past data that a worker cannot process", Args: argCount(1, 2),
		Long: "Skip a stream's next message if it has failed, is running or waits for a timer, and revoke the lease on that stream. The " +
			"message stays in the stream. For workers that use raw wakes, this skips the whole next append while a wake " +
			"is being handled or retried, and ends the wake. The command prints how many messages it skipped.\n\n" +
			"With --offset index:N, workers continue at message N, whatever the state of the earlier ones. Use this in " +
			"scripts: repeating it never drops another message.\n\n" +
			"With --prefix, it skips everything in a folder before --offset, which is now or a time.\n\n" +
			"On a terminal, the command asks for confirmation. A script needs --yes together with --prefix.",
		Example: "  mainstem subscription skip mailer orders/42\n  mainstem subscription skip mailer orders/42 --offset index:8\n" +
			"  mainstem subscription skip mailer --prefix shops/test/ --offset now",
		RunE: func(cmd *cobra.Command, args []string) error {
			const drops = "%s would drop its unhandled messages and timers in %s up to %s"
			switch hasPrefix := cmd.Flags().Changed("prefix"); {
			case hasPrefix == (len(args) == 2):
				return errors.New("use either STREAM or --prefix")
			case hasPrefix && offset == "":
				return errors.New("--prefix needs an offset; --offset now drops the whole backlog of the folder, and a time drops the older part")
			case hasPrefix:
				if err := confirm.require(cmd, fmt.Sprintf(drops, args[0], prefix, offset), "drop them"); err != nil {
					return err
				}
				body := map[string]string{"prefix": prefix, "offset": offset}
				return s.operateInSteps(cmd.Context(), args[0], "skip", body, fmt.Sprintf("moved the cursors in %s forward", prefix))
			}
			effect := fmt.Sprintf(drops, args[0], args[1], offset)
			if offset == "" {
				effect = fmt.Sprintf("%s would drop the next message of %s, or its whole append if the workers use raw wakes", args[0], args[1])
			}
			if err := confirm.askOnTerminal(cmd, effect); err != nil {
				return err
			}
			return s.skipInStream(cmd.Context(), args[0], args[1], offset)
		},
	}
	cmd.Flags().StringVar(&offset, "offset", "", "new `OFFSET` of the cursor; index:N for message N, or now for the end of the stream")
	cmd.Flags().StringVar(&prefix, "prefix", "", prefixUsage)
	confirm.addFlag(cmd)
	return cmd
}

func (s *subscriptionCommands) skipInStream(ctx context.Context, id, name, offset string) error {
	var moved struct {
		Done    bool    `json:"done"`
		Offset  string  `json:"acked_offset"`
		Skipped *uint64 `json:"skipped,omitempty"`
	}
	isIdempotent := offset != "" && offset != "now"
	response, err := s.requestWith(ctx, isIdempotent, http.MethodPost, s.path(id)+"/skip", map[string]string{"stream": name, "offset": offset})
	if err != nil {
		return explainMissingSubscription(err)
	}
	if err := json.Unmarshal(response, &moved); err != nil {
		return fmt.Errorf("decode the response: %w", err)
	}
	if moved.Skipped != nil && !s.json { // Scripts parse the standard output.
		fmt.Fprintln(s.notes, "skipped", withUnit(*moved.Skipped, "message"))
	}
	moved.Done = true
	return printLine(s.out, s.json, moved, fmt.Sprintf("moved the cursor of %s to %s", name, moved.Offset))
}

func (s *subscriptionCommands) setWebhookCommand() *cobra.Command {
	return &cobra.Command{
		Use: "set-webhook ID URL", Short: "Change the URL of a webhook", Args: argCount(2, 2), SuggestFor: []string{"update", "edit"},
		Long: "Change a subscription's webhook URL, keeping its cursors. A pending retry is sent to the new URL " +
			"immediately.",
		Example: "  mainstem subscription set-webhook answers https://example.com/hook",
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.operate(cmd.Context(), args[0], "webhook", map[string]string{"url": args[1]}, "changed the webhook of "+args[0])
		},
	}
}

func (s *subscriptionCommands) pauseCommand() *cobra.Command {
	return &cobra.Command{
		Use: "pause ID", Short: "Stop delivering messages until you resume", Args: argCount(1, 1), SuggestFor: []string{"stop", "suspend"},
		Long: "Pause a subscription, keeping its cursors. Running calls finish, and the workers then wait, even across " +
			"restarts. The command does not wait for those calls; `mainstem subscription show` lists the workers that " +
			"are still busy. TTLs and retention keep removing data during a pause.",
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.operate(cmd.Context(), args[0], "pause", nil, "paused "+args[0])
		},
	}
}

func (s *subscriptionCommands) resumeCommand() *cobra.Command {
	return &cobra.Command{
		Use: "resume ID", Short: "Resume a paused subscription", Args: argCount(1, 1), SuggestFor: []string{"start", "unpause"},
		Long: "Resume a paused subscription. Its workers continue where they left off.",
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.operate(cmd.Context(), args[0], "resume", nil, "resumed "+args[0])
		},
	}
}

func (s *subscriptionCommands) setLeaseCommand() *cobra.Command {
	return &cobra.Command{
		Use: "set-lease ID DURATION", Short: "Change a subscription's lease period", Args: argCount(2, 2), SuggestFor: []string{"lease"},
		Long: "Set a subscription's lease period, from 1s to 10m. A shorter lease hands over a dead worker's streams " +
			"sooner, and a longer one tolerates longer stalls. Existing leases keep at least their old deadline. " +
			"Cursors are kept, and workers need no restart.",
		Example: "  mainstem subscription set-lease mailer 2m",
		RunE: func(cmd *cobra.Command, args []string) error {
			lease, err := settings.ParseDuration(args[1])
			if err != nil || lease < subs.LeaseTTLMin || lease > subs.LeaseTTLMax {
				return fmt.Errorf("%q is not a lease period; use a duration from 1s to 10m", args[1])
			}
			return s.operate(cmd.Context(), args[0], "lease", map[string]int64{"lease_ttl_ms": lease.Milliseconds()},
				fmt.Sprintf("changed the lease of %s to %s", args[0], lease))
		},
	}
}

// operate posts an action whose response has no result to print.
func (s *subscriptionCommands) operate(ctx context.Context, id, action string, body any, done string) error {
	if _, err := s.request(ctx, http.MethodPost, s.path(id)+"/"+action, body); err != nil {
		return explainMissingSubscription(err)
	}
	return s.printDone(done)
}
