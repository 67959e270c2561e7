package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// view returns everything that a client can see of a node.
func (n *node) view() []string {
	n.t.Helper()
	var lines []string
	for _, name := range scriptNames {
		info, ok, err := n.Info(name)
		if err != nil {
			n.t.Fatal(err)
		}
		lines = append(lines, fmt.Sprintf("%s %v %+v", name, ok, info))
		if !ok || info.SoftDeleted {
			continue
		}
		for _, limit := range []int{0, 1, 7, 13, 1 << 20} {
			chunks, _ := n.readAll(name, limit)
			lines = append(lines, fmt.Sprintf("%s by %d: %v", name, limit, chunks))
		}
	}
	return lines
}

func TestBatchingDoesNotChangeResults(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for seed := range uint64(8) {
		commands, times := script(t, seed, 60)

		together, apart := newNode(t), newNode(t)
		var resultsTogether, resultsApart []stream.Result
		for i, batch := range commands {
			together.now, apart.now = times[i], times[i]
			resultsTogether = append(resultsTogether, together.apply(batch...)...)
			for _, c := range batch {
				resultsApart = append(resultsApart, apart.apply(c)...)
			}
			if i%10 == 9 {
				if got, want := together.view(), apart.view(); !slices.Equal(got, want) {
					t.Fatalf("seed %d, batch %d: together\n%v\napart\n%v", seed, i, got, want)
				}
			}
		}
		accepted := 0
		for i := range resultsApart {
			if !reflect.DeepEqual(resultsTogether[i], resultsApart[i]) {
				t.Fatalf("seed %d, command %d: together %+v, apart %+v", seed, i, resultsTogether[i], resultsApart[i])
			}
			if resultsApart[i].Rejection == nil {
				accepted++
			}
		}
		if accepted < 50 {
			t.Fatalf("seed %d: only %d commands of %d were accepted; the test needs more", seed, accepted, len(resultsApart))
		}
	}
}

// Raft passes different groups of entries on each replica, and the database flushes at different
// times. The stored bytes must be equal.
func TestCommitGroupingDoesNotChangeTheDatabase(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for seed := range uint64(8) {
		commands, times := script(t, seed, 60)
		logs := []*raft.Log{entry(1, epoch, stream.OpenSession{})} // allocates number 1
		for i := range commands {
			l := entry(uint64(i+2), times[i], commands[i]...)
			stream.SetSession(l.Data, 1, uint64(i+1), uint64(i+1-i%7))
			logs = append(logs, l)
		}
		one := newNode(t)
		var want []any
		for _, l := range logs {
			want = append(want, one.Apply(l))
		}
		for variant := range uint64(4) {
			other := newNode(t)
			g := rand.New(rand.NewPCG(seed, variant))
			var got []any
			for rest := logs; len(rest) > 0; {
				n := min(1+g.IntN(20), len(rest))
				if variant == 3 {
					n = len(rest)
				}
				got = append(got, other.ApplyBatch(rest[:n])...)
				rest = rest[n:]
				if g.IntN(3) == 0 {
					if err := other.engine.Flush(); err != nil {
						t.Fatal(err)
					}
				}
			}
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d, variant %d: results differ", seed, variant)
			}
			if got, want := other.checksum(), one.checksum(); got != want {
				t.Fatalf("seed %d, variant %d: %+v; one by one %+v", seed, variant, got, want)
			}
			if got, want := other.view(), one.view(); !slices.Equal(got, want) {
				t.Fatalf("seed %d, variant %d: views differ:\n%v\n%v", seed, variant, got, want)
			}
		}
	}
}

// The time of the log goes back several times. One replica also restarts between its commits.
func TestGroupingAndRestartsDoNotChangeTheDatabaseAtTheNewestLevel(t *testing.T) {
	for seed := range uint64(8) {
		commands, times := script(t, seed, 60)
		g := rand.New(rand.NewPCG(seed, 9))
		logs := []*raft.Log{entry(1, epoch, createCompacted)}
		for i, batch := range commands {
			at := times[i] + stream.Time(3-i%4)*60_000
			batch = append([]stream.Command{stream.RepairClock{}}, batch...)
			batch = append(batch, []stream.Command{appendChanges(setRow(g.IntN(3), g.IntN(3))), stream.Compact{Name: "s"},
				appendChanges(setRow(g.IntN(3), 1)), stream.Compact{Name: "s"}, stream.Branch{}}[g.IntN(5)])
			logs = append(logs, entry(uint64(i+2), at, batch...))
		}
		one, other := newNode(t), newNode(t)
		var want, got []any
		for _, l := range logs {
			stream.RaiseFeatureLevel(l.Data, stream.FeatureLevel)
		}
		for rest := logs; len(rest) > 0; {
			n := min(1+g.IntN(20), len(rest))
			got, rest = append(got, other.ApplyBatch(rest[:n])...), rest[n:]
			var err error
			if other.Machine, err = fsm.New(other.engine, fsm.Config{}); err != nil {
				t.Fatal(err)
			}
			for _, l := range logs[len(want):len(got)] {
				want = append(want, one.Apply(l))
			}
			if got, want := other.checksum(), one.checksum(); got != want {
				t.Fatalf("seed %d, entry %d: got %+v, want %+v", seed, other.AppliedIndex(), got, want)
			}
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: the results differ", seed)
		}
	}
}

