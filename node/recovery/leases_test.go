package recovery_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/node/recovery"
	"mainstem/storage/datadir"
	"mainstem/storage/raftlog"
	"mainstem/stream"
	"mainstem/test/sim"
	"mainstem/test/tiers"
)

func send(t *testing.T, n *sim.Node, method, name string, h sim.Headers, body string, want int) {
	t.Helper()
	h["Content-Type"] = "text/plain"
	if r, err := n.Request(method, name, h, body); err != nil || r.Status != want {
		t.Fatalf("%s %s: got %v, %v, want status %d", method, name, r, err, want)
	}
}

func leased() sim.Headers { return sim.Headers{"Stream-Lease": "86400", "Stream-Will": "!"} }

// writeLeases changes leases before and after a flush of each database, so that some changes are only in the log. It returns
// the streams that have a lease, with the data "a". The stream "released" has none.
func writeLeases(t *testing.T, c *sim.Cluster, more int) (names []string) {
	t.Helper()
	n := c.Running()[0]
	send(t, n, "PUT", "flushed", leased(), "a", 201)
	send(t, n, "PUT", "appended", leased(), "", 201)
	send(t, n, "PUT", "renewed", leased(), "a", 201)
	send(t, n, "PUT", "released", leased(), "a", 201)
	send(t, n, "PUT", "taken", sim.Headers{}, "a", 201)
	waitEqual(t, c)
	for _, n := range c.Running() {
		must(t, n.Engine.Flush())
	}
	send(t, n, "POST", "appended", sim.Headers{}, "a", 204)
	send(t, n, "POST", "renewed", leased(), "", 204)
	send(t, n, "POST", "released", sim.Headers{"Stream-Lease": "0"}, "", 204)
	send(t, n, "POST", "taken", leased(), "", 204)
	for i := range more {
		names = append(names, fmt.Sprint("new", i))
		send(t, n, "PUT", names[i], leased(), "a", 201)
	}
	waitEqual(t, c)
	return append(names, "flushed", "appended", "renewed", "taken")
}

// wantLeases checks the streams of writeLeases. Its first request is that of a writer that has outlived the old cluster.
func wantLeases(t *testing.T, c *sim.Cluster, names []string, isExpired bool) {
	t.Helper()
	n := c.Start("n1")
	c.WaitReady()
	status, data, cause := 204, "a", ""
	if isExpired {
		status, data, cause = 409, "a!", "expiry"
	}
	for _, name := range slices.Backward(names) {
		send(t, n, "POST", name, leased(), "", status)
		holds(t, n, name, data)
		if got := ask(t, n, "HEAD", name, "", 200).Header.Get("Stream-Close-Cause"); got != cause {
			t.Fatalf("%s: got the cause %q, want %q", name, got, cause)
		}
	}
	ask(t, n, "POST", "released", "b", 204)
}

// interrupted fails after the last step, so that the next call repeats all steps.
func interrupted(o recovery.Options) recovery.Options {
	return recovery.WithAfterStep(o, func(step string) error {
		if step == "configuration" {
			return errCrash
		}
		return nil
	})
}

func TestARestoreExpiresAllLeases(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *sim.Cluster) {
		names := writeLeases(t, c, 300) // They need two entries.
		r, dir := restorationOf(t, c.Node("n1")), c.DataDir("n1")
		c.Crash("n1")
		must(t, os.RemoveAll(string(dir)))
		if _, err := recovery.Restore(dir, r, interrupted(recovery.Options{})); !errors.Is(err, errCrash) {
			t.Fatalf("got %v", err)
		}
		_, err := recovery.Restore(dir, r, recovery.Options{})
		must(t, err)
		wantLeases(t, c, names, true)
	})
}

func TestARecoveryExpiresAllLeasesIfEntriesMayBeLost(t *testing.T) {
	for name, test := range map[string]struct {
		nodes            int
		force, isExpired bool
		prepare          func(*testing.T, *sim.Cluster) // after the writes
	}{
		"one of three":             {nodes: 3, isExpired: true},
		"one of two has all":       {nodes: 2},
		"a snapshot of the disk":   {nodes: 1, force: true, isExpired: true},
		"a database that is empty": {nodes: 1, force: true, isExpired: true, prepare: keepOnlySnapshotAndLog},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, test.nodes, func(t *testing.T, c *sim.Cluster) {
				names, dir := writeLeases(t, c, 1), c.DataDir("n1")
				if test.prepare != nil {
					test.prepare(t, c)
				}
				for _, n := range c.Running() {
					c.Crash(n.ID)
				}
				p, o := makePlan(t, "x", dir), recovery.Options{Force: test.force}
				if f := p.Nodes[0]; f.Applied >= f.LastIndex {
					t.Fatalf("got %+v, want a database that is behind the log", f)
				}
				if _, err := p.Apply(t.Context(), dir, interrupted(o)); !errors.Is(err, errCrash) {
					t.Fatalf("got %v", err)
				}
				if test.isExpired { // An interruption can leave any part of the copy.
					must(t, os.MkdirAll(filepath.Join(dir.Replay(), "checkpoint"), 0o700))
					must(t, os.WriteFile(filepath.Join(dir.Replay(), "database"), []byte("partial"), 0o600))
				}
				_, err := p.Apply(t.Context(), dir, o)
				must(t, err)
				if _, err := os.Stat(dir.Replay()); !errors.Is(err, os.ErrNotExist) {
					t.Fatalf("the copy of the database remains: %v", err)
				}
				wantLeases(t, c, names, test.isExpired)
			})
		})
	}
}

