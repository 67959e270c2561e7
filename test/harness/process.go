package harness

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// Process is a running program with its own process group.
type Process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when the process has ended
	code int           // exit code, or -1 after a signal; set before done is closed
}

// Nodes and commands inherit the environment. Without keys, they would ask the metadata service of the machine.
func init() {
	if err := os.Setenv("AWS_EC2_METADATA_DISABLED", "true"); err != nil {
		panic(err)
	}
}

// StartProcess starts a program and appends its output to a file.
func StartProcess(logPath string, env []string, program string, args ...string) (*Process, error) {
	out, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer out.Close() // The process has its own descriptor.
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = out, out
	cmd.Env = append(os.Environ(), env...)
	return startCommand(cmd)
}

// startCommand starts a command in its own process group, which also ends after Ctrl-C.
func startCommand(cmd *exec.Cmd) (*Process, error) {
	cmd.SysProcAttr = OwnGroup()
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", cmd.Args[0], err)
	}
	p := &Process{cmd: cmd, done: make(chan struct{})}
	go p.wait()
	onInterrupt(func() {
		_ = p.Signal(syscall.SIGTERM) // A script then stops its own children.
		_, _ = p.Wait(300 * time.Millisecond)
		p.Kill()
	})
	return p, nil
}

func (p *Process) wait() {
	_ = p.cmd.Wait() // The exit code has the same information.
	p.code = p.cmd.ProcessState.ExitCode()
	close(p.done)
}

// Signal sends a signal to the process group.
func (p *Process) Signal(s syscall.Signal) error {
	select {
	case <-p.done:
		return errors.New("the process has ended")
	default:
		return syscall.Kill(-p.cmd.Process.Pid, s)
	}
}

// frozen returns nil if all threads are stopped or in a system call that cannot be interrupted. The
// kernel stops such a thread before it returns.
func (p *Process) frozen() error {
	stats, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", p.cmd.Process.Pid))
	if err != nil {
		return err
	}
	for _, path := range stats {
		stat, err := os.ReadFile(path)
		if err != nil {
			continue // The thread has ended.
		}
		_, rest, _ := strings.Cut(string(stat), ") ") // after the name
		if state, _, _ := strings.Cut(rest, " "); state == "R" || state == "S" {
			return fmt.Errorf("a thread is in state %s", state)
		}
	}
	return nil
}

// Kill kills the process group and waits until the process has ended.
func (p *Process) Kill() {
	_ = p.Signal(syscall.SIGKILL) // The process may have ended already.
	<-p.done
}

// Wait waits until the process has ended and returns its exit code, or -1 after a signal. It
// returns an error if the process still runs after the given time.
func (p *Process) Wait(within time.Duration) (int, error) {
	select {
	case <-p.done:
		return p.code, nil
	case <-time.After(within):
		return 0, fmt.Errorf("pid %d still runs after %v", p.cmd.Process.Pid, within)
	}
}

// Running reports whether the process runs.
func (p *Process) Running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Pid returns the process ID.
func (p *Process) Pid() int { return p.cmd.Process.Pid }
