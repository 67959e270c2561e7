package fsm_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/stream"
)

func withIDs(c stream.Append, list string) stream.Append {
	var err error
	if c.IDs, err = stream.ParseMessageIDs(list); err != nil {
		panic(err)
	}
	return c
}

func newNodeForIDs(t *testing.T) *node {
	n := newNode(t)
	n.level = stream.FeatureLevel
	return n
}

func (n *node) sweepAfter(d stream.Time) {
	n.now += d
	err := n.SweepOnce(n.t.Context(), n.now, func(_ context.Context, c stream.Command) error {
		n.apply(c)
		return nil
	})
	if err != nil {
		n.t.Fatal(err)
	}
}

// storedIDs counts the records of the IDs 0 to ids-1 in all tables that a stream can have had.
func (n *node) storedIDs(tail stream.Offset, ids int) (count int) {
	for i := range ids {
		id, _ := stream.ParseMessageID(fmt.Sprint(i))
		for from := range tail.Pos {
			table := stream.IDTable{Incarnation: tail.Incarnation, From: from}
			if _, ok, _ := n.engine.FindID(stream.IDKey{IDTable: table, Digest: id.Digest}); ok {
				count++
			}
		}
	}
	return count
}

func TestATrimShortensTheLifetimeOfAnID(t *testing.T) {
	t.Run("level 13", func(t *testing.T) { checkIDLifetimes(t, 13, 0) })
	t.Run("current level", func(t *testing.T) { checkIDLifetimes(t, stream.FeatureLevel, stream.IDLifetimeMin) })
}

// checkIDLifetimes compares random appends with a model, in which the ID of a trimmed append lasts for least.
func checkIDLifetimes(t *testing.T, level byte, least stream.Time) {
	const ids, retained = 30, 12
	n, g := newNode(t), rand.New(rand.NewPCG(1, 2))
	n.level = level
	c := create("a", "")
	c.Retention.Bytes = retained
	tail := n.must(c).Next
	model := map[int]stream.IDRecord{}
	for step := range 500 {
		id := g.IntN(ids)
		last, ok := model[id]
		want := ok && n.now < last.At+stream.IDLifetime && (tail.Pos-last.Pos <= retained || n.now < last.At+least)
		out := n.must(withIDs(add("a", "x"), fmt.Sprint(id, "=1")))
		if out.Duplicate != want || (out.Next == tail) != want {
			t.Fatalf("step %d: got %+v, want a duplicate: %t", step, out, want)
		}
		if !want {
			model[id] = stream.IDRecord{Pos: tail.Pos, At: n.now}
		}
		tail = out.Next
		if step < 200 {
			n.sweepAfter(stream.IDLifetimeMin / 24 * stream.Time(g.IntN(1+step/50)))
		} else {
			n.sweepAfter(stream.IDLifetime / 8 * stream.Time(g.IntN(step/100)))
		}
	}
	if got := n.storedIDs(tail, ids); got == 0 || got > 2*(retained+1) {
		t.Errorf("got %d records, want at most two windows", got)
	}
	n.sweepAfter(stream.IDLifetime)
	n.sweepAfter(stream.IDLifetime)
	if got := n.storedIDs(tail, ids); got != 0 {
		t.Errorf("got %d records in an idle stream, want none", got)
	}
}

func TestAConsumedStreamStoresTheIDsOfTwoDays(t *testing.T) {
	const perDay, days = 8, 6
	n := newNodeForIDs(t)
	tail := n.must(create("a", "")).Next
	for i := range perDay * days {
		tail = n.must(withIDs(add("a", "x"), fmt.Sprint(i, "=1"))).Next
		n.must(stream.Trim{Name: "a", To: &tail})
		oldest := withIDs(add("a", "x"), fmt.Sprint(max(i-perDay+1, 0), "=1"))
		if remembers, err := n.RemembersIDs("a", oldest.IDs); !remembers || !n.must(oldest).Duplicate {
			t.Fatalf("append %d: the oldest ID of the last day is forgotten (%v)", i, err)
		}
		n.now += stream.IDLifetimeMin / perDay
	}
	if got := n.storedIDs(tail, perDay*days); got > 2*perDay+1 {
		t.Errorf("got %d records, want at most %d", got, 2*perDay+1)
	}
}

