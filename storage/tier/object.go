package tier

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"mainstem/internal/durable"
	"mainstem/stream"
)

// An object describes itself. Numbers are big endian:
//
//	data of the extents | index: []Part as JSON | length of the index 4 | CRC-32C of the index 4 | magic 8
const (
	objectMagic = "mstier\x00\x01"
	trailerLen  = 4 + 4 + len(objectMagic)

	// extentBytes is the default of Config.ExtentBytes.
	extentBytes = 1 << 20
)

// Part is an extent with everything that is needed to recover its data without the database.
type Part struct {
	Name        stream.Name        `json:"name"`
	ContentType stream.ContentType `json:"content_type"`
	Inherited   []stream.Span      `json:"inherited,omitempty"`
	Span        stream.Span        `json:"span"`
	Checksum    uint32             `json:"crc32c"`
	Records     [][]byte           `json:"records"` // headers, for stream.ParseRecord
	Data        []byte             `json:"-"`
}

// ObjectName returns the name of an object in the store.
func ObjectName(owner string, id stream.ObjectID) string {
	return fmt.Sprintf("%s/objects/%016x-%016x", owner, id.Epoch, id.Sequence)
}

// MarkerName returns the name of a marker in the store. Its content is this name.
func MarkerName(owner, token string) string { return owner + "/marker-" + token }

// ParseObject decodes the content of an object. It verifies the index, but not the data of the parts.
func ParseObject(content []byte) (parts []Part, err error) {
	end := len(content) - trailerLen
	if err := checkObjectFormat(content); err != nil {
		return nil, err
	}
	if end < 0 || string(content[end+8:]) != objectMagic {
		return nil, fmt.Errorf("%w: it has no trailer", ErrDamaged)
	}
	start := int64(end) - int64(binary.BigEndian.Uint32(content[end:]))
	if start < 0 || stream.ExtentChecksum(0, content[start:end]) != binary.BigEndian.Uint32(content[end+4:]) {
		return nil, fmt.Errorf("%w: its index has a wrong checksum", ErrDamaged)
	}
	if err := json.Unmarshal(content[start:end], &parts); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	data := content[:start]
	for i := range parts {
		n := parts[i].Span.Len()
		if n > uint64(len(data)) {
			return nil, fmt.Errorf("%w: its data is too short", ErrDamaged)
		}
		parts[i].Data, data = data[:n], data[n:]
	}
	return parts, nil
}

// checkObjectFormat returns an error if the last byte of the magic is a higher version.
func checkObjectFormat(content []byte) error {
	const last = len(objectMagic) - 1
	magic := content[max(len(content)-len(objectMagic), 0):]
	if len(magic) > last && string(magic[:last]) == objectMagic[:last] && magic[last] > objectMagic[last] {
		return fmt.Errorf("it has format %d and this version reads %d: %w; use the version that wrote it, or a later one",
			magic[last], objectMagic[last], durable.ErrNewerFormat)
	}
	return nil
}

// ReadExtent reads and verifies the data of an extent. owner is the owner of its object.
func ReadExtent(ctx context.Context, store Store, owner string, e stream.Extent) ([]byte, error) {
	name := ObjectName(owner, e.Object)
	data, err := readRange(ctx, store, name, e.Offset, e.Len())
	if err == nil {
		err = checkExtent(name, e, data)
	}
	if err != nil {
		return nil, err
	}
	return data, nil
}

func readRange(ctx context.Context, store Store, name string, offset, length uint64) ([]byte, error) {
	data := make([]byte, length)
	switch err := store.ReadAt(ctx, name, data, int64(offset)); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	case err != nil:
		return nil, err
	}
	return data, nil
}

// checkExtent verifies data that was read from an object.
func checkExtent(name string, e stream.Extent, data []byte) error {
	if !matches(e, data) {
		return fmt.Errorf("%w: %s has a wrong checksum at byte %d", ErrDamaged, name, e.Offset)
	}
	return nil
}

func matches(e stream.Extent, data []byte) bool {
	return uint64(len(data)) == e.Len() && stream.ExtentChecksum(0, data) == e.Checksum
}

func encodeObject(parts []Part) ([]byte, error) {
	index, err := json.Marshal(parts)
	if err != nil {
		return nil, fmt.Errorf("encode the index of an object: %w", err)
	}
	var pieces [][]byte
	for _, p := range parts {
		pieces = append(pieces, p.Data)
	}
	trailer := binary.BigEndian.AppendUint32(nil, uint32(len(index)))
	trailer = binary.BigEndian.AppendUint32(trailer, stream.ExtentChecksum(0, index))
	return bytes.Join(append(pieces, index, trailer, []byte(objectMagic)), nil), nil
}
