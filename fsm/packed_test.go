package fsm_test

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"mainstem/stream"
	"mainstem/test/tiers"
)

func withPackedBodies(commands []stream.Command) []stream.Command {
	commands = slices.Clone(commands)
	for i, c := range commands {
		if a, ok := c.(stream.Append); ok && !a.Body.Empty() {
			a.Body = a.Body.Pack(nil)
			commands[i] = a
		}
		if create, ok := c.(stream.Create); ok && !create.Body.Empty() {
			create.Body = create.Body.Pack(nil)
			commands[i] = create
		}
	}
	return commands
}

// The machine unpacks a body only for forks, compaction, live readers and copies to the database.
func TestPackedAppendsHaveTheEffectsOfPlainOnes(t *testing.T) {
	tiers.Require(t, tiers.CI)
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

func TestPackedCreationsHaveTheEffectsOfPlainOnes(t *testing.T) {
	large := strings.Repeat("x", stream.PackedBytesMin)
	rawFork := func(name, source stream.Name) stream.Create {
		c := forkOf(name, source, nil, 0)
		c.Body = stream.Payload{Data: []byte(`"` + large + `"`), Raw: true}
		return c
	}
	compacted := func(name stream.Name, message string) stream.Create {
		c := createCompacted
		c.Name, c.Body = name, appendChanges(message).Body
		return c
	}
	copying := forkOf("copying", "source", &stream.Offset{}, stream.PackedBytesMin)
	copying.Fork.Loaded = &stream.LoadedBytes{At: stream.Offset{Incarnation: 1}, Data: []byte(large)}
	copying.Body, copying.Checkpoint = stream.Payload{Data: []byte(large + "own"), Raw: true}, "own"
	commands := []stream.Command{
		create("source", large+"end"), forkOf("short", "source", &stream.Offset{}, 2), copying, rawFork("text", "source"),
		stream.Create{Name: "json", ContentType: "application/json"}, rawFork("framed", "json"),
		compacted("rows", `{"type":"t","key":"k","value":"`+large+`","headers":{"operation":"insert"}}`),
		compacted("invalid", `"`+large+`"`), stream.Compact{Name: "rows"},
		stream.Delete{Name: "source"}, stream.Erase{Name: "source"},
	}
	for _, perEntry := range []int{1, len(commands)} {
		plain, packed, index := newNode(t), newNode(t), uint64(0)
		for batch := range slices.Chunk(commands, perEntry) {
			packedBatch := slices.Clone(batch)
			for i, c := range batch {
				packedBatch[i], _ = stream.Pack(c, nil)
			}
			index++
			logs := []*raft.Log{entry(index, 1000, batch...), entry(index, 1000, packedBatch...)}
			for _, l := range logs {
				stream.RaiseFeatureLevel(l.Data, stream.FeatureLevel)
			}
			if got, want := packed.Apply(logs[1]), plain.Apply(logs[0]); !reflect.DeepEqual(got, want) {
				t.Fatalf("entry %d: got %+v, want %+v", index, got, want)
			}
			if got, want := packed.checksum(), plain.checksum(); got != want {
				t.Fatalf("entry %d: got %+v, want %+v", index, got, want)
			}
		}
		for name, want := range map[stream.Name]string{"copying": large + "own", "text": `"` + large + `"`} {
			if _, got := packed.readAll(name, 1<<20); got != want {
				t.Errorf("%s has %d bytes, want %d others", name, len(got), len(want))
			}
		}
		for name, want := range map[stream.Name]bool{"framed": true, "rows": true, "invalid": false} {
			if _, got, _ := packed.Info(name); got != want {
				t.Errorf("%s exists: %v, want %v", name, got, want)
			}
		}
	}
}
