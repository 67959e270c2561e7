package fsm

import (
	"bytes"
	"fmt"
	"iter"

	"mainstem/storage"
	"mainstem/stream"
)

var _ stream.View = (*transaction)(nil)

func (t *transaction) Stream(name stream.Name) *stream.State {
	return t.globals.ClockRepairs.AdjustState(t.streams.get(name).current, t.globals.Now)
}

func (t *transaction) Producer(incarnation uint64, id string) (stream.ProducerState, bool) {
	if p := t.streams.last.producer(incarnation, id); p != nil {
		return p.State, true
	}
	if p, ok := t.producers[producerKey{incarnation, id}]; ok {
		return p.ProducerState, !p.isDropped
	}
	encoded, ok, err := t.engine.Producer(incarnation, id)
	must(err)
	if !ok {
		return stream.ProducerState{}, false
	}
	p, err := stream.DecodeProducerState(encoded)
	must(err)
	return p, true
}

func (t *transaction) LastAllocated() uint64 { return t.globals.LastAllocated }

func (t *transaction) StoredBytes() uint64 { return t.globals.Stored }

func (t *transaction) Limits() stream.Limits { return t.limits }

func (t *transaction) FeatureLevel() byte { return t.level }

func (t *transaction) PrefixBytes(incarnation, pos, count uint64) (n uint64, ok bool) {
	if a, found := t.uncommittedAppend(incarnation, pos); found {
		a, ok = a.Prefix(count)
		return uint64(len(a.Data)), ok
	}
	if a, ok := t.prefixes[stream.Offset{Incarnation: incarnation, Pos: pos}].Prefix(count); ok {
		return uint64(len(a.Data)), true
	}
	t.readHeader(incarnation, pos, func(r *stream.Record) { n, ok = r.PrefixBytes(pos, count) })
	return n, ok
}

// Prefix implements stream.View. The forks of one append share a copy until the commit. The copy is
// longer than requested, so that forks with growing sub-offsets need few copies.
func (t *transaction) Prefix(incarnation, pos, count uint64) stream.StoredAppend {
	at := stream.Offset{Incarnation: incarnation, Pos: pos}
	a, ok := t.uncommittedAppend(incarnation, pos)
	if !ok {
		a = t.prefixes[at]
	}
	if prefix, ok := a.Prefix(count); ok {
		return prefix
	}
	t.readStored(incarnation, pos, func(r *stream.Record) {
		if a, ok = r.PrefixAt(pos, count); !ok {
			must(fmt.Errorf("%w: message lengths at %d of incarnation %d", storage.ErrCorrupt, pos, incarnation))
		}
		if r.IsArchived() {
			return
		}
		if longer, ok := r.PrefixAt(pos, 2*count); ok && len(longer.Data) <= 4*len(a.Data) {
			a = longer
		}
		a.Data = bytes.Clone(a.Data)
		t.prefixes[at] = a
		a, _ = a.Prefix(count)
	})
	return a
}

// uncommittedAppend returns the uncommitted append that begins at pos.
func (t *transaction) uncommittedAppend(incarnation, pos uint64) (stream.StoredAppend, bool) {
	for r := range t.uncommitted(incarnation) {
		at := r.start
		for i := range r.appends {
			if at == pos {
				r.appends[i].Unpack() // once for all forks
				a := r.appends[i]
				a.At = t.adjust(a.At)
				return a, true
			}
			at += r.appends[i].Len()
		}
	}
	return stream.StoredAppend{}, false
}

func (t *transaction) ErasedTo(incarnation uint64) uint64 { return t.engine.ErasedTo(incarnation) }

func (t *transaction) IsArchived(incarnation, pos uint64) bool {
	_, ok := t.tier.firstExtent(stream.Span{Incarnation: incarnation, From: pos, To: pos + 1})
	return ok
}

func (t *transaction) AppendContaining(incarnation, pos uint64) (bounds stream.AppendBounds, ok bool) {
	if t.oldest.has(incarnation, pos) {
		return t.oldest.appendAt(pos), true
	}
	for r := range t.uncommitted(incarnation) {
		start := r.start
		for _, a := range r.appends {
			end := start + a.Len()
			if start <= pos && pos < end {
				return stream.AppendBounds{Start: start, End: end, At: t.adjust(a.At)}, true
			}
			start = end
		}
	}
	t.readHeader(incarnation, pos, func(r *stream.Record) {
		r.EachAppend(func(start, end uint64, at stream.Time) bool {
			bounds, ok = stream.AppendBounds{Start: start, End: end, At: t.adjust(at)}, start <= pos && pos < end
			return !ok
		})
	})
	return bounds, ok
}

// FreeableEnd implements stream.View. The record of the current entry can still grow.
func (t *transaction) FreeableEnd(incarnation, pos uint64) uint64 {
	if i := t.findRecord(incarnation); i >= 0 && t.records[i].start < pos {
		return t.records[i].start
	}
	if t.oldest.has(incarnation, pos) {
		return t.oldest.recordStart(pos)
	}
	if incarnation == t.oldest.Incarnation && pos == t.oldest.To && t.oldest.Len() > 0 {
		return pos
	}
	start := pos
	for _, r := range t.finished {
		if r.incarnation == incarnation && r.start < pos && r.start+uint64(r.bytes()) > pos {
			start = r.start
		}
	}
	t.readHeader(incarnation, pos, func(r *stream.Record) { start = r.Start })
	return start
}

// uncommitted returns the uncommitted records of an incarnation. Only forks and trims need them.
func (t *transaction) uncommitted(incarnation uint64) iter.Seq[pendingRecord] {
	return func(yield func(pendingRecord) bool) {
		for _, records := range [][]pendingRecord{t.finished, t.records} {
			for _, r := range records {
				if r.incarnation == incarnation && !yield(r) {
					return
				}
			}
		}
	}
}

// readStored calls fn with the committed record that contains pos, if there is one.
func (t *transaction) readStored(incarnation, pos uint64, fn func(*stream.Record)) {
	must(t.engine.Records(incarnation, pos, func(start uint64, value []byte) bool {
		r, err := stream.ParseRecord(start, value)
		if err != nil {
			must(fmt.Errorf("%w: record %d of incarnation %d: %w", storage.ErrCorrupt, start, incarnation, err))
		}
		if start <= pos && pos < r.End() {
			t.tier.withRecalledData(incarnation, &r, fn)
		}
		return false
	}))
}

// readHeader is readStored for a caller that uses no data.
func (t *transaction) readHeader(incarnation, pos uint64, fn func(*stream.Record)) {
	must(withHeader(t.engine, incarnation, pos, fn))
}

// withHeader calls fn with the stored record that contains pos, if there is one. fn must not use its data.
func withHeader(e *storage.Engine, incarnation, pos uint64, fn func(*stream.Record)) error {
	return e.ReadHeaders(func(h storage.Headers) error {
		r, ok, err := h.Containing(incarnation, pos)
		if ok {
			fn(&r)
		}
		return err
	})
}
