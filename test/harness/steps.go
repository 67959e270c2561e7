package harness

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// OutputOfSteps runs a program that prints a line after each of its steps, and returns its standard output. It kills the
// program and its children if one step takes longer than the limit. A limit for the whole run would measure the machine.
func OutputOfSteps(cmd *exec.Cmd, limit time.Duration) (string, error) {
	cmd.SysProcAttr = OwnGroup()
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return "", err
	}
	if err := cmd.Start(); err != nil {
		return "", err
	}
	kill := func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // The program may have ended already.
	output, err := readSteps(pipe, limit, kill)
	defer time.AfterFunc(limit, kill).Stop() // The exit is the last step. Wait also waits for children that share the stderr pipe.
	return output, cmp.Or(err, cmd.Wait())
}

// readSteps reads to the end. If no line arrives within the limit, it calls kill, which must end the input.
func readSteps(r io.Reader, limit time.Duration, kill func()) (string, error) {
	var output strings.Builder
	lines := bufio.NewReader(r)
	for {
		timer := time.AfterFunc(limit, kill)
		line, err := lines.ReadString('\n')
		output.WriteString(line)
		switch {
		case !timer.Stop():
			return output.String(), fmt.Errorf("no step ended within %v", limit)
		case err == io.EOF:
			return output.String(), nil
		case err != nil:
			return output.String(), err
		}
	}
}
