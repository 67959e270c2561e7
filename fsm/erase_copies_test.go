package fsm_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// eraseAll deletes and erases a stream like a request. It returns the number of further steps.
func (n *node) eraseAll(name stream.Name) (steps int) {
	n.t.Helper()
	n.mustAt(stream.FeatureLevel, stream.Delete{Name: name})
	return n.finishErase(stream.Erase{Name: name})
}

func (n *node) finishErase(first stream.Command) (steps int) {
	n.t.Helper()
	for c := first; ; c, steps = (stream.ContinueErase{}), steps+1 {
		rej := n.applyAt(stream.FeatureLevel, c)[0].Rejection
		if rej == nil {
			return steps
		}
		if rej.Code != stream.EraseUnfinished || steps == 100 {
			n.t.Fatalf("step %d: %v", steps, rej)
		}
	}
}

func (n *node) sweepOnce() {
	n.t.Helper()
	err := n.SweepOnce(n.t.Context(), n.now, func(_ context.Context, c stream.Command) error {
		n.applyAt(stream.FeatureLevel, c)
		return nil
	})
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) wantTexts(want map[stream.Name]string) {
	n.t.Helper()
	for name, want := range want {
		if _, got := n.readAll(name, 100); got != want {
			n.t.Fatalf("%s: got %q, want %q", name, got, want)
		}
	}
}

// wantInNoRecord searches the records of the first incarnations.
func (n *node) wantInNoRecord(text string) {
	n.t.Helper()
	for incarnation := range n.engine.Globals().LastAllocated + 1 {
		err := n.engine.Records(incarnation, 0, func(start uint64, value []byte) bool {
			if strings.Contains(string(value), text) {
				n.t.Fatalf("the record at %d of incarnation %d is %q", start, incarnation, value)
			}
			return true
		})
		if err != nil {
			n.t.Fatal(err)
		}
	}
}

// forksWithCopies are forks of a stream that begins with "SECRET".
func forksWithCopies() []stream.Command {
	start := &stream.Offset{}
	withBody := forkOf("with body", "source", start, 6)
	withBody.Body = stream.Payload{Data: []byte("body"), Raw: true}
	return []stream.Command{
		create("source", "SECRET and more"),
		withBody,
		forkOf("copy", "source", start, 5),
		add("copy", "own"),
		forkOf("heir", "copy", nil, 0),
		add("heir", "+"),
		forkOf("copy of copy", "heir", start, 4),
		forkOf("whole", "source", nil, 0),
		forkOf("copy through a fork", "whole", start, 4),
		forkOf("deleted", "source", start, 6),
		add("deleted", "left"),
		forkOf("heir of deleted", "deleted", nil, 0),
		stream.Delete{Name: "deleted"},
	}
}

var textsAfterErase = map[stream.Name]string{"with body": "body", "copy": "own", "heir": "own+", "copy of copy": "",
	"whole": "", "copy through a fork": "", "heir of deleted": "left"}

func TestAnEraseRemovesTheCopiesOfForks(t *testing.T) {
	erase := []stream.Command{stream.Delete{Name: "source"}, stream.Erase{Name: "source"}}
	apart := func(n *node, level byte, commands []stream.Command) {
		for _, c := range commands {
			n.mustAt(level, c)
		}
	}
	for name, run := range map[string]func(*node){
		"one entry":        func(n *node) { n.mustAt(stream.FeatureLevel, append(forksWithCopies(), erase...)...) },
		"separate entries": func(n *node) { apart(n, stream.FeatureLevel, append(forksWithCopies(), erase...)) },
		"old forks": func(n *node) {
			n.mustAt(levelBeforeBounds, forksWithCopies()...)
			n.eraseAll("source")
		},
		"old erase": func(n *node) {
			apart(n, levelBeforeBounds, append(forksWithCopies(), erase...))
			n.wantTexts(map[stream.Name]string{"copy": "SECREown"}) // the result of version 0.1.0
			n.sweepOnce()                                           // of an idle cluster
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			run(n)
			n.wantTexts(textsAfterErase)
			n.wantInNoRecord("SECR")
			if got := n.rejectionOf("heir", stream.FromOffset(stream.Offset{Incarnation: 1})); got != stream.Erased {
				t.Fatalf("got code %d for the old start, want %d", got, stream.Erased)
			}
			n.wantCold()
			for name := range textsAfterErase {
				n.mustAt(stream.FeatureLevel, stream.Delete{Name: name})
			}
			if sum := n.checksum(); sum.Keys != newNode(t).checksum().Keys+1 { // the globals
				t.Fatalf("got %d keys after the last fork was deleted", sum.Keys)
			}
		})
	}
}

func TestAnEraseKeepsCopiesOfOtherStreams(t *testing.T) {
	n := newNode(t)
	n.mustAt(stream.FeatureLevel, create("root", "public"), forkOf("source", "root", nil, 0), add("source", "SECRET"),
		forkOf("early", "source", &stream.Offset{}, 3))
	n.eraseAll("source")
	n.wantTexts(map[stream.Name]string{"early": "pub"})
}

