package fsm_test

import (
	"reflect"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/fsm"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// stored returns a checksum of the stored state of a stream.
func (n *node) stored(name stream.Name) string {
	n.t.Helper()
	v, err := n.engine.View()
	if err != nil {
		n.t.Fatal(err)
	}
	defer v.Close()
	sum, err := v.Sum(n.t.Context(), "s"+string(name), 1, unpaced)
	if err != nil || sum.Keys != 1 {
		n.t.Fatalf("%+v, %v", sum, err)
	}
	return sum.Hash
}

// cold returns a node with the same database and empty caches.
func (n *node) cold() *node {
	n.t.Helper()
	m, err := fsm.New(n.engine, fsm.Config{})
	if err != nil {
		n.t.Fatal(err)
	}
	other := *n
	other.Machine = m
	return &other
}

func (n *node) wantCold() {
	n.t.Helper()
	if got, want := n.cold().view(), n.view(); !slices.Equal(got, want) {
		n.t.Fatalf("from the database:\n%v\nin memory:\n%v", got, want)
	}
}

func TestAppendWritesNoStreamState(t *testing.T) {
	n := newNode(t)
	n.must(create("a", "one"))
	was := n.stored("a")
	for range 3 {
		n.apply(add("a", "two"), add("a", "three"))
		n.wantCold()
	}
	if got := n.stored("a"); got != was {
		t.Fatal("appends changed the stored state")
	}
	for name, c := range map[string]stream.Command{
		"a trim to the tail": stream.Trim{Name: "a", To: &stream.Offset{Incarnation: 1, Pos: 27}},
		"a Stream-Seq":       stream.Append{Name: "a", ContentType: "text/plain", Seq: "1", Body: stream.Payload{Data: []byte("x")}},
		"a fork":             forkOf("b", "a", nil, 0),
	} {
		n.must(c)
		if got := n.stored("a"); got == was {
			t.Fatalf("%s did not change the stored state", name)
		}
		was = n.stored("a")
		n.must(add("a", "more"))
		n.wantCold()
	}
	was = n.stored("a")
	end := add("a", "end")
	end.Close = true
	n.must(end)
	if n.stored("a") == was {
		t.Fatal("the closed status is not stored")
	}
	n.wantCold()
}

// A machine with empty caches must return the same results as one with filled caches.
func TestStoredStatesEqualCachedStates(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for seed := range uint64(6) {
		commands, times := script(t, seed, 60)
		n, uncached := newNode(t), openNode(t, vfs.NewMem(), fsm.Config{CachedStreams: 1})
		for i, batch := range commands {
			n.now, uncached.now = times[i], times[i]
			got, want := n.apply(batch...), uncached.apply(batch...)
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d, batch %d: got %+v, want %+v", seed, i, got, want)
			}
			n.wantCold()
			if got, want := n.list(), uncached.list(); !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d, batch %d: listed\n%v\nwant\n%v", seed, i, got, want)
			}
		}
		if got, want := n.engine.Globals().Stored, uncached.engine.Globals().Stored; got != want {
			t.Fatalf("seed %d: %d bytes are counted, want %d", seed, got, want)
		}
	}
}

func (n *node) list() map[stream.Name]stream.State {
	n.t.Helper()
	all := map[stream.Name]stream.State{}
	err := n.List("", "", func(name stream.Name, s *stream.State) bool {
		all[name] = *s
		return true
	})
	if err != nil {
		n.t.Fatal(err)
	}
	return all
}
