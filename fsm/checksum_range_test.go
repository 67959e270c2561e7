package fsm_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// checksumNode is a node that keeps a view of its database at each ChecksumRange and computes the
// checksums later.
type checksumNode struct {
	*node
	views []func()
	sums  map[uint64][]storage.Sum // by log index
}

func (m *checksumNode) digest() {
	for _, view := range m.views {
		view()
	}
	m.views = nil
}

func unpaced(context.Context, int) error { return nil }

func newChecksumNode(t *testing.T, fs vfs.FS) *checksumNode {
	m := &checksumNode{sums: map[uint64][]storage.Sum{}}
	m.node = openNode(t, fs, fsm.Config{Ranges: rangeFunc(func(index uint64, r stream.ChecksumRange, v *storage.View) {
		t.Cleanup(func() { v.Close() })
		m.views = append(m.views, func() {
			for from, more := r.From, true; more; {
				sum, err := v.Sum(t.Context(), from, r.Bytes, unpaced)
				if err != nil {
					t.Error(err)
					return
				}
				m.sums[index] = append(m.sums[index], sum)
				from, more = sum.Next, sum.Next != ""
			}
			if err := v.Close(); err != nil {
				t.Error(err)
			}
		})
	})})
	return m
}

// checksumLog returns a random log with ChecksumRange commands in the middle of some entries.
func checksumLog(t *testing.T, seed uint64) (logs []*raft.Log, marks []uint64) {
	commands, times := script(t, seed, 60)
	for i, batch := range commands {
		if i%7 == 3 {
			at := len(batch) / 2
			batch = slices.Insert(slices.Clone(batch), at, stream.Command(stream.ChecksumRange{Bytes: 300}))
			marks = append(marks, uint64(i+1))
		}
		logs = append(logs, entry(uint64(i+1), times[i], batch...))
	}
	return logs, marks
}

func TestChecksumsDoNotDependOnCommitGrouping(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for seed := range uint64(6) {
		logs, marks := checksumLog(t, seed)
		one := newChecksumNode(t, vfs.NewMem())
		for _, l := range logs {
			one.Apply(l)
			one.digest()
		}
		parts := 0
		for _, index := range marks {
			parts = max(parts, len(one.sums[index]))
		}
		if parts < 3 {
			t.Fatalf("seed %d: at most %d ranges; the test needs more", seed, parts)
		}
		for variant := range uint64(4) {
			g := rand.New(rand.NewPCG(seed, variant))
			other := newChecksumNode(t, vfs.NewMem())
			for rest := logs; len(rest) > 0; {
				n := min(1+g.IntN(20), len(rest))
				if variant == 3 {
					n = len(rest)
				}
				other.ApplyBatch(rest[:n])
				rest = rest[n:]
				if g.IntN(3) == 0 {
					if err := other.engine.Flush(); err != nil {
						t.Fatal(err)
					}
				}
			}
			other.digest() // after all entries
			if got, want := fmt.Sprint(other.sums), fmt.Sprint(one.sums); got != want {
				t.Fatalf("seed %d, variant %d: sums\n%s\none by one\n%s", seed, variant, got, want)
			}
			if got, want := other.checksum(), one.checksum(); got != want {
				t.Fatalf("seed %d, variant %d: %+v; one by one %+v", seed, variant, got, want)
			}
		}
	}
}

func TestChecksumsAreEqualAfterARestore(t *testing.T) {
	logs, marks := checksumLog(t, 3)
	fs := vfs.NewMem()
	one := newChecksumNode(t, fs)
	half := len(logs) / 2
	one.ApplyBatch(logs[:half])
	snapshots := openSnapshots(t, fs, "snapshots")
	persist(t, one.node, snapshots, uint64(half), 1)
	one.ApplyBatch(logs[half:])
	one.digest()

	list, err := snapshots.List()
	if err != nil {
		t.Fatal(err)
	}
	_, source, err := snapshots.Open(list[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	restoredFS := vfs.NewMem()
	restored := newChecksumNode(t, restoredFS)
	received := openSnapshots(t, restoredFS, "snapshots")
	sink, err := received.Create(raft.SnapshotVersionMax, list[0].Index, list[0].Term, raft.Configuration{}, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(sink, source); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(source.Close(), sink.Close()); err != nil {
		t.Fatal(err)
	}
	_, reader, err := received.Open(sink.ID())
	if err != nil {
		t.Fatal(err)
	}
	if err := restored.Restore(reader); err != nil {
		t.Fatal(err)
	}
	restored.ApplyBatch(logs) // the snapshot contains the first half
	restored.digest()
	compared := 0
	for _, index := range marks {
		if int(index) <= half {
			if len(restored.sums[index]) != 0 {
				t.Fatalf("the command at %d is before the snapshot, but was executed", index)
			}
			continue
		}
		compared++
		if got, want := restored.sums[index], one.sums[index]; !slices.Equal(got, want) {
			t.Fatalf("at %d: %+v, want %+v", index, got, want)
		}
	}
	if compared == 0 {
		t.Fatal("no ChecksumRange after the snapshot")
	}
}

func TestReadsReportDamage(t *testing.T) {
	var reported []error
	n := openNode(t, vfs.NewMem(), fsm.Config{Observer: observer{onDamage: func(err error) { reported = append(reported, err) }}})
	n.must(create("a", "text"))
	b := n.engine.NewBatch()
	b.PutStream("broken", []byte{0xff})
	if err := n.engine.Commit(b, n.engine.Globals()); err != nil {
		t.Fatal(err)
	}
	if _, _, err := n.Info("broken"); !errors.Is(err, storage.ErrCorrupt) {
		t.Fatalf("info: got %v", err)
	}
	if _, err := n.Read("broken", stream.From{}, 1); !errors.Is(err, storage.ErrCorrupt) {
		t.Fatalf("read: got %v", err)
	}
	read, stop := n.Watch("broken")
	if _, _, err := read(stream.From{}, 1); !errors.Is(err, storage.ErrCorrupt) {
		t.Fatalf("Watch: got %v", err)
	}
	stop()
	if _, err := n.Read("none", stream.From{}, 1); err == nil || errors.Is(err, storage.ErrCorrupt) {
		t.Fatalf("a missing stream was reported as damage: %v", err)
	}
	if len(reported) != 3 {
		t.Fatalf("%d reports, want 3: %v", len(reported), reported)
	}
}
