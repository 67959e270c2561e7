//go:build linux

package sim

import (
	"bytes"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"mainstem/cluster"
	"mainstem/internal/durable"
	"mainstem/storage"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// randomText returns data that no compression changes.
func randomText(seed byte, size int) string {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b)
	return string(b)
}

// keptSegments returns the content of the segments in the databases and snapshots of all nodes, and the disk
// space of those in the databases.
func keptSegments(t *testing.T, c *Cluster) (content []byte, space int64) {
	t.Helper()
	err := filepath.WalkDir(c.opts.Dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".seg" {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		if !strings.Contains(path, "/snapshots/") {
			space += durable.AllocatedBytes(info)
		}
		b, err := os.ReadFile(path)
		content = append(content, b...)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return content, space
}

// releaseLog makes all running nodes release the segments with their present entries.
func releaseLog(t *testing.T, c *Cluster) {
	t.Helper()
	for range 4 {
		request(t, c.WaitLeader(), "PUT", "filler", text, randomText(0, segmentBytes/2), 201)
		request(t, c.WaitLeader(), "DELETE", "filler", nil, "", 204)
	}
	time.Sleep(time.Second)
	for _, n := range c.Running() {
		n.Cluster.RequestSnapshot()
	}
	time.Sleep(5 * time.Second)
}

func wantContent(t *testing.T, c *Cluster, name, want string) {
	t.Helper()
	for _, n := range c.Running() {
		if got := request(t, n, "GET", name+"?offset=-1", nil, "", 200); got.Body != want {
			t.Fatalf("%s on %s: got %d bytes, want %d others", name, n.ID, len(got.Body), len(want))
		}
	}
}

func TestLargeAppendsStayInTheSegmentsOfTheLog(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir, OnDisk: true, Cluster: func(cfg *cluster.Config) { cfg.TrailingLogs = 2 }})
		const size = 2 * stream.PackedBytesMin
		want := map[string]string{}
		write := func(name string, seed byte, size int) {
			request(t, c.Running()[seed%2], "POST", name, text, randomText(seed, size), 204)
			want[name] += randomText(seed, size)
		}
		for _, name := range []string{"kept", "erased", "small"} {
			request(t, c.Node("n1"), "PUT", name, text, "", 201)
		}
		c.Crash("n3")
		c.WaitLeader()
		for i := range byte(3) {
			write("small", 10+i, 100)
			write("kept", 20+i, size)
			write("erased", 30+i, size)
		}
		request(t, c.Node("n1"), "PUT", "fork", Headers{"Stream-Forked-From": Base + "erased",
			"Stream-Fork-Offset": request(t, c.Node("n1"), "HEAD", "erased", nil, "", 200).Next().String()}, "", 201)
		c.Crash("n2") // applies the entries again
		c.Start("n2")
		c.WaitReady()
		releaseLog(t, c)
		c.Start("n3") // receives a snapshot
		c.WaitReady()
		for name, content := range want {
			wantContent(t, c, name, content)
		}
		wantContent(t, c, "fork", want["erased"])
		content, before := keptSegments(t, c)
		if got := bytes.Count(content, []byte(want["kept"][:size])); got != 6 || c.restored.Load() == 0 {
			t.Fatalf("got a body %d times after %d restores, want it in 3 databases and 3 snapshots", got, c.restored.Load())
		}

		request(t, c.Node("n1"), "DELETE", "erased", nil, "", 204)
		request(t, c.Node("n1"), "PATCH", "erased", Headers{"Stream-Erase": "true"}, "", 204)
		if _, err := c.Node("n1").Cluster.Submit(t.Context(), stream.Purge{}); err != nil {
			t.Fatal(err)
		}
		for _, n := range c.Running() {
			if !c.Eventually(func() bool { return n.Engine.Reclaimer().Backlog().Purged > 0 }) {
				t.Fatalf("%s has not completed the purge", n.ID)
			}
		}
		content, after := keptSegments(t, c)
		for _, name := range []string{"erased", "small"} {
			for at := 0; at < len(want[name]); at += 100 {
				if bytes.Contains(content, []byte(want[name][min(at, len(want[name])-16):][:16])) {
					t.Fatalf("a segment has the bytes at %d of %q", at, name)
				}
			}
		}
		if before-after < 3*3*size {
			t.Fatalf("got %d bytes on disk after the erase, and %d before", after, before)
		}
		c.Crash(c.IDs...)
		for _, id := range c.IDs {
			if _, err := storage.InspectDatabase(c.DataDir(id).Database(), func(_, _ int64) {}); err != nil {
				t.Fatal(err)
			}
			c.Start(id)
		}
		c.WaitReady()
		wantContent(t, c, "kept", want["kept"])
		c.WaitEqual()
	})
}

func TestLargeBodiesOfCreationsStayInTheSegmentsOfTheLog(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for level, want := range map[byte]bool{stream.PackedCreateFeatureLevel - 1: false, stream.PackedCreateFeatureLevel: true} {
		inBubble(t, func(t *testing.T, dir string) {
			c := New(t, Options{Dir: dir, OnDisk: true, Nodes: 1, Cluster: func(cfg *cluster.Config) { cfg.Level = &level }})
			n := c.WaitLeader()
			time.Sleep(5 * time.Second) // for the feature level
			const size = 2 * stream.PackedBytesMin
			photo, erased, own := randomText(1, size), randomText(2, size), randomText(3, size)
			fork := func(name, source, body string) {
				request(t, n, "PUT", name, Headers{"Stream-Forked-From": Base + source,
					"Stream-Fork-Offset": stream.Offset{}.String(), "Stream-Fork-Sub-Offset": strconv.Itoa(size - 1)}, body, 201)
			}
			request(t, n, "PUT", "photo", text, photo, 201)
			request(t, n, "PUT", "users/4/photo", text, erased, 201)
			fork("fork", "photo", own)
			fork("fork-of-erased", "users/4/photo", "own")
			eraseAndWait(t, n)
			content, _ := keptSegments(t, c)
			count := func(data string) int { return bytes.Count(content, []byte(data[:size-1])) }
			if got := count(own) > 0; got != want || count(photo) != 2*count(own) || count(erased) > 0 {
				t.Errorf("level %d: the segments have the photo %d times, the body of its fork %d times, and the erased photo %d times",
					level, count(photo), count(own), count(erased))
			}
			c.Crash(n.ID)
			c.Start(n.ID)
			c.WaitReady()
			wantContent(t, c, "photo", photo)
			wantContent(t, c, "fork", photo[:size-1]+own)
			wantContent(t, c, "fork-of-erased", "own")
		})
	}
}

func TestArchivedLargeAppendsLeaveTheirSegments(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		b := newBucket(1)
		c := New(t, Options{Dir: dir, OnDisk: true, Nodes: 1, Tier: b.configure,
			Cluster: func(cfg *cluster.Config) { cfg.TrailingLogs = 2 }})
		request(t, c.Node("n1"), "PUT", "s", text, "", 201)
		want := randomText(1, stream.PackedBytesMin)
		request(t, c.Node("n1"), "POST", "s", text, want, 204)
		if _, space := keptSegments(t, c); space == 0 {
			t.Fatal("no segment is kept")
		}
		mustSettle(t, c, b)
		releaseLog(t, c)
		if _, space := keptSegments(t, c); space != 0 {
			t.Fatalf("got segments with %d bytes", space)
		}
		wantContent(t, c, "s", want)
	})
}
