package cli

import (
	"encoding/json"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"mainstem/stream/subs"
)

// patternFlags select the streams of a subscription.
type patternFlags struct{ patterns, exclude []string }

func (p *patternFlags) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&p.patterns, "pattern", nil, "stream name `PATTERN`; * matches one segment, and ** any number; can be repeated")
	cmd.Flags().StringArrayVar(&p.exclude, "exclude", nil, "leave out the streams that match this `PATTERN`; can be repeated")
}

func (s *subscriptionCommands) setPatternsCommand() *cobra.Command {
	var p patternFlags
	var from string
	var confirm confirmation
	cmd := &cobra.Command{
		Use: "set-patterns ID", Short: "Change which streams a subscription covers", Args: argCount(1, 1), SuggestFor: []string{"set-pattern"},
		Long: "Replace all patterns and exclusions of a subscription. Streams that still match keep their cursors. Streams that " +
			"no longer match lose their cursors, their backlog and their timers. In that case, the command says how much would " +
			"be lost, and asks for confirmation. A script needs --yes.\n\n" +
			"Running workers get the new streams at once, so their handler must cope with them, and their key must cover the " +
			"new patterns. Workers that pass the old patterns can still start, and do not change them back.",
		Example: "  mainstem subscription set-patterns mailer --pattern 'orders/*' --pattern 'returns/*' --from now\n" +
			"  mainstem subscription set-patterns audit --pattern 'shops/**' --exclude 'shops/test/**' --from start",
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(p.patterns) == 0:
				return errors.New("--pattern is missing; pass the whole new list")
			case from != "start" && from != "now":
				return errors.New("--from: use start to deliver the stored messages of newly matching streams, or now to ignore them")
			}
			body := map[string]any{"patterns": p.patterns, "exclude": p.exclude, "from": from}
			send := func() error {
				body["drop_cursors"] = confirm.yes
				return s.operateInSteps(cmd.Context(), args[0], "patterns", body, "changed the patterns of "+args[0])
			}
			err := send()
			loss := unconfirmedLoss(err)
			if loss == "" {
				return err
			}
			if err := confirm.require(cmd, loss, "accept this, or pass the whole list, including the patterns to keep"); err != nil {
				return err
			}
			confirm.yes = true
			return send()
		},
	}
	p.addFlags(cmd)
	confirm.addFlag(cmd)
	cmd.Flags().StringVar(&from, "from", "", "starting `POSITION` in existing streams that did not match before: start or now (required)")
	return cmd
}

// unconfirmedLoss returns what a refused change would have dropped, without the server's remedy for HTTP clients. It returns ""
// for any other result.
func unconfirmedLoss(err error) string {
	var problem struct{ Reason, Detail string }
	refused, ok := errors.AsType[*statusError](err)
	if !ok || json.Unmarshal(refused.body, &problem) != nil || problem.Reason != subs.ConfirmationRequired.String() {
		return ""
	}
	loss, _, _ := strings.Cut(problem.Detail, "; ")
	return loss
}

// subscriptionPatterns has the fields of a response that select the streams.
type subscriptionPatterns struct {
	Pattern           *string
	Patterns, Exclude []string
}

func (p subscriptionPatterns) patternText() string {
	if len(p.Patterns) == 0 {
		return orDash(p.Pattern)
	}
	text := strings.Join(p.Patterns, ", ")
	if len(p.Exclude) > 0 {
		text += " except " + strings.Join(p.Exclude, ", ")
	}
	return cellText(text)
}
