package e2e

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"hash"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	diskMegabytes             = 256
	fillWriters               = 6
	fillBytes                 = 256 << 10
	streamAppends             = 40 // number of appends to a stream before the writer starts the next one
	fillWithin                = 4 * time.Minute
	fullTime                  = 4 * time.Second // time in which no node accepts an append
	recoveryTimeout           = 90 * time.Second
	fullTimeout               = 5 * time.Second
	watermarkFull             = 2
	typeBinary                = "application/octet-stream"
	keptMessages              = 20
	statusInsufficientStorage = 507
	reasonNoSpace             = `"reason":"INSUFFICIENT_STORAGE"`
	noReconnection            = "10m"
	discardMessage            = "does not fit beside the outdated database"
)

// smallDiskArgs keep everything except the data small, so that the data fills the disk.
var smallDiskArgs = []string{"--mem-table-bytes", "4MiB", "--raft-snapshot-bytes", "16MiB", "--raft-trailing-bytes", "4MiB",
	"--sse-reconnect-interval", noReconnection}

// startOnSmallDisks starts three nodes, each with its own small disk.
func startOnSmallDisks(t *testing.T) (*harness.Cluster, map[*harness.Node]*harness.Disk) {
	t.Helper()
	dir := harness.Dir(t)
	var made []*harness.Disk // created before the nodes, because the test cleans up in reverse order
	for i := range 3 {
		made = append(made, harness.NewDisk(t, dir, fmt.Sprintf("disk%d", i+1), diskMegabytes))
	}
	c := harness.NewCluster(t, 3, smallDiskArgs...)
	disks := map[*harness.Node]*harness.Disk{}
	for i, n := range c.Nodes {
		disks[n] = made[i]
		n.Dir = made[i].Mount + "/data"
	}
	c.Start()
	c.WaitReady()
	return c, disks
}

// filledStream is a stream and its acknowledged data.
type filledStream struct {
	name    string
	sum     hash.Hash
	bytes   int
	unknown bool // the result of an append is unknown
}

// fillStreams appends to new streams through each node in turn until stop returns true.
func fillStreams(t *testing.T, c *harness.Cluster, id int,
	stop func(*harness.Node, harness.Answer) bool) (streams []*filledStream) {
	random := rand.NewChaCha8([32]byte{byte(id)})
	body := make([]byte, fillBytes)
	h := harness.Headers("Content-Type", typeBinary)
	var now *filledStream
	created := false
	clients := map[*harness.Node]*harness.Client{}
	for _, n := range c.Nodes {
		clients[n] = n.Client()
	}
	for i := id; ; i++ {
		n := c.Nodes[i%len(c.Nodes)]
		if now == nil {
			now = &filledStream{name: fmt.Sprintf("fill-%d-%d", id, len(streams)), sum: sha256.New()}
			streams, created = append(streams, now), false
		}
		var a harness.Answer
		var err error
		if !created {
			a, err = clients[n].Create(now.name, h, "")
			created = err == nil && a.Status < 300
		}
		if created {
			random.Read(body)
			if a, err = clients[n].Append(now.name, h, string(body)); err == nil && a.Status < 300 {
				now.sum.Write(body)
				now.bytes += len(body)
			}
		}
		switch {
		case err != nil:
			t.Errorf("append through %s: %v", n.ID, err)
			return streams
		case a.Status == statusInsufficientStorage && (!strings.Contains(string(a.Body), reasonNoSpace) ||
			a.Header.Get("Retry-After") == ""),
			a.Status >= 300 && a.Status != statusInsufficientStorage && a.Status != 503:
			t.Errorf("append through %s: %s", n.ID, a)
			return streams
		case a.Status == 503:
			now.unknown = true
			now = nil
		case now.bytes >= streamAppends*fillBytes:
			now = nil
		}
		if stop(n, a) {
			return streams
		}
	}
}

// fillDisks appends until all nodes have rejected all appends for some time.
func fillDisks(t *testing.T, c *harness.Cluster) (streams []*filledStream) {
	t.Helper()
	var mu sync.Mutex
	rejections, accepted := map[string]int{}, time.Now()
	start := accepted
	stop := func(n *harness.Node, a harness.Answer) bool {
		mu.Lock()
		defer mu.Unlock()
		if a.Status == statusInsufficientStorage {
			rejections[n.ID]++
			time.Sleep(20 * time.Millisecond) // rejections are fast
		} else {
			clear(rejections)
			accepted = time.Now()
		}
		return t.Failed() || len(rejections) == len(c.Nodes) && time.Since(accepted) > fullTime ||
			time.Since(start) > fillWithin
	}
	var wait sync.WaitGroup
	for id := range fillWriters {
		wait.Go(func() {
			mine := fillStreams(t, c, id, stop)
			mu.Lock()
			defer mu.Unlock()
			streams = append(streams, mine...)
		})
	}
	wait.Wait()
	total := 0
	for _, s := range streams {
		total += s.bytes
	}
	t.Logf("the cluster accepted %d MiB in %d streams within %v", total>>20, len(streams),
		time.Since(start).Round(time.Millisecond))
	if t.Failed() || len(rejections) < len(c.Nodes) {
		t.Fatalf("the disks are not full; rejections by node: %v", rejections)
	}
	return streams
}

