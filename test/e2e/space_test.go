package e2e

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstem/httpapi"
	"mainstem/internal/tasks"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const spaceTimeout = 90 * time.Second

var binaryHeaders = harness.Headers("Content-Type", "application/octet-stream")

func incompressible(n int) string {
	b := make([]byte, n)
	rand.Read(b)
	return string(b)
}

// refusal returns an error unless a request has succeeded.
func refusal(a harness.Answer, err error) error {
	if err == nil && a.Status >= http.StatusMultipleChoices {
		return &harness.Refused{Answer: a}
	}
	return err
}

// storeInTables creates a stream. The body of a PUT is never in a kept segment.
func storeInTables(t *testing.T, c *harness.Client, name, data string) {
	t.Helper()
	harness.Eventually(t, spaceTimeout, "create "+name, func() error { return refusal(c.Create(name, binaryHeaders, data)) })
}

func userStream(user int) string { return fmt.Sprintf("users/%d/chat", user) }

// storeUsers stores 1 MiB for each user.
func storeUsers(t *testing.T, c *harness.Client, users int) {
	t.Helper()
	data := incompressible(1 << 20)
	for user := range users {
		storeInTables(t, c, userStream(user), data)
	}
}

func appendToUsers(t *testing.T, c *harness.Client, users int) {
	t.Helper()
	for user := range users {
		if err := refusal(c.Append(userStream(user), binaryHeaders, "x")); err != nil {
			t.Fatal(err)
		}
	}
}

func requestErase(ctx context.Context, c *harness.Client, folder string) error {
	return refusal(c.Do(ctx, http.MethodDelete, "/v1/streams?erase=true&prefix="+folder, nil, nil))
}

// eraseIsComplete returns an error until a node has completed the last erase.
func eraseIsComplete(n *harness.Node) error {
	c := n.Client()
	defer c.CloseIdle()
	var status httpapi.EraseStatus
	a, err := c.Get("/v1/streams?erase_id=last", nil)
	if err = refusal(a, err); err == nil {
		err = json.Unmarshal(a.Body, &status)
	}
	if err == nil && !slices.Contains(status.Members, httpapi.EraseMember{NodeID: n.ID, Reachable: true, Complete: true}) {
		err = fmt.Errorf("the status is %+v", status)
	}
	return err
}

func eraseAndWait(t *testing.T, n *harness.Node, folder string) {
	t.Helper()
	if err := requestErase(t.Context(), n.Client(), folder); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, spaceTimeout, "the erase is complete", func() error { return eraseIsComplete(n) })
}

// startWithDisks starts nodes with a disk of their own for each.
func startWithDisks(t *testing.T, nodes int, megabytes int64) (*harness.Cluster, []*harness.Disk) {
	t.Helper()
	harness.Require(t)
	dir := harness.Dir(t)
	var disks []*harness.Disk // created before the nodes, because the test cleans up in reverse order
	for i := range nodes {
		disks = append(disks, harness.NewDisk(t, dir, fmt.Sprint("disk", i), megabytes))
	}
	c := harness.NewCluster(t, nodes, smallDiskArgs...)
	for i, n := range c.Nodes {
		n.Dir = disks[i].Mount + "/data"
	}
	c.Start()
	c.WaitReady()
	return c, disks
}

// The disk has less room than the tables, so neither an erase nor Pebble may rewrite them at once.
func TestCompactionsOnATightDiskRefuseNoAppend(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	const users = 125
	cluster, _ := startWithDisks(t, 1, 256)
	n := cluster.Nodes[0]
	c, secret := n.Client(), rand.Text()
	storeUsers(t, c, users)
	// Until the next snapshot, the log has a second copy of the last users, which can fill the disk without a compaction.
	harness.Eventually(t, spaceTimeout, "the log has its usual size", func() error {
		const usualBytesMax = 26 << 20 // the two sizes in smallDiskArgs, and a segment
		used, err := harness.DiskUse(filepath.Join(n.Dir, "log"))
		if err == nil && used > usualBytesMax {
			err = fmt.Errorf("it has %d MiB", used>>20)
		}
		return err
	})
	for range 3 {
		storeInTables(t, c, "users/bob/chat", secret)
		appendToUsers(t, c, users)
		if err := requestErase(t.Context(), c, "users/bob/"); err != nil {
			t.Fatal(err)
		}
		harness.Eventually(t, spaceTimeout, "the erase is complete", func() error {
			appendToUsers(t, c, users)
			return eraseIsComplete(n)
		})
	}
	if found := placesOf(t, []string{secret}, n.Dir); len(found) > 0 {
		t.Errorf("the data is still in %v", found)
	}
}

func TestSpaceReturnsBesideASlowWriter(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	n := harness.StartCluster(t, 1, "--raft-segment-bytes", "4MiB").Nodes[0]
	storeInTables(t, n.Client(), "heartbeat", "")
	checkSpaceReturns(t, []*harness.Node{n}, 72, spaceTimeout, func() error {
		return refusal(n.Client().Append("heartbeat", binaryHeaders, "x"))
	})
}

