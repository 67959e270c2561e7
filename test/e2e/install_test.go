package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
	"mainstem/test/writers"
)

const (
	installBytes      = 300 << 20 // data in the cluster
	installBytesLarge = 2 << 30   // data in the cluster in the soak tier
	installFillers    = 8
	installFillBody   = 1 << 20
	installWriters    = 16
	installBody       = 12 << 10
	installAppends    = 3000 // at full speed during a transfer; they cause a snapshot and shorten the log

	// The documented figures, which do not depend on the size of the data.
	installMemoryMax = 512 << 20
	installStallMax  = 0.25 // seconds; must be a bucket of the histogram

	// The lowest rate at which a member receives a snapshot under load.
	installRateMin = 4 << 20
	installSlack   = 60 * time.Second
)

// installArgs make the nodes create snapshots and shorten the log often.
var installArgs = []string{"--raft-snapshot-bytes", "32MiB", "--raft-trailing-bytes", "4MiB"}

// TestInstallSnapshot adds a new member to a cluster with much data under load, and checks its
// limits. Then it repeats this with faults during the transfer of the snapshot: it kills the
// sender, pauses the sender, or kills the receiver.
func TestInstallSnapshot(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	harness.NeedLinux(t) // for the peak of the memory
	size := int64(installBytes)
	if tiers.Includes(tiers.Soak) {
		size = installBytesLarge
	}
	in := &snapshotTest{Progress: writers.NewProgress(t, installWriters), c: harness.StartCluster(t, 3, installArgs...), size: size}
	in.fill()
	in.load()
	in.installWithoutFault()
	in.installWithFault("sender killed", (*harness.Node).Kill, 0)
	in.installWithFault("sender frozen", (*harness.Node).Pause, 0)
	in.installWithRestart()
	in.finish()
}

// snapshotTest is the state of the test.
type snapshotTest struct {
	*writers.Progress
	c       *harness.Cluster
	newNode *harness.Node
	added   int // number of new nodes so far
	size    int64

	gate sync.RWMutex // locked for writing while the writers are paused
	stop chan struct{}
	wait sync.WaitGroup
	acks []int // acknowledged appends of each writer
}

func (in *snapshotTest) timeout() time.Duration {
	return installSlack + time.Duration(in.size/installRateMin)*time.Second
}

// fill appends random data, which cannot be compressed, until the cluster has the size of the test.
func (in *snapshotTest) fill() {
	in.T.Helper()
	start := time.Now()
	each := int(in.size / installFillBody / installFillers)
	var wait sync.WaitGroup
	errs := make(chan error, installFillers)
	for i := range installFillers {
		client := in.c.Nodes[i%len(in.c.Nodes)].Client()
		name := fmt.Sprintf("fill/%d", i)
		if a, err := client.Create(name, harness.Headers("Content-Type", "application/octet-stream"),
			""); err != nil || a.Status != 201 {
			in.T.Fatalf("create %s: %s, %v", name, a, err)
		}
		wait.Go(func() {
			random := rand.NewChaCha8([32]byte{byte(i)})
			body := make([]byte, installFillBody)
			p := harness.Producer{ID: name, Stream: name, ContentType: "application/octet-stream",
				Clients: []*harness.Client{client}}
			for range each {
				random.Read(body)
				ctx, cancel := context.WithTimeout(in.T.Context(), harness.Limit(ackTimeout))
				_, err := p.Append(ctx, string(body))
				cancel()
				if err != nil {
					errs <- err
					return
				}
			}
		})
	}
	wait.Wait()
	select {
	case err := <-errs:
		in.T.Fatal(err)
	default:
	}
	took := time.Since(start)
	in.T.Logf("appended %d MiB in %v, %.0f MiB/s", in.size>>20, took.Round(time.Second),
		float64(in.size>>20)/took.Seconds())
}