// followStream reads a stream live from each node and returns the received data in channels.
func followStream(t *testing.T, c *harness.Cluster, name string) map[*harness.Node]chan string {
	t.Helper()
	got := map[*harness.Node]chan string{}
	for _, n := range c.Nodes {
		tail, err := n.Client().Tail(context.Background(), name, "now")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(tail.Close)
		lines := make(chan string, keptMessages)
		got[n] = lines
		go func() {
			defer close(lines)
			for {
				e, err := tail.Next()
				if err != nil {
					return // closes the channel
				}
				if e.Name == "data" {
					lines <- e.Data
				}
			}
		}()
	}
	return got
}

// followAgainAfterDiscard replaces the readers of the nodes that have deleted their database, which ends live reads.
// A node does this if it falls behind while its disk fills, and the snapshot does not fit. All other readers must last.
func followAgainAfterDiscard(t *testing.T, c *harness.Cluster, name string, follow map[*harness.Node]chan string) {
	t.Helper()
	for _, n := range c.Nodes {
		harness.Eventually(t, recoveryTimeout, n.ID+" has caught up", func() error {
			_, err := n.Client().ReadAll(name, "-1", nil)
			return err
		})
	}
	for n, lines := range followStream(t, c, name) {
		if strings.Contains(n.Log(), discardMessage) {
			t.Logf("%s has deleted its database", n.ID)
			follow[n] = lines
		}
	}
}

// diskFull reports whether a node says that its own disk is full. Its metric and its readiness must
// agree.
func diskFull(t *testing.T, n *harness.Node) bool {
	t.Helper()
	var full bool
	harness.Eventually(t, fullTimeout, "metric and readiness of "+n.ID+" agree", func() error {
		mark, err := metric(n, "mainstem_disk_watermark")
		if err != nil {
			return err
		}
		full = mark == watermarkFull
		if err := n.Ready(); full != (err != nil && strings.Contains(err.Error(), "the disk is full")) {
			return fmt.Errorf("metric %v, readiness %w", mark, err)
		}
		return nil
	})
	return full
}

// checkRejectsAppends checks that a node runs, rejects appends and serves reads.
func checkRejectsAppends(t *testing.T, n *harness.Node) {
	t.Helper()
	if !n.Running() {
		t.Fatalf("%s has exited:\n%s", n.ID, n.Log())
	}
	a, err := n.Client().Append("kept", harness.Headers("Content-Type", text), "no")
	if err != nil || a.Status != statusInsufficientStorage {
		t.Fatalf("append through %s: %s, %v", n.ID, a, err)
	}
	if out, err := metric(n, "mainstem_cluster_out_of_space"); err != nil || out < 1 {
		t.Fatalf("mainstem_cluster_out_of_space of %s: %v, %v", n.ID, out, err)
	}
	for _, path := range []string{"/livez", "/healthz", "/v1/cluster/status"} {
		if a, err := n.Client().Get(path, nil); err != nil || a.Status != 200 {
			t.Fatalf("%s at %s: %s, %v", path, n.ID, a, err)
		}
	}
	content, err := n.Client().ReadAll("kept", "-1", nil)
	if want := strings.Repeat("kept", keptMessages); err != nil || string(content.Bytes()) != want {
		t.Fatalf("read through %s: %d bytes, %v", n.ID, len(content.Bytes()), err)
	}
}

// createKept creates the stream "kept" with some messages.
func createKept(t *testing.T, c *harness.Cluster) {
	t.Helper()
	client := c.Nodes[0].Client()
	h := harness.Headers("Content-Type", text)
	if a, err := client.Create("kept", h, ""); err != nil || a.Status != 201 {
		t.Fatalf("%s, %v", a, err)
	}
	for range keptMessages {
		if a, err := client.Append("kept", h, "kept"); err != nil || a.Status != 204 {
			t.Fatalf("%s, %v", a, err)
		}
	}
}

