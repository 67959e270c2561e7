package fsm

import (
	"sort"

	"mainstem/storage"
	"mainstem/stream"
)

// Limits of readOldest. A trim that removes more uses range seeks, whose cost all the removed appends share.
const (
	oldestRecordsMax = 64
	oldestBytesMax   = 1 << 20
)

// oldestRecords caches the first records of a stream during one trim. It changes no result.
//
// A range seek decompresses a block in every table that overlaps the stream. But each record begins where the previous
// one ends, so the few that retention usually removes can be read by their exact keys, which use the Bloom filters.
type oldestRecords struct {
	storage.RecordRun
	appends []stream.AppendBounds // with adjusted times
}

// readOldest fills t.oldest, at least up to the first record that the retention of a stream keeps.
func (t *transaction) readOldest(name stream.Name) {
	s := t.Stream(name)
	if s == nil || s.Retention.IsNone() {
		return
	}
	o, from := &t.oldest, s.Unfreed().From
	o.Span = stream.Span{Incarnation: s.Incarnation, From: from, To: from}
	if t.recallOldest(t.streams.get(name).recent) {
		return
	}
	must(t.engine.ReadHeaders(func(h storage.Headers) error {
		for o.To < s.End && len(o.Starts) < oldestRecordsMax && o.Len() < oldestBytesMax {
			r, ok, err := h.At(s.Incarnation, o.To)
			if !ok {
				return err
			}
			o.Add(&r)
			r.EachAppend(func(start, end uint64, at stream.Time) bool {
				o.appends = append(o.appends, stream.AppendBounds{Start: start, End: end, At: t.adjust(at)})
				return true
			})
			if s.Retains(o.appends[len(o.appends)-1], t.globals.Now) {
				break
			}
		}
		return nil
	}))
}

func (o *oldestRecords) reset() {
	o.RecordRun, o.appends = storage.RecordRun{Starts: o.Starts[:0]}, o.appends[:0]
}

// has reports whether the byte after pos is cached, which appendAt and recordStart require.
func (o *oldestRecords) has(incarnation, pos uint64) bool {
	return incarnation == o.Incarnation && o.From <= pos && pos < o.To
}

func (o *oldestRecords) appendAt(pos uint64) stream.AppendBounds {
	return o.appends[sort.Search(len(o.appends), func(i int) bool { return o.appends[i].End > pos })]
}

func (o *oldestRecords) recordStart(pos uint64) uint64 {
	return o.Starts[sort.Search(len(o.Starts), func(i int) bool { return o.Starts[i] > pos })-1]
}