// load starts the writers, which append until finish.
func (in *snapshotTest) load() {
	in.T.Helper()
	in.stop, in.acks = make(chan struct{}), make([]int, installWriters)
	urls := in.c.URLs()
	in.Gap.Start()
	for i := range installWriters {
		name := fmt.Sprintf("during/%02d", i)
		var clients []*harness.Client
		for j := range urls {
			clients = append(clients, harness.NewClient(urls[(i+j)%len(urls)]))
		}
		if a, err := clients[0].Create(name, harness.Headers("Content-Type", text), ""); err != nil || a.Status != 201 {
			in.T.Fatalf("create %s: %s, %v", name, a, err)
		}
		p := &harness.Producer{ID: name, Stream: name, ContentType: text, Clients: clients}
		in.wait.Go(func() { in.write(i, p) })
	}
}

func (in *snapshotTest) write(i int, p *harness.Producer) {
	padding := strings.Repeat("x", installBody-len(fmt.Sprintf(messageFormat, i, 0)))
	for {
		select {
		case <-in.stop:
			return
		case <-in.T.Context().Done():
			return
		default:
		}
		in.gate.RLock()
		ctx, cancel := context.WithTimeout(in.T.Context(), harness.Limit(ackTimeout))
		_, err := p.Append(ctx, padding+fmt.Sprintf(messageFormat, i, in.acks[i]))
		in.gate.RUnlock()
		cancel()
		if err != nil {
			in.Failed.CompareAndSwap(nil, &err)
			return
		}
		in.acks[i]++
		in.Acknowledged()
	}
}

// addNode replaces the new member by another one, and returns the term before its start. Each one
// has another ID, for the reason that installWithRestart gives.
func (in *snapshotTest) addNode() (term uint64) {
	t := in.T
	t.Helper()
	if old := in.newNode; old != nil {
		harness.Eventually(t, removalTimeout, old.ID+" is removed", func() error {
			_, errs, _ := tryCommand(t, "cluster", "--url", in.c.Leader().URL(), "remove", old.ID)
			if slices.Contains(members(t, in.c.Leader()), old.ID) {
				return errors.New(errs)
			}
			return nil
		})
		old.End()
		wipe(t, old)
	}
	in.added++
	in.newNode = harness.NewNode(t, harness.Dir(t), fmt.Sprint("new", in.added))
	in.newNode.Args, in.newNode.Join = installArgs, in.c.Nodes[0].Join
	term = status(t, in.c.Leader()).Term
	in.newNode.Start()
	in.Hurry(installAppends)
	return term
}

// installWithoutFault starts the new member and checks the memory and the delays of all nodes.
func (in *snapshotTest) installWithoutFault() {
	t := in.T
	t.Helper()
	before := map[*harness.Node]applyStats{}
	for _, n := range in.c.Nodes {
		before[n] = readApplyStats(t, n)
		if err := n.ForgetPeak(); err != nil {
			t.Fatal(err)
		}
	}
	in.Gap.Reset()
	start := time.Now()
	term := in.addNode()
	in.newNode.WaitReadyWithin(in.timeout())
	took := time.Since(start)
	gap := in.Gap.Longest()
	in.checkInstalledSnapshots("undisturbed", term, 0)
	t.Logf("the new member was ready after %v; longest time without an acknowledgement %v",
		took.Round(time.Millisecond), gap)
	for _, n := range append([]*harness.Node{in.newNode}, in.c.Nodes...) {
		peak, err := n.PeakMemory()
		if err != nil {
			t.Fatal(err)
		}
		was, is := before[n], readApplyStats(t, n)
		count, slow := is.count-was.count, is.slow-was.slow
		t.Logf("%s: peak memory %d MiB; %.0f applies, %.0f of them longer than 250 ms; longest apply since the start %.1f "+
			"ms, before the snapshot %.1f ms",
			n.ID, peak>>20, count, slow, is.longest*1000, was.longest*1000)
		if n != in.newNode && count < 1 || slow < 0 { // the new node can have no entries to apply
			t.Errorf("%s: got %.0f applies and %.0f slow ones: the metrics are wrong", n.ID, count, slow)
		}
		if peak > installMemoryMax {
			t.Errorf("%s used %d MiB of memory, want at most %d", n.ID, peak>>20, installMemoryMax>>20)
		}
	}
}