// checkAcceptsAppends waits until each node accepts appends again. The nodes cannot restart, and
// the live readers must receive the appends.
func checkAcceptsAppends(t *testing.T, c *harness.Cluster, pids []int, follow map[*harness.Node]chan string) {
	t.Helper()
	start := time.Now()
	h := harness.Headers("Content-Type", text)
	for _, n := range c.Nodes {
		harness.Eventually(t, recoveryTimeout, n.ID+" accepts an append again", func() error {
			a, err := n.Client().Append("kept", h, "again through "+n.ID)
			if err == nil && a.Status != 204 {
				err = &harness.Refused{Answer: a}
			}
			return err
		})
	}
	t.Logf("the nodes accepted appends after %v", time.Since(start).Round(time.Millisecond))
	c.WaitReady()
	for i, n := range c.Nodes {
		if n.Pid() != pids[i] {
			t.Fatalf("%s was restarted", n.ID)
		}
		seen := ""
		for deadline := time.After(harness.Limit(fullTimeout)); !strings.Contains(seen, "again through n3"); {
			select {
			case data, ok := <-follow[n]:
				if !ok {
					t.Fatalf("the live reader of %s ended after %q", n.ID, seen)
				}
				seen += data
			case <-deadline:
				t.Fatalf("the live reader of %s received %q", n.ID, seen)
			}
		}
		if want := "again through n1again through n2again through n3"; seen != want {
			t.Fatalf("the live reader of %s received %q, want %q", n.ID, seen, want)
		}
	}
}

func pids(c *harness.Cluster) (all []int) {
	for _, n := range c.Nodes {
		all = append(all, n.Pid())
	}
	return all
}

// TestFullDisks fills the disks of all nodes with data. The nodes must continue to run and keep the
// acknowledged data. After some streams are deleted, they must accept appends again.
func TestFullDisks(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	c, _ := startOnSmallDisks(t)
	createKept(t, c)
	follow, were := followStream(t, c, "kept"), pids(c)
	streams := fillDisks(t, c)
	followAgainAfterDiscard(t, c, "kept", follow)
	full := 0
	for _, n := range c.Nodes {
		checkRejectsAppends(t, n)
		if diskFull(t, n) {
			full++
		}
	}
	if full == 0 {
		t.Fatal("the nodes reject appends, but none reports a full disk")
	}
	var left []*filledStream
	for i, s := range streams {
		if i%3 == 0 {
			left = append(left, s)
			continue
		}
		n := c.Nodes[i%len(c.Nodes)]
		if a, err := n.Client().Delete(s.name); err != nil || a.Status != 204 && a.Status != 404 {
			t.Fatalf("delete through %s: %s, %v", n.ID, a, err)
		}
	}
	checkAcceptsAppends(t, c, were, follow)
	for i, s := range left {
		content, err := c.Nodes[i%len(c.Nodes)].Client().ReadAll(s.name, "-1", nil)
		if s.bytes == 0 && err != nil {
			continue // the create was rejected
		}
		if err != nil {
			t.Fatal(err)
		}
		data := content.Bytes()
		if len(data) < s.bytes || !s.unknown && len(data) != s.bytes {
			t.Fatalf("%s: got %d bytes, want %d", s.name, len(data), s.bytes)
		}
		if sum := sha256.Sum256(data[:s.bytes]); string(sum[:]) != string(s.sum.Sum(nil)) {
			t.Fatalf("%s has wrong data", s.name)
		}
	}
	t.Logf("replicas are equal: %+v", c.WaitEqual())
}

// TestOneFullDisk fills the disk of one node at once. All nodes must reject appends until there is
// space again. A writer lease must not expire in that time.
func TestOneFullDisk(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	c, disks := startOnSmallDisks(t)
	createKept(t, c)
	follow, were := followStream(t, c, "kept"), pids(c)
	for round, victim := range []*harness.Node{c.Leader(), c.Followers()[0]} {
		leased := fmt.Sprint("leased-", round)
		heartbeatsEnded := holdLease(t, victim, leased)
		disks[victim].Fill()
		for _, n := range c.Nodes {
			harness.Eventually(t, fullTimeout, n.ID+" rejects appends", func() error {
				if out, err := metric(n, "mainstem_cluster_out_of_space"); err != nil || out != 1 {
					return fmt.Errorf("got %v members without space, error %w", out, err)
				}
				return nil
			})
			checkRejectsAppends(t, n)
			if got := diskFull(t, n); got != (n == victim) {
				t.Fatalf("%s: got full %v, but only the disk of %s is full", n.ID, got, victim.ID)
			}
		}
		if ballast, err := metric(victim, "mainstem_ballast_bytes"); err != nil || ballast != 0 {
			t.Fatalf("ballast of %s: got %v bytes, error %v, want 0", victim.ID, ballast, err)
		}
		checkLeaseRemains(t, c, leased, heartbeatsEnded)
		disks[victim].Free()
		if round == 1 {
			checkAcceptsAppends(t, c, were, follow)
		}
		harness.Eventually(t, recoveryTimeout, "the node is ready and has a ballast again", func() error {
			if err := victim.Ready(); err != nil {
				return err
			}
			if ballast, err := metric(victim, "mainstem_ballast_bytes"); err != nil || ballast == 0 {
				return fmt.Errorf("got ballast %v, error %w", ballast, err)
			}
			return nil
		})
		checkLeaseExpires(t, victim, leased, round+1)
	}
	c.WaitEqual()
}

