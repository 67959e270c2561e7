package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/internal/durable"
)

// A record is the encoding of one log entry. Numbers are little-endian:
//
//	id 8 | crc 4 | first 8 | index 8 | term 8 | appended at 8 | type 1 |
//	data length 4 | extensions length 4 | data | extensions
//
// id is a random number of this log. It distinguishes records from data that clients have sent. crc
// is the CRC-32C of the rest of the record. first is the index of the first entry that was stored
// by the same call of StoreLogs; see findLater.
const (
	recordIDLen     = 8
	recordHeaderLen = recordIDLen + 4 + 4*8 + 1 + 4 + 4
	recordBytesMax  = 64 << 20 // the limit of raft-wal
)

type recordID [recordIDLen]byte

// errRecord is wrapped by errors about an invalid record.
var errRecord = errors.New("invalid record")

type recordHeader struct {
	crc        uint32
	first      uint64
	index      uint64
	term       uint64
	appendedAt int64
	typ        raft.LogType
	dataLen    uint32
	extLen     uint32
}

func recordLen(l *raft.Log) int { return recordHeaderLen + len(l.Data) + len(l.Extensions) }

func appendRecordHeader(b []byte, id recordID, first uint64, l *raft.Log) []byte {
	start := len(b)
	b = append(b, id[:]...)
	b = append(b, 0, 0, 0, 0)
	b = binary.LittleEndian.AppendUint64(b, first)
	b = binary.LittleEndian.AppendUint64(b, l.Index)
	b = binary.LittleEndian.AppendUint64(b, l.Term)
	b = binary.LittleEndian.AppendUint64(b, uint64(unixNano(l.AppendedAt)))
	b = append(b, byte(l.Type))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(l.Data)))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(l.Extensions)))
	crc := recordCRC(b[start:], l.Data, l.Extensions)
	binary.LittleEndian.PutUint32(b[start+recordIDLen:], crc)
	return b
}

func recordCRC(header, data, extensions []byte) uint32 {
	crc := durable.CRC32C(0, header[:recordIDLen])
	crc = durable.CRC32C(crc, header[recordIDLen+4:recordHeaderLen])
	crc = durable.CRC32C(crc, data)
	return durable.CRC32C(crc, extensions)
}

func parseRecordHeader(b []byte, id recordID) (h recordHeader, err error) {
	if len(b) < recordHeaderLen {
		return h, fmt.Errorf("%w: it has only %d bytes", errRecord, len(b))
	}
	if recordID(b[:recordIDLen]) != id {
		return h, fmt.Errorf("%w: it does not begin with the id of this log", errRecord)
	}
	b = b[recordIDLen:]
	return recordHeader{
		crc:        binary.LittleEndian.Uint32(b),
		first:      binary.LittleEndian.Uint64(b[4:]),
		index:      binary.LittleEndian.Uint64(b[12:]),
		term:       binary.LittleEndian.Uint64(b[20:]),
		appendedAt: int64(binary.LittleEndian.Uint64(b[28:])),
		typ:        raft.LogType(b[36]),
		dataLen:    binary.LittleEndian.Uint32(b[37:]),
		extLen:     binary.LittleEndian.Uint32(b[41:]),
	}, nil
}

// bodyLen is the length of data and extensions together.
func (h recordHeader) bodyLen() int64 { return int64(h.dataLen) + int64(h.extLen) }

// decodeRecord sets l to the entry in a record. Data and Extensions of l refer to b.
func decodeRecord(b []byte, id recordID, l *raft.Log) error {
	h, err := parseRecordHeader(b, id)
	if err != nil {
		return err
	}
	body := b[recordHeaderLen:]
	if int64(len(body)) != h.bodyLen() {
		return fmt.Errorf("%w: it has a body of %d bytes, but its header says %d", errRecord, len(body), h.bodyLen())
	}
	data, extensions := body[:h.dataLen:h.dataLen], body[h.dataLen:]
	if crc := recordCRC(b[:recordHeaderLen], data, extensions); crc != h.crc {
		return fmt.Errorf("%w: its checksum is %08x, but its content has the checksum %08x", errRecord, h.crc, crc)
	}
	*l = raft.Log{
		Index: h.index, Term: h.term, Type: h.typ,
		Data: nilIfEmpty(data), Extensions: nilIfEmpty(extensions),
		AppendedAt: fromUnixNano(h.appendedAt),
	}
	return nil
}

func nilIfEmpty(b []byte) []byte {
	if len(b) == 0 {
		return nil
	}
	return b
}

// unixNano returns 0 for the zero time. time.Time.UnixNano is undefined for it.
func unixNano(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

func fromUnixNano(n int64) time.Time {
	if n == 0 {
		return time.Time{}
	}
	return time.Unix(0, n)
}

// recordCodec implements wal.Codec.
type recordCodec struct {
	id recordID

	// Log.mu guards the following fields. Decode does not use them.
	first   uint64 // of the current write
	encoded []byte // the records of the current write that fit into its capacity
	needed  int    // the size of all records of the current write
	header  [recordHeaderLen]byte
}

// encodedBytesMax limits the memory that writes reuse for their records. It grows with the largest write.
const encodedBytesMax = 1 << 20

// beginWrite is called before the entries of a write are encoded. raft-wal has copied those of the last write.
func (c *recordCodec) beginWrite(first uint64) {
	c.first, c.encoded = first, slices.Grow(c.encoded[:0], min(c.needed, encodedBytesMax))
	c.needed = 0
}

// reserve gives an empty buffer of raft-wal room for n bytes.
func (c *recordCodec) reserve(b *bytes.Buffer, n int) {
	used := len(c.encoded)
	c.needed += n
	if n > cap(c.encoded)-used {
		b.Grow(n)
		return
	}
	c.encoded = c.encoded[:used+n]
	*b = *bytes.NewBuffer(c.encoded[used : used : used+n])
}

// codecID identifies this encoding in the headers of the segments. Versions before 0.1.0 use 0x16d73.
const codecID = 2<<16 + 0x6d73

// ID implements wal.Codec.
func (c *recordCodec) ID() uint64 { return codecID }

// Encode implements wal.Codec.
func (c *recordCodec) Encode(l *raft.Log, w io.Writer) error {
	if b, ok := w.(*bytes.Buffer); ok && b.Len() == 0 {
		c.reserve(b, recordLen(l))
	}
	for _, part := range [...][]byte{appendRecordHeader(c.header[:0], c.id, c.first, l), l.Data, l.Extensions} {
		if _, err := w.Write(part); err != nil {
			return err
		}
	}
	return nil
}

// Decode implements wal.Codec. The entry refers to b, which openSegment.GetLog has allocated for it.
func (c *recordCodec) Decode(b []byte, l *raft.Log) error {
	return decodeRecord(b, c.id, l)
}
