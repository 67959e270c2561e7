package cli

import (
	"errors"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"mainstem/internal/bytesize"
	"mainstem/node/settings"
)

// unitValue converts a text with a unit before it passes the text to the value of a flag.
type unitValue struct {
	pflag.Value
	convert func(string) (string, error)
}

func (v unitValue) Set(text string) error {
	text, err := v.convert(text)
	if err != nil {
		return err
	}
	return v.Value.Set(text)
}

// acceptDays makes a flag accept the same durations as a setting, and a number of seconds. It does not change
// flags of other types.
func acceptDays(f *pflag.Flag) {
	if f.Value.Type() != "duration" || settings.Section(f) != "" {
		return
	}
	if f.DefValue == "0s" {
		f.DefValue = "0" // The help omits this default.
	}
	f.Value = unitValue{f.Value, func(text string) (string, error) {
		if text != "" && strings.Trim(text, "0123456789.") == "" {
			text += "s"
		}
		d, err := settings.ParseDuration(text)
		return d.String(), err
	}}
}

// acceptSizes makes a flag for a number of bytes accept the same units as a setting.
func acceptSizes(f *pflag.Flag) {
	f.Value = unitValue{f.Value, func(text string) (string, error) {
		n, err := bytesize.Parse(text)
		return strconv.FormatInt(n, 10), err
	}}
}

// joinBooleans joins the flag of a boolean setting with the value that follows it, which is the form in the
// help. Package pflag accepts such a value only after "=". It also replaces words such as yes after "=".
func joinBooleans(root *cobra.Command, args []string) []string {
	joined := []string{}         // For nil, cobra reads the arguments of the process.
	cmd, _, _ := root.Find(args) // The execution reports the error.
	for i := 0; i < len(args); i++ {
		arg := args[i]
		if arg == "--" {
			return append(joined, args[i:]...)
		}
		if flag, word, _ := strings.Cut(arg, "="); strings.HasPrefix(flag, "--") && settings.BooleanWord(word) != "" {
			if f := cmd.Flag(flag[2:]); f != nil && f.Value.Type() == "bool" {
				arg = flag + "=" + settings.BooleanWord(word)
			}
		}
		if name, ok := strings.CutPrefix(arg, "--"); ok && i+1 < len(args) && settings.BooleanWord(args[i+1]) != "" {
			if f := cmd.Flags().Lookup(name); f != nil && settings.Section(f) != "" && f.NoOptDefVal != "" {
				i++
				arg += "=" + args[i]
			}
		}
		joined = append(joined, arg)
	}
	return joined
}

// pathWord matches the words with which the help describes a path.
var pathWord = regexp.MustCompile(`\b(FILE|DIRECTORY|LOCATION)\b`)

// acceptHome makes cmd and the commands below it replace ~ in the paths of their flags and arguments. A shell does
// not replace it in --flag=~/path or in quotes. Package settings does the same for settings.
func acceptHome(cmd *cobra.Command, environ []string) {
	for _, sub := range cmd.Commands() {
		acceptHome(sub, environ)
	}
	run := cmd.RunE
	if run == nil {
		return
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		expand := func(paths []string) []string {
			for i := 0; i < len(paths) && err == nil; i++ {
				paths[i], err = settings.ExpandHome(paths[i], environ)
			}
			return paths
		}
		if pathWord.MatchString(cmd.Use) {
			expand(args)
		}
		var setErr error
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if word, _ := pflag.UnquoteUsage(f); !pathWord.MatchString(word) {
				return
			}
			if list, ok := f.Value.(pflag.SliceValue); ok {
				setErr = errors.Join(setErr, list.Replace(expand(list.GetSlice())))
			} else {
				setErr = errors.Join(setErr, f.Value.Set(expand([]string{f.Value.String()})[0]))
			}
		})
		if err := errors.Join(err, setErr); err != nil {
			return err
		}
		return run(cmd, args)
	}
}
