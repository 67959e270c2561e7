package settings

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"mainstem/internal/phase"
)

const sectionAnnotation = "section"

// textFlag implements pflag.Value. It stores the text, which Load parses, so that Load can report
// the problems of all flags, variables and files together.
type textFlag struct {
	value   value
	text    string // the default until changed
	changed bool
}

func (f *textFlag) String() string { return f.text }
func (f *textFlag) Type() string   { return f.value.kind }

// Set replaces the text. For a list, it adds to the elements of earlier flags.
func (f *textFlag) Set(text string) error {
	if f.value.list && f.changed {
		text = f.text + "," + text
	}
	f.text, f.changed = text, true
	return nil
}

// AddFlags adds the flags of the settings of a command, Dev or Serve, to cmd.
func AddFlags(cmd *cobra.Command, command string) {
	flags := cmd.Flags()
	flags.SortFlags = false
	flags.String(configFlag, "", "TOML file with settings. It overrides the files in ./config.")
	flags.String(profileFlag, "", "Built-in profile ("+strings.Join(profileNames(), ", ")+
		"), or the name of a file in ./config. ("+profileVariable+")")
	setSection(flags.Lookup(configFlag), "files")
	setSection(flags.Lookup(profileFlag), "files")
	completeFlag(cmd, configFlag, cobra.FixedCompletions([]string{"toml"}, cobra.ShellCompDirectiveFilterFileExt))
	completeFlag(cmd, profileFlag, cobra.FixedCompletions(profileNames(), cobra.ShellCompDirectiveNoFileComp))
	for _, s := range table(new(Config)) {
		if s.flag == "" || !s.appliesTo(command) {
			continue
		}
		usage := strings.ReplaceAll(s.usage, "`", "'") // pflag uses a word in back quotes as the type of the flag
		flags.Var(&textFlag{value: s.value, text: s.defaultFor(command)}, s.flag, usage+" ("+s.env()+")")
		section, _, _ := strings.Cut(s.key, ".")
		setSection(flags.Lookup(s.flag), section)
		if s.value.boolean {
			flags.Lookup(s.flag).NoOptDefVal = "true"
		}
		if complete := s.completion(); complete != nil {
			completeFlag(cmd, s.flag, complete)
		}
	}
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return phase.Load.In(ExplainFlag(cmd, err)) })
}

// Section returns the section of the setting of a flag, such as "storage". It returns "" for other flags.
func Section(f *pflag.Flag) string { return strings.Join(f.Annotations[sectionAnnotation], "") }

func setSection(f *pflag.Flag, section string) {
	f.Annotations = map[string][]string{sectionAnnotation: {section}}
}

// ExplainFlag adds advice to the error for an unknown flag, and returns other errors unchanged.
func ExplainFlag(cmd *cobra.Command, err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return err
	}
	name := unknown.GetSpecifiedName()
	if name == "port" && cmd.Flags().Lookup("addr") != nil {
		return fmt.Errorf("%w; use --addr HOST:PORT", err)
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, "--"+f.Name)
		}
	})
	if similar := mostSimilar("--"+name, names); similar != "" {
		return fmt.Errorf("%w; did you mean %s?", err, similar)
	}
	help := "--help"
	if cmd.Flags().Lookup("help-all") != nil {
		help = "--help-all"
	}
	return fmt.Errorf("%w; %s %s lists all flags", err, cmd.CommandPath(), help)
}

// changedFlags returns the layer of the flags on the command line.
func changedFlags(rows []setting, flags *pflag.FlagSet) layer {
	l := layer{texts: map[string]string{}, name: func(s setting) string { return "--" + s.flag }}
	for _, s := range rows {
		if s.flag == "" {
			continue
		}
		if f := flags.Lookup(s.flag); f != nil && f.Changed {
			l.texts[s.key] = f.Value.String()
		}
	}
	return l
}
