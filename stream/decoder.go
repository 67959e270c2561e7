package stream

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// errTruncated is returned by every decoder of this package for input that no encoder produces.
var errTruncated = errors.New("stream: truncated or malformed encoding")

// unknownVersion returns the error for an unsupported version byte. v is 0 if the input is empty,
// because no format has version 0.
func unknownVersion(what string, v, supported byte) error {
	if v == 0 {
		return errTruncated
	}
	return fmt.Errorf("%s has format version %d, and this version of mainstem reads version %d; start the "+
		"version that wrote it, or upgrade this node", what, v, supported)
}

// decoder reads the encodings of this package. After the first error, all methods return zero
// values. The caller checks for errors once, with done. Byte slices refer to the memory of the
// input.
type decoder struct {
	b           []byte
	failed      bool
	keepsPacked bool // see NextCheckedCommand
}

func (d *decoder) fail() { d.b, d.failed = nil, true }

func (d *decoder) byte() byte {
	if len(d.b) == 0 {
		d.fail()
		return 0
	}
	c := d.b[0]
	d.b = d.b[1:]
	return c
}

func (d *decoder) uvarint() uint64 {
	n, size := binary.Uvarint(d.b)
	if size <= 0 {
		d.fail()
		return 0
	}
	d.b = d.b[size:]
	return n
}

func (d *decoder) varint() int64 {
	n, size := binary.Varint(d.b)
	if size <= 0 {
		d.fail()
		return 0
	}
	d.b = d.b[size:]
	return n
}

// count reads the number of elements that follow. Each element has at least one byte, so a larger
// number than remaining bytes is an error.
func (d *decoder) count() int {
	n := d.uvarint()
	if n > uint64(len(d.b)) {
		d.fail()
		return 0
	}
	return int(n)
}

func (d *decoder) bytes() []byte {
	n := d.count()
	if d.failed {
		return nil
	}
	b := d.b[:n:n]
	d.b = d.b[n:]
	return b
}

func (d *decoder) string() string { return string(d.bytes()) }

// contentType is string without an allocation for common types.
func (d *decoder) contentType() ContentType {
	switch b := d.bytes(); string(b) {
	case "application/json":
		return "application/json"
	case string(DefaultContentType):
		return DefaultContentType
	case "text/plain":
		return "text/plain"
	default:
		return ContentType(b)
	}
}

// done returns an error if the input was malformed or has remaining bytes.
func (d *decoder) done() error {
	if d.failed || len(d.b) > 0 {
		return errTruncated
	}
	return nil
}

func appendBytes[T ~string | ~[]byte](b []byte, s T) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	return append(b, s...)
}

func appendOffset(b []byte, o Offset) []byte {
	b = binary.AppendUvarint(b, o.Incarnation)
	return binary.AppendUvarint(b, o.Pos)
}

func (d *decoder) offset() Offset { return Offset{Incarnation: d.uvarint(), Pos: d.uvarint()} }

func appendLifetime(b []byte, l Lifetime) []byte {
	b = append(b, byte(l.kind))
	switch l.kind {
	case lifetimeTTL:
		b = binary.AppendUvarint(b, l.ttl)
	case lifetimeExpiresAt:
		b = binary.AppendVarint(b, int64(l.at))
		b = appendBytes(b, l.text)
	}
	return b
}

func (d *decoder) lifetime() Lifetime {
	switch kind := lifetimeKind(d.byte()); kind {
	case lifetimeNone:
		return Lifetime{}
	case lifetimeTTL:
		return Lifetime{kind: kind, ttl: d.uvarint()}
	case lifetimeExpiresAt:
		return Lifetime{kind: kind, at: Time(d.varint()), text: d.string()}
	}
	d.fail()
	return Lifetime{}
}

func appendRetention(b []byte, r Retention) []byte {
	b = binary.AppendUvarint(b, r.Bytes)
	return binary.AppendUvarint(b, r.Age)
}

func (d *decoder) retention() Retention { return Retention{Bytes: d.uvarint(), Age: d.uvarint()} }

func appendPayload(b []byte, p Payload) []byte {
	return appendBytes(appendMessageLengths(b, p.Messages), p.Data)
}

func appendMessageLengths(b []byte, lengths []uint32) []byte {
	b = binary.AppendUvarint(b, uint64(len(lengths)))
	for _, n := range lengths {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

// payloadData reads the part of a payload that follows the lengths of its messages.
func (d *decoder) payloadData(isPacked bool) (data, packed []byte) {
	if isPacked {
		return d.unpack()
	}
	return d.bytes(), nil
}

func (d *decoder) payload(isPacked bool) Payload {
	var p Payload
	if n := d.count(); n > 0 {
		p.Messages = make([]uint32, n)
		for i := range p.Messages {
			p.Messages[i] = uint32(d.uvarint())
		}
	}
	p.Data, p.Packed = d.payloadData(isPacked)
	var sum uint64
	for _, n := range p.Messages {
		sum += uint64(n)
	}
	if p.Messages != nil && sum != p.Len() {
		d.fail()
	}
	return p
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}