func TestADeleteRemovesIDsAndAForkHasNone(t *testing.T) {
	n := newNodeForIDs(t)
	n.must(create("a", ""))
	source := n.must(withIDs(add("a", "x"), "0=1")).Next
	n.must(forkOf("b", "a", nil, 0))
	fork := n.must(withIDs(add("b", "x"), "0=1")).Next
	for i, tail := range []stream.Offset{source, fork} {
		before := n.storedIDs(tail, 1)
		n.must(stream.Delete{Name: scriptNames[i]})
		if after := n.storedIDs(tail, 1); before != 1 || after != 0 {
			t.Errorf("%s: got %d and then %d records, want 1 and 0", scriptNames[i], before, after)
		}
	}
}

func TestIDsOutlastCompaction(t *testing.T) {
	const json, row = "application/json", `{"type":"t","key":"k","value":1,"headers":{"operation":"insert"}}`
	n := newNodeForIDs(t)
	n.must(stream.Create{Name: "a", ContentType: json, Compact: true})
	body, _ := stream.Frame(json, []byte(row))
	c := withIDs(stream.Append{Name: "a", ContentType: json, Body: body}, "0=1")
	tail := n.must(c).Next
	n.now += stream.IDLifetime - 1
	n.must(stream.Compact{Name: "a"})
	if info, _, _ := n.Info("a"); info.RecordsStart == 0 || !n.must(c).Duplicate {
		t.Fatalf("got no duplicate after the compaction up to %d", info.RecordsStart)
	}
	n.sweepAfter(1)
	n.sweepAfter(stream.IDLifetime)
	if _, all := n.readAll("a", 1000); n.storedIDs(tail, 1) != 0 || !strings.Contains(all, row) {
		t.Errorf("got %q with %d records, want the row without its ID", all, n.storedIDs(tail, 1))
	}
}

func TestAPackedAppendLosesOnlyItsDuplicates(t *testing.T) {
	n, long := newNodeForIDs(t), strings.Repeat("b", stream.PackedBytesMin)
	n.must(create("a", ""))
	packed, _ := stream.Pack(withIDs(add("a", "x"+long+"y"), fmt.Sprintf("a=1,b=%d,b=1", len(long))), nil)
	results := n.apply(withIDs(add("a", "a"), "a=1"), packed)
	forwarded, err := stream.DecodeResults(stream.AppendResults(nil, results))
	if err != nil || string(forwarded[1].Outcome.DuplicateIDs) != "\x00\x02" {
		t.Errorf("got %+v, %v, want the duplicates 0 and 2", forwarded, err)
	}
	if _, all := n.readAll("a", 1<<20); all != "a"+long {
		t.Errorf("got %.10q with %d bytes, want only the new data", all, len(all))
	}
}

func TestReplicasAgreeOnIDsHoweverTheyGroupEntries(t *testing.T) {
	batches, times := script(t, 1, 300)
	single, g := newNode(t), rand.New(rand.NewPCG(1, 2))
	grouped := openNode(t, vfs.NewMem(), fsm.Config{CachedStreams: 2}) // Its filter starts again after eight IDs.
	var group []*raft.Log
	var want []any
	for i, batch := range batches {
		for j, c := range batch {
			if a, ok := c.(stream.Append); ok && a.Producer == nil {
				batch[j] = withIDs(a, fmt.Sprint(g.IntN(12), "=", a.Body.Len()))
			}
		}
		e := entry(uint64(i+1), times[i], batch...)
		stream.RaiseFeatureLevel(e.Data, stream.FeatureLevel)
		group, want = append(group, e), append(want, single.Apply(e))
		if len(group) < 10 {
			continue
		}
		if got := grouped.ApplyBatch(group); !reflect.DeepEqual(got, want) || grouped.checksum() != single.checksum() {
			t.Fatalf("the replicas differ at entry %d", e.Index)
		}
		group, want = nil, nil
	}
}
