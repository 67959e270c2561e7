package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/fsm"
	"mainstem/stream"
)

// The commands of an entry can change each other's streams.
func TestTheCacheOfTheWriterChangesNoResult(t *testing.T) {
	const streams = 20
	large, small := newNode(t), openNode(t, vfs.NewMem(), fsm.Config{CachedStreams: 1})
	apply := func(commands []stream.Command) (accepted int) {
		t.Helper()
		got, want := large.apply(commands...), small.apply(commands...)
		if len(got) != len(commands) || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v for %d commands, want %+v", got, len(commands), want)
		}
		for _, r := range got {
			if r.Rejection == nil {
				accepted++
			}
		}
		return accepted
	}
	name := func(i int) stream.Name { return stream.Name(fmt.Sprint("s", i)) }
	var creates []stream.Command
	for i := range streams {
		creates = append(creates, create(name(i), ""))
	}
	if n := apply(creates); n != streams {
		t.Fatalf("got %d streams, want %d", n, streams)
	}
	g := rand.New(rand.NewPCG(1, 1))
	for size := 1; size < 100; size++ {
		var commands []stream.Command
		for range size {
			switch c := add(name(g.IntN(streams)), "x"); g.IntN(8) {
			case 0:
				commands = append(commands, stream.Delete{Name: c.Name})
			case 1:
				commands = append(commands, create(c.Name, ""))
			case 2:
				commands = append(commands, c)
			default:
				c.Producer = &stream.Producer{ID: fmt.Sprint("p", g.IntN(2)), Seq: g.Uint64N(3)}
				commands = append(commands, c)
			}
		}
		apply(commands)
	}
	if large.checksum() != small.checksum() {
		t.Error("the databases differ")
	}
}