func TestTheTTLAfterAnExpiryCountsFromTheFirstStart(t *testing.T) {
	tiers.Require(t, tiers.CI)
	restore := func(t *testing.T, c *sim.Cluster, dir datadir.Dir) {
		r := restorationOf(t, c.Node("n1"))
		c.Crash("n1")
		must(t, os.RemoveAll(string(dir)))
		time.Sleep(time.Hour)
		_, err := recovery.Restore(dir, r, recovery.Options{})
		must(t, err)
	}
	for name, stepBack := range map[string]func(*testing.T, *sim.Cluster, datadir.Dir){
		"restore": restore,
		"recovery": func(t *testing.T, c *sim.Cluster, dir datadir.Dir) {
			c.Crash("n1")
			time.Sleep(time.Hour)
			_, err := makePlan(t, "x", dir).Apply(t.Context(), dir, recovery.Options{Force: true})
			must(t, err)
		},
		"a start that has only deleted the entry": func(t *testing.T, c *sim.Cluster, dir datadir.Dir) {
			restore(t, c, dir)
			log, err := raftlog.Open(raftlog.Config{Dir: dir.Log()})
			must(t, err)
			_, last := bounds(t, log)
			var expiry raft.Log
			must(t, errors.Join(log.GetLog(last, &expiry), log.DeleteRange(last, last), log.Close()))
			if h, _, err := stream.ParseHeader(expiry.Data); err != nil || h.At != stream.TimeOf(time.Now()) {
				t.Fatalf("got %+v and %v, want the time of the restore", h, err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(t *testing.T, c *sim.Cluster) {
				h := leased()
				h["Stream-TTL-After-Close"] = "600"
				send(t, c.Node("n1"), "PUT", "job", h, "a", 201)
				stepBack(t, c, c.DataDir("n1"))
				time.Sleep(time.Hour)
				for i, status := range []int{200, 200, 404} { // A later start applies the same entry again.
					n := c.Start("n1")
					c.WaitReady()
					ask(t, n, "PUT", fmt.Sprint("other", i), "", 201) // advances the time of the log
					if r := ask(t, n, "HEAD", "job", "", status); status == 200 && r.Header.Get("Stream-Close-Cause") != "expiry" {
						t.Fatalf("got %v, want an expired lease", r)
					}
					c.Crash("n1")
					time.Sleep(6 * time.Minute)
				}
			})
		})
	}
}

func keepOnlySnapshotAndLog(t *testing.T, c *sim.Cluster) {
	n := c.Node("n1")
	n.Cluster.RequestSnapshot()
	if !c.Eventually(func() bool { list, _ := n.Stores.Snapshots.List(); return len(list) > 0 }) {
		t.Fatal("no snapshot was taken")
	}
	send(t, n, "POST", "renewed", leased(), "", 204)
	c.Crash("n1")
	must(t, os.RemoveAll(c.DataDir("n1").Database()))
}

// The operator lists such an entry in raft.skip_entries, unless a newer version can apply it.
func TestARecoveryFindsTheLeasesBehindAnEntryThatCannotBeApplied(t *testing.T) {
	create := stream.Create{Name: "s", ContentType: "text/plain", Lease: &stream.LeaseRequest{Seconds: 60}}
	valid := stream.AppendToEnvelope(stream.NewEnvelope(nil), create)
	stream.RaiseFeatureLevel(valid, stream.FeatureLevel)
	newer := slices.Clone(valid)
	stream.RaiseFeatureLevel(newer, stream.FeatureLevel+1)
	for name, test := range map[string]struct {
		entry []byte
		want  string // in the error
	}{"damaged": {valid[:len(valid)-1], "<nil>"}, "newer": {newer, "start the version that wrote it"}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(t *testing.T, c *sim.Cluster) {
				dir := c.DataDir("n1")
				ask(t, c.Node("n1"), "PUT", "other", "", 201)
				c.Crash("n1")
				last := appendEntries(t, dir, test.entry, valid)
				_, err := makePlan(t, "x", dir).Apply(t.Context(), dir, recovery.Options{Force: true})
				if !strings.Contains(fmt.Sprint(err), test.want) {
					t.Fatalf("got %v, want %v", err, test.want)
				}
				if got := appendEntries(t, dir); err == nil && got != last+3 {
					t.Fatalf("got %d new entries, want the configuration, the branch and the expiry", got-last)
				}
			})
		})
	}
}

// appendEntries appends commands to the log of a stopped node, and returns its last index.
func appendEntries(t *testing.T, dir datadir.Dir, entries ...[]byte) uint64 {
	t.Helper()
	log, err := raftlog.Open(raftlog.Config{Dir: dir.Log()})
	must(t, err)
	defer func() { must(t, log.Close()) }()
	_, last := bounds(t, log)
	var previous raft.Log
	must(t, log.GetLog(last, &previous))
	for _, data := range entries {
		last++
		must(t, log.StoreLog(&raft.Log{Index: last, Term: previous.Term, Type: raft.LogCommand, Data: data}))
	}
	return last
}
