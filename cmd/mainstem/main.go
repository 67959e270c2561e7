package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"mainstem/cmd/mainstem/cli"
)

func main() {
	ctx, cancel := context.WithCancel(context.Background())
	// The repetition of a signal ends the process at once. The two signals count separately, because the launcher of
	// the npm package adds one of the other kind.
	for _, kind := range []os.Signal{syscall.SIGINT, syscall.SIGTERM} {
		received, reset := signal.NotifyContext(context.Background(), kind)
		context.AfterFunc(received, func() { reset(); cancel() })
	}
	os.Exit(run(ctx, cli.Invocation{Args: os.Args[1:], Environ: os.Environ(),
		Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}))
}
