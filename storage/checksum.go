package storage

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash"
)

// Sum is a checksum of the whole database. Two nodes with the same Applied have the same Sum. It
// does not depend on how commits were grouped or on the tables.
type Sum struct {
	Hash    string // SHA-256, hexadecimal
	Applied uint64
	Keys    uint64
	Bytes   uint64 // of keys and values
}

// checksumStride is the number of keys between two checks of the context.
const checksumStride = 1024

// Checksum reads the whole database in a consistent state.
func (e *Engine) Checksum(ctx context.Context) (Sum, error) {
	v, err := e.View()
	if err != nil {
		return Sum{}, err
	}
	sum, err := checksum(ctx, v)
	return sum, wrapError("checksum", v.instance.dir, errors.Join(err, v.Close()))
}

func checksum(ctx context.Context, view *View) (sum Sum, err error) {
	r, bodies := view.snap, view.instance.segments.resolver()
	defer bodies.close()
	g, err := loadGlobals(r)
	if err != nil {
		return Sum{}, err
	}
	it, err := r.NewIter(nil)
	if err != nil {
		return Sum{}, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	sum.Applied = g.Applied
	h := sha256.New()
	for ok := it.First(); skipLocal(it, ok); ok = it.Next() {
		if sum.Keys%checksumStride == 0 && ctx.Err() != nil {
			return Sum{}, ctx.Err()
		}
		v, err := bodies.replicatedValue(it)
		if err != nil {
			return Sum{}, err
		}
		key := it.Key()
		if key[0] == prefixGlobals {
			v = g.replicated()
		}
		hashPair(h, key, v)
		sum.Keys++
		sum.Bytes += uint64(len(key) + len(v))
	}
	if err := it.Error(); err != nil {
		return Sum{}, err
	}
	sum.Hash = hex.EncodeToString(h.Sum(nil))
	return sum, nil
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
