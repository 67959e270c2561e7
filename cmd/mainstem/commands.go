package main

import (
	"context"
	"runtime"

	"github.com/spf13/cobra"

	"mainstem/cmd/mainstem/cli"
	"mainstem/node/server"
	"mainstem/node/settings"
)

// run executes one command line and returns the exit code. Tests use it in place of a process.
func run(ctx context.Context, in cli.Invocation) int {
	in.Version = buildVersion()
	return cli.Run(ctx, rootCommand(in), in)
}

func rootCommand(in cli.Invocation) *cobra.Command {
	root := &cobra.Command{
		Use:   "mainstem",
		Short: "A clustered, replicated store of append-only streams",
		Long: "Mainstem is a clustered, replicated store of append-only streams. " +
			"It implements the Durable Streams protocol over HTTP.\n\n" +
			"`mainstem context --help` explains how a command selects its server and its token. " +
			"Commands use colours only on a terminal, and NO_COLOR disables them.",
		Example: "  mainstem dev                                            # in another terminal\n" +
			"  mainstem stream create chat --content-type json\n" +
			"  mainstem stream append chat '{\"text\":\"hello\"}'\n" +
			"  mainstem stream read chat",
	}
	root.AddCommand(devCommand(in), serveCommand(in), versionCommand(), docsCommand())
	root.AddCommand(cli.Commands(in)...)
	return root
}

func devCommand(in cli.Invocation) *cobra.Command {
	cmd := &cobra.Command{
		Use:     settings.Dev,
		GroupID: cli.GroupNode,
		Short:   "Start a development node",
		Long: "Start a node for development, which accepts connections from this machine only. " +
			"Without --data-dir, it deletes its data at the end.",
		Example: "  mainstem dev --data-dir ./data",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := settings.Load(settings.Dev, cmd.Flags(), in.Environ)
			if err != nil {
				return err
			}
			return runDev(cmd.Context(), cfg, in)
		},
	}
	cli.AddSettings(cmd, settings.Dev)
	return cmd
}

func serveCommand(in cli.Invocation) *cobra.Command {
	cmd := &cobra.Command{
		Use:     settings.Serve,
		GroupID: cli.GroupNode,
		Short:   "Start a standalone or clustered node",
		Long: "Start a node. Without --join, it works alone. For a new cluster, start all nodes with the same --join and " +
			"--bootstrap-expect; the nodes discover each other. A node that others can reach needs a credential, such as " +
			"DS_AUTH__API_KEY or --auth-keys, or else --allow-anonymous.",
		Example: "  mainstem serve --data-dir /var/lib/mainstem --auth-keys keys.toml\n" +
			"  mainstem serve --node-id a --data-dir /var/lib/mainstem \\\n" +
			"    --peer-addr 10.0.0.1:4438 --gossip-addr 10.0.0.1:4439 \\\n" +
			"    --join 10.0.0.1:4439,10.0.0.2:4439,10.0.0.3:4439 --bootstrap-expect 3 \\\n" +
			"    --join-token-file join-token --auth-keys keys.toml",
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := settings.Load(settings.Serve, cmd.Flags(), in.Environ)
			if err != nil {
				return err
			}
			return server.Run(cmd.Context(), server.Config{Settings: cfg, Version: buildVersion(), LogTo: in.Stderr,
				Reloads: in.Reloads})
		},
	}
	cli.AddSettings(cmd, settings.Serve)
	return cmd
}

func versionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.PrintResult(cmd, map[string]string{"version": buildVersion(), "go": runtime.Version(),
				"os": runtime.GOOS, "arch": runtime.GOARCH}, versionLine())
		},
	}
	cli.AddJSONFlag(cmd)
	return cmd
}
