package stream

import (
	"crypto/sha256"
	"encoding/binary"
)

// RowID identifies a row of the State Protocol. It is the hash of its type and its key.
type RowID [sha256.Size]byte

// Row is the last message of a row, which compaction has kept (ADR 70).
type Row struct {
	Pos         uint64 // position of the first byte
	AppendEnd   uint64 // end of the append that contained the message
	CompactedAt Time
	// HiddenFrom is 0, unless the row is kept only for forks. It is then visible only in forks whose
	// Compaction.End is below HiddenFrom.
	HiddenFrom uint64
	IsDelete   bool
	Message    []byte // with its comma
}

// RowChange stores or removes a row.
type RowChange struct {
	Incarnation uint64
	Row         Row
	Removed     bool
	// ID is nil if the index of rows does not change. Otherwise the ID refers to Row afterwards, or to
	// nothing if Row is removed or hidden.
	ID *RowID
}

const (
	rowVersion  = 1 // the first byte of an encoded Row
	rowIsDelete = 1 // a flag
)

// AppendRow appends the encoding of r to b. It does not include the position.
func AppendRow(b []byte, r *Row) []byte {
	var flags byte
	if r.IsDelete {
		flags = rowIsDelete
	}
	b = binary.AppendUvarint(append(b, rowVersion, flags), r.AppendEnd)
	b = binary.AppendVarint(b, int64(r.CompactedAt))
	b = binary.AppendUvarint(b, r.HiddenFrom)
	return appendBytes(b, r.Message)
}

// DecodeRow decodes the row at a position. The message refers to the memory of b.
func DecodeRow(pos uint64, b []byte) (Row, error) {
	d := decoder{b: b}
	if v := d.byte(); v != rowVersion {
		return Row{}, unknownVersion("a row of a compacted stream", v, rowVersion)
	}
	r := Row{
		Pos:         pos,
		IsDelete:    d.flags(rowIsDelete) != 0,
		AppendEnd:   d.uvarint(),
		CompactedAt: Time(d.varint()),
		HiddenFrom:  d.uvarint(),
		Message:     d.bytes(),
	}
	return r, d.done()
}
