package harness

import (
	"io"
	"os/exec"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheLimitAppliesToEachStep(t *testing.T) {
	for name, c := range map[string]struct {
		steps  []time.Duration
		output string
		killed bool
	}{
		"slow steps":        {[]time.Duration{50 * time.Second, 50 * time.Second, 50 * time.Second}, "done\ndone\ndone\n", false},
		"a step that hangs": {[]time.Duration{time.Second, time.Hour}, "done\n", true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, w := io.Pipe()
				go func() {
					defer w.Close()
					for _, step := range c.steps {
						time.Sleep(step)
						_, _ = io.WriteString(w, "done\n") // It fails after the kill.
					}
				}()
				output, err := readSteps(r, time.Minute, func() { w.Close() })
				if output != c.output || (err != nil) != c.killed {
					t.Errorf("got %q, %v", output, err)
				}
				time.Sleep(2 * time.Hour)
			})
		})
	}
}

func TestOutputOfStepsReportsAFailureAndAHang(t *testing.T) {
	output, err := OutputOfSteps(exec.Command("sh", "-c", "echo one; exit 3"), time.Hour)
	if output != "one\n" || err == nil || err.Error() != "exit status 3" {
		t.Errorf("a failure: got %q, %v", output, err)
	}
	// The child keeps the pipe of the errors open, so this returns only if the child is killed too.
	parent := exec.Command("sh", "-c", "sleep 86400 & wait")
	parent.Stderr = io.Discard
	_, err = OutputOfSteps(parent, 100*time.Millisecond)
	if err == nil || err.Error() != "no step ended within 100ms" {
		t.Errorf("a hang: got %v", err)
	}
	if _, err = OutputOfSteps(exec.Command("sh", "-c", "exec sleep 86400 >&-"), 100*time.Millisecond); err == nil {
		t.Error("a hang after the end of the output has no error")
	}
}