// A fork can be in the same entry as the appends of its source, in a later entry of the same
// commit, or in a later commit. The result must be the same.
func TestForkReadsUncommittedAppends(t *testing.T) {
	commands := []stream.Command{create("src", "aa"), add("src", "bbb"), add("src", "cccc"),
		forkOf("f", "src", &stream.Offset{Incarnation: 1, Pos: 5}, 2), forkOf("g", "f", &stream.Offset{Incarnation: 1, Pos: 2}, 3),
		forkOf("bad", "src", &stream.Offset{Incarnation: 1, Pos: 4}, 0),
		forkOf("over", "src", &stream.Offset{Incarnation: 1, Pos: 2}, 4),
		add("f", "!"), stream.Delete{Name: "src"}}
	for name, groups := range map[string][][][]stream.Command{
		"one entry":        {{commands}},
		"two in a commit":  {{commands[:3], commands[3:]}},
		"two commits":      {{commands[:3]}, {commands[3:]}},
		"split source":     {{commands[:1]}, {commands[1:2], commands[2:]}},
		"after each other": {{commands[:4]}, {commands[4:7]}, {commands[7:]}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			var results []stream.Result
			for _, entries := range groups {
				var logs []*raft.Log
				for _, e := range entries {
					n.index++
					logs = append(logs, entry(n.index, epoch, e...))
				}
				for _, result := range n.ApplyBatch(logs) {
					results = append(results, result.([]stream.Result)...)
				}
			}
			for i, code := range map[int]stream.Code{5: stream.InvalidOffset, 6: stream.InvalidSubOffset} {
				if rej := results[i].Rejection; rej == nil || rej.Code != code {
					t.Fatalf("command %d: %+v, want code %d", i, results[i], code)
				}
			}
			for name, want := range map[stream.Name]string{"f": "aabbbcc!", "g": "aabbb"} {
				if _, got := n.readAll(name, 3); got != want {
					t.Fatalf("%s reads %q, want %q", name, got, want)
				}
			}
			if code := n.rejectionOf("src", stream.From{}); code != stream.Gone {
				t.Fatalf("the source returns code %d", code)
			}
		})
	}
}

func TestConfigurationEntriesAdvanceTheAppliedIndex(t *testing.T) {
	var commits [][2]uint64
	n := newNode(t)
	m := openNode(t, vfs.NewMem(),
		fsm.Config{Observer: observer{onCommit: func(index, term uint64) { commits = append(commits, [2]uint64{index, term}) }}})
	logs := []*raft.Log{entry(1, epoch, create("a", "x")), {Index: 2, Term: 2, Type: raft.LogConfiguration, Data: []byte("members")}}
	results := m.ApplyBatch(logs)
	if results[0] == nil || results[1] != nil || m.AppliedIndex() != 2 {
		t.Fatalf("results %v, applied %d", results, m.AppliedIndex())
	}
	m.ApplyBatch([]*raft.Log{{Index: 5, Term: 3, Type: raft.LogConfiguration}}) // entries 3 and 4 were Noop and Barrier
	if want := [][2]uint64{{2, 2}, {5, 3}}; !reflect.DeepEqual(commits, want) || m.AppliedIndex() != 5 {
		t.Fatalf("Committed got %v, applied %d; want %v", commits, m.AppliedIndex(), want)
	}
	n.apply(create("a", "x"))
	if n.checksum().Hash != m.checksum().Hash {
		t.Fatal("entries without commands change the checksum")
	}
}

func TestLogTimeNeverDecreases(t *testing.T) {
	n := newNode(t)
	c := create("a", "x")
	c.Lifetime = ttl(t, "10")
	n.must(c)
	n.now = epoch + 9_000
	n.must(create("b", "x"))
	n.now = epoch - 1_000_000 // the clock of the new leader is behind
	n.must(stream.Touch{Name: "a"})
	info, _, _ := n.Info("a")
	if got, want := info.Deadline, epoch+19_000; got != want {
		t.Fatalf("deadline %d after the start, want %d", got-epoch, want-epoch)
	}
	if got := n.engine.Globals().Now; got != epoch+9_000 {
		t.Fatalf("log time %d after the start", got-epoch)
	}
}
