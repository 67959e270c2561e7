package fsm_test

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"mainstem/stream"
)

func withPackedBodies(commands []stream.Command) []stream.Command {
	commands = slices.Clone(commands)
	for i, c := range commands {
		if a, ok := c.(stream.Append); ok && !a.Body.Empty() {
			a.Body = a.Body.Pack(nil)
			commands[i] = a
		}
	}
	return commands
}

// The machine unpacks a body only for forks, compaction, live readers and copies to the database.
func TestPackedAppendsHaveTheEffectsOfPlainOnes(t *testing.T) {
	for seed := range uint64(8) {
		commands, times := script(t, seed, 60)
		commands[0] = append(commands[0], createCompacted, create("source", ""), add("source", "abc"), add("source", "defg"))
		g := rand.New(rand.NewPCG(seed, 5))
		plain, packed := newNode(t), newNode(t)
		for _, name := range scriptNames {
			_, stop := packed.Watch(name)
			defer stop()
		}
		commands[0] = append(commands[0], forkOf("fork", "source", &stream.Offset{}, 2))
		for i, batch := range commands {
			batch = append(batch, appendChanges(setRow(g.IntN(3), g.IntN(3))), appendChanges(`{"no":"change"}`))
			if g.IntN(3) == 0 {
				batch = append(batch, stream.Compact{Name: "s"})
			}
			logs := []*raft.Log{entry(uint64(i+1), times[i], batch...), entry(uint64(i+1), times[i], withPackedBodies(batch)...)}
			for _, l := range logs {
				stream.RaiseFeatureLevel(l.Data, stream.FeatureLevel)
			}
			if want, got := plain.Apply(logs[0]), packed.Apply(logs[1]); !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d, batch %d: got %+v, want %+v", seed, i, got, want)
			}
			if got, want := packed.view(), plain.view(); !slices.Equal(got, want) {
				t.Fatalf("seed %d, batch %d: got\n%v\nwant\n%v", seed, i, got, want)
			}
		}
		if _, got := packed.readAll("fork", 100); got != "ab" {
			t.Fatalf("seed %d: got %q in the fork, want %q", seed, got, "ab")
		}
		if got, want := packed.checksum(), plain.checksum(); got != want {
			t.Fatalf("seed %d: got %+v, want %+v", seed, got, want)
		}
	}
}
