package fsm_test

import (
	"testing"

	"mainstem/stream"
)

func plusOne(o stream.Offset) stream.From {
	o.Pos++
	return stream.FromOffset(o)
}

// wantAsOriginal checks that a read at an offset plus 1 returns the same as one at the offset.
func (n *node) wantAsOriginal(t *testing.T, name stream.Name, o stream.Offset) {
	t.Helper()
	for _, limit := range []int{1, 1000} {
		want, original := n.read(name, stream.FromOffset(o), limit)
		if got, chunk := n.read(name, plusOne(o), limit); got != want || chunk.Next != original.Next || chunk.FromIndex != original.FromIndex {
			t.Fatalf("%s at %v plus 1: got %q up to %v, want %q up to %v", name, o, got, chunk.Next, want, original.Next)
		}
	}
}

func TestReadsAcceptAnOffsetPlusOne(t *testing.T) {
	n := newNode(t)
	offsets := []stream.Offset{n.must(create("s", "")).Next}
	n.wantAsOriginal(t, "s", offsets[0])
	for _, result := range n.apply(add("s", "aa"), add("s", "bbb")) { // one record
		offsets = append(offsets, result.Outcome.Next)
	}
	offsets = append(offsets, n.must(add("s", "cccc")).Next)
	n.must(forkOf("f", "s", nil, 0))
	forkTail := n.must(add("f", "dd")).Next
	for _, o := range offsets {
		n.wantAsOriginal(t, "s", o)
	}
	for _, o := range append(offsets[:3:3], forkTail) {
		n.wantAsOriginal(t, "f", o)
	}
	n.must(stream.Trim{Name: "s", To: &offsets[2]})
	n.wantAsOriginal(t, "s", offsets[2])
	if got := n.rejectionOf("s", plusOne(offsets[1])); got != stream.Trimmed {
		t.Fatalf("got code %d before the earliest offset, want %d", got, stream.Trimmed)
	}
}

func TestRowsAfterAnOffsetPlusOneAreComplete(t *testing.T) {
	n := newNode(t)
	n.must(createCompacted)
	var offsets []stream.Offset
	for key := range 3 {
		offsets = append(offsets, n.must(appendChanges(setRow(key, 1), setRow(key+10, 1))).Next)
	}
	n.compact(stream.Compact{})
	if info, _, _ := n.Info("s"); info.RecordsStart != info.Tail.Pos {
		t.Fatalf("the records begin at %d, want only rows", info.RecordsStart)
	}
	n.must(appendChanges(setRow(5, 1)))
	for _, o := range offsets {
		n.wantAsOriginal(t, "s", o)
	}
}

func TestAnOffsetPlusOneIsRejectedIfItCanNameOtherData(t *testing.T) {
	n := newNode(t)
	replaced := n.must(create("s", "aa")).Next
	n.must(stream.Delete{Name: "s"})
	recovered := n.must(create("s", "bb")).Next
	if got := n.rejectionOf("s", plusOne(replaced)); got != stream.Gone {
		t.Errorf("replaced stream: got code %d, want %d", got, stream.Gone)
	}
	n.must(forkOf("f", "s", nil, 0))
	if got := n.rejectionOf("f", plusOne(recovered)); got != stream.InvalidOffset {
		t.Errorf("fork point: got code %d, want %d", got, stream.InvalidOffset)
	}
	n.must(stream.Branch{}) // An append of one byte can be lost.
	for range 2 {
		if got := n.rejectionOf("s", plusOne(recovered)); got != stream.InvalidOffset {
			t.Errorf("recovered tail: got code %d, want %d", got, stream.InvalidOffset)
		}
		n.wantAsOriginal(t, "s", n.must(add("s", "cc")).Next)
	}
}
