package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/cluster"
	"mainstem/node/recovery"
	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/storage/raftlog"
	"mainstem/test/sim"
	"mainstem/test/tiers"
)

const quarantine = "quarantine-test"

var text = sim.Headers{"Content-Type": "text/plain"}

// inBubble runs a simulated cluster of n nodes with virtual time and real directories.
func inBubble(t *testing.T, n int, f func(t *testing.T, c *sim.Cluster)) {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "mainstem-recovery-")
	if err != nil {
		dir = t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	synctest.Test(t, func(t *testing.T) { f(t, sim.New(t, sim.Options{Dir: dir, OnDisk: true, Nodes: n})) })
}

// write creates a stream and appends to it through each running node. It returns the expected
// content.
func write(t *testing.T, c *sim.Cluster, name string, rounds int) (want string) {
	t.Helper()
	ask(t, c.Running()[0], "PUT", name, "", 201)
	for i := range rounds {
		for _, n := range c.Running() {
			part := fmt.Sprintf("%s %d;", n.ID, i)
			ask(t, n, "POST", name, part, 204)
			want += part
		}
	}
	return want
}

func ask(t *testing.T, n *sim.Node, method, name, body string, want int) sim.Reply {
	t.Helper()
	r, err := n.Request(method, name, text, body)
	if err != nil || r.Status != want {
		t.Fatalf("%s %s at %s: got %v, %v, want status %d", method, name, n.ID, r, err, want)
	}
	return r
}

func holds(t *testing.T, n *sim.Node, name, want string) {
	t.Helper()
	if got := ask(t, n, "GET", name+"?offset=-1", "", 200); got.Body != want || !got.UpToDate() {
		t.Fatalf("%s at %s: got %q, want %q", name, n.ID, got.Body, want)
	}
}

func makePlan(t *testing.T, suffix string, dirs ...datadir.Dir) recovery.Plan {
	t.Helper()
	var nodes []recovery.Facts
	for _, dir := range dirs {
		f, err := recovery.Inspect(dir, nil)
		if err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, f)
	}
	p := recovery.MakePlan(nodes, suffix)
	if p.Problem != "" {
		t.Fatalf("got problem %q, findings %q", p.Problem, p.Findings)
	}
	return p
}

func apply(t *testing.T, p recovery.Plan, dir datadir.Dir) recovery.Done {
	t.Helper()
	done, err := p.Apply(t.Context(), dir, recovery.Options{Quarantine: quarantine})
	if err != nil {
		t.Fatal(err)
	}
	return done
}

func resync(dir datadir.Dir, owner recovery.Owner, o recovery.Options) (recovery.Done, error) {
	lock, err := datadir.LockDir(dir)
	if err != nil {
		return recovery.Done{}, err
	}
	defer lock.Close()
	if o.Quarantine == "" {
		o.Quarantine = quarantine
	}
	r, err := recovery.PlanResync(dir, owner, o)
	if err != nil {
		return recovery.Done{}, err
	}
	return r.Apply(dir, o)
}

// waitVoters waits until there are n voters and returns their IDs.
func waitVoters(t *testing.T, c *sim.Cluster, at *sim.Node, n int) (ids []string) {
	t.Helper()
	enough := c.Eventually(func() bool {
		ids = nil
		for _, m := range at.Cluster.Status(t.Context()).Members {
			if m.Voter {
				ids = append(ids, m.NodeID)
			}
		}
		return len(ids) == n
	})
	if !enough {
		t.Fatalf("got voters %v according to %s, want %d", ids, at.ID, n)
	}
	return ids
}

