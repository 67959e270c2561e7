package cli

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"mainstem/node/settings"
)

const contextHelp = "Save the URLs and the token of a cluster under a name. Other users can see flags in the list of " +
	"processes, so prefer a context or a variable for tokens.\n\n" +
	"A command takes its URLs and its token from the first source that has them:\n\n" +
	"    1. --url and --token\n" +
	"    2. the context that --context names\n" +
	"    3. STREAM_URL and STREAM_AUTH for streams, and DS_CLUSTER__ADMIN_TOKEN for\n" +
	"       administration\n" +
	"    4. DS_URL and DS_TOKEN\n" +
	"    5. the context that DS_CONTEXT names, or else the current context\n\n" +
	"The token of a context goes only to the URLs of this context. A token that variables contain together with a URL " +
	"goes only to this URL and to --url. If administration needs another port or token, save a second context. A token " +
	"can also be a complete value of the header Authorization.\n\n" +
	"URLS are up to 64 nodes of one cluster. HOST:PORT is short for http://HOST:PORT. If a URL has no path, the " +
	"streams are below /v1/stream. A command uses the first node that responds, and continues with the next one if " +
	"this node fails or hangs for about 5 s. The commands health, doctor, debug and bench use all nodes.\n\n" +
	"The file mainstem/contexts.json in XDG_CONFIG_HOME or ~/.config holds the contexts. Their tokens are not " +
	"encrypted, so the file must have the mode 0600."

var contextNameForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// contextCommands are the commands that show and change the saved contexts.
type contextCommands struct{ in Invocation }

func newContextCommand(in Invocation) *cobra.Command {
	c := contextCommands{in}
	cmd := &cobra.Command{
		Use:   "context",
		Short: "Save a cluster's URLs and token as a named context",
		Long:  contextHelp,
		Example: "  mainstem context set prod --url https://a.example:4437,https://b.example:4437 \\\n" +
			"    --token - < key\n" +
			"  mainstem stream list --context prod\n" +
			"  mainstem context use prod",
	}
	list := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the contexts without their tokens", Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return c.list(wantsJSON(cmd)) },
	}
	AddJSONFlag(list)
	cmd.AddCommand(c.setCommand(), c.useCommand(), c.deleteCommand(), list)
	return cmd
}

func (c contextCommands) setCommand() *cobra.Command {
	var s server
	cmd := &cobra.Command{
		Use:   "set NAME --url URLS",
		Short: "Save a context",
		Long: "Save a context. If the name exists, --url replaces both the URLs and the token, " +
			"and --token alone replaces the token.",
		SuggestFor: []string{"add", "create", "save"},
		Args:       argCount(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if s.Token == "-" {
				in := interruptible(cmd.Context(), c.in.Stdin)
				defer in.Close()
				token, err := io.ReadAll(io.LimitReader(in, 8*tokenBytesMax))
				if err != nil {
					return fmt.Errorf("read the token: %w", err)
				}
				if s.Token = tidyToken(string(token)); s.Token == "" {
					return errors.New("the standard input contains no token; omit --token if the server needs none")
				}
			}
			return c.set(args[0], s)
		},
	}
	cmd.Flags().StringSliceVar(&s.URLs, "url", nil, "`URLS` of one or more nodes, separated by commas")
	cmd.Flags().StringVar(&s.Token, "token", "", "API key, JWT or admin `TOKEN`; - reads it from the standard input")
	return cmd
}

func (c contextCommands) set(name string, s server) error {
	if !contextNameForm.MatchString(name) {
		return fmt.Errorf("%.80q is not a valid name; use up to 64 letters, digits, dots, dashes and underscores", name)
	}
	done := fmt.Sprintf("saved %s; select it with --context %[1]s, or with `mainstem context use %[1]s`", name)
	var old server
	err := c.change(done, func(f *contextFile) (err error) {
		if f.Contexts == nil {
			f.Contexts = map[string]server{}
		}
		if old = f.Contexts[name]; s.URLs == nil && s.Token != "" {
			s.URLs = old.URLs
		}
		f.Contexts[name], err = s.normalized("--url")
		return err
	})
	if err == nil && old.Token != "" && s.Token == "" {
		fmt.Fprintf(c.in.Stderr, "removed the token of %s; add one with `mainstem context set %[1]s --token -`\n", name)
	}
	return err
}