func TestManyCopiesAreErasedInStepsThatSurviveARestart(t *testing.T) {
	n := newNode(t)
	n.mustAt(stream.FeatureLevel, create("source", "SECRET"))
	want := map[stream.Name]string{}
	for i := range 100 {
		name := stream.Name(fmt.Sprint("f", i))
		n.mustAt(stream.FeatureLevel, forkOf(name, "source", &stream.Offset{}, 6), add(name, "own"))
		want[name] = "own"
	}
	results := n.applyAt(stream.FeatureLevel, stream.Delete{Name: "source"}, stream.Erase{Name: "source"})
	if rej := results[1].Rejection; rej == nil || rej.Code != stream.EraseUnfinished {
		t.Fatalf("got %v, want an unfinished erase", rej)
	}
	var err error
	if n.Machine, err = fsm.New(n.engine, fsm.Config{}); err != nil {
		t.Fatal(err)
	}
	n.sweepOnce()
	n.wantTexts(want)
	n.wantInNoRecord("SECRET")
}

// Each stream writes its own letter, so the test knows the origin of each byte.
func TestRandomForksReturnNoErasedByteOnAnyReplica(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for seed := range uint64(6) {
		random := rand.New(rand.NewPCG(seed, 7))
		n, erased := newNode(t), ""
		var logs []*raft.Log
		var want []any
		letters, next := map[stream.Name]string{}, 0
		apply := func(level byte, commands ...stream.Command) []stream.Result {
			e := entry(uint64(len(logs)+1), epoch, commands...)
			stream.RaiseFeatureLevel(e.Data, level)
			results := n.Apply(e)
			logs, want = append(logs, e), append(want, results)
			return results.([]stream.Result)
		}
		for i := 0; next < 90; i++ {
			level := byte(stream.FeatureLevel)
			if i < 40 {
				level = levelBeforeBounds
			}
			name, other := stream.Name(fmt.Sprint(random.IntN(12))), stream.Name(fmt.Sprint(random.IntN(12)))
			info, _, _ := n.Info(other)
			switch k := random.IntN(10); {
			case k < 5:
				letter, c := string(rune('!'+next)), create(name, "")
				if k > 0 {
					c = forkOf(name, other, []*stream.Offset{nil, &info.Earliest}[min(k-1, 1)], uint64(k-1))
				}
				c.Body = stream.Payload{Data: []byte(strings.Repeat(letter, 4)), Raw: k > 0}
				if apply(level, c)[0].Outcome.Created {
					letters[name], next = letter, next+1
				}
			case k < 6:
				apply(level, add(name, letters[name]), stream.Trim{Name: other, To: &info.Tail})
			case k < 8:
				apply(level, stream.Delete{Name: name})
			default:
				if rej := apply(level, stream.Delete{Name: name}, stream.Erase{Name: name})[1].Rejection; rej == nil {
					erased += letters[name]
				}
			}
			if level == stream.FeatureLevel && apply(level, stream.ContinueErase{})[0].Rejection == nil {
				n.wantNoLetterOf(erased, letters)
			}
		}
		other := newNode(t)
		var got []any
		for rest := logs; len(rest) > 0; {
			count := min(1+random.IntN(30), len(rest))
			got, rest = append(got, other.ApplyBatch(rest[:count])...), rest[count:]
		}
		if !reflect.DeepEqual(got, want) || other.checksum() != n.checksum() || len(erased) < 5 {
			t.Fatalf("seed %d: the replicas differ, or only %q was erased", seed, erased)
		}
	}
}

func (n *node) wantNoLetterOf(erased string, streams map[stream.Name]string) {
	n.t.Helper()
	for name := range streams {
		if info, ok, _ := n.Info(name); ok && !info.SoftDeleted {
			if _, text := n.readAll(name, 100); strings.ContainsAny(text, erased+"\x00") {
				n.t.Fatalf("%s has %q, although %q was erased", name, text, erased)
			}
		}
	}
}

// erasingMemory erases a stream when a read has its state, but not yet its data.
type erasingMemory struct{ erase func() }

func (m *erasingMemory) Reserve(int) bool {
	if erase := m.erase; erase != nil {
		m.erase = nil
		erase()
	}
	return true
}

func TestAReadDuringAnEraseReturnsNoZeros(t *testing.T) {
	n := newNode(t)
	n.mustAt(stream.FeatureLevel, create("root", "public"), forkOf("source", "root", nil, 0), add("source", "SECRET"),
		forkOf("fork", "source", &stream.Offset{Incarnation: 1, Pos: 6}, 6), add("fork", "own"))
	memory := &erasingMemory{func() { n.eraseAll("source") }}
	chunk, err := n.ReadWithin("fork", stream.From{}, 100, memory)
	if got := body(chunk); err != nil || got != "own" || memory.erase != nil {
		t.Fatalf("got %q, %v; want %q after the erase", got, err, "own")
	}
}

func TestANewForkOfAnErasedChainIsTheSameAfterARestart(t *testing.T) {
	for _, restart := range []bool{false, true} {
		n := newNode(t)
		n.mustAt(stream.FeatureLevel, create("source", "x"), forkOf("f", "source", nil, 0))
		n.eraseAll("source")
		n.mustAt(stream.FeatureLevel, forkOf("g", "f", nil, 0))
		if restart {
			n.Machine, _ = fsm.New(n.engine, fsm.Config{})
		}
		rej := n.applyAt(stream.FeatureLevel, forkOf("h", "g", &stream.Offset{}, 0))[0].Rejection
		if rej == nil || rej.Code != stream.Erased {
			t.Fatalf("restart %v: got %v, want the code Erased", restart, rej)
		}
	}
}
