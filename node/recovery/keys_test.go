package recovery_test

import (
	"encoding/json"
	"os"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/node/recovery"
	"mainstem/test/sim"
)

// rising fails unless each number of a kind exceeds the previous one.
type rising map[string]uint64

func (last rising) add(t *testing.T, step, kind string, n uint64) {
	t.Helper()
	if n <= last[kind] {
		t.Fatalf("%s: got the %s %d after %d", step, kind, n, last[kind])
	}
	last[kind] = n
}

func incarnationOf(t *testing.T, n *sim.Node, name string) uint64 {
	t.Helper()
	number, err := strconv.ParseUint(ask(t, n, "HEAD", name, "", 200).Header.Get("Stream-Incarnation"), 10, 64)
	must(t, err)
	return number
}

func postJSON(t *testing.T, n *sim.Node, method, name, body string) []byte {
	t.Helper()
	r, err := n.Request(method, name, sim.Headers{"Content-Type": "application/json"}, body)
	if err != nil || r.Status/100 != 2 {
		t.Fatalf("%s %s: got %v, %v", method, name, r, err)
	}
	return []byte(r.Body)
}

// fencingToken leases the stream of the subscription g, and returns it unhandled.
func fencingToken(t *testing.T, n *sim.Node) uint64 {
	t.Helper()
	var got struct{ Streams []struct{ Lease uint64 } }
	must(t, json.Unmarshal(postJSON(t, n, "POST", "__ds/subscriptions/g/fetch", `{"worker":"w","max_streams":1}`), &got))
	if len(got.Streams) != 1 {
		t.Fatalf("got %d streams, want 1", len(got.Streams))
	}
	postJSON(t, n, "POST", "__ds/subscriptions/g/fetch", `{"worker":"w","stop":true}`)
	return got.Streams[0].Lease
}

// Each step replaces the cluster of the previous one. "again" recovers that cluster itself, and the other steps return to
// the first one, as the undoing of a failover does. "prepared" was restored before all others, and only starts now.
func TestKeysAndFencingTokensRiseThroughRecoveriesAndRestores(t *testing.T) {
	anyOrder := []string{"restore", "again", "again", "recover", "restore", "again", "prepared", "recover"}
	for name, c := range map[string]struct {
		steps []string
		skew  time.Duration // of the first cluster's clock
	}{
		"a right clock":              {steps: anyOrder},
		"a clock that was ahead":     {steps: anyOrder, skew: 50 * time.Minute},
		"a clock that was far ahead": {steps: []string{"restore", "recover", "restore", "prepared", "again"}, skew: 2 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := sim.New(t, sim.Options{Dir: t.TempDir(), OnDisk: true, Nodes: 1, Subscriptions: true})
				checkRisingNumbers(t, cluster, c.steps, c.skew)
			})
		})
	}
}

func checkRisingNumbers(t *testing.T, c *sim.Cluster, steps []string, skew time.Duration) {
	n, dir, last := c.Node("n1"), c.DataDir("n1"), rising{}
	c.Clock("n1").Set(skew)
	postJSON(t, n, "PUT", "__ds/subscriptions/g", `{"type":"fetch","pattern":"row"}`)
	postJSON(t, n, "PUT", "row", "0")
	send(t, n, "PUT", "answer", leased(), "a", 201)
	backup, first, prepared := restorationOf(t, n), t.TempDir(), t.TempDir()
	c.Crash("n1")
	c.Clock("n1").Set(0)
	must(t, os.CopyFS(first, os.DirFS(string(dir))))
	must(t, os.RemoveAll(string(dir)))
	_, err := recovery.Restore(dir, backup, recovery.Options{})
	must(t, err)
	must(t, os.CopyFS(prepared, os.DirFS(string(dir))))

	for i, step := range steps {
		time.Sleep(50 * time.Millisecond)
		if step != "again" {
			must(t, os.RemoveAll(string(dir)))
		}
		switch step {
		case "prepared":
			err = os.CopyFS(string(dir), os.DirFS(prepared))
		case "restore":
			_, err = recovery.Restore(dir, backup, recovery.Options{})
		case "recover":
			must(t, os.CopyFS(string(dir), os.DirFS(first)))
			fallthrough
		case "again":
			_, err = makePlan(t, "s"+strconv.Itoa(i), dir).Apply(t.Context(), dir, recovery.Options{Force: true})
		}
		must(t, err)
		n = c.Start("n1")
		c.WaitReady()
		if step != "again" { // The recovery has appended the will.
			last.add(t, step, "incarnation of the will", incarnationOf(t, n, "answer"))
		}
		postJSON(t, n, "POST", "row", "1")
		last.add(t, step, "incarnation", incarnationOf(t, n, "row"))
		last.add(t, step, "fencing token", fencingToken(t, n))
		c.Crash("n1")
	}
}
