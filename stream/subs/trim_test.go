package subs

import (
	"testing"
	"time"
)

// A trim does not move cursors. A worker with an older cursor receives the missing range from its
// next read, and can still acknowledge data that it has read before the trim.
func TestTrimKeepsCursors(t *testing.T) {
	w := newTestView(t)
	w.create("wake/pool", 0)
	w.create("e/a", 4)
	n := w.subscribe("s", pull("e/*"))
	w.add("e/a", 4)
	middle := w.tail("e/a")
	w.add("e/a", 4)
	late := w.tail("e/a")
	w.add("e/a", 4)
	w.must(0, Claim{ID: "s", Worker: "one", WakeID: "w1"})
	trimmed := *w.streams["e/a"]
	trimmed.Earliest, trimmed.FreedTo = late.Pos, late.Pos
	w.setStream("e/a", &trimmed, false, 0)
	for _, o := range []uint64{middle.Pos, late.Pos} { // their records were removed
		delete(w.ends, [2]uint64{late.Incarnation, o})
	}
	if l, _ := w.Link(n, "e/a"); !l.isPending(Feed{}.ends(w.streams["e/a"]), w.streams["e/a"]) {
		t.Fatal("the remaining data is not pending")
	}
	ack := Ack{Number: n, Endpoint: PullWake, Token: 1, Generation: 1, WakeID: "w1", Acks: []Cursor{{Stream: "e/a", Offset: middle}}}
	w.must(time.Millisecond, ack)
	ack.Acks[0].Offset = late
	w.must(time.Millisecond, ack)
	beyond := late
	beyond.Pos++ // inside an append
	ack.Acks[0].Offset = beyond
	w.rejected(0, ack, InvalidOffset)
	if got := w.acked("s", "e/a"); got != late {
		t.Fatalf("the cursor is at %v, want %v", got, late)
	}
}
