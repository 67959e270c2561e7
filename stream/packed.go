package stream

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/klauspost/compress/s2"
)

// The node that receives a large body compresses it, as one block of S2. The log contains only this
// packed form, and replicas can keep it there as the data of the stream. The encoding is:
//
//	count | count x message length | padding length | zeros | block length | block
const (
	// PackedBytesMin is the size from which a body is always packed. For smaller bodies, a separate read from
	// disk costs more than their second write.
	PackedBytesMin = 16 << 10
	// MediumBytesMin is the size from which a body is packed under heavy traffic. Packing smaller ones would double the
	// size of the database.
	MediumBytesMin = 2 << 10
	// packRatioMax limits the data for each byte of an entry, because the limits for batches, for the log
	// and for the memory of a replica count the bytes of entries. Zeros fill the difference.
	packRatioMax = 4
)

// A Create has no free flag. Its packed fields therefore follow the other optional ones, and their plain forms are empty.
const (
	tagPackedBody   = 22
	tagPackedLoaded = 23
)

// PackableSize returns about how many bytes the data of a command has in its plain encoding, and the feature level of its
// packed form. The size is 0 if Pack would change nothing.
func PackableSize(c Command, bytesMin int) (size int, level byte) {
	switch c := c.(type) {
	case Append:
		if len(c.Body.Data) >= bytesMin {
			return len(c.Body.Data) + 2*len(c.Body.Messages), PositionsFeatureLevel
		}
	case Create:
		if loaded := c.loaded(); max(len(c.Body.Data), len(loaded.Data)) >= bytesMin {
			return len(c.Body.Data) + 2*len(c.Body.Messages) + len(loaded.Data), PackedCreateFeatureLevel
		}
	}
	return 0, 0
}

// Pack returns a command in which each body of at least MediumBytesMin is packed, and by how many bytes its encoding grows
// at most. This number is usually negative. The command can use the memory of buf.
func Pack(c Command, buf []byte) (packed Command, growth int) {
	pack := func(p Payload) Payload {
		if len(p.Data) >= MediumBytesMin {
			p, buf = p.Pack(buf), nil
			growth += p.packedLenMax() - len(p.Data)
		}
		return p
	}
	switch c := c.(type) {
	case Append:
		c.Body = pack(c.Body)
		return c, growth
	case Create:
		c.Body = pack(c.Body)
		if loaded := pack(c.loaded()); loaded.Packed != nil {
			fork := *c.Fork
			fork.Loaded = &LoadedBytes{At: fork.Loaded.At, Data: loaded.Data, Packed: loaded.Packed}
			c.Fork = &fork
		}
		return c, growth
	}
	return c, 0
}

// Pack returns the payload with Packed, which uses buf if that is large enough. It must not be empty.
func (p Payload) Pack(buf []byte) Payload {
	p.Packed = s2.Encode(buf[:cap(buf)], p.Data) //nolint:staticcheck // S2 is the stored format.
	return p
}

// packedLenMax returns the most bytes that Packed needs in a command, with its padding and its tag.
func (p *Payload) packedLenMax() int {
	return len(p.Packed) + paddingBytes(len(p.Data), len(p.Packed)) + 2*binary.MaxVarintLen64
}

// AppendUnpacked appends the data of a packed body to b.
func AppendUnpacked(b, packed []byte) ([]byte, error) {
	n, err := s2.DecodedLen(packed)
	if err != nil {
		return nil, err
	}
	b = slices.Grow(b, n)
	if _, err := s2.Decode(b[len(b):len(b)+n], packed); err != nil {
		return nil, err
	}
	return b[:len(b)+n], nil
}

// unpackedLen returns the length of data, which can exist only in the packed form.
func unpackedLen(data, packed []byte) uint64 {
	if data != nil || packed == nil {
		return uint64(len(data))
	}
	n, _ := s2.DecodedLen(packed) // The decoder has checked it.
	return uint64(n)
}

// unpacked returns the payload with its Data.
func (p Payload) unpacked() Payload {
	a := StoredAppend{Data: p.Data, Packed: p.Packed}
	a.Unpack()
	p.Data = a.Data
	return p
}

// Unpack sets Data if the append has only its packed form.
func (a *StoredAppend) Unpack() {
	if a.Data == nil {
		a.Data = a.AppendData(nil)
	}
}

// AppendData appends the data to b. It panics if the packed form is invalid, which CheckEnvelope excludes.
func (a *StoredAppend) AppendData(b []byte) []byte {
	if a.Data != nil || a.Packed == nil {
		return append(b, a.Data...)
	}
	b, err := AppendUnpacked(b, a.Packed)
	if err != nil {
		panic(fmt.Sprintf("stream: unpack a checked body: %v", err))
	}
	return b
}

// ArchivedHeader returns the archived form of the record that begins with a result of AppendRecordHeader.
func ArchivedHeader(header []byte) []byte {
	b := bytes.Clone(header)
	b[0] += archivedRecordVersion - recordVersion
	return b
}

func paddingBytes(data, packed int) int { return max(data/packRatioMax-packed, 0) }

func appendPackedPayload(b []byte, p Payload) []byte {
	n := paddingBytes(int(p.Len()), len(p.Packed))
	b = binary.AppendUvarint(appendMessageLengths(b, p.Messages), uint64(n))
	return appendBytes(append(b, make([]byte, n)...), p.Packed)
}

// loaded returns the LoadedBytes of a fork, or an empty payload.
func (c *Create) loaded() Payload {
	if c.Fork == nil || c.Fork.Loaded == nil {
		return Payload{}
	}
	return Payload{Data: c.Fork.Loaded.Data, Packed: c.Fork.Loaded.Packed}
}

// unlessPacked returns what the plain field of a Create contains.
func (p Payload) unlessPacked() Payload {
	if p.Packed != nil {
		return Payload{}
	}
	return p
}

func appendPackedFields(b []byte, c *Create) []byte {
	if c.Body.Packed != nil {
		b = appendPackedPayload(append(b, tagPackedBody), c.Body)
	}
	if loaded := c.loaded(); loaded.Packed != nil {
		b = appendPackedPayload(append(b, tagPackedLoaded), loaded)
	}
	return b
}

func (d *decoder) packedFields(c *Create) {
	if d.hasTag(tagPackedBody) {
		if !c.Body.Empty() || c.Body.Messages != nil {
			d.fail()
		}
		c.Body = d.payload(true)
	}
	if d.hasTag(tagPackedLoaded) {
		loaded := d.payload(true)
		if c.Fork == nil || c.Fork.Loaded == nil || len(c.Fork.Loaded.Data) > 0 || loaded.Messages != nil {
			d.fail()
			return
		}
		c.Fork.Loaded.Data, c.Fork.Loaded.Packed = loaded.Data, loaded.Packed
	}
}

// unpack reads the padding and the block of a packed payload.
func (d *decoder) unpack() (data, packed []byte) {
	padding, packed := d.bytes(), d.bytes()
	n, err := s2.DecodedLen(packed)
	if err == nil && n > 0 && len(padding) == paddingBytes(n, len(packed)) &&
		bytes.Count(padding, []byte{0}) == len(padding) {
		if d.keepsPacked {
			return nil, packed
		}
		if data, err = s2.Decode(nil, packed); err == nil {
			return data, packed
		}
	}
	d.fail()
	return nil, nil
}
