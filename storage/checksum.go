package storage

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"hash"
	"math"
)

// Sum is a checksum of the whole database. Two nodes with the same Applied have the same Sum. It
// does not depend on how commits were grouped or on the tables.
type Sum struct {
	Hash    string // SHA-256, hexadecimal
	Applied uint64
	Keys    uint64
	Bytes   uint64 // of keys and values
}

// Checksum reads the whole database in a consistent state.
func (e *Engine) Checksum(ctx context.Context) (Sum, error) {
	v, err := e.View()
	if err != nil {
		return Sum{}, err
	}
	g, err := v.Globals()
	all, sumErr := v.Sum(ctx, "", math.MaxUint64, func(ctx context.Context, bytes int) error {
		if bytes == 0 { // The sum is complete.
			return nil
		}
		return ctx.Err()
	})
	if err := errors.Join(cmp.Or(err, sumErr), v.Close()); err != nil {
		return Sum{}, err
	}
	return Sum{Hash: all.Hash, Applied: g.Applied, Keys: all.Keys, Bytes: all.Bytes}, nil
}

// hashPair adds a key and a value to h. The lengths separate the key from the value.
func hashPair(h hash.Hash, key, value []byte) {
	var lengths [12]byte
	binary.BigEndian.PutUint32(lengths[:4], uint32(len(key)))
	binary.BigEndian.PutUint64(lengths[4:], uint64(len(value)))
	h.Write(lengths[:])
	h.Write(key)
	h.Write(value)
}
