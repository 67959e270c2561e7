package stream

import "testing"

func when(a Append, at Offset) Append {
	a.IfMatch = &at
	return a
}

func TestIfMatchAppendsOnlyAtTheTail(t *testing.T) {
	r := newReplica(t)
	start := r.must(text("a", "")).Next
	first := r.must(when(add("a", "x"), start)).Next
	if rej := r.rejected(TailMoved, when(add("a", "y"), start)); rej.Next != first {
		t.Fatalf("the rejection has the tail %v, want %v", rej.Next, first)
	}
	r.rejected(TailMoved, when(add("a", "y"), Offset{Incarnation: first.Incarnation, Pos: first.Pos + 1}))
	r.rejected(TailMoved, when(add("a", "y"), Offset{Incarnation: first.Incarnation + 1, Pos: first.Pos}))
	r.must(when(add("a", "y"), first))
	if got := r.text("a"); got != "xy" {
		t.Fatalf("the stream has %q", got)
	}
}

func TestIfMatchWithTheZeroOffsetRequiresAnEmptyStream(t *testing.T) {
	r := newReplica(t)
	r.must(text("a", ""))
	r.must(when(add("a", "x"), Offset{}))
	r.rejected(TailMoved, when(add("a", "y"), Offset{}))
}

// Until a fork has data of its own, its tail is an offset of its source.
func TestIfMatchAcceptsTheInheritedTailOfAFork(t *testing.T) {
	r := newReplica(t)
	tail := r.must(text("a", "xyz")).Next
	r.must(fork("f", "a", nil, 0))
	next := r.must(when(add("f", "1"), tail)).Next
	r.rejected(TailMoved, when(add("f", "2"), tail))
	r.must(when(add("f", "2"), next))
}

func TestIfMatchCheckOrder(t *testing.T) {
	r := newReplica(t)
	old := r.must(text("a", "")).Next
	seq := when(by(add("a", "x"), "p", 0, 0), old)
	seq.Seq = "5"
	tail := r.must(seq).Next
	if out := r.must(seq); !out.Duplicate || out.Next != tail {
		t.Fatalf("repeated append: %+v", out)
	}
	wrong := when(add("a", "y"), old)
	wrong.ContentType = "text/html"
	r.rejected(ContentTypeMismatch, wrong)
	r.rejected(ProducerGap, when(by(add("a", "y"), "p", 0, 2), old))
	behind := when(add("a", "y"), old)
	behind.Seq = "4"
	r.rejected(TailMoved, behind)
	r.rejected(SeqConflict, when(behind, tail))
	r.rejected(TailMoved, when(Append{Name: "a", Close: true}, old))
	if r.streams["a"].Closed {
		t.Fatal("a rejected close closed the stream")
	}
	r.must(when(Append{Name: "a", Close: true}, tail))
	r.must(when(Append{Name: "a", Close: true}, old)) // the stream is already closed
	r.rejected(Closed, when(add("a", "y"), tail))
	if p := r.producers[producerKey{r.streams["a"].Incarnation, "p"}]; p != (ProducerState{0, 0}) {
		t.Fatalf("rejected appends changed the producer to %v", p)
	}
}