// applyStats are the metrics of a node about applied log entries.
type applyStats struct {
	count, slow float64 // slow: longer than installStallMax
	longest     float64 // seconds
}

// readApplyStats reads the metrics with one request, because they change between two requests.
func readApplyStats(t *testing.T, n *harness.Node) applyStats {
	t.Helper()
	a, err := n.Client().Get("/metrics", nil)
	if err != nil || a.Status != 200 {
		t.Fatalf("GET /metrics at %s: %d, %v", n.ID, a.Status, err)
	}
	read := func(series string) float64 {
		for line := range strings.Lines(string(a.Body)) {
			if value, ok := strings.CutPrefix(line, series+" "); ok {
				v, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
				if err != nil {
					t.Fatalf("%s of %s: %v", series, n.ID, err)
				}
				return v
			}
		}
		t.Fatalf("%s has no metric %s", n.ID, series)
		return 0
	}
	count := read("mainstem_apply_seconds_count")
	within := read(fmt.Sprintf("mainstem_apply_seconds_bucket{le=%q}", fmt.Sprint(installStallMax)))
	return applyStats{count: count, slow: count - within, longest: read("mainstem_apply_longest_seconds")}
}

// installWithRestart kills the receiver. The leader removes a member that returns without a log, and adds it
// again. Two goroutines of Raft then send it a snapshot each. While the log grows, each snapshot can make
// another one necessary, so only an idle cluster has a limit; see docs/design/raft.md.
func (in *snapshotTest) installWithRestart() {
	in.gate.Lock()
	defer in.gate.Unlock()
	in.installWithFault("receiver killed", func(*harness.Node) {
		in.newNode.Kill()
		in.newNode.Start()
	}, 1)
}

// installWithFault causes a fault while a new member receives the snapshot.
func (in *snapshotTest) installWithFault(name string, strike func(leader *harness.Node), extraSnapshots int) {
	t := in.T
	t.Helper()
	term := in.addNode()
	leader := in.c.Leader()
	part := in.waitForPartialSnapshot(name)
	strike(leader)
	struck := time.Now()
	in.newNode.WaitReadyWithin(in.timeout())
	t.Logf("%s after %d MiB of the snapshot: the member was ready after %v", name, part>>20,
		time.Since(struck).Round(time.Millisecond))
	in.checkInstalledSnapshots(name, term, extraSnapshots)
	switch {
	case !leader.Running():
		leader.Start()
	case name == "sender frozen":
		leader.Resume()
	}
	leader.WaitReadyWithin(in.timeout()) // It can need a snapshot too.
}

// waitForPartialSnapshot waits until the member has received a part of the snapshot.
func (in *snapshotTest) waitForPartialSnapshot(name string) (bytes int64) {
	in.T.Helper()
	dir := filepath.Join(in.newNode.Dir, "snapshots")
	deadline := time.Now().Add(in.timeout())
	for time.Now().Before(deadline) {
		bytes, _ = harness.DiskUse(dir) // the directory may not exist yet
		metas, _ := filepath.Glob(filepath.Join(dir, "*", "meta.json"))
		if len(metas) > 0 {
			in.T.Fatalf("%s: the snapshot of %d MiB was complete before the fault", name, bytes>>20)
		}
		if bytes > in.size/10 {
			return bytes
		}
		time.Sleep(time.Millisecond)
	}
	in.T.Fatalf("%s: the member received no snapshot", name)
	return 0
}

