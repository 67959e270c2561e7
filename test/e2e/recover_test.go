package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
	"mainstem/test/writers"
)

const (
	lineWriterCount   = 8
	appendsBeforeKill = 400
	appendsDuringKill = 200
)

// lineWriters append numbered lines, each to its own stream, until an append fails. They do not
// repeat it.
type lineWriters struct {
	acked [lineWriterCount]atomic.Int64
	stop  chan struct{}
	wait  sync.WaitGroup
}

func lineStream(w int) string { return fmt.Sprintf("survivor/%d", w) }

func startLineWriters(t *testing.T, urls []string) *lineWriters {
	t.Helper()
	l := &lineWriters{stop: make(chan struct{})}
	for w := range lineWriterCount {
		client := harness.NewClient(urls[w%len(urls)])
		if a, err := client.Create(lineStream(w), harness.Headers("Content-Type", text), ""); err != nil ||
			a.Status != 201 {
			t.Fatalf("create: %s, %v", a, err)
		}
		l.wait.Go(func() { l.write(w, client) })
	}
	return l
}

func (l *lineWriters) write(w int, client *harness.Client) {
	for {
		select {
		case <-l.stop:
			return
		default:
		}
		a, err := client.Append(lineStream(w), harness.Headers("Content-Type", text),
			fmt.Sprintf("%d\n", l.acked[w].Load()))
		if err != nil || a.Status != 204 {
			return
		}
		l.acked[w].Add(1)
	}
}

func (l *lineWriters) waitAcks(t *testing.T, n int64) (mark [lineWriterCount]int64) {
	t.Helper()
	begin := l.total()
	harness.Eventually(t, ackTimeout, "acknowledgements", func() error {
		if got := l.total() - begin; got < n {
			return fmt.Errorf("%d of %d", got, n)
		}
		return nil
	})
	for w := range mark {
		mark[w] = l.acked[w].Load()
	}
	return mark
}

func (l *lineWriters) total() (n int64) {
	for w := range l.acked {
		n += l.acked[w].Load()
	}
	return n
}

// read reads all streams from a node and returns the number of lines in each. The lines must be
// complete and in order.
func (l *lineWriters) read(t *testing.T, n *harness.Node) (counts [lineWriterCount]int64) {
	t.Helper()
	for w := range counts {
		content, err := n.Client().ReadAll(lineStream(w), "-1", nil)
		if err != nil {
			t.Fatal(err)
		}
		for i, line := range strings.Fields(string(content.Bytes())) {
			if line != fmt.Sprint(i) {
				t.Fatalf("stream %d: got line %d %q", w, i, line)
			}
			counts[w]++
		}
	}
	return counts
}

// TestRecoverLostMajority kills two of three nodes under load and creates a new cluster from the
// third one. The old nodes cannot return with their data.
func TestRecoverLostMajority(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3)
	l := startLineWriters(t, c.URLs())
	mark := l.waitAcks(t, appendsBeforeKill)
	for _, n := range c.Nodes {
		l.read(t, n) // A read waits until the node has the lines in mark.
	}
	l.waitAcks(t, appendsDuringKill)
	base := c.Followers()[0]
	lost := c.Leader()
	other := c.Followers()[1]
	mustFail(t, "is in use by another mainstem", "recover", "plan", base.Dir)
	lost.Kill()
	other.Kill()
	close(l.stop)
	l.wait.Wait()
	base.Kill()

	text := runCommand(t, "recover", "plan", base.Dir)
	for _, want := range []string{"POSSIBLY LOST", base.ID + " is the base", "is the only voter at first",
		"its last entry is "} {
		if !strings.Contains(text, want) {
			t.Fatalf("the plan does not contain %q:\n%s", want, text)
		}
	}
	plan := filepath.Join(filepath.Dir(base.Dir), "plan.json")
	if err := os.WriteFile(plan, []byte(runCommand(t, "recover", "plan", "--json", base.Dir)), 0o644); err != nil {
		t.Fatal(err)
	}
	mustFail(t, "nothing was changed; add --yes", "recover", "apply", "--plan", plan, "--data-dir", base.Dir)
	runCommand(t, "recover", "apply", "--plan", plan, "--data-dir", base.Dir, "--yes")
	runCommand(t, "recover", "apply", "--plan", plan, "--data-dir", base.Dir, "--yes")
	base.Start()
	base.WaitReady()
	held, missing := l.read(t, base), int64(0)
	for w := range held {
		if held[w] < mark[w] {
			t.Fatalf("stream %d: %d lines were on all nodes, but the new cluster has %d", w, mark[w], held[w])
		}
		missing += max(0, l.acked[w].Load()-held[w])
	}
	t.Logf("%d appends were acknowledged; only the lost nodes had the last %d", l.total(), missing)

	term := status(t, base).Term
	checkOldNodeRejected(t, lost)
	checkOldNodeRejected(t, other)
	if st := status(t, base); st.Term != term || st.Leader != base.ID {
		t.Fatalf("the old nodes changed the new cluster: term %d, then %+v", term, st)
	}
	growToThreeNodes(t, c, base, lost, l, held)
}

