package fsm

import (
	"errors"

	"mainstem/storage"
	"mainstem/stream"
)

const (
	// estimatesMax is the number of records that a search selects by interpolation alone. After them, each
	// second one halves the range, which bounds the search for any distribution of sizes and times.
	estimatesMax = 8
	// guessesMax is the number of records after which a search reads an end of the stream whose time it has
	// only guessed. The guess is far off if the stream has been idle, trimmed or forked.
	guessesMax = 3
	// pageAttempts is how often a page is searched if trims remove its start before it is read.
	pageAttempts = 4
)

// Resolve returns the offset of a position. It reads only headers of records, and never the tier.
// The error is stream.ErrAwaitsNumbers if the position needs numbers that the stream does not have yet.
func (m *Machine) Resolve(name stream.Name, p stream.Position) (o stream.Offset, err error) {
	err = m.search(name, func(q *search) error {
		pos, err := q.resolve(p, m.engine.Globals().Now)
		o = q.OffsetAt(pos)
		return err
	})
	return o, err
}

// ReadPage is like ReadWithin for a page. The chunk ends at page.Before.
func (m *Machine) ReadPage(name stream.Name, page stream.Page, memory stream.Memory) (chunk stream.Chunk, err error) {
	for range pageAttempts {
		err = m.search(name, func(q *search) error {
			from, to, err := q.page(page)
			chunk = stream.Chunk{Info: q.Info(), From: q.OffsetAt(from), Next: q.OffsetAt(to.pos), FromIndex: to.index, NextIndex: to.index}
			return err
		})
		if err != nil || chunk.From == chunk.Next {
			return chunk, err
		}
		chunk, err = m.ReadWithin(name, stream.FromOffset(chunk.From), int(chunk.Next.Pos-chunk.From.Pos), memory)
		if archived, ok := err.(*stream.ArchivedChunk); ok {
			archived.IsPage = true
		}
		if !errors.Is(err, &stream.Rejection{Code: stream.Trimmed}) && !errors.Is(err, &stream.Rejection{Code: stream.Erased}) {
			break
		}
	}
	return chunk, err
}

// PageAppends describes the appends of a page. It reads only headers of records.
func (m *Machine) PageAppends(name stream.Name, page stream.Page) (appends []stream.AppendInfo, err error) {
	err = m.search(name, func(q *search) error {
		pos, to, err := q.page(page)
		for appends = nil; err == nil && pos < to.pos; {
			err = q.eachAppend(pos, func(a numberedAppend) bool {
				if a.Start == pos {
					appends, pos = append(appends, stream.AppendInfo{
						From: q.OffsetAt(a.Start), Next: q.OffsetAt(a.End), Index: a.index, Messages: a.messages, At: a.At}), a.End
				}
				return pos < to.pos
			})
		}
		return err
	})
	return appends, err
}

// search finds appends of one stream.
type search struct {
	*stream.State
	name    stream.Name
	engine  *storage.Engine
	headers storage.Headers
	probes  *probeCache
}

type numberedAppend struct {
	stream.AppendBounds
	index    stream.Index // of the first message
	messages uint64
}

// boundary is the start of an append, or the tail.
type boundary struct {
	pos   uint64
	index stream.Index
}

// search calls fn, and calls it again with a newer state if a trim or an erase has removed a record.
func (m *Machine) search(name stream.Name, fn func(*search) error) error {
	v, err := m.cache.lookup(name)
	for err == nil {
		if err = checkReadable(v.state); err != nil {
			break
		}
		if err = m.cache.searchInSlot(name, v.state, fn); !isMissing(err) {
			break
		}
		v, err = m.cache.reload(name, v, err)
	}
	return m.reportCorruption(err)
}

func (c *streamCache) searchInSlot(name stream.Name, s *stream.State, fn func(*search) error) error {
	c.slots.acquire()
	defer c.slots.release()
	return c.engine.ReadHeaders(func(h storage.Headers) error { return fn(&search{s, name, c.engine, h, &c.probes}) })
}

