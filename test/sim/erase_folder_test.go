package sim

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"mainstem/httpapi"
	"mainstem/internal/durable"
	"mainstem/storage/tier"
	"mainstem/stream"
	"mainstem/test/tiers"
)

func eraseFolder(t *testing.T, n *Node) {
	t.Helper()
	erasePrefix(t, n, "users/4/")
}

func erasePrefix(t *testing.T, n *Node, prefix string) {
	t.Helper()
	w := httptest.NewRecorder()
	if n.Streams.ServeHTTP(w, httptest.NewRequest("DELETE", "/v1/streams?prefix="+prefix+"&erase=true", nil)); w.Code != 200 {
		t.Fatal(w.Body)
	}
}

// lastErase returns the status of the last erase, and the members on which it is not complete.
func lastErase(t *testing.T, n *Node) (status httpapi.EraseStatus, missing []string) {
	t.Helper()
	return eraseStatus(t, n, "last")
}

func eraseStatus(t *testing.T, n *Node, id string) (status httpapi.EraseStatus, missing []string) {
	t.Helper()
	w := httptest.NewRecorder()
	n.Streams.ServeHTTP(w, httptest.NewRequest("GET", "/v1/streams?erase_id="+id, nil))
	if err := json.Unmarshal(w.Body.Bytes(), &status); err != nil || w.Code != 200 {
		t.Fatal(w.Body, err)
	}
	for _, m := range status.Members {
		if !m.Complete {
			missing = append(missing, m.NodeID)
		}
	}
	return status, missing
}

// Without the erase, the mostly used object would stay for 168 times tier.delete_after.
func TestAnEraseIsCompleteOnlyAfterEarlierDeletedDataHasLeftTheTier(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for _, obstacle := range []string{"none", "orphan", "backup"} {
		withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
			n := c.WaitLeader()
			request(t, n, "DELETE", "secret", nil, "", 204)
			switch s, _ := n.Engine.Tier().State(); obstacle {
			case "orphan":
				b.set(tier.ObjectName(s.Owner, stream.ObjectID{Epoch: 1, Sequence: 1}), []byte("password"))
			case "backup":
				n.Tier.Submit(t.Context(), stream.HoldObjects{ID: "b"})
			}
			eraseFolder(t, n)
			status, _ := lastErase(t, n)
			for deadline := time.Now().Add(10 * tierDeleteAfter); !status.Complete; status, _ = lastErase(t, n) {
				if time.Sleep(200 * time.Millisecond); time.Now().After(deadline) {
					t.Fatalf("%s: the status remains %+v", obstacle, status)
				}
			}
			if isHeld := obstacle == "backup"; (b.find("password") != "") != isHeld || slices.Equal(status.Holds, []string{"b"}) != isHeld {
				t.Errorf("%s: the data is in the object %q, and the status is %+v", obstacle, b.find("password"), status)
			}
			wantRead(t, n, "")
			c.WaitEqual()
		})
	}
}

func TestAnEraseNamesAMemberThatIsAway(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		log, err := os.Create(filepath.Join(t.TempDir(), "log"))
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		c := New(t, Options{Dir: dir, EraseGrace: time.Minute, Log: slog.New(slog.NewTextHandler(log, nil))})
		n := c.WaitLeader()
		away := c.Others(n.ID)[0]
		request(t, n, "PUT", "users/4/a", text, "password", 201)
		c.WaitEqual()
		c.Crash(away)
		eraseFolder(t, n)
		time.Sleep(70 * time.Second)
		status, missing := lastErase(t, n)
		if first, _ := n.Stores.Log.FirstIndex(); status.Complete || !slices.Equal(missing, []string{away}) || first <= status.ID {
			t.Fatalf("the log begins at %d, and the status is %+v", first, status)
		}
		if lines, _ := os.ReadFile(log.Name()); bytes.Count(lines, []byte(`erase_grace has passed" member=`+away)) != 2 {
			t.Errorf("want a line from each node that has waited, got %s", lines)
		}
		c.Start(away)
		if !c.Eventually(func() bool { status, _ = lastErase(t, n); return status.Complete }) {
			t.Fatalf("after the return of the member, the status is %+v", status)
		}
		c.WaitEqual()
		c.Stop(away)
		if purged := c.Start(away).Engine.Reclaimer().Backlog().Purged; purged != status.ID {
			t.Errorf("after a restart, the last purge is %d instead of %d", purged, status.ID)
		}
	})
}

func eraseAndWait(t *testing.T, n *Node) {
	t.Helper()
	eraseFolder(t, n)
	for deadline := time.Now().Add(10 * tierDeleteAfter); ; time.Sleep(200 * time.Millisecond) {
		if status, _ := lastErase(t, n); status.Complete {
			return
		} else if time.Now().After(deadline) {
			t.Fatalf("the status remains %+v", status)
		}
	}
}

