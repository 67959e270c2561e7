package settings

import (
	"strings"

	"github.com/spf13/cobra"
)

// completeFlag adds shell completion to a flag of cmd. The flag must exist.
func completeFlag(cmd *cobra.Command, flag string, complete cobra.CompletionFunc) {
	if err := cmd.RegisterFlagCompletionFunc(flag, complete); err != nil {
		panic(err)
	}
}

// completion returns the shell completion for the flag of the setting. It returns nil for a file,
// which shells complete by default.
func (s setting) completion() cobra.CompletionFunc {
	switch {
	case s.key == dataDirKey:
		return cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs)
	case s.isPath():
		return nil
	}
	var words []string
	if kind := strings.TrimSuffix(s.value.kind, ",…"); strings.Contains(kind, "|") {
		words = strings.Split(kind, "|")
	}
	return cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)
}
