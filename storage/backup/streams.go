package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"mainstem/storage"
	"mainstem/stream"
)

// Stream is a stream in a backup.
type Stream struct {
	Name  stream.Name
	State stream.State

	from *streamCursors
}

// streamCursors stay open from one stream to the next, because each new cursor reads an object from its start.
type streamCursors struct {
	own, inherited cursors // over records
	rows, extents  *cursor
}

// listed is a stream in little memory.
type listed struct {
	incarnation uint64
	name        stream.Name
	source      stream.Name // of a fork
	state       []byte
}

// sortListed puts forks before their sources, because a restore cannot replace a stream that has forks. Otherwise, the
// streams get the order of their creation, which is that of their records.
func sortListed(all []listed) {
	slices.SortFunc(all, func(a, b listed) int { return cmp.Compare(a.incarnation, b.incarnation) })
	generations := map[stream.Name]int{} // of forks below a stream
	for _, s := range slices.Backward(all) {
		if s.source != "" {
			generations[s.source] = max(generations[s.source], generations[s.name]+1)
		}
	}
	slices.SortStableFunc(all, func(a, b listed) int { return cmp.Compare(generations[a.name], generations[b.name]) })
}

// Streams calls use for each stream whose name matches, in the order of sortListed. It skips soft-deleted streams.
func (c *Chain) Streams(ctx context.Context, match func(stream.Name) bool, use func(Stream) error) (err error) {
	all, err := c.listStreams(ctx, match)
	sortListed(all)
	from := &streamCursors{c.newRecordCursors(), c.newRecordCursors(),
		newCursor(c.store, c.Manifest(), State), newCursor(c.store, c.Manifest(), State)}
	for i := 0; err == nil && i < len(all); i++ {
		state, _ := stream.DecodeState(all[i].state) // listStreams has checked it.
		err = use(Stream{all[i].name, state, from})
	}
	return errors.Join(err, from.own.close(), from.inherited.close(), from.rows.close(), from.extents.close())
}

func (c *Chain) listStreams(ctx context.Context, match func(stream.Name) bool) (all []listed, err error) {
	before, end := storage.StreamKeys()
	states, err := openCursor(ctx, c.store, c.Manifest(), State, before, end)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, states.close()) }()
	for ; states.key != nil && err == nil; err = states.next(ctx) {
		name, ok := storage.ParseStreamKey(states.key)
		if !ok {
			return nil, damaged(c.Manifest().ID, "%x is not the key of a stream", states.key)
		}
		if !match(stream.Name(name)) {
			continue
		}
		state, err := stream.DecodeState(states.value)
		if err != nil {
			return nil, damaged(c.Manifest().ID, "state of stream %s: %v", name, err)
		}
		if state.SoftDeleted {
			continue
		}
		s := listed{incarnation: state.Incarnation, name: stream.Name(name), state: bytes.Clone(states.value)}
		if state.Origin != nil {
			s.source = state.Origin.Source
		}
		all = append(all, s)
	}
	return all, err
}

// ReadStream calls use with the data of a stream in batches of whole appends. A batch has up to
// batchBytes, or a single larger append. The data of a fork includes what it inherited. data is
// valid during the call. ReadStream must be called while Streams passes s.
func (c *Chain) ReadStream(ctx context.Context, s Stream, batchBytes int, use func(data []byte) error) error {
	var batch []byte
	add := func(data []byte) error {
		if len(batch) > 0 && len(batch)+len(data) > batchBytes {
			if err := use(batch); err != nil {
				return err
			}
			batch = batch[:0]
		}
		batch = append(batch, data...)
		return nil
	}
	if err := c.readRows(ctx, s.from.rows, s.State.Compaction, add); err != nil {
		return fmt.Errorf("stream %s: %w", s.Name, err)
	}
	for position := s.State.Earliest; position < s.State.End; {
		owner, end := s.State.IncarnationAt(position)
		records := s.from.own
		if owner != s.State.Incarnation {
			records = s.from.inherited
		}
		reached, err := c.readAppends(ctx, records, s.from.extents, stream.Span{Incarnation: owner, From: position, To: end}, add)
		if err == nil && reached != end {
			err = damaged(c.Manifest().ID, "the records of incarnation %d are missing from position %d to %d",
				owner, reached, end)
		}
		if err != nil {
			return fmt.Errorf("stream %s: %w", s.Name, err)
		}
		position = end
	}
	if len(batch) == 0 {
		return nil
	}
	return use(batch)
}

// readRows calls use for each row that a new reader receives. compaction can be nil.
func (c *Chain) readRows(ctx context.Context, rows *cursor, compaction *stream.Compaction, use func([]byte) error) error {
	if compaction == nil {
		return nil
	}
	before, end := storage.RowKeys(compaction.Owner)
	err := rows.seek(ctx, before, end)
	var parser storage.RowParser
	for ; rows.key != nil && err == nil; err = rows.next(ctx) {
		row, isRow, err := parser.Parse(rows.key, rows.value)
		if err != nil {
			return damaged(c.Manifest().ID, "%v", err)
		}
		if isRow && row.Pos < compaction.End && compaction.IsVisible(&row, compaction.End) {
			if err := use(row.Message); err != nil {
				return err
			}
		}
	}
	return err
}

// readAppends calls use for each append in a span. It returns the position that it reached.
func (c *Chain) readAppends(ctx context.Context, records cursors, extents *cursor, s stream.Span,
	use func([]byte) error) (reached uint64, err error) {
	incarnation, from, to := s.Incarnation, s.From, s.To
	before, end := storage.RecordKeys(incarnation)
	if err := records.seek(ctx, before, end); err != nil {
		return from, err
	}
	archived := archivedData{chain: c, extents: extents}
	for reached = from; reached < to; {
		next := records.first()
		if next == nil {
			return reached, nil
		}
		_, start, _ := storage.ParseRecordKey(next.key)
		r, err := stream.ParseRecord(start, next.value)
		if err != nil {
			return reached, damaged(next.backup.ID, "record of incarnation %d at position %d: %v", incarnation, start, err)
		}
		if r.IsArchived() && start <= reached && r.End() > reached {
			span := stream.Span{Incarnation: incarnation, From: start, To: r.End()}
			if r.Data, err = archived.load(ctx, span); err != nil {
				return reached, err
			}
		}
		if start <= reached {
			r.EachAppend(func(begin, end uint64, _ stream.Time) bool {
				if begin == reached && end <= to {
					if err = use(r.Slice(begin, end)); err == nil {
						reached = end
					}
				}
				return err == nil && end < to
			})
		}
		if err != nil {
			return reached, err
		}
		if err := next.next(ctx); err != nil {
			return reached, err
		}
	}
	return reached, nil
}
