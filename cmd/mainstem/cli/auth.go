package cli

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"mainstem/auth"
	"mainstem/node/settings"
	"mainstem/stream"
)

// expiryForms describes the values of --expires.
const expiryForms = "a duration such as 15m or 90d, a date such as 2031-01-31 (00:00 UTC), or a time such as 2031-01-31T12:00:00Z"

func newAuthCommand(in Invocation) *cobra.Command {
	cmd := &cobra.Command{Use: "auth", Short: "Create and check API keys and tokens"}
	cmd.AddCommand(newKeyCommand(), newJWTCommand(), newCheckCommand(in))
	return cmd
}

func newKeyCommand() *cobra.Command {
	var name, expiry string
	var scopes, streams []string
	cmd := &cobra.Command{
		Use:   "new-key",
		Short: "Create an API key",
		Long: "Create an API key for a client. The command prints the key to standard error, and the entry for the " +
			"key file to standard output. The entry contains only a hash: you cannot read the key from it again. " +
			"Start the nodes with --auth-keys FILE.",
		Example: "  mainstem auth new-key --name app --scopes read,append --streams 'chat/**' >> keys.toml",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var expires time.Time
			if cmd.Flags().Changed("expires") {
				var err error
				if expires, err = parseExpiry(expiry, time.Now()); err != nil {
					return err
				}
			}
			key, entry, err := auth.NewExpiringAPIKey(name, scopes, streams, expires)
			if err != nil {
				return err
			}
			warnOfPatterns(cmd, streams)
			if wantsJSON(cmd) {
				return printJSON(cmd.OutOrStdout(), map[string]string{"name": name, "key": key, "entry": entry})
			}
			if _, err := fmt.Fprint(cmd.OutOrStdout(), entry); err != nil {
				return err
			}
			_, err = fmt.Fprintln(cmd.ErrOrStderr(), key)
			return err
		},
	}
	cmd.Flags().Bool("json", false, "print the key and the entry as JSON to the standard output")
	cmd.Flags().StringVar(&name, "name", "", "`NAME` of the client in logs and errors")
	cmd.Flags().StringVar(&expiry, "expires", "", "`TIME` at which the key and its live reads end: "+expiryForms)
	cmd.Flags().StringSliceVar(&scopes, "scopes", nil, "permissions of the key, a `LIST` of "+auth.ScopeNames)
	cmd.Flags().StringSliceVar(&streams, "streams", []string{"**"},
		"`PATTERNS` of the streams that the key can access; * stands for one segment and ** for any number of segments; "+
			"a key with the scope admin always has all streams")
	return cmd
}

func warnOfPatterns(cmd *cobra.Command, patterns []string) {
	for _, pattern := range patterns {
		if warning := auth.PatternWarning(pattern); warning != "" {
			cmd.PrintErrln("warning:", warning)
		}
	}
}

// parseExpiry returns the time of --expires in whole seconds.
func parseExpiry(text string, now time.Time) (time.Time, error) {
	at, ok := stream.ParseTime(text)
	if !ok {
		d, err := settings.ParseDuration(text)
		if err != nil {
			return at, fmt.Errorf("--expires %.40q: use %s", text, expiryForms)
		}
		at = now.Add(d)
	}
	if at = at.UTC().Truncate(time.Second); !at.After(now) {
		return at, fmt.Errorf("--expires %.40q is not in the future; use %s", text, expiryForms)
	}
	return at, nil
}