// checkSpaceReturns stores megabytes in tables and in kept segments, and deletes them. Four fifths of them must return.
func checkSpaceReturns(t *testing.T, nodes []*harness.Node, megabytes int, within time.Duration, meanwhile func() error) {
	t.Helper()
	c, data, before := nodes[0].Client(), incompressible(1<<20), map[*harness.Node]int64{}
	for _, n := range nodes {
		harness.Eventually(t, spaceTimeout, "measure "+n.ID, func() (err error) {
			before[n], err = harness.DiskUse(n.Dir)
			return err
		})
	}
	for i := range megabytes / 2 {
		storeInTables(t, c, fmt.Sprint("large/", i), data)
		if err := refusal(c.Append(fmt.Sprint("large/", i), binaryHeaders, data)); err != nil {
			t.Fatal(err)
		}
	}
	if err := refusal(c.Do(t.Context(), http.MethodDelete, "/v1/streams?prefix=large/", nil, nil)); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, within, "the space returns", func() error {
		err := meanwhile()
		for _, n := range nodes {
			used, useErr := harness.DiskUse(n.Dir)
			if err = errors.Join(err, useErr); used-before[n] > int64(megabytes)<<20/5 {
				err = fmt.Errorf("%s uses %d MiB more than before", n.ID, (used-before[n])>>20)
			}
		}
		return err
	})
}

func TestAnEraseCompletesAfterKills(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	n := harness.StartCluster(t, 1, "--raft-segment-bytes", "4MiB").Nodes[0]
	storeUsers(t, n.Client(), 8)
	// Each step of a round changes one of these directories. The kill follows its first change.
	for _, step := range []string{"", "database/db-000001", "log", "snapshots"} {
		secret := rand.Text()
		storeInTables(t, n.Client(), "users/bob/chat", secret)
		if err := refusal(n.Client().Append("users/bob/chat", binaryHeaders, incompressible(32<<10)+secret)); err != nil {
			t.Fatal(err)
		}
		list := func() []string { names, _ := filepath.Glob(filepath.Join(n.Dir, step, "*")); return names }
		before := list()
		if err := requestErase(t.Context(), n.Client(), "users/bob/"); err != nil {
			t.Fatal(err)
		}
		for end := time.Now().Add(harness.Limit(20 * time.Second)); step != "" && slices.Equal(list(), before); time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("the erase has not changed the directory %q, which has %v", step, before)
			}
		}
		n.Kill()
		n.Start()
		harness.Eventually(t, spaceTimeout, "the erase is complete", func() error { return eraseIsComplete(n) })
		if found := placesOf(t, []string{secret}, n.Dir); len(found) > 0 {
			t.Errorf("after a kill at %q, the data is still in %v", step, found)
		}
	}
}

func TestAPendingEraseOfAnEarlierReleaseCompletes(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Require(t)
	harness.NeedHistory(t)
	_, earlier := harness.BuildRelease(t, "d9fb790")
	harness.Parallel(t, harness.Waiting)
	n := harness.NewCluster(t, 1, "--raft-segment-bytes", "4MiB").Nodes[0]
	today := n.Program
	n.Program = earlier
	secrets := []string{rand.Text(), rand.Text()}
	for attempt := 1; !interruptErase(t, n, secrets); attempt++ { // On a busy machine, the kill can come too late.
		if attempt == 5 {
			t.Fatal("the earlier release has completed each erase")
		}
	}
	n.Program = today
	n.Start()
	harness.Eventually(t, spaceTimeout, "the erase is complete", func() error { return eraseIsComplete(n) })
	if found := placesOf(t, secrets, n.Dir); len(found) > 0 {
		t.Errorf("the data is still in %v", found)
	}
}

// interruptErase starts a node, and kills it after the request to erase two secrets. It reports whether one remains.
func interruptErase(t *testing.T, n *harness.Node, secrets []string) bool {
	t.Helper()
	n.Start()
	n.WaitReady()
	c, folder := n.Client(), "gone/"+rand.Text()+"/"
	storeUsers(t, c, 8)
	storeInTables(t, c, folder+"deleted", secrets[0])
	storeInTables(t, c, folder+"forked", secrets[1])
	if err := refusal(c.Create("copies/"+folder+"copy", harness.Headers("Stream-Forked-From", harness.StreamPath(folder+"forked"),
		"Stream-Fork-Offset", "0000000000000000_0000000000000000", "Stream-Fork-Sub-Offset", "26"), "")); err != nil {
		t.Fatal(err)
	}
	eraseAndWait(t, n, "nobody/") // moves the data to the tables and the snapshot
	if err := requestErase(t.Context(), c, folder); err != nil {
		t.Fatal(err)
	}
	n.Kill()
	return len(placesOf(t, secrets, n.Dir)) > 0
}