func TestAnEraseDownloadsNoExtentThatIsAlreadyCleared(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		b := newBucket(1)
		b.down.Store(true)
		c := New(t, Options{Dir: dir, Nodes: 1, Tier: b.configure})
		n := c.WaitLeader()
		created, err := n.Cluster.Submit(t.Context(),
			stream.Create{Name: "kept", ContentType: "text/plain", Body: stream.Payload{Data: []byte("password")}})
		if err != nil {
			t.Fatal(err)
		}
		request(t, n, "POST", "kept", text, "passport", 204)
		request(t, n, "POST", "kept", text, archivedText, 204)
		b.down.Store(false)
		mustSettle(t, c, b)
		to := created.Outcome.Next
		for _, secret := range []string{"password", "passport"} {
			if b.find(secret) != b.find(archivedText) {
				t.Fatalf("%s is not in the object", secret)
			}
			n.Cluster.Submit(t.Context(), stream.Trim{Name: "kept", To: &to})
			to.Pos += uint64(len(secret))
			eraseAndWait(t, n)
			b.reads.Store(0)
			if eraseAndWait(t, n); b.reads.Load() != 0 || b.find(secret) != "" {
				t.Errorf("the second erase has %d reads, and %s is in %q", b.reads.Load(), secret, b.find(secret))
			}
		}
		wantRead(t, n, "")
	})
}

func TestAnEraseRemovesTheTrimmedPartOfAnExtent(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for _, mode := range []stream.TierMode{stream.TierOn, stream.TierOff} {
		inBubble(t, func(t *testing.T, dir string) {
			b := newBucket(1)
			b.down.Store(true)
			c := New(t, Options{Dir: dir, Tier: b.configure})
			n := c.WaitLeader()
			created, err := n.Cluster.Submit(t.Context(),
				stream.Create{Name: "kept", ContentType: "text/plain", Body: stream.Payload{Data: []byte("password")}})
			if err != nil {
				t.Fatal(err)
			}
			request(t, n, "POST", "kept", text, archivedText, 204)
			b.down.Store(false)
			mustSettle(t, c, b)
			n.Cluster.Submit(t.Context(), stream.Trim{Name: "kept", To: &created.Outcome.Next})
			wantRead(t, n, "") // fills the cache
			if b.find("password"+archivedText) == "" {
				t.Fatal("the appends share no extent")
			}
			if setTierMode(t, c, mode); mode == stream.TierOff && !c.Eventually(func() bool { return b.find("password") == "" }) {
				t.Fatal("the data has not returned to the nodes")
			}
			eraseAndWait(t, n)
			if name := b.find("password"); name != "" {
				t.Errorf("mode %v: the data is in the object %q", mode, name)
			}
			n.Engine.Records(created.Outcome.Next.Incarnation, 0, func(_ uint64, value []byte) bool {
				if bytes.Contains(value, []byte("password")) {
					t.Errorf("mode %v: the data is in a record", mode)
				}
				return true
			})
			disk, cache := c.disks[n.ID].fs(), c.DataDir(n.ID).TierCache()
			files, _ := disk.List(cache)
			for _, name := range files {
				if data, _ := durable.ReadFile(disk, disk.PathJoin(cache, name), 1<<20); bytes.Contains(data, []byte("password")) {
					t.Errorf("mode %v: the data is in the cache", mode)
				}
			}
			wantRead(t, n, "")
			c.WaitEqual()
		})
	}
}

// The tables have only references to large appends, so they do not show how much data a delete has removed.
func TestARestartDoesNotForgetARoundThatIsDue(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir, Nodes: 1, OnDisk: true})
		n, data := c.WaitLeader(), make([]byte, 2<<20)
		time.Sleep(5 * time.Second) // for the feature level
		rand.Read(data)
		request(t, n, "PUT", "large", text, "", 201)
		for part := range slices.Chunk(data, 128<<10) {
			request(t, n, "POST", "large", text, string(part), 204)
		}
		request(t, n, "DELETE", "large", nil, "", 204)
		if err := n.Engine.Flush(); err != nil {
			t.Fatal(err)
		}
		hasData := func() (found bool) {
			eachFile(dir, func(path string) {
				content, _ := os.ReadFile(path)
				found = found || bytes.Contains(content, data[1000:1032])
			})
			return found
		}
		c.Stop(n.ID)
		before := hasData()
		c.Start(n.ID)
		if time.Sleep(time.Minute); !before || hasData() {
			t.Fatalf("the disk has the data before the restart: %v, and after it: %v", before, hasData())
		}
	})
}

func TestARoundWarnsWhileItWaitsForABackup(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		log, err := os.Create(filepath.Join(t.TempDir(), "log"))
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		n := New(t, Options{Dir: dir, Nodes: 1, Log: slog.New(slog.NewTextHandler(log, nil))}).WaitLeader()
		time.Sleep(5 * time.Second) // for the feature level
		view, err := n.View()
		if err != nil {
			t.Fatal(err)
		}
		eraseFolder(t, n)
		time.Sleep(150 * time.Second)
		view.Close()
		eraseAndWait(t, n)
		if lines, _ := os.ReadFile(log.Name()); bytes.Count(lines, []byte("until a backup")) != 2 {
			t.Errorf("want a warning in each minute, got %s", lines)
		}
	})
}
