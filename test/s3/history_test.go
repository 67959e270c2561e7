package s3

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const smallStreamBytes = 16 << 10

var historyMegabytes = flag.Int64("tier-mb", 0, "megabytes of TestLongHistory (default 200, or 10240 in the soak tier)")

// TestLongHistory stores twenty times as much as stays local. The soak tier also measures joins and reads.
func TestLongHistory(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	s := startStore(t)
	megabytes := int64(200)
	if tiers.Includes(tiers.Soak) {
		megabytes = 10240
	}
	size := cmp.Or(*historyMegabytes, megabytes) << 20
	local := size / 20
	// With 10 GiB, the sizes of the log and of the cache are the defaults.
	args := []string{"--raft-snapshot-bytes", fmt.Sprint(local), "--raft-trailing-bytes", fmt.Sprint(local / 2),
		"--raft-segment-bytes", fmt.Sprint(max(local/8, 4<<20)),
		"--tier-cache-bytes", fmt.Sprint(max(2*local, 64<<20)), "--tier-local-bytes", fmt.Sprint(local)}

	var fullCopy time.Duration
	if tiers.Includes(tiers.Soak) {
		t.Run("full copy", func(t *testing.T) { // from one node, to save disk space
			c := newCluster(t, nil, 1, args...).start()
			c.writeHistory(size)
			_, fullCopy = c.join(size)
		})
	}

	c := newCluster(t, s, 3, append(args, tierArgs(s.addr)...)...).start()
	large := c.writeHistory(size)
	c.waitArchived(local)
	databaseMax := 2*local + 64<<20 + size/100 // the documented limit, and metadata
	for _, n := range c.Nodes {
		harness.Eventually(t, timeFor(size), n.ID+" frees its disk", func() error { return checkDisk(n, databaseMax) })
	}
	fourth, joined := c.join(size)
	must(t, checkDisk(fourth, databaseMax))
	stored, err := harness.DiskUse(fourth.Dir + "/database")
	must(t, err)
	t.Logf("the database of the new node has %d of %d MiB", stored>>20, size>>20)

	if tiers.Includes(tiers.Soak) {
		c.logCatchUp(fourth, large)
		c.logCatchUpOverALink(large)
		t.Logf("join: %v, full copy: %v, ratio %.2f", joined, fullCopy, joined.Seconds()/fullCopy.Seconds())
	}
	c.checkIntact(local)
}

// logCatchUp compares the speed of reads through a node, whose cache must be empty, with that of the store.
func (c *cluster) logCatchUp(n *harness.Node, streams []*written) {
	t, s := c.t, c.store
	s.throughput(t, s.download) // loads the objects into the page cache for all measurements
	own, relayed := s.throughput(t, s.download), s.throughput(t, s.startRelay(t))
	catchUp := readThroughput(t, n, streams)
	t.Logf("minimal relay: %.0f MB/s, ratio to the store %.2f", relayed/1e6, relayed/own)
	t.Logf("catch-up: %.0f MB/s, store: %.0f MB/s, ratio %.2f", catchUp/1e6, own/1e6, catchUp/own)
}

// writeHistory writes small streams, large ones, and then the 5 % that can stay local. It returns the large ones.
func (c *cluster) writeHistory(size int64) []*written {
	c.write(int(size/50/smallStreamBytes), smallStreamBytes)
	large := c.write(clients, size*93/100/clients)
	c.write(1, size/20)
	return large
}

// join adds a node. It returns the time until the node is ready and has the newest stream.
func (c *cluster) join(size int64) (*harness.Node, time.Duration) {
	first, newest := c.Nodes[0], c.write(1, 1)[0]
	n := harness.NewNode(c.t, filepath.Dir(first.LogPath), "new")
	n.Join, n.Expect, n.Args, n.Wrap = first.Join, 3, first.Args, first.Wrap
	c.Nodes = append(c.Nodes, n)
	client, began := n.Client(), time.Now()
	n.Start()
	n.WaitReadyWithin(timeFor(size))
	harness.Eventually(c.t, timeFor(size), "the new node has all streams", func() error {
		return succeeded(client.Read(newest.name, "-1", harness.LocalReads()))
	})
	return n, time.Since(began)
}

// checkDisk returns an error if the database or a snapshot of a node is too large. Segments that they share
// with the Raft log count too, because a new node receives their data with the snapshot.
func checkDisk(n *harness.Node, limit int64) error {
	snapshots, err := filepath.Glob(n.Dir + "/snapshots/*")
	for _, dir := range append(snapshots, n.Dir+"/database") {
		if size, err := harness.DiskUse(dir); err != nil {
			return err
		} else if size > limit {
			return fmt.Errorf("%s has %d MiB, want at most %d", dir, size>>20, limit>>20)
		}
	}
	return err
}

// readThroughput reads streams and returns the bytes per second. Like store.throughput, it discards the data.
func readThroughput(t *testing.T, n *harness.Node, streams []*written) float64 {
	t.Helper()
	client := http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: clients, DisableCompression: true}}
	defer client.CloseIdleConnections()
	began := time.Now()
	must(t, each(streams, func(s *written) error {
		for offset, left := "-1", s.bytes; left > 0; {
			res, err := client.Get(n.URL() + harness.StreamPath(s.name) + "?offset=" + offset)
			if err != nil {
				return err
			}
			size, err := io.Copy(io.Discard, res.Body)
			res.Body.Close()
			switch {
			case err == nil && res.StatusCode == http.StatusOK && size > 0:
				offset, left = res.Header.Get("Stream-Next-Offset"), left-size
			case res.StatusCode != http.StatusServiceUnavailable || time.Since(began) > within: // not an election
				return fmt.Errorf("read %s: got %s with %d bytes, %v", s.name, res.Status, size, err)
			}
		}
		return nil
	}))
	return float64(streams[0].bytes) * float64(len(streams)) / time.Since(began).Seconds()
}