// checkInstalledSnapshots checks that the member has caught up with a snapshot, and not with the log. A
// leader keeps the entries after the snapshot that it sends, so only the leader of a later term may need
// to send another one.
func (in *snapshotTest) checkInstalledSnapshots(name string, firstTerm uint64, extra int) {
	t := in.T
	t.Helper()
	log, err := os.ReadFile(in.newNode.LogPath)
	if err != nil {
		t.Fatal(err)
	}
	terms := 1 + int(status(t, in.newNode).Term-firstTerm)
	if got := bytes.Count(log, []byte("Installed remote snapshot")); got < 1 || got > terms+extra {
		t.Errorf("%s: got %d snapshots in %d terms, want 1 to %d", name, got, terms, terms+extra)
	}
}

// finish stops the writers, compares the replicas and checks the use of the disks.
func (in *snapshotTest) finish() {
	t := in.T
	t.Helper()
	in.WaitAcks(appendsPerStep)
	close(in.stop)
	in.wait.Wait()
	if err := in.Failed.Load(); err != nil {
		t.Fatalf("a writer failed: %v", *err)
	}
	total := 0
	for i, n := range in.acks {
		total += n
		if n == 0 {
			t.Errorf("writer %d got no acknowledgement", i)
		}
	}
	in.checkContents()
	in.c.Nodes = append(in.c.Nodes, in.newNode)
	sum := in.c.WaitEqual()
	t.Logf("%d appends were acknowledged; the replicas of %d nodes are equal at log index %d and have %d MiB",
		total, len(in.c.Nodes), sum.Applied, sum.Bytes>>20)
	for _, n := range in.c.Nodes {
		n.Stop()
		n.Start()
	}
	in.c.WaitReady()
	for _, n := range in.c.Nodes {
		in.checkDisk(n, int64(sum.Bytes))
	}
}

// checkContents checks that the streams contain the acknowledged appends of the load once and in
// order.
func (in *snapshotTest) checkContents() {
	in.T.Helper()
	for i, acked := range in.acks {
		name := fmt.Sprintf("during/%02d", i)
		got, err := in.newNode.Client().ReadAll(name, "-1", nil)
		if err != nil {
			in.T.Fatal(err)
		}
		next := 0
		for line := range strings.Lines(string(got.Bytes())) {
			if want := fmt.Sprintf(messageFormat, i, next); strings.TrimLeft(line, "x") != want {
				in.T.Fatalf("%s: got append %d %q", name, next, strings.TrimLeft(line, "x"))
			}
			next++
		}
		if next != acked {
			in.T.Errorf("%s: got %d appends, want %d", name, next, acked)
		}
	}
}

// checkDisk checks that the node has one database and one snapshot, and that old files of the log
// were removed.
func (in *snapshotTest) checkDisk(n *harness.Node, data int64) {
	t := in.T
	t.Helper()
	for _, part := range []struct{ pattern, what string }{
		{"database/db-*", "databases"}, {"snapshots/*-*-*", "snapshots"},
	} {
		found, err := filepath.Glob(filepath.Join(n.Dir, part.pattern))
		if err != nil || len(found) != 1 {
			t.Errorf("%s: got %s %v, error %v, want one", n.ID, part.what, found, err)
		}
	}
	var use [4]int64
	for i, part := range []string{"", "database", "snapshots", "log"} {
		var err error
		if use[i], err = harness.DiskUse(filepath.Join(n.Dir, part)); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("%s: %d MiB on disk for %d MiB of data: database %d, snapshot %d, log %d", n.ID, use[0]>>20, data>>20,
		use[1]>>20, use[2]>>20, use[3]>>20)
	if limit := 2*data + installLogMax; use[0] > limit {
		t.Errorf("%s uses %d MiB, want at most %d", n.ID, use[0]>>20, limit>>20)
	}
}

// installLogMax is the maximum size of the log: the entries that cause the next snapshot, the
// entries that remain after it, and the unused part of the segments of 64 MiB.
const installLogMax = 256 << 20
