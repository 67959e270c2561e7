package sim

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"mainstem/stream"
	"mainstem/test/tiers"
)

func setTierMode(t *testing.T, c *Cluster, mode stream.TierMode) {
	t.Helper()
	if err := c.WaitLeader().Tier.Submit(t.Context(), stream.SetTierMode{Mode: mode}); err != nil {
		t.Fatal(err)
	}
}

func TestTheModeOfTheTierChangesUnderLoadAndCrashes(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		b := newBucket(1)
		c, h := New(t, Options{Dir: dir, Tier: b.configure}), NewHistory()
		var s stream.TierState
		waitFor := func(event string, happened func() bool) {
			if !c.Eventually(func() bool { s, _ = c.WaitLeader().Engine.Tier().State(); return happened() }) {
				t.Errorf("got %+v and %d objects, want %s", s, len(b.content()), event)
			}
		}
		// The first objects can contain only streams that the load deletes.
		hasUploaded := func() bool { return s.Mode == stream.TierOn && s.Last.Sequence > 0 && s.ArchivedBytes > 8<<10 }
		changeAndCrash := func(mode stream.TierMode) {
			setTierMode(t, c, mode)
			time.Sleep(time.Second)
			id := c.WaitLeader().ID
			c.Crash(id)
			c.Start(id)
			c.WaitReady()
		}
		var firstRecall uint64
		(&Load{Cluster: c, History: h, Seed: 1}).Run(func() {
			waitFor("uploads", hasUploaded)
			changeAndCrash(stream.TierOff)
			waitFor("a recall", func() bool { return s.RecalledIndex > 0 })
			changeAndCrash(stream.TierOn)
			waitFor("uploads after the recall", hasUploaded)
			firstRecall = s.RecalledIndex
			changeAndCrash(stream.TierPaused)
			time.Sleep(3 * time.Second)
			changeAndCrash(stream.TierOff)
		})
		time.Sleep(30 * time.Second)
		s, _ = c.WaitLeader().Engine.Tier().State()
		if s.RecalledIndex <= firstRecall || s.Owner != "" || len(b.content()) > 0 {
			t.Fatalf("got %+v and %d objects", s, len(b.content()))
		}
		if err := c.CompareDatabases(); err != nil {
			t.Fatal(err)
		}
		report(t, 1, h, Check(h))
	})
}

func TestARecallWaitsForTheRepairOfAnObject(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		n, name := c.WaitLeader(), b.find(archivedText)
		last, _, _ := n.Engine.Tier().LastExtent(stream.Offset{Incarnation: math.MaxUint64})
		intact := b.content()[name]
		b.set(name, bytes.Replace(intact, []byte("history"), []byte("History"), 1))
		setTierMode(t, c, stream.TierOff)
		time.Sleep(10 * time.Second)
		if s, _ := n.Tier.Status(t.Context()); s.Problem == nil || localBytes(n) != len("password") {
			t.Fatalf("got %+v", s)
		}
		b.set(name, intact)
		time.Sleep(10 * time.Second)
		b.down.Store(true)
		wantRead(t, n, "")
		// A read can have found the extent before the recall.
		if got, err := n.Tier.Load(t.Context(), last.Span); err != nil || string(got) != archivedText {
			t.Fatalf("got %q, %v", got, err)
		}
	})
}

func TestTheTierDoesNotResumeInAnIncompleteStore(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for _, remedy := range []string{"copy", "placeholder", "release"} {
		withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
			n, name := c.WaitLeader(), b.find(archivedText)
			intact := b.content()[name]
			setTierMode(t, c, stream.TierPaused)
			if remedy == "release" { // Only a backup needs the object.
				n.Tier.Submit(t.Context(), stream.HoldObjects{ID: "b"})
				request(t, n, "DELETE", "kept", nil, "", 204)
				request(t, n, "DELETE", "secret", nil, "", 204)
			}
			b.set(name, nil)
			setTierMode(t, c, stream.TierOn)
			time.Sleep(2 * tierDeleteAfter)
			s, _ := n.Tier.Summary()
			if s.State.Mode != stream.TierResuming || !strings.Contains(fmt.Sprint(s.Problem), name) {
				t.Fatalf("got %+v before the %s", s, remedy)
			}
			switch remedy {
			case "copy":
				b.set(name, intact)
			case "placeholder":
				b.set(name, []byte("lost"))
				wantRead(t, n, "TIER_DAMAGED")
			case "release":
				n.Tier.Submit(t.Context(), stream.ReleaseHold{ID: "b"})
			}
			time.Sleep(4 * tierDeleteAfter)
			if s, _ = n.Tier.Summary(); s.State.Mode != stream.TierOn || s.Problem != nil {
				t.Fatalf("got %+v after the %s", s, remedy)
			}
		})
	}
}

func TestANewLeaderDeletesTheMarkerOfADroppedClaim(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		marker := b.find("/marker-")
		setTierMode(t, c, stream.TierOff)
		if time.Sleep(6 * tierDeleteAfter); len(b.content()) > 0 {
			t.Fatalf("got %q before the crash", b.content())
		}
		b.set(marker, []byte(marker))
		c.Crash(c.WaitLeader().ID)
		if time.Sleep(4 * tierDeleteAfter); len(b.content()) > 0 {
			t.Fatalf("got %q", b.content())
		}
	})
}
