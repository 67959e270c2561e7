package stream

import (
	"errors"
	"slices"
)

// Info describes a stream to readers.
type Info struct {
	Incarnation uint64
	Aliases     Aliases
	ContentType ContentType
	Policy
	Deadline       Time   // time at which it expires; 0 for never
	Earliest, Tail Offset // the first and the last offset that can be read
	TailIndex      Index  // of the next message
	Closed         bool
	CloseReason    CloseReason
	SoftDeleted    bool   // deleted, but its data is kept for forks (§4.2)
	Trimmed        bool   // data before Earliest was removed
	Compacted      bool   // created with Stream-Compact
	RecordsStart   uint64 // data before this position was trimmed or compacted
	LeaseSeconds   uint64 // duration of the writer lease; 0 for none
	PolicyChanged  bool   // The policy can differ from the request that created the stream.
	Labels         Labels
}

// Chunk is the result of a read: the data of one or more complete appends.
type Chunk struct {
	Info
	From, Next           Offset
	FromIndex, NextIndex Index    // of the messages after From and after Next
	Base                 uint64   // replaces Next.Base if the response has no Stream-Up-To-Date
	Body                 [][]byte // in order; each element holds complete appends; shared, read-only
	RowEnds              []Offset // if Body holds rows: the end of the append of each element
	Memo                 Memo     // shared by all readers of the same Body; nil if there are no others
	// Release returns the memory of Body for reuse. The caller may call it once, after
	// the last use of Body, or not at all. It is nil if the memory is not reused.
	Release func()
}

// TimeVisitor receives the time of each append of a read, and the number of messages before it. It starts again with 0 if the
// read does.
type TimeVisitor = func(before uint64, at Time)

// Memo caches one value that readers derive from a Body, for example its encoded SSE events, so
// that each value is computed once. It is safe for concurrent use.
type Memo interface {
	Load() any // nil before the first change
	// CompareAndSwap is that of atomic.Value. All values must have the same type.
	CompareAndSwap(old, new any) bool
}

// Memory limits what one read allocates.
type Memory interface {
	// Reserve reports whether the read may allocate n more bytes.
	Reserve(n int) bool
}

// ErrNoMemory is the error of a read whose Memory has refused an allocation.
var ErrNoMemory = errors.New("there is not enough memory for the read")

// UpToDate reports whether the chunk ends at the tail.
func (c *Chunk) UpToDate() bool { return c.Next == c.Tail }

// EndOfStream reports whether the chunk ends at the tail of a closed stream, so that no more data
// can follow (§5.6).
func (c *Chunk) EndOfStream() bool { return c.Closed && c.UpToDate() }

// Len returns the number of bytes in Body.
func (c *Chunk) Len() (n int) {
	for _, b := range c.Body {
		n += len(b)
	}
	return n
}

// FirstRecord returns the position at which Body begins, unless it holds rows. The position is after
// From if compaction has removed all messages between them.
func (c *Chunk) FirstRecord() uint64 { return max(c.From.Pos, c.RecordsStart) }

// ArchivedChunk is the error of a read that needs data from the tier. Chunk.Body has a nil element for
// each element of Missing, in the same order.
type ArchivedChunk struct {
	Chunk   Chunk
	Missing []Span
	Aliases Aliases        // of the stream
	Counts  []MessageCount // for the end of each archived record
	IsPage  bool           // the chunk must not end early
}

// MessageCount is the number of messages between the start of a chunk and a position.
type MessageCount struct{ Pos, Messages uint64 }

func (*ArchivedChunk) Error() string { return "the data is archived and must be loaded from the tier" }

// Complete returns the chunk with all data. load can return fewer records than the span has, but at
// least one. The chunk then ends after them, unless it is a page.
func (a *ArchivedChunk) Complete(load func(Span) ([]byte, error)) (Chunk, error) {
	c, missing := a.Chunk, a.Missing
	for i := 0; i < len(c.Body); i++ {
		if c.Body[i] != nil {
			continue
		}
		span := missing[0]
		data, err := load(span)
		if err != nil {
			return Chunk{}, err
		}
		c.Body[i], missing = data, missing[1:]
		switch span.From += uint64(len(data)); {
		case span.From == span.To:
		case a.IsPage:
			c.Body, missing = slices.Insert(c.Body, i+1, nil), slices.Insert(missing, 0, span)
		default:
			c.Body, c.Next = c.Body[:i+1], a.Aliases.Apply(Offset{Incarnation: span.Incarnation, Pos: span.From, Base: c.Base})
			c.NextIndex = a.indexAt(span.From)
			return c, nil
		}
	}
	return c, nil
}

// indexAt returns the index after the archived record that ends at pos.
func (a *ArchivedChunk) indexAt(pos uint64) Index {
	for _, count := range a.Counts {
		if count.Pos == pos {
			return a.Chunk.FromIndex.Add(count.Messages)
		}
	}
	return Index{}
}
