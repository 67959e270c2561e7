package harness

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"
)

// OutputOfSteps runs a program that prints a line after each of its steps, and returns its standard output. It kills the
// program and its children if one step takes longer than the limit. A limit for the whole run would measure the machine.
func OutputOfSteps(cmd *exec.Cmd, limit time.Duration) (string, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return "", err
	}
	defer r.Close()
	cmd.Stdout = w
	p, err := startCommand(cmd)
	w.Close() // The process has its own descriptor.
	if err != nil {
		return "", err
	}
	defer p.Kill()
	output, err := readSteps(r, limit, func() { r.Close() })
	if err != nil {
		return output, err
	}
	code, err := p.Wait(limit) // The exit is the last step.
	if code != 0 {
		err = &exec.ExitError{ProcessState: cmd.ProcessState}
	}
	return output, err
}

// readSteps reads to the end. If no line arrives within the limit, it calls abort, which must end the input.
func readSteps(r io.Reader, limit time.Duration, abort func()) (string, error) {
	var output strings.Builder
	lines := bufio.NewReader(r)
	for {
		timer := time.AfterFunc(limit, abort)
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
