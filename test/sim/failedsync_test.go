package sim

import (
	"sync"
	"testing"
	"time"
)

// TestGuaranteesHoldUnderRandomFaults has this fault at random moments. Here no snapshot replaces the entries before the
// power cut, and no other node has them.
func TestARestartAfterAFailedFsyncLosesNothingInAPowerCut(t *testing.T) {
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir, Nodes: 1})
		want := func(method, body string, status int) string {
			t.Helper()
			r, err := c.Node("n1").Request(method, "s", Headers{"Content-Type": "text/plain"}, body)
			if err != nil || r.Status != status {
				t.Fatalf("%s %q: got %v and %v, want the status %d", method, body, r, err, status)
			}
			return string(r.Body)
		}
		want("PUT", "a", 201)
		var writer sync.WaitGroup
		n := c.Node("n1")
		writer.Go(func() {
			time.Sleep(time.Millisecond)
			_, _ = n.Request("PUT", "other", nil, "data") // Its outcome is unknown.
		})
		if !c.FailSync("n1", ".wal") {
			t.Fatal("no fsync has failed")
		}
		writer.Wait()
		c.Start("n1")
		c.WaitReady()
		want("POST", "b", 204)
		c.Crash("n1")
		c.Start("n1")
		c.WaitReady()
		if got := want("GET", "", 200); got != "ab" {
			t.Errorf("got %q, want ab", got)
		}
	})
}