func TestTheCostOfAnEraseAtTenTimesTheSize(t *testing.T) {
	tiers.Require(t, tiers.Soak)
	harness.NeedLinux(t)
	cost := func(users int) int64 {
		n := harness.StartCluster(t, 1).Nodes[0]
		defer n.Stop()
		written := func() (bytes int64) {
			content, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", n.Pid()))
			if _, line, _ := strings.Cut(string(content), "wchar:"); err == nil {
				_, err = fmt.Sscan(line, &bytes)
			}
			if err != nil {
				t.Fatal(err)
			}
			return bytes
		}
		storeUsers(t, n.Client(), users)
		// The first erase also pays for the flush and the compactions that the load has left, so it has no limit.
		loaded := written()
		eraseAndWait(t, n, "nobody/")
		t.Logf("the first erase after a load of %d MiB writes %d MiB", users, (written()-loaded)>>20)
		appendToUsers(t, n.Client(), users)
		before := written()
		eraseAndWait(t, n, fmt.Sprintf("users/%d/", users/2))
		return written() - before
	}
	small, large := cost(100), cost(1000)
	if t.Logf("the erase writes %d and %d MiB", small>>20, large>>20); large > 2*small {
		t.Error("want at most twice as much")
	}
}

// steadyLoad appends to the users and creates expiring streams until ctx ends. It returns the latencies of the appends.
func steadyLoad(ctx context.Context, t *testing.T, c *harness.Cluster, users int, pause time.Duration) []time.Duration {
	var writers sync.WaitGroup
	latencies := make([][]time.Duration, 2*len(c.Nodes))
	for w := range latencies {
		writers.Go(func() {
			client, expiring := c.Nodes[w%len(c.Nodes)].Client(), harness.Headers("Stream-TTL", "5")
			for i := 0; ctx.Err() == nil; i++ {
				began := time.Now()
				err := refusal(client.Append(userStream((i*len(latencies)+w)%users), binaryHeaders, rand.Text()))
				latencies[w] = append(latencies[w], time.Since(began))
				if i%10 == 0 {
					err = errors.Join(err, refusal(client.Create("runs/"+rand.Text(), expiring, incompressible(4<<10))))
				}
				if err != nil {
					t.Error(err)
					return
				}
				_ = tasks.Sleep(ctx, pause)
			}
		})
	}
	writers.Wait()
	return slices.Concat(latencies...)
}

// Each refused request fails the test, so also a 507.
func TestErasesBesideASteadyLoad(t *testing.T) {
	tiers.Require(t, tiers.Soak)
	const megabytes, erasesInPhase, eraseInterval = 1024, 6, 10 * time.Second
	c, disks := startWithDisks(t, 3, megabytes)
	client, data, users := c.Nodes[0].Client(), incompressible(1<<20), 0
	usedPercent := func() (least int64) {
		least = 100
		for _, d := range disks {
			used, err := d.Used()
			if err != nil {
				t.Fatal(err)
			}
			least = min(least, 100*used/(megabytes<<20))
		}
		return least
	}
	for ; usedPercent() < 60; eraseEverywhere(t, c, "nobody/") { // The erase drops the log.
		for ; usedPercent() < 62; users++ {
			storeInTables(t, client, userStream(users), data)
		}
	}
	var latencies [2][]time.Duration // without and with erases, which alternate
	for run := range 4 {
		ctx, cancel := context.WithCancel(t.Context())
		var load sync.WaitGroup
		load.Go(func() {
			latencies[run%2] = append(latencies[run%2], steadyLoad(ctx, t, c, users, 10*time.Millisecond)...)
		})
		for i := range erasesInPhase {
			folder := fmt.Sprintf("gone/%d-%d/", run, i)
			err := refusal(client.Create(folder+"chat", binaryHeaders, data[:64<<10]))
			if run%2 == 1 {
				err = errors.Join(err, requestErase(t.Context(), client, folder))
			}
			if err != nil {
				t.Error(err)
			}
			time.Sleep(eraseInterval)
		}
		cancel()
		load.Wait()
		for _, n := range c.Nodes {
			harness.Eventually(t, spaceTimeout, "the last erase is complete", func() error { return eraseIsComplete(n) })
		}
	}
	var p99 [2]time.Duration
	for i, all := range latencies {
		slices.Sort(all)
		p99[i] = all[len(all)*99/100]
	}
	t.Logf("%d users, %d %% full; the p99 latency is %v without erases and %v with them", users, usedPercent(), p99[0], p99[1])
	const large = 120 // MiB; they take the place of as many users, so that each delete finds the disks 60 % full
	for range large {
		users--
		if err := refusal(client.Do(t.Context(), http.MethodDelete, harness.StreamPath(userStream(users)), nil, nil)); err != nil {
			t.Fatal(err)
		}
	}
	eraseEverywhere(t, c, "nobody/")
	for name, pause := range map[string]time.Duration{"slow writers": 4 * time.Second, "fast writers": time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			var load sync.WaitGroup
			defer load.Wait()
			defer cancel()
			load.Go(func() { steadyLoad(ctx, t, c, users, pause) })
			checkSpaceReturns(t, c.Nodes, large, time.Minute, func() error { return nil })
		})
	}
}

func eraseEverywhere(t *testing.T, c *harness.Cluster, folder string) {
	t.Helper()
	eraseAndWait(t, c.Nodes[0], folder)
	for _, n := range c.Nodes[1:] {
		harness.Eventually(t, spaceTimeout, "the erase is complete", func() error { return eraseIsComplete(n) })
	}
}
