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

var contextNameForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// contextCommands are the commands that show and change the saved contexts.
type contextCommands struct{ in Invocation }

func newContextCommand(in Invocation) *cobra.Command {
	c := contextCommands{in}
	cmd := &cobra.Command{
		Use:   "context",
		Short: "Save the URLs and the token of a cluster under a name",
		Long: "Save the URLs and the token of a cluster under a name. Commands use the current context, unless " +
			"--url, --context or " + settings.URLName + " selects another server. The token of a context is not " +
			"used for other URLs.\n\n" +
			"The file mainstem/contexts.json in XDG_CONFIG_HOME or ~/.config holds the contexts. Only its owner " +
			"can read it.",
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
		Use: "delete NAME", Short: "Delete a context with its token", Args: argCount(1, 1),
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
