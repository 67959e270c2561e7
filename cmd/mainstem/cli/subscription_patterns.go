package cli

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"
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
	cmd := &cobra.Command{
		Use: "set-patterns ID", Short: "Change which streams a subscription covers", Args: argCount(1, 1), SuggestFor: []string{"set-pattern"},
		Long: "Replace all patterns and exclusions of a subscription. Streams that still match keep their cursors. Streams that " +
			"no longer match lose their cursors, and their backlog is not delivered.\n\n" +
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
			return s.operate(cmd.Context(), args[0], "patterns", body, "changed the patterns of "+args[0])
		},
	}
	p.addFlags(cmd)
	cmd.Flags().StringVar(&from, "from", "", "starting `POSITION` in existing streams that did not match before: start or now (required)")
	return cmd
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