func status(t *testing.T, n *harness.Node) harness.Status {
	t.Helper()
	s, err := n.Status()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// checkOldNodeRejected starts a lost node with its old data. It must exit, and a second start must
// fail.
func checkOldNodeRejected(t *testing.T, n *harness.Node) {
	t.Helper()
	n.Start()
	n.Exit(removalTimeout)
	if log := n.Log(); !strings.Contains(log, "after the loss of a quorum") {
		t.Fatalf("the log of %s does not contain the reason:\n%s", n.ID, log)
	}
	n.Start()
	if code := n.Exit(exitTimeout); code != 1 || !strings.Contains(n.Log(), "mainstem recover resync") {
		t.Fatalf("%s started again: exit code %d\n%s", n.ID, code, n.Log())
	}
}

// growToThreeNodes adds a lost node without its data, and a new one, and compares the data.
func growToThreeNodes(t *testing.T, c *harness.Cluster, base, lost *harness.Node, l *lineWriters,
	held [lineWriterCount]int64) {
	t.Helper()
	mustFail(t, "add --yes", "recover", "resync", "--data-dir", lost.Dir)
	runCommand(t, "recover", "resync", "--data-dir", lost.Dir, "--yes")
	fresh := harness.NewNode(t, filepath.Dir(base.Dir), "n4")
	fresh.Join = []string{base.GossipAddr}
	for _, n := range []*harness.Node{lost, fresh} {
		n.Start()
		n.WaitReady()
		waitForVoter(t, base, n.ID)
	}
	if a, err := harness.NewClient(fresh.URL()).Append(lineStream(0), harness.Headers("Content-Type", text),
		fmt.Sprintf("%d\n", held[0])); err != nil || a.Status != 204 {
		t.Fatalf("append after the recovery: %s, %v", a, err)
	}
	held[0]++
	for _, n := range []*harness.Node{base, lost, fresh} {
		if got := l.read(t, n); got != held {
			t.Fatalf("%s: got %v lines, want %v", n.ID, got, held)
		}
	}
	c.Nodes = []*harness.Node{base, lost, fresh}
	c.WaitEqual()
}

// TestResyncDamagedNode damages the Raft log of a node and repairs the node with `mainstem recover
// resync`. Package recovery tests the other kinds of damage.
func TestResyncDamagedNode(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3)
	l := writers.StartPlain(t, c.URLs()[:2])
	l.WaitAcks(appendsPerStep)
	n := c.Nodes[2]
	n.Stop()
	mustFail(t, "nothing is damaged", "recover", "resync", "--data-dir", n.Dir, "--yes")
	segments, err := filepath.Glob(filepath.Join(n.Dir, "log", "*.wal"))
	if err != nil || len(segments) == 0 {
		t.Fatalf("the log has no segments: %v", err)
	}
	flipBit(t, segments[0])
	n.Start()
	if code := n.Exit(exitTimeout); code != 1 || !strings.Contains(n.Log(), filepath.Base(segments[0])) ||
		!strings.Contains(n.Log(), "mainstem recover resync --data-dir "+n.Dir) {
		t.Fatalf("exit code %d, want 1 and an error with the file and the command:\n%s", code, n.Log())
	}
	mustFail(t, "add --yes", "recover", "resync", "--data-dir", n.Dir)
	text := runCommand(t, "recover", "resync", "--data-dir", n.Dir, "--yes")
	if !strings.Contains(text, "damaged raft log") || !strings.Contains(text, filepath.Base(segments[0])) {
		t.Fatalf("the output does not contain the damage:\n%s", text)
	}
	if kept, _ := filepath.Glob(filepath.Join(n.Dir, "quarantine-*", "log", "*.wal")); len(kept) == 0 {
		t.Fatal("the quarantine does not contain the damaged log")
	}
	time.Sleep(failureDetectionTime)
	n.Start()
	n.WaitReady()
	waitForVoter(t, c.Nodes[0], n.ID)
	l.WaitAcks(appendsPerStep)
	l.Finish()
	l.Check(c)
}

// flipBit changes a bit at the beginning of a log segment.
func flipBit(t *testing.T, path string) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	var b [1]byte
	const at = 300
	if _, err := f.ReadAt(b[:], at); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 1
	if _, err := f.WriteAt(b[:], at); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}
