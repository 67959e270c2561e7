package fsm_test

import (
	"errors"
	"strings"
	"testing"

	"mainstem/fsm"
	"mainstem/stream"
)

// wantErased checks that a read at an offset is rejected as erased, and that it names the first
// offset that can be read.
func (n *node) wantErased(name stream.Name, at, earliest stream.Offset) {
	n.t.Helper()
	_, err := n.Read(name, stream.FromOffset(at), 1<<20)
	var rej *stream.Rejection
	if !errors.As(err, &rej) || rej.Code != stream.Erased || rej.Next != earliest {
		n.t.Fatalf("read %q at %v: %v; want it to be rejected as erased before %v", name, at, err, earliest)
	}
}

func TestErasedDataIsRemovedEverywhere(t *testing.T) {
	n := newNode(t)
	n.must(create("s", ""))
	for range 100 {
		n.must(add("s", strings.Repeat("x", 100)))
	}
	n.must(forkOf("f", "s", offsetAt(1, 5000), 0))
	n.must(add("f", "own"))
	n.must(forkOf("g", "f", nil, 0)) // inherits from both
	n.must(add("g", "more"))
	if r := n.apply(stream.Erase{Name: "s"})[0]; r.Rejection == nil || r.Rejection.Code != stream.NotDeleted {
		t.Fatalf("a stream that was not deleted was erased: %+v", r)
	}
	n.must(stream.Delete{Name: "s"})
	read, stop := n.Watch("f")
	defer stop()
	for range 3 { // fills the chunk cache with inherited data
		n.read("f", stream.From{}, 4000)
	}
	before := n.checksum()
	n.must(stream.Erase{Name: "s"})
	if freed := before.Bytes - n.checksum().Bytes; freed < 10_000 {
		t.Errorf("%d bytes were removed, want the 10000 of the stream", freed)
	}
	for _, name := range []stream.Name{"f", "g"} {
		for _, pos := range []uint64{0, 100, 4900} {
			n.wantErased(name, stream.Offset{Incarnation: 1, Pos: pos}, *offsetAt(1, 5000))
		}
	}
	if _, _, err := read(stream.FromOffset(*offsetAt(1, 100)), 100); err == nil {
		t.Error("a live reader of the fork reads erased data")
	}
	for name, want := range map[stream.Name]string{"f": "own", "g": "ownmore"} {
		if got, _ := n.read(name, stream.From{}, 1<<20); got != want {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
	n.wantCold()
	n.must(stream.Erase{Name: "s"}) // a repeated command succeeds
	n.must(forkOf("h", "f", offsetAt(1, 5000), 0))
	if r := n.apply(forkOf("i", "f", offsetAt(1, 4900), 0))[0]; r.Rejection == nil || r.Rejection.Code != stream.Erased {
		t.Fatalf("a fork from erased data: %+v", r)
	}
	for _, name := range []stream.Name{"f", "g", "h"} {
		n.must(stream.Delete{Name: name})
	}
	if sum := n.checksum(); sum.Keys != newNode(t).checksum().Keys+1 { // the remaining key contains the globals
		t.Errorf("%d keys remain after the last fork was deleted", sum.Keys)
	}
}

// Retention searches for the oldest retained append. It must not search in erased data.
func TestRetentionOfAForkWorksAfterAnErase(t *testing.T) {
	for _, cached := range []bool{true, false} {
		n := newNode(t)
		n.must(create("s", "0123456789"))
		c := forkOf("f", "s", nil, 0)
		c.Retention = stream.Retention{Bytes: 8, Age: 1}
		n.must(c)
		n.must(stream.Delete{Name: "s"})
		n.must(stream.Erase{Name: "s"})
		if !cached {
			m, err := fsm.New(n.engine, fsm.Config{})
			if err != nil {
				t.Fatal(err)
			}
			n.Machine = m
		}
		n.must(add("f", "abcdef"))
		n.must(stream.Trim{Name: "f"})
		if got, _ := n.read("f", stream.From{}, 100); got != "abcdef" {
			t.Fatalf("the fork has %q", got)
		}
	}
}