func (q *search) resolve(p stream.Position, now stream.Time) (pos uint64, err error) {
	switch p.Kind {
	case stream.CheckpointPosition:
		pos, ok := q.Checkpoints.Find(p.Checkpoint)
		if !ok {
			return q.EarliestOffset().Pos, nil
		}
		if rej := q.CheckRetained(pos); rej != nil && q.Compaction == nil { // Rows replace compacted records.
			return 0, rej
		}
		return pos, nil
	case stream.TimePosition:
		if pos, err = q.findTime(p.At, now); pos == q.Earliest && p.At <= now {
			pos = q.EarliestOffset().Pos // Rows have no times, so each of them can be new enough.
		}
		return pos, err
	}
	tail, err := q.numberedBoundary(q.End)
	if err != nil {
		return 0, err
	}
	if p.Kind == stream.TailPosition {
		return q.findLast(p.Number, tail)
	}
	earliest, err := q.numberedBoundary(q.Earliest)
	switch {
	case err != nil:
		return 0, err
	case p.Kind == stream.KeyPosition && p.Number >= tail.index.Number():
		return 0, &stream.Rejection{Code: stream.Replaced}
	case p.Number > tail.index.Number():
		return 0, &stream.Rejection{Code: stream.InvalidOffset, Detail: "the number is beyond the end of the stream; " +
			"use at most index:" + tail.index.String() + ", which is the Stream-Next-Index of HEAD"}
	case p.Number < earliest.index.Number():
		return 0, q.CheckRetained(q.Earliest - 1)
	}
	pos, err = q.findNumber(p.Number, earliest, tail)
	if err == nil && p.Kind == stream.KeyPosition && q.OffsetAt(pos+1).Incarnation != p.Incarnation {
		return 0, &stream.Rejection{Code: stream.Replaced}
	}
	if err != nil || len(q.Aliases) == 0 {
		return pos, err
	}
	start, err := q.numberedBoundary(pos)
	if err != nil {
		return 0, err
	}
	if rej := q.CheckIndex(p, pos, start.index.Number() < p.Number); rej != nil {
		return 0, rej
	}
	return pos, nil
}

// page returns the bounds of a page.
func (q *search) page(p stream.Page) (from uint64, to boundary, err error) {
	to, err = q.numberedBoundary(q.End)
	if err == nil {
		p.Before, err = withoutIncrementOfTail(q.engine, q.State, p.Before)
	}
	if err == nil {
		to.pos, err = startPosition(q.State, p.Before)
	}
	if err == nil {
		to, err = q.numberedBoundary(to.pos)
	}
	if err == nil {
		from, err = q.findLast(p.Messages, to)
	}
	if err != nil || to.pos-from <= uint64(p.BytesMax) {
		return from, to, err
	}
	least := to.pos - uint64(p.BytesMax)
	err = q.eachAppend(least, func(a numberedAppend) bool {
		if from = a.Start; a.Start < least && a.End < to.pos {
			from = a.End
		}
		return a.End <= least
	})
	return from, to, err
}

// numberedBoundary returns the number at a retained position, to which a client can have added 1. It rejects
// other positions inside an append, and a stream without numbers.
func (q *search) numberedBoundary(pos uint64) (b boundary, err error) {
	switch {
	case q.Unnumbered:
		return b, &stream.Rejection{Code: stream.NoNumbers}
	case q.AwaitsNumbers():
		return b, stream.ErrAwaitsNumbers
	case pos == q.End:
		return boundary{pos, q.NextIndex}, nil
	case pos == 0:
		return boundary{0, stream.IndexOf(0)}, nil
	}
	a, err := q.appendAt(pos)
	if err == nil && a.Start+1 < pos {
		err = errInsideAppend
	}
	return boundary{a.Start, a.index}, err
}

// appendAt returns the append that contains the byte after pos. It caches a large one, because a consumer asks for it
// with each batch, and its header has an entry for each message.
func (q *search) appendAt(pos uint64) (found numberedAppend, err error) {
	if found, ok := q.probes.find(q.State, pos); ok {
		return found, nil
	}
	err = q.eachAppend(pos, func(a numberedAppend) bool {
		found = a
		return a.End <= pos
	})
	if err == nil && found.End-found.Start >= probedBytesMin {
		q.probes.add(q.State, found)
	}
	return found, err
}

// findLast returns the start of the appends that contain the last n messages before to, or else the earliest position.
func (q *search) findLast(n uint64, to boundary) (uint64, error) {
	if n == 1 && to.pos == q.End {
		if pos, ok, err := q.findLastAppend(); ok || err != nil {
			return pos, err
		}
	}
	from, err := q.numberedBoundary(q.Earliest)
	if err != nil || n >= to.index.Number()-from.index.Number() {
		return from.pos, err
	}
	return q.findNumber(to.index.Number()-n, from, to)
}

