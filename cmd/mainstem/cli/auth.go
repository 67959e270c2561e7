package cli

import (
	"errors"
	"fmt"
	"strings"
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

// keyCommand holds the flags of `mainstem auth new-key`.
type keyCommand struct {
	name, expiry, bytesPerSecond string
	scopes, streams, grants      []string
	requestsPerSecond            int
}

func newKeyCommand() *cobra.Command {
	var k keyCommand
	cmd := &cobra.Command{
		Use:   "new-key",
		Short: "Create an API key",
		Long: "Create an API key for a client. The command prints the key to standard error, and the entry for the " +
			"key file to standard output. The entry contains only a hash: you cannot read the key from it again. " +
			"Start the nodes with --auth-keys FILE.",
		Example: "  mainstem auth new-key --name app --scopes read,append --streams 'chat/**' >> keys.toml\n" +
			"  mainstem auth new-key --name device-17 --requests-per-second 10 \\\n" +
			"    --grant append-only=devices/17/readings \\\n" +
			"    --grant read=devices/17/commands >> keys.toml",
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return k.run(cmd) },
	}
	f := cmd.Flags()
	f.Bool("json", false, "print the key and the entry as JSON to the standard output")
	f.StringVar(&k.name, "name", "", "`NAME` of the client in logs and errors")
	f.StringVar(&k.expiry, "expires", "", "`TIME` at which the key and its live reads end: "+expiryForms)
	f.StringSliceVar(&k.scopes, "scopes", nil, "permissions of the key, a `LIST` of "+auth.ScopeNames)
	f.StringSliceVar(&k.streams, "streams", []string{"**"},
		"`PATTERNS` of the streams that the key can access; * stands for one segment and ** for any number of segments; "+
			"a key with the scope admin always has all streams")
	f.StringArrayVar(&k.grants, "grant", nil,
		"scopes for some streams only, as `SCOPES=PATTERNS` with commas in both lists; repeat this flag in place of --scopes and --streams")
	f.IntVar(&k.requestsPerSecond, "requests-per-second", 0,
		"`NUMBER` of requests per second that the key can send to each node, in place of limits.max_client_requests")
	f.StringVar(&k.bytesPerSecond, "bytes-per-second", "",
		"`SIZE` that the key can transfer per second at each node, such as 64KiB, in place of limits.max_client_bytes")
	return cmd
}

func (k *keyCommand) run(cmd *cobra.Command) error {
	spec, err := k.spec(cmd.Flags().Changed)
	if err != nil {
		return err
	}
	key, entry, err := spec.Generate()
	if err != nil {
		return err
	}
	for _, g := range spec.Grants {
		warnOfPatterns(cmd, g.Streams)
	}
	if wantsJSON(cmd) {
		return printJSON(cmd.OutOrStdout(), map[string]string{"name": k.name, "key": key, "entry": entry})
	}
	if _, err := fmt.Fprint(cmd.OutOrStdout(), entry); err != nil {
		return err
	}
	_, err = fmt.Fprintln(cmd.ErrOrStderr(), key)
	return err
}

func (k *keyCommand) spec(isSet func(flag string) bool) (spec auth.KeySpec, err error) {
	spec.Name = k.name
	switch {
	case len(k.grants) == 0:
		spec.Grants = []auth.KeyGrant{{Scopes: k.scopes, Streams: k.streams}}
	case isSet("scopes") || isSet("streams"): // The default of --streams would silently cover all streams.
		return spec, errors.New("--grant replaces --scopes and --streams; write them as another --grant SCOPES=PATTERNS")
	}
	for _, text := range k.grants {
		scopes, patterns, _ := strings.Cut(text, "=")
		if scopes == "" || patterns == "" {
			return spec, fmt.Errorf("--grant %.80q: use SCOPES=PATTERNS, as in read,append=chat/**", text)
		}
		spec.Grants = append(spec.Grants, auth.KeyGrant{Scopes: strings.Split(scopes, ","), Streams: strings.Split(patterns, ",")})
	}
	if isSet("expires") {
		if spec.Expires, err = parseExpiry(k.expiry, time.Now()); err != nil {
			return spec, err
		}
	}
	var requests *int
	var bytes *string
	if isSet("requests-per-second") {
		requests = &k.requestsPerSecond
	}
	if isSet("bytes-per-second") {
		bytes = &k.bytesPerSecond
	}
	spec.Rates, err = auth.ParseRates(requests, bytes)
	return spec, err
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
