package subscriptions

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/request"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// fetchBody is the response to a fetch without its member streams.
type fetchBody struct {
	Revoked  []uint64 `json:"revoked"`
	Rewound  []uint64 `json:"rewound,omitempty"`
	More     bool     `json:"more"`
	LeaseTTL int64    `json:"lease_ttl_ms"`
	Waited   int64    `json:"waited_ms"`
	Paused   bool     `json:"paused,omitempty"`

	RetryAfterMax int64 `json:"max_retry_after_ms,omitempty"`
}

// batch is an element of streams. It has the member messages unless Offset is set.
type batch struct {
	Stream    stream.Name `json:"stream"`
	Lease     uint64      `json:"lease"`
	Index     uint64      `json:"index"`
	NextIndex uint64      `json:"next_index"`
	Attempt   uint64      `json:"attempt"`
	Crashes   uint64      `json:"crashes,omitempty"`
	KeyPrefix string      `json:"key_prefix"`
	Offset    string      `json:"offset,omitempty"`
	UpToDate  bool        `json:"up_to_date,omitempty"`
	Closed    bool        `json:"closed,omitempty"`
	Trimmed   bool        `json:"trimmed,omitempty"`
	Error     string      `json:"error,omitempty"`

	times []appendTime
}

// appendTime is the time of the messages from an index on.
type appendTime struct {
	index uint64
	at    stream.Time
}

const (
	// batchOverhead is more than a batch needs beside its messages and twice its name.
	batchOverhead = 256
	// usualMessageBytesMax keeps a worker that wants few messages from causing a long read.
	usualMessageBytesMax = 4 << 10
	// responseTimesMax limits the append times in one response. Each has at most timeBytes.
	responseTimesMax, timeBytes = 100_000, 34
)

// mayInline reports whether the response may contain data of a stream. An authorisation service has not seen the name of this
// stream, so its clients must read the data with a GET.
func (a *API) mayInline(c *request.Context, name stream.Name) bool {
	return c.CanRead(name) && (c.Principal == nil || !c.Principal.IsOfService())
}

func (f *fetch) respond(q *fetchRequest) error {
	if err := f.awaitData(); err != nil {
		return err
	}
	body, err := admit.Do(f.c.Ctx(), &f.c.Permit, admit.Read, func() ([]byte, error) { return f.encode(q) })
	if err != nil {
		return err
	}
	f.c.Permit.CountBytes(len(body))
	return f.c.WriteEncodedJSON(http.StatusOK, body)
}

// awaitData waits until the local database has the granted messages. A follower usually has them before it applies the command.
func (f *fetch) awaitData() error {
	if sub, err := f.current(); err != nil || sub.Group.Version >= f.out.Version {
		return err
	}
	if len(f.out.Revoked) > 0 { // rewound needs their cursors.
		return f.Replica.WaitUntilCurrent(f.c.Ctx())
	}
	for _, g := range f.out.Grants {
		if info, _, err := f.Replica.Info(g.Stream); err != nil || info.Tail.Incarnation != g.To.Incarnation || info.Tail.Pos < g.To.Pos {
			return f.Replica.WaitUntilCurrent(f.c.Ctx())
		}
	}
	return nil
}

// encode copies the messages into the body as they are stored. Package json would parse them again.
func (f *fetch) encode(q *fetchRequest) ([]byte, error) {
	var room, promised, overhead, times int // promised is the part of room for the grants that follow
	for _, g := range f.out.Grants {
		if overhead += batchOverhead + 2*len(g.Stream); f.mayInline(f.c, g.Stream) {
			room = int(min(uint64(room)+g.Bytes(), subs.FetchBytesMax))
		}
		promised += int(min(g.Bytes(), subs.BatchBytesMin))
		times = min(times+int(min(g.Bytes()/2, q.MaxMessages)), responseTimesMax)
	}
	if !f.c.Permit.ResponseMemory.Reserve(2*room + overhead + times*timeBytes) { // the body, and the chunk that is being copied
		room = 0
	}
	body := append(make([]byte, 0, min(room, promised)+overhead+batchOverhead), `{"streams":[`...)
	defer f.Groups.ReuseIterators()()
	for i := range f.out.Grants {
		g, count := &f.out.Grants[i], q.MaxMessages
		if g.IsSingle {
			count = 1
		}
		promised -= int(min(g.Bytes(), subs.BatchBytesMin))
		share := subs.BatchBytesMin + max(room-promised-subs.BatchBytesMin, 0)/(len(f.out.Grants)-i)
		chunk := f.readInline(g, min(share, int(count)*usualMessageBytesMax), room, count)
		b, err := f.batchOf(g, chunk, count, q.WholeAppends && !g.IsSingle)
		switch {
		case isRejection(err): // The data was removed after the command. The next fetch settles the lease.
			continue
		case err != nil:
			return nil, err
		}
		body = appendObject(body, b)
		body = appendTimes(body[:len(body)-1], b.times)
		if b.Offset == "" {
			body = append(body, `,"messages":[`...)
			start := len(body)
			body = f.appendMessages(body, chunk, g.Done, b.NextIndex-b.Index)
			room -= len(body) - start
			body = append(body, ']')
		}
		body = append(body, "},"...)
	}
	rest := appendObject(nil, f.summary(q))
	return append(append(bytes.TrimSuffix(body, []byte(",")), "],"...), rest[1:]...), nil
}

func (f *fetch) summary(q *fetchRequest) fetchBody {
	return fetchBody{Revoked: append([]uint64{}, f.out.Revoked...), Rewound: f.rewound(q), Paused: f.out.IsPaused,
		More: f.out.Pending, LeaseTTL: f.leaseTTL().Milliseconds(), Waited: f.waited.Milliseconds(), RetryAfterMax: subs.RetryAfterMax.Milliseconds()}
}