func (c contextCommands) useCommand() *cobra.Command {
	var none bool
	cmd := &cobra.Command{
		Use: "use NAME", Short: "Select the current context", Args: argCount(0, 1), ValidArgsFunction: c.complete,
		RunE: func(_ *cobra.Command, args []string) error {
			if none == (len(args) == 1) {
				return errors.New("use either the name of a context or --none")
			}
			if none {
				return c.change("there is no current context", func(f *contextFile) error {
					f.Current = ""
					return nil
				})
			}
			return c.use(args[0])
		},
	}
	cmd.Flags().BoolVar(&none, "none", false, "select no context, so that commands use "+defaultNodeURL)
	return cmd
}

func (c contextCommands) use(name string) error {
	done := "the current context is " + name
	for _, variable := range []string{settings.URLName, streamURLVariable, settings.ContextName} {
		if settings.Variable(c.in.Environ, variable) != "" {
			done += fmt.Sprintf("\nwarning: %s overrides the current context; run `unset %[1]s`", variable)
		}
	}
	return c.change(done, func(f *contextFile) error {
		f.Current = name
		return f.require(name)
	})
}

func (c contextCommands) deleteCommand() *cobra.Command {
	return &cobra.Command{
		Use: "delete NAME", Short: "Delete a context and its token", Args: argCount(1, 1),
		SuggestFor: []string{"rm", "remove"}, ValidArgsFunction: c.complete,
		RunE: func(_ *cobra.Command, args []string) error {
			return c.change("deleted "+args[0], func(f *contextFile) error {
				if err := f.require(args[0]); err != nil {
					return err
				}
				if delete(f.Contexts, args[0]); f.Current == args[0] {
					f.Current = ""
				}
				return nil
			})
		},
	}
}

// change calls edit with the contexts. If edit succeeds, change saves them and prints done.
func (c contextCommands) change(done string, edit func(*contextFile) error) error {
	lock, err := lockContexts(c.in.Environ)
	if err != nil {
		return err
	}
	defer lock.Close()
	f, err := loadContexts(c.in.Environ)
	if err != nil {
		return err
	}
	if err := edit(f); err != nil {
		return err
	}
	if err := f.save(); err != nil {
		return err
	}
	_, err = fmt.Fprintln(c.in.Stdout, done)
	return err
}

func (c contextCommands) list(asJSON bool) error {
	f, err := loadContexts(c.in.Environ)
	if err != nil {
		return err
	}
	if asJSON {
		contexts := []any{}
		for _, name := range slices.Sorted(maps.Keys(f.Contexts)) {
			s := f.Contexts[name]
			contexts = append(contexts, map[string]any{"name": name, "current": name == f.currentName(c.in.Environ),
				"has_token": s.Token != "", "urls": mapURLs(s.URLs, withoutPassword)})
		}
		return printJSON(c.in.Stdout, map[string]any{"contexts": contexts})
	}
	w := newTable(withColours(c.in.Stdout, c.in.Environ, tableHeader()))
	fmt.Fprintln(w, "NAME\tCURRENT\tTOKEN\tURLS")
	for _, name := range slices.Sorted(maps.Keys(f.Contexts)) {
		s := f.Contexts[name]
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", name, yesNo(name == f.currentName(c.in.Environ)), yesNo(s.Token != ""),
			strings.Join(mapURLs(s.URLs, withoutPassword), ","))
	}
	return w.Flush()
}

func withoutPassword(address string) string {
	u, err := url.Parse(withScheme(address))
	if err != nil {
		return "(invalid)"
	}
	return settings.HideCredentials(u.String())
}

func (c contextCommands) complete(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	f, err := loadContexts(c.in.Environ)
	if err != nil || len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return slices.Sorted(maps.Keys(f.Contexts)), cobra.ShellCompDirectiveNoFileComp
}
