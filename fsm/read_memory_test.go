package fsm_test

import (
	"errors"
	"slices"
	"testing"

	"mainstem/stream"
)

// limitedMemory is a stream.Memory of max bytes.
type limitedMemory struct{ used, max int }

func (m *limitedMemory) Reserve(n int) bool {
	m.used += n
	return m.used <= m.max
}

// wantReserved checks that a read reserves about the length of its chunk, and fails without it.
func wantReserved(t *testing.T, n *node, name stream.Name, limit int) stream.Chunk {
	t.Helper()
	memory := &limitedMemory{max: 1 << 30}
	chunk, err := n.ReadWithin(name, stream.From{}, limit, memory)
	if err != nil || memory.used < chunk.Len() || memory.used > 2*chunk.Len() {
		t.Fatalf("%d bytes are reserved for a chunk of %d: %v", memory.used, chunk.Len(), err)
	}
	_, err = n.ReadWithin(name, stream.From{}, limit, &limitedMemory{max: chunk.Len() / 2})
	if !errors.Is(err, stream.ErrNoMemory) {
		t.Fatalf("got %v, want %v", err, stream.ErrNoMemory)
	}
	return chunk
}

func TestReadsOfRecordsReserveTheirMemory(t *testing.T) {
	for _, limit := range []int{1, 20_000, keptLimit, 1 << 20} {
		n := newNode(t) // A read from the chunk cache needs no memory.
		long(n, "s", 30)
		wantReserved(t, n, "s", limit)
	}
}

// The rows of one append are one chunk, whatever the limit is.
func TestReadsOfRowsReserveTheirMemory(t *testing.T) {
	n := newNode(t)
	n.must(createCompacted)
	var changes []string
	for key := range 500 {
		changes = append(changes, setRow(key, 1))
	}
	n.must(appendChanges(changes...))
	n.compact(stream.Compact{DeleteRetention: 1})
	if chunk := wantReserved(t, n, "s", 100); chunk.RowEnds == nil {
		t.Fatal("the chunk has no rows")
	}
}

// The events of a chunk contain its offset, and the offset of a first read contains its base.
func TestReadersWithABaseShareNoMemo(t *testing.T) {
	n := newNode(t)
	n.must(createCompacted)
	n.must(appendChanges(setRow(1, 1)))
	n.must(appendChanges(setRow(1, 0)))
	n.compact(stream.Compact{})
	n.must(appendChanges(slices.Repeat([]string{setRow(2, 1)}, 2000)...))
	n.must(appendChanges(setRow(3, 1)))
	for range 3 {
		for from := (stream.From{}); ; {
			_, chunk := n.read("s", from, 100)
			if chunk.Len() < 100_000 {
				from = stream.FromOffset(chunk.Next)
				continue
			}
			if chunk.Next.Base == 0 || chunk.Memo != nil {
				t.Fatalf("the chunk up to %v has a memo: %v", chunk.Next, chunk.Memo != nil)
			}
			break
		}
	}
}
