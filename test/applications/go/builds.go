package main

import (
	"context"
	"errors"
	"io"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"mainstem/client"
	"mainstem/test/applications/scenario"
)

const machineLog = "teams/ops/machines"

// build logs the numbers of 5,000 steps, and then calls finish.
func build(ctx context.Context, c *client.Client, name string, finish func(context.Context) error) error {
	w, err := c.NewWriter(ctx, "teams/red/builds/"+name, client.WriterOptions{Will: "broken"})
	if err != nil {
		return err
	}
	defer w.Fail() //nolint:errcheck // The build has an error already, or has passed.
	for step := range 5000 {
		if err := w.Write(step); err != nil {
			return err
		}
	}
	if _, err := w.Flush(); err != nil {
		return err
	}
	if err := finish(w.Context()); err != nil {
		return err
	}
	return w.CloseWithLabels(client.LabelsOf(map[string]string{"state": "passed"}))
}

// logFrom returns the lines of a log from one number on.
func logFrom(ctx context.Context, c *client.Client, name string, line uint64) (lines []any) {
	for message, err := range client.Messages[any](c.Follow(ctx, "teams/red/builds/"+name, client.AtIndex(line))) {
		lines = append(lines, scenario.Value(message, err))
	}
	return lines
}

// startMachine pipes output into the shared log, and returns when its first line is stored. The pipe stays open.
func startMachine(output string) (*exec.Cmd, io.WriteCloser) {
	cmd := exec.Command("mainstem", "stream", "append", machineLog, "--lines")
	pipe := scenario.Value(cmd.StdinPipe())
	scenario.Must(cmd.Start())
	first, rest, _ := strings.Cut(output, "\n")
	scenario.Value(io.WriteString(pipe, first+"\n"))
	for !strings.Contains(readMachineLog(), first) {
		time.Sleep(50 * time.Millisecond)
	}
	scenario.Value(io.WriteString(pipe, rest))
	return cmd, pipe
}

func readMachineLog() string {
	return string(scenario.Value(exec.Command("mainstem", "stream", "read", machineLog).Output()))
}

func checkMachineLog() {
	scenario.Must(exec.Command("mainstem", "stream", "create", machineLog, "--content-type", "text/plain").Run())
	a, pipe := startMachine("a starts\na pulls 10%\r")
	b, _ := startMachine("b starts\nb is half")
	scenario.Value(io.WriteString(pipe, "a pulls 100%\n"))
	scenario.Must(errors.Join(pipe.Close(), a.Wait()))
	before := readMachineLog()
	scenario.Check("two pipes keep their lines whole", before, "a starts\nb starts\na pulls 10%\ra pulls 100%\n")

	scenario.Must(b.Process.Signal(syscall.SIGTERM))
	_ = b.Wait() // An interrupted command exits with 1.
	b, pipe = startMachine("b restarts\n")
	scenario.Must(errors.Join(pipe.Close(), b.Wait()))
	scenario.Check("a restart leaves no half line", readMachineLog(), before+"b restarts\n")
}

// checkBuilds stores the logs of builds. A user can cancel a build, and a team can delete its account. The build
// machines pipe their own output into one shared log.
func checkBuilds(c *client.Client) {
	ctx := context.Background()

	pass := func(context.Context) error { return nil }
	scenario.Must(build(ctx, c, "good", pass))
	scenario.Check("a log has each step once", logFrom(ctx, c, "good", 4998), []any{4998, 4999})
	_ = build(ctx, c, "bad", func(context.Context) error { return errors.New("a test fails") })
	scenario.Check("a failed build ends with its will", logFrom(ctx, c, "bad", 4999), []any{4999, "broken"})
	err := build(ctx, c, "slow", func(running context.Context) error {
		scenario.Value(c.Append(ctx, "teams/red/builds/slow", nil, client.AppendOptions{Close: true}))
		<-running.Done()
		return context.Cause(running)
	})
	scenario.Check("a close cancels a build", errors.Is(err, client.ErrClosed), true)

	var passed []string
	for info, err := range c.ListLabeled(ctx, "teams/red/", 100, "state=passed") {
		passed = append(passed, scenario.Value(info, err).Name)
	}
	scenario.Check("a label selects builds", passed, []string{"teams/red/builds/good"})

	var deleted uint64
	for step, err := range c.DeleteFolder(ctx, "teams/red/", client.DeleteFolderOptions{Erase: true, Block: time.Hour}) {
		deleted += scenario.Value(step, err).Deleted
	}
	scenario.Check("an erase removes all logs", deleted, 3)
	scenario.Check("a late build is refused", errors.Is(build(ctx, c, "late", pass), client.ErrConflict), true)

	checkMachineLog()
}