func TestSurvivorOfThreeContinuesAndOldNodesCannotInterfere(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *sim.Cluster) {
		want := write(t, c, "kept", 5)
		waitEqual(t, c)
		old := c.Node("n3").Cluster.Status(t.Context()).ClusterID
		c.Crash("n1", "n2")
		c.Crash("n3")
		p := makePlan(t, "aaaa", c.DataDir("n3"))
		if p.Base != "n3" || p.Certain || p.Unnecessary != "" || strings.Join(p.Lost, " ") != "n1 n2" ||
			p.NewCluster != old+".1-aaaa" {
			t.Fatalf("got plan %+v", p)
		}
		apply(t, p, c.DataDir("n3"))
		if again := apply(t, p, c.DataDir("n3")); !strings.Contains(again.What, "nothing was changed") {
			t.Fatalf("second Apply: got %+v", again)
		}
		n3 := c.Start("n3")
		c.WaitReady()
		holds(t, n3, "kept", want)
		after := write(t, c, "after", 3)

		// Both lost nodes return. Together, they are a quorum of the old cluster.
		for _, id := range []string{"n1", "n2"} {
			c.Start(id)
		}
		term := n3.Cluster.Status(t.Context()).Term
		for _, id := range []string{"n1", "n2"} {
			select {
			case <-c.Node(id).Cluster.Removed():
			case <-time.After(30 * time.Second):
				t.Fatalf("%s continues with its old data", id)
			}
		}
		time.Sleep(time.Minute) // their processes continue to run, but must not elect a leader
		for _, id := range []string{"n1", "n2"} {
			if st := c.Node(id).Cluster.Status(t.Context()); st.Leader != "" {
				t.Fatalf("%s follows a leader: %+v", id, st)
			}
			c.Stop(id)
			if _, err := c.TryStart(id); err == nil || !strings.Contains(err.Error(), "mainstem recover resync") ||
				!strings.Contains(err.Error(), p.NewCluster) {
				t.Fatalf("%s started with its old data: got %v", id, err)
			}
		}
		if st := n3.Cluster.Status(t.Context()); st.Term != term || st.Leader != "n3" {
			t.Fatalf("the old nodes changed the new cluster: term was %d, got %+v", term, st)
		}
		for _, id := range []string{"n1", "n2"} {
			if done, err := resync(c.DataDir(id), recovery.Owner{}, recovery.Options{}); err != nil ||
				done.ClusterID != p.NewCluster {
				t.Fatalf("re-sync %s: got %+v, %v", id, done, err)
			}
			c.Start(id)
		}
		waitVoters(t, c, n3, 3)
		c.WaitReady()
		waitEqual(t, c)
		for _, n := range c.Running() {
			holds(t, n, "kept", want)
			holds(t, n, "after", after)
		}
	})
}

// An operator may recover a node by mistake although its cluster still works. This must not stop
// the cluster.
func TestRecoveryOfOneNodeDoesNotStopWorkingCluster(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *sim.Cluster) {
		want := write(t, c, "kept", 3)
		waitEqual(t, c)
		c.Crash("n3")
		c.WaitLeader("n1", "n2")
		apply(t, makePlan(t, "hhhh", c.DataDir("n3")), c.DataDir("n3"))
		n3 := c.Start("n3")
		time.Sleep(time.Minute)
		if err := n3.Cluster.Ready(); !errors.Is(err, cluster.ErrSplit) {
			t.Fatalf("got %v from the recovered node, want it to refuse clients", err)
		}
		for _, id := range []string{"n1", "n2"} {
			if err := c.Node(id).Cluster.Ready(); err != nil {
				t.Fatalf("%s is not ready: %v", id, err)
			}
			ask(t, c.Node(id), "POST", "kept", id, 204)
			want += id
		}
		holds(t, c.Node("n2"), "kept", want)
		if st := n3.Cluster.Status(t.Context()); st.Leader != "n3" || len(st.Members) != 1 {
			t.Fatalf("got %+v", st)
		}
	})
}

// One of the survivors crashes earlier, so that its log is shorter.
func TestLongerLogOfTwoSurvivorsIsKept(t *testing.T) {
	inBubble(t, 5, func(t *testing.T, c *sim.Cluster) {
		write(t, c, "kept", 3)
		waitEqual(t, c)
		c.Crash("n4")
		ask(t, c.Running()[0], "POST", "kept", "last", 204)
		want := ask(t, c.Running()[0], "GET", "kept?offset=-1", "", 200).Body
		waitEqual(t, c)
		c.Crash("n1", "n2", "n3", "n5")
		p := makePlan(t, "bbbb", c.DataDir("n4"), c.DataDir("n5"))
		if p.Base != "n5" || p.Certain {
			t.Fatalf("got plan %+v", p)
		}
		// Each machine applies the same plan. The base can be the last one.
		apply(t, p, c.DataDir("n4"))
		apply(t, p, c.DataDir("n5"))
		if _, err := os.Stat(filepath.Join(string(c.DataDir("n4")), quarantine, "log")); err != nil {
			t.Fatalf("the old log of n4 is not in quarantine: %v", err)
		}
		n5 := c.Start("n5")
		c.Start("n4")
		waitVoters(t, c, n5, 2)
		c.WaitReady()
		for _, n := range c.Running() {
			holds(t, n, "kept", want)
		}
		if a, b := sum(t, c.Node("n4")), sum(t, n5); a != b {
			t.Fatalf("the databases have the checksums %s and %s", a, b)
		}
	})
}

