package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"mainstem/cmd/mainstem/cli"
	"mainstem/internal/logqueue"
	"mainstem/node/settings"
)

func main() {
	ctx, cancel := context.WithCancel(context.Background())
	// The repetition of a signal ends the process at once. The two signals count separately, because the launcher of
	// the npm package adds one of the other kind.
	for _, kind := range []os.Signal{syscall.SIGINT, syscall.SIGTERM} {
		received, reset := signal.NotifyContext(context.Background(), kind)
		context.AfterFunc(received, func() { reset(); cancel() })
	}
	in := cli.Invocation{Args: os.Args[1:], Environ: os.Environ(), Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	if name := commandName(in); name != "" {
		os.Exit(runNode(ctx, name, in))
	}
	cancelAtHangup(cancel)
	os.Exit(run(ctx, in))
}

// cancelAtHangup treats the end of the terminal like Ctrl-C, so that a command can clean up. The shell and the kernel can
// each send SIGHUP, so a repetition does not end the process. Nor does a write to an output that has ended with the terminal.
func cancelAtHangup(cancel context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) { // by nohup
		return
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	go func() {
		<-hangups
		signal.Ignore(syscall.SIGPIPE)
		cancel()
	}()
}

// commandName returns the name of the command if it starts a node, and otherwise "".
func commandName(in cli.Invocation) string {
	root := &cobra.Command{}
	root.AddCommand(devCommand(in), serveCommand(in))
	cmd, _, _ := root.Find(in.Args) // The execution reports the error.
	return cmd.Name()
}

// runNode runs a command that starts a node. Unlike the other commands, a node outlives the readers of its outputs, never
// waits for them, and does not end at SIGHUP.
func runNode(ctx context.Context, command string, in cli.Invocation) int {
	signal.Ignore(syscall.SIGPIPE)
	stderr := logqueue.New(in.Stderr)
	defer stderr.Flush()
	in.Stderr = stderr
	log.SetOutput(stderr) // Some libraries use the default logger.

	// A terminal that closes sends SIGHUP. A node for development must not stay behind with its ports and its directory.
	if command == settings.Dev && hasTerminal() && !signal.Ignored(syscall.SIGHUP) {
		ctx, release := signal.NotifyContext(ctx, syscall.SIGHUP)
		defer release()
		return run(ctx, in)
	}
	reloads := make(chan os.Signal, 1)
	signal.Notify(reloads, syscall.SIGHUP)
	in.Reloads = reloads
	return run(ctx, in)
}

func hasTerminal() bool {
	tty, err := os.Open("/dev/tty")
	if err == nil {
		_ = tty.Close() // It was not used.
	}
	return err == nil
}
