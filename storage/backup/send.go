package backup

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sort"

	"mainstem/storage"
)

// BaseRecordsBytesMax limits the size of Request.Records. It is enough for four million streams.
const BaseRecordsBytesMax = 64 << 20

// Request selects what a node sends. The zero value requests the complete database.
type Request struct {
	ClusterID string // of the base backup
	Index     uint64 // of the base backup
	// Records lists the last record of each incarnation in the base backup.
	Records []byte
}

// Send writes a view of the database to w. It leaves out the records that the base backup of the
// request has. If reading the view fails, the receiver gets the error, too.
func Send(ctx context.Context, w io.Writer, h Header, view *storage.View, r Request) error {
	h.Format, h.BaseIndex = formatVersion, r.Index
	s := &sender{w: w, pending: map[byte][]byte{}}
	if err := s.sendJSON(frameHeader, h); err != nil {
		return err
	}
	var exported func(uint64) (uint64, bool)
	if len(r.Records) > 0 {
		exported = baseRecords(r.Records).last
	}
	if err := view.Export(ctx, exported, s); err != nil {
		return errors.Join(fmt.Errorf("read database: %w", err), writeFrame(w, frameError, []byte(err.Error())))
	}
	for _, kind := range []byte{frameRecords, frameState, frameRanges} {
		if err := s.flush(kind); err != nil {
			return err
		}
	}
	return s.sendJSON(frameEnd, s.totals)
}

// sender implements storage.ExportTarget. It collects pairs until they fill a frame.
type sender struct {
	w       io.Writer
	pending map[byte][]byte // encoded pairs by type of frame
	totals  Totals
}

func (s *sender) Pair(key, value []byte) error {
	if _, _, ok := storage.ParseRecordKey(key); ok {
		return s.add(frameRecords, key, value)
	}
	return s.add(frameState, key, value)
}

func (s *sender) Range(r storage.RecordRange) error {
	key, value := encodeRange(r)
	return s.add(frameRanges, key, value)
}

func (s *sender) add(kind byte, key, value []byte) error {
	s.pending[kind] = appendPair(s.pending[kind], key, value)
	s.totals.add(key, value)
	if len(s.pending[kind]) < frameBytes {
		return nil
	}
	return s.flush(kind)
}

func (s *sender) flush(kind byte) error {
	content := s.pending[kind]
	if len(content) == 0 {
		return nil
	}
	s.pending[kind] = content[:0]
	return writeFrame(s.w, kind, content)
}

func (s *sender) sendJSON(kind byte, v any) error {
	content, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode frame: %w", err)
	}
	return writeFrame(s.w, kind, content)
}

// baseRecords lists the last record of each incarnation in a base backup, sorted by incarnation. An
// entry has the incarnation and the position, 8 bytes each.
type baseRecords []byte

const baseRecordBytes = 16

func (b baseRecords) append(r storage.RecordRange) baseRecords {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, r.Incarnation), r.Last)
}

// last returns the position of the last record of an incarnation. ok is false if the base backup
// has none.
func (b baseRecords) last(incarnation uint64) (position uint64, ok bool) {
	i, ok := sort.Find(len(b)/baseRecordBytes, func(i int) int {
		return cmp.Compare(incarnation, binary.BigEndian.Uint64(b[i*baseRecordBytes:]))
	})
	if !ok {
		return 0, false
	}
	return binary.BigEndian.Uint64(b[i*baseRecordBytes+8:]), true
}
