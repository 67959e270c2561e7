package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

const (
	completionTimeout = time.Second
	completionsMax    = 200
)

// completeNames makes shells complete the names of streams.
func (s *streamCommands) completeNames(commands []*cobra.Command) {
	complete := func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 && cmd.Name() != "delete" { // Only delete accepts several names.
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return s.listNames(cmd.Context(), prefix), cobra.ShellCompDirectiveNoFileComp
	}
	for _, cmd := range commands {
		cmd.ValidArgsFunction = complete
		if slices.Contains([]string{"create", "list", "du", "erase-status", "blocks", "unblock"}, cmd.Name()) { // The argument is no existing name.
			cmd.ValidArgsFunction = cobra.NoFileCompletions
		}
	}
}

// listNames returns the names of streams that begin with a prefix. It returns none if the server
// cannot list them.
func (s *streamCommands) listNames(ctx context.Context, prefix string) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	c, err := s.connect(ctx)
	if err != nil {
		return nil
	}
	for info, err := range c.List(ctx, prefix, completionsMax) {
		if err != nil || len(names) == completionsMax {
			break
		}
		if !strings.Contains(prefix, "%") { // The shell offers only names that begin with the prefix.
			info.Name = displayName(info.Name)
		}
		names = append(names, info.Name)
	}
	return names
}