func sum(t *testing.T, n *sim.Node) string {
	t.Helper()
	s, err := n.Engine.Checksum(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return s.Hash
}

// waitEqual waits until the running nodes have the same data.
func waitEqual(t *testing.T, c *sim.Cluster) {
	t.Helper()
	same := c.Eventually(func() bool {
		for _, n := range c.Running() {
			if n.Machine.AppliedIndex() != c.Running()[0].Machine.AppliedIndex() {
				return false
			}
		}
		return true
	})
	if !same {
		t.Fatal("the nodes have applied different entries")
	}
	for _, n := range c.Running() {
		if a, b := sum(t, n), sum(t, c.Running()[0]); a != b {
			t.Fatalf("%s and %s have different databases", n.ID, c.Running()[0].ID)
		}
	}
}

// withRunningMember returns options according to which a member of the old cluster is running.
func withRunningMember(o recovery.Options) recovery.Options {
	o.RunningCluster = func(context.Context, string) string { return oldCluster }
	return o
}

var errCrash = errors.New("crashed")

func TestApplyCompletesChangeAfterCrashAtEachStep(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for id, steps := range map[string][]string{
		"n3": {"journal", "term", "configuration"},
		"n2": {"journal", "quarantine"},
	} {
		for _, step := range steps {
			t.Run(id+" after "+step, func(t *testing.T) {
				inBubble(t, 3, func(t *testing.T, c *sim.Cluster) {
					want := write(t, c, "kept", 2)
					waitEqual(t, c)
					c.Crash("n2")
					ask(t, c.Node("n3"), "POST", "kept", "last", 204)
					want += "last"
					waitEqual(t, c)
					c.Crash("n1", "n3")
					p := makePlan(t, "cccc", c.DataDir("n2"), c.DataDir("n3"))
					if p.Base != "n3" || p.Unnecessary == "" {
						t.Fatalf("got plan %+v", p)
					}
					steps := ""
					o := recovery.WithAfterStep(recovery.Options{Quarantine: quarantine, Force: true},
						func(name string) error {
							steps += name + " "
							if name == step {
								return errCrash
							}
							return nil
						})
					if _, err := p.Apply(t.Context(), c.DataDir(id), o); !errors.Is(err, errCrash) {
						t.Fatalf("got %v after the steps %s", err, steps)
					}
					if _, err := c.TryStart(id); !errors.Is(err, datadir.ErrUnfinished) {
						t.Fatalf("started during the change: got %v", err)
					}
					for _, dir := range []string{"n3", "n2"} {
						if _, err := p.Apply(t.Context(), c.DataDir(dir),
							recovery.Options{Quarantine: "another", Force: true}); err != nil {
							t.Fatal(err)
						}
					}
					n3 := c.Start("n3")
					c.Start("n2")
					waitVoters(t, c, n3, 2)
					c.WaitReady()
					holds(t, n3, "kept", want)
					holds(t, c.Node("n2"), "kept", want)
				})
			})
		}
	}
}

// The database of a snapshot can have entries after the index of the snapshot. If a node crashes
// right after it has received such a snapshot, its database is later than its log. New entries must
// not get the indexes of the applied ones.
func TestDatabaseThatIsLaterThanTheLogIsKept(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *sim.Cluster) {
		want := write(t, c, "kept", 5)
		waitEqual(t, c)
		if err := c.Node("n3").Engine.Flush(); err != nil {
			t.Fatal(err)
		}
		c.Crash("n1", "n2", "n3")
		dir := c.DataDir("n3")
		applied := removeLog(t, dir)
		p := makePlan(t, "gggg", dir)
		if f := p.Nodes[0]; p.Base != "n3" || f.LastIndex != 0 || f.SnapshotIndex >= applied || f.Applied != applied {
			t.Fatalf("got plan %+v", p)
		}
		o := recovery.WithAfterStep(recovery.Options{Quarantine: quarantine}, func(name string) error {
			if name == "snapshot" {
				return errCrash
			}
			return nil
		})
		if _, err := p.Apply(t.Context(), dir, o); !errors.Is(err, errCrash) {
			t.Fatalf("got %v", err)
		}
		apply(t, p, dir)
		if f, err := recovery.Inspect(dir, nil); err != nil || f.SnapshotIndex != applied ||
			f.FirstIndex != applied+1 || len(f.Damage) > 0 {
			t.Fatalf("got %+v, %v, want a log that begins after entry %d", f, err, applied)
		}
		n3 := c.Start("n3")
		c.WaitReady()
		holds(t, n3, "kept", want)
		for i := range 5 {
			part := fmt.Sprintf("after %d;", i)
			ask(t, n3, "POST", "kept", part, 204)
			want += part
		}
		holds(t, n3, "kept", want)
	})
}

