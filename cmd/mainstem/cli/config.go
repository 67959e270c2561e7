package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"mainstem/internal/phase"
	nodeserver "mainstem/node/server"
	"mainstem/node/settings"
)

func newConfigCommand(in Invocation) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Validate and print a node's configuration",
		Long: "Check and show the settings of a node without starting it. The commands read the same flags, " +
			"environment variables and files as `mainstem serve`.",
	}
	cmd.AddCommand(configCheckCommand(in), configShowCommand(in))
	return cmd
}

func configCheckCommand(in Invocation) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Validate the configuration",
		Long: "Check the settings, and print all their errors. If they are valid, load the keys, tokens and certificates " +
			"that they name. Run the command as the user of the node. It opens no port and does not check the data, so " +
			"any --data-dir completes the settings of `mainstem dev`. The exit code is 0 if there are no errors, and 1 otherwise.",
		Example: "  mainstem config check --config /etc/mainstem.toml",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			config, err := settings.Load(settings.Serve, cmd.Flags(), in.Environ)
			if err == nil {
				printNotes(cmd, config)
				err = nodeserver.Check(nodeserver.Config{Settings: config, Version: in.Version, LogTo: in.Stderr})
			}
			if err != nil && !wantsJSON(cmd) {
				return err
			}
			problems := []string{}
			if err != nil {
				var report strings.Builder
				phase.Report(&report, err)
				problems = strings.Split(strings.TrimSpace(settings.HideCredentials(report.String())), "\n")
			}
			return errors.Join(err, PrintResult(cmd, map[string]any{"ok": err == nil, "profile": config.Profile,
				"errors": problems, "notes": append([]string{}, config.Notes...)}, "ok (profile "+config.Profile+")"))
		},
	}
	AddJSONFlag(cmd)
	AddSettings(cmd, settings.Serve)
	return cmd
}

func configShowCommand(in Invocation) *cobra.Command {
	var sources, asJSON bool
	cmd := &cobra.Command{
		Use:     "show",
		Short:   "Print the configuration as TOML",
		Long:    "Print the settings of a node as a TOML file. Secrets are hidden.",
		Example: "  mainstem config show --sources",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			config, err := settings.Load(settings.Serve, cmd.Flags(), in.Environ)
			if err != nil {
				return err
			}
			printNotes(cmd, config)
			if asJSON {
				return config.WriteJSON(cmd.OutOrStdout())
			}
			return config.WriteTOML(cmd.OutOrStdout(), sources)
		},
	}
	cmd.Flags().BoolVar(&sources, "sources", false,
		"add the source of each value: a file, a variable, a flag, or the default")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON with the sources")
	AddSettings(cmd, settings.Serve)
	return cmd
}

func printNotes(cmd *cobra.Command, config settings.Loaded) {
	for _, note := range config.Notes {
		fmt.Fprintln(cmd.ErrOrStderr(), "note:", note)
	}
}