// findLastAppend returns the start of the append with the last message, if the database has noted where to look. A
// record's exact key loads one block, whereas an estimated position loads one from each table that has parts of the stream.
func (q *search) findLastAppend() (pos uint64, ok bool, err error) {
	if q.Earliest == q.End || q.NextIndex.Number() <= 1 { // The ordinary search is as cheap.
		return 0, false, nil
	}
	start, isNoted, err := q.engine.LastStart(q.headers, q.name, q.State)
	if err != nil || !isNoted || start >= q.End {
		return 0, false, err
	}
	err = q.eachAppend(max(start, q.Earliest), func(a numberedAppend) bool {
		pos, ok = a.Start, a.End == q.End && a.messages > 0 && a.Start >= q.Earliest
		return a.End < q.End
	})
	return pos, ok, err
}

// findNumber returns the start of the append that contains a message, or to if that is its number.
func (q *search) findNumber(number uint64, from, to boundary) (uint64, error) {
	if number == to.index.Number() {
		return to.pos, nil
	}
	low, high := searchBound{pos: from.pos, key: int64(from.index.Number())}, searchBound{pos: to.pos, key: int64(to.index.Number())}
	return q.findFirst(int64(number)+1, low, high, func(a numberedAppend) (start, end int64) {
		return int64(a.index.Number()), int64(a.index.Number() + a.messages)
	})
}

// findTime returns the start of the first append at or after a time, or the tail.
// The messages that a fork takes with a sub-offset have the time of the fork. If the time of the log was set back, a
// time within this step can select a later append than the first.
func (q *search) findTime(at, now stream.Time) (uint64, error) {
	low, high := searchBound{q.Earliest, int64(q.CreatedAt), true}, searchBound{q.End, int64(now), true}
	return q.findFirst(int64(at), low, high, func(a numberedAppend) (start, end int64) { return int64(a.At), int64(a.At) })
}

// searchBound is an end of the range of a search. Its key only selects the next record, so it can be a guess.
type searchBound struct {
	pos     uint64
	key     int64
	isGuess bool // No append has given the key.
}

// findFirst returns the start of the first append between low and high whose end has at least the key
// target, or else high. keys returns the keys at both ends of an append.
func (q *search) findFirst(
	target int64, low, high searchBound, keys func(numberedAppend) (start, end int64),
) (pos uint64, err error) {
	var last numberedAppend
	narrow := func(a numberedAppend) (more bool) {
		switch start, end := keys(a); {
		case a.Start < low.pos || a.End > high.pos:
		case end < target:
			low = searchBound{pos: a.End, key: end}
		case start < target:
			low.pos, high.pos = a.Start, a.Start
		default:
			high = searchBound{pos: a.Start, key: start}
		}
		last = a
		return low.pos < high.pos && a.End < high.pos
	}
	q.probes.visitAround(q.State, func(a numberedAppend) bool {
		_, end := keys(a)
		return end >= target
	}, narrow)
	for reads := 0; low.pos < high.pos && err == nil; reads++ {
		share := 0.5
		switch {
		case high.isGuess && reads >= guessesMax:
			share = 1
		case low.isGuess && reads >= guessesMax:
			share = 0
		case high.key > low.key && (reads < estimatesMax || reads%2 == 1):
			share = min(max((float64(target-low.key)-0.5)/float64(high.key-low.key), 0), 1)
		}
		pos = min(low.pos+uint64(share*float64(high.pos-low.pos)), high.pos-1)
		if err = q.eachAppend(pos, narrow); err == nil && low.pos == high.pos {
			q.probes.add(q.State, last)
		}
	}
	return low.pos, err
}

// eachAppend calls fn with the appends of the record that contains the byte after pos, until fn returns
// false. It omits the appends of a source after the fork point.
func (q *search) eachAppend(pos uint64, fn func(numberedAppend) bool) error {
	incarnation, end := q.IncarnationAt(pos)
	r, ok, err := q.headers.Containing(incarnation, pos)
	if ok && q.NextIndex.IsSet() && !r.Index.IsSet() {
		r.Index, err = q.engine.RecordIndex(incarnation, r.Start)
		ok = r.Index.IsSet()
	}
	switch {
	case err != nil:
		return err
	case !ok:
		return &missingData{incarnation, pos}
	}
	index := r.Index
	r.EachAppendCount(func(a stream.AppendBounds, messages uint64) bool {
		more := fn(numberedAppend{a, index, messages})
		index = index.Add(messages)
		return more && a.End < end
	})
	return nil
}