// startOnSmallDisk starts a single node with a small disk.
func startOnSmallDisk(t *testing.T, args ...string) (*harness.Node, *harness.Disk) {
	t.Helper()
	dir := harness.Dir(t)
	disk := harness.NewDisk(t, dir, "disk", diskMegabytes)
	c := harness.NewCluster(t, 1, append(args, smallDiskArgs...)...)
	n := c.Nodes[0]
	n.Dir = disk.Mount + "/data"
	n.Start()
	n.WaitReady()
	createKept(t, c)
	return n, disk
}

// TestStartOnFullDisk fills the disk of a stopped node. The node must start, because it can delete
// its ballast file, and must serve reads and deletes.
func TestStartOnFullDisk(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	n, disk := startOnSmallDisk(t)
	if a, err := n.Client().Create("deleted", harness.Headers("Content-Type", text), "x"); err != nil || a.Status != 201 {
		t.Fatalf("%s, %v", a, err)
	}
	n.Kill()
	disk.Fill()
	n.Start()
	harness.Eventually(t, recoveryTimeout, "the node serves a read", func() error {
		_, err := n.Client().ReadAll("kept", "-1", nil)
		return err
	})
	checkRejectsAppends(t, n)
	if !diskFull(t, n) {
		t.Fatal("the node does not report a full disk")
	}
	if a, err := n.Client().Delete("deleted"); err != nil || a.Status != 204 {
		t.Fatalf("delete: %s, %v", a, err)
	}
	disk.Free()
	n.WaitReady()
	if a, err := n.Client().Append("kept", harness.Headers("Content-Type", text), "again"); err != nil || a.Status != 204 {
		t.Fatalf("append: %s, %v", a, err)
	}
}

// TestLogWithoutSpace makes the allocation of the next log segment fail, as if the disk filled up
// faster than the node can notice. The node must exit with the reason, and must have all
// acknowledged data after a restart.
func TestLogWithoutSpace(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	harness.NeedLinux(t)
	harness.Need(t, "strace")
	n, _ := startOnSmallDisk(t, "--raft-segment-bytes", "1MiB")
	tracer, err := harness.StartProcess(n.LogPath, nil, "strace", "-f", "-qqq", "-e", "signal=none", "-e",
		"trace=fallocate",
		"-e", "inject=fallocate:error=ENOSPC", "-o", os.DevNull, "-p", strconv.Itoa(n.Pid()))
	if err != nil {
		t.Fatal(err)
	}
	defer tracer.Kill() // strace exits with the node
	want := strings.Repeat("kept", keptMessages)
	random := rand.NewChaCha8([32]byte{})
	for end := time.Now().Add(recoveryTimeout); n.Running(); {
		if time.Now().After(end) {
			t.Fatal("the node still runs without space for its log")
		}
		noise := make([]byte, 48<<10) // random data, which the log cannot compress
		_, _ = random.Read(noise)     // never returns an error
		body := base64.StdEncoding.EncodeToString(noise)
		if a, err := n.Client().Append("kept", harness.Headers("Content-Type", text), body); err == nil && a.Status == 204 {
			want += body
		}
	}
	if code := n.Exit(recoveryTimeout); code == 0 {
		t.Fatal("got exit code 0, want an error")
	}
	for _, word := range []string{"create raft log segment", "no space left on device"} {
		if log := n.Log(); !strings.Contains(log, word) {
			t.Fatalf("the log does not contain %q:\n%s", word, log)
		}
	}
	n.Start()
	n.WaitReady()
	content, err := n.Client().ReadAll("kept", "-1", nil)
	if err != nil || !strings.HasPrefix(string(content.Bytes()), want) {
		t.Fatalf("got %d bytes, error %v, want at least %d", len(content.Bytes()), err, len(want))
	}
	if a, err := n.Client().Append("kept", harness.Headers("Content-Type", text), "again"); err != nil || a.Status != 204 {
		t.Fatalf("append: %s, %v", a, err)
	}
}