// rewound returns the revoked leases whose running message will be delivered again.
func (f *fetch) rewound(q *fetchRequest) (tokens []uint64) {
	for _, ack := range q.Acks {
		if !slices.Contains(f.out.Revoked, ack.Lease) {
			continue
		}
		name, _ := subs.ParsePath(ack.Stream) // fetchCommand has checked it.
		if l, isLinked, _ := f.Subscriptions.Link(f.sub.Number, name); isLinked {
			if next, ok := f.nextIndex(l); ok && next <= *ack.NextIndex {
				tokens = append(tokens, ack.Lease)
			}
		}
	}
	return tokens
}

// readInline returns up to limit bytes of a grant, or one append that fits into room. It returns nil if the worker must read them.
// It leaves the times of the next count messages in f.readTimes, if the read has seen them.
func (f *fetch) readInline(g *subs.Grant, limit, room int, count uint64) *stream.Chunk {
	if g.Bytes() == 0 || room <= 0 || !f.mayInline(f.c, g.Stream) {
		return nil
	}
	limit, f.readTimes = int(min(g.Bytes(), uint64(min(limit, room)))), f.readTimes[:0]
	return f.Replica.ReadAtOnce(g.Stream, g.From, limit, room, &f.c.Permit.ResponseMemory, func(before uint64, at stream.Time) {
		if before <= g.Done {
			f.readTimes = f.readTimes[:0]
		}
		if before < g.Done+count {
			f.readTimes = append(f.readTimes, appendTime{before, at})
		}
	})
}

// batchOf returns the batch of up to count messages from a chunk, which can be nil.
func (f *fetch) batchOf(g *subs.Grant, chunk *stream.Chunk, count uint64, completesAppend bool) (b batch, err error) {
	b = batch{Stream: g.Stream, Lease: g.Token, Attempt: g.Attempts + 1, Crashes: g.Crashes, Trimmed: g.Trimmed,
		KeyPrefix: string(g.Stream) + ":" + strconv.FormatUint(g.To.Incarnation, 10) + ":"}
	var first, end, tail uint64
	to := g.To
	if chunk != nil {
		to, first, end, tail = chunk.Next, chunk.FromIndex.Number(), chunk.NextIndex.Number(), chunk.TailIndex.Number()
	} else if first, end, tail, err = f.indexesOf(g); err != nil {
		if b.Error = whyNoIndexes(err); b.Error != "" {
			err = nil
		}
		return b, err
	} else if first < end {
		b.Offset = g.From.String()
	}
	f.sent.put(leaseBounds{g.Token, g.From, to, first, end})
	b.Index = first + g.Done
	b.NextIndex = min(end, b.Index+count)
	if completesAppend && b.NextIndex < end {
		// The search fails if the data was removed meanwhile. A shorter batch is still valid.
		if next, err := f.Groups.IndexAfterAppend(g.Stream, b.NextIndex-1); err == nil {
			b.NextIndex = min(end, max(b.NextIndex, next))
		}
	}
	if err := f.addTimes(&b, chunk, g.From, first); err != nil {
		return b, err
	}
	b.UpToDate = b.NextIndex == tail
	b.Closed = g.Closed && b.UpToDate
	return b, nil
}

// addTimes adds the append times to a batch, and ends it where the response has no room for more. first is the index at from,
// where chunk begins unless it is nil.
func (f *fetch) addTimes(b *batch, chunk *stream.Chunk, from stream.Offset, first uint64) error {
	if b.Index >= b.NextIndex {
		return nil
	}
	limit := responseTimesMax / len(f.out.Grants)
	add := func(before uint64, at stream.Time) {
		switch index := first + before; {
		case index >= b.NextIndex:
		case index <= b.Index:
			b.times = append(b.times[:0], appendTime{b.Index, at})
		case at == b.times[len(b.times)-1].at:
		case len(b.times) < limit:
			b.times = append(b.times, appendTime{index, at})
		default:
			b.NextIndex = index
		}
	}
	if chunk == nil || len(f.readTimes) == 0 {
		return f.Groups.AppendTimes(b.Stream, from, b.NextIndex-first, add)
	}
	for _, t := range f.readTimes {
		add(t.index, t.at)
	}
	return nil
}

func appendTimes(body []byte, times []appendTime) []byte {
	separator := `,"times":[[`
	for _, t := range times {
		body = append(strconv.AppendUint(append(body, separator...), t.index, 10), ',')
		body, separator = strconv.AppendInt(body, int64(t.at), 10), "],["
	}
	if len(times) > 0 {
		body = append(body, "]]"...)
	}
	return body
}

func (f *fetch) indexesOf(g *subs.Grant) (first, end, tail uint64, err error) {
	if first, err = f.Groups.IndexAt(g.Stream, g.From); err != nil {
		return 0, 0, 0, err
	}
	if end, err = f.Groups.IndexAt(g.Stream, g.To); err != nil {
		return 0, 0, 0, err
	}
	info, _, err := f.Replica.Info(g.Stream)
	return first, end, info.TailIndex.Number(), err
}

// appendMessages appends count messages of a chunk after the first skip ones, and releases the chunk, which can be nil.
func (f *fetch) appendMessages(body []byte, chunk *stream.Chunk, skip, count uint64) []byte {
	if chunk == nil {
		return body
	}
	for _, data := range f.Replica.Messages(chunk, skip, count) {
		body = append(body, data...)
	}
	if chunk.Release != nil {
		chunk.Release()
	}
	return bytes.TrimSuffix(body, []byte(","))
}

func appendObject(b []byte, v any) []byte {
	text, _ := json.Marshal(v) // Strings and numbers always encode.
	return append(b, text...)
}