// removeLog deletes all log entries of a directory and creates a snapshot whose index is 10 entries
// before the last applied one. It returns the last applied entry.
func removeLog(t *testing.T, dir datadir.Dir) (applied uint64) {
	t.Helper()
	engine, err := storage.Open(storage.Config{Dir: dir.Database()})
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	log, err := raftlog.Open(raftlog.Config{Dir: dir.Log()})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	first, last := bounds(t, log)
	f, err := recovery.Inspect(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	var members raft.Configuration
	for _, m := range f.Members {
		members.Servers = append(members.Servers,
			raft.Server{ID: raft.ServerID(m.NodeID), Address: raft.ServerAddress(m.PeerAddr)})
	}
	snapshots, err := storage.OpenSnapshots(storage.SnapshotsConfig{Dir: dir.Snapshots()})
	if err != nil {
		t.Fatal(err)
	}
	g := engine.Globals()
	sink, err := snapshots.Create(raft.SnapshotVersionMax, g.Applied-10, g.Term, members, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := sink.(*storage.SnapshotSink).Adopt(engine.Checkpoint); err != nil {
		t.Fatal(err)
	}
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
	if err := log.DeleteRange(first, last); err != nil {
		t.Fatal(err)
	}
	return g.Applied
}

func bounds(t *testing.T, log *raftlog.Log) (first, last uint64) {
	t.Helper()
	first, err := log.FirstIndex()
	if err != nil {
		t.Fatal(err)
	}
	if last, err = log.LastIndex(); err != nil {
		t.Fatal(err)
	}
	return first, last
}

func TestApplyRejectsDirectoriesThatDifferFromThePlan(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *sim.Cluster) {
		write(t, c, "kept", 1)
		c.Crash("n1", "n2")
		c.Crash("n3")
		p := makePlan(t, "dddd", c.DataDir("n3"))
		o := recovery.Options{Quarantine: quarantine}
		wantError := func(name, want string, p recovery.Plan, id string, o recovery.Options) {
			t.Helper()
			if _, err := p.Apply(t.Context(), c.DataDir(id), o); err == nil || !strings.Contains(err.Error(), want) {
				t.Fatalf("%s: got %v, want %q", name, err, want)
			}
		}
		wantError("a node that is not in the plan", "is not in the plan", p, "n1", o)
		wantError("the format of another version", "format 9", with(p, func(p *recovery.Plan) { p.Format = 9 }), "n3",
			o)
		wantError("a running member", "still running", p, "n3", withRunningMember(o))
		wantError("a usable quorum", "which is a quorum", makePlan(t, "eeee", c.DataDir("n3"), c.DataDir("n2")), "n3",
			o)
		c.Start("n3") // increments its term in elections that it cannot win
		time.Sleep(time.Minute)
		c.Crash("n3")
		again := makePlan(t, "dddd", c.DataDir("n3"))
		if again.Nodes[0].Term > p.Nodes[0].Term {
			wantError("a node that was running", "has changed since the plan was created", p, "n3", o)
		}
		apply(t, again, c.DataDir("n3"))
		wantError("another plan", "it belongs to cluster", recovery.MakePlan(p.Nodes, "ffff"), "n3", o)
	})
}

func with(p recovery.Plan, change func(*recovery.Plan)) recovery.Plan {
	p.Nodes = slices.Clone(p.Nodes)
	change(&p)
	return p
}
