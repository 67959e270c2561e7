package fsm_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"mainstem/stream"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// applyAt applies commands as one entry with a feature level.
func (n *node) applyAt(level byte, commands ...stream.Command) []stream.Result {
	n.index++
	e := entry(n.index, n.now, commands...)
	stream.RaiseFeatureLevel(e.Data, level)
	return n.Apply(e).([]stream.Result)
}

// mustAt is like must with a feature level.
func (n *node) mustAt(level byte, commands ...stream.Command) {
	n.t.Helper()
	for i, r := range n.applyAt(level, commands...) {
		if r.Rejection != nil {
			n.t.Fatalf("command %d, a %T: %v", i, commands[i], r.Rejection)
		}
	}
}

// levelBeforeBounds is the feature level of version 0.1.0.
const levelBeforeBounds = stream.BoundsFeatureLevel - 1

func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestAForkCopiesOnlyThePartBeforeItsSubOffset(t *testing.T) {
	const size, count = 1 << 20, 100
	messages, err := stream.Frame("application/json", []byte("[1"+strings.Repeat(",1", size/2)+"]"))
	if err != nil {
		t.Fatal(err)
	}
	for name, source := range map[string]stream.Create{
		"bytes":    create("source", strings.Repeat("1", size)),
		"messages": {Name: "source", ContentType: "application/json", Body: messages},
	} {
		for _, level := range []byte{levelBeforeBounds, stream.FeatureLevel} {
			t.Run(fmt.Sprint(name, " at level ", level), func(t *testing.T) {
				n := newNodeWithMemory(t)
				n.must(source)
				var forks []stream.Command
				for i := range count {
					forks = append(forks, forkOf(stream.Name(fmt.Sprint("f", i)), "source", &stream.Offset{}, uint64(i+1)))
				}
				// With the race detector, Pebble copies each value that a random share of its iterators returns.
				if got := allocatedBy(func() { n.mustAt(level, forks...) }); got > count*size/10 && !harness.Race {
					t.Fatalf("got %d allocated bytes, want at most %d", got, count*size/10)
				}
				if _, got := n.readAll("f2", 100); strings.ReplaceAll(got, ",", "") != "111" {
					t.Fatalf("got %q, want the first three", got)
				}
			})
		}
	}
}

func TestALargeSubOffsetNeedsItsBytesInTheCommand(t *testing.T) {
	n := newNode(t)
	data := strings.Repeat("0123456789", 1000)
	n.must(create("source", data))
	c := forkOf("fork", "source", &stream.Offset{}, 5000)
	rej := n.applyAt(stream.FeatureLevel, c)[0].Rejection
	if rej == nil || rej.Code != stream.NeedsBytes || rej.Expected != 5000 {
		t.Fatalf("got %+v, want a request for 5000 bytes", rej)
	}
	loaded, err := n.ReadSpan(stream.Span{Incarnation: rej.Next.Incarnation, From: rej.Next.Pos, To: rej.Expected})
	if err != nil {
		t.Fatal(err)
	}
	c.Fork.Loaded = &stream.LoadedBytes{At: rej.Next, Data: loaded}
	n.mustAt(stream.FeatureLevel, c)
	if _, got := n.readAll("fork", 1<<20); got != data[:5000] {
		t.Fatalf("got %d bytes, want the first 5000", len(got))
	}
}

// The log of version 0.1.0 can contain such an entry.
func TestAnOldEntryWithManyLargeCopiesIsAppliedInParts(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const size, count = 1 << 20, 80
	n := newNodeWithMemory(t)
	n.must(create("source", strings.Repeat("x", size)))
	var forks []stream.Command
	for i := range count {
		forks = append(forks, forkOf(stream.Name(fmt.Sprint("f", i)), "source", &stream.Offset{}, uint64(size-count+i)))
	}
	forks = append(forks, add("f79", "!"), stream.Delete{Name: "f78"})
	n.index++
	batchBytes, copies := n.ApplyWithoutCommit(entry(n.index, n.now, forks...))
	if batchBytes > 34<<20 || copies != 1 {
		t.Fatalf("got a batch of %d bytes and %d copies, want at most 34 MiB and one copy", batchBytes, copies)
	}
	n.must(stream.Touch{Name: "source"})
	if _, got := n.readAll("f79", 2*size); got != strings.Repeat("x", size-1)+"!" {
		t.Fatalf("got %d bytes, want %d", len(got), size)
	}
	if data, err := n.ReadSpan(stream.Span{Incarnation: 80, To: 1}); data != nil || err != nil {
		t.Fatalf("got %q, %v from the deleted fork, want nothing", data, err)
	}
}
