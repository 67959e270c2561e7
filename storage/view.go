package storage

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// SumVersion identifies the algorithm of Sum. Only sums with the same version can be compared.
const SumVersion = 1

// Sum is a checksum of a range of keys. Nodes with the same data have the same Hash. It does not depend on how
// commits were grouped or on the tables.
type Sum struct {
	Hash    string // SHA-256, hexadecimal
	Next    string // the first key after the range, or "" at the end of the database
	Applied uint64 // index of the state; set only by Engine.Checksum
	Keys    uint64
	Bytes   uint64 // of keys and values
}

// Pace limits the speed of a read in the background. It is called with a number of bytes that were
// or will be read, and returns when the read may continue. If it returns an error, the read ends.
type Pace = func(ctx context.Context, bytes int) error

// paceBytes is the approximate number of bytes between two calls of a Pace.
const paceBytes = 256 << 10

// View is the state of the database at one moment. Data that was replaced later stays on disk until
// Close. Therefore a View must not be kept for long.
type View struct {
	instance *instance
	reached  *Globals // of snap or of an earlier state
	snap     *pebble.Snapshot
	close    func() error
}

// pins knows the readers that can follow references. A read can see all states from an index on. A view sees only one, so it
// does not protect the data that was written later.
type pins struct {
	mu     sync.Mutex     // guards counts
	counts map[uint64]int // of the reads, by an index that their state has reached

	viewing sync.RWMutex                // guards views
	views   map[*pebble.Snapshot]uint64 // with an index that each one has reached
}

// pin protects the data of the present state of an instance, and that of all later ones, until unpin.
func (p *pins) pin(in *instance) (applied uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	applied = in.globals.Load().Applied
	if p.counts == nil {
		p.counts = map[uint64]int{}
	}
	p.counts[applied]++
	return applied
}

func (p *pins) unpin(applied uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.counts[applied]--; p.counts[applied] == 0 {
		delete(p.counts, applied)
	}
}

// oldest returns the lowest index of the reads, and that of both reads and views. Each is at most limit.
func (p *pins) oldest(limit uint64) (ofReads, ofAll uint64) {
	p.mu.Lock()
	for applied := range p.counts {
		limit = min(limit, applied)
	}
	p.mu.Unlock()
	p.viewing.RLock()
	defer p.viewing.RUnlock()
	ofAll = limit
	for _, applied := range p.views {
		ofAll = min(ofAll, applied)
	}
	return limit, ofAll
}

// isInAView reports whether an open view can have a key.
func (p *pins) isInAView(key []byte) bool {
	p.viewing.RLock()
	defer p.viewing.RUnlock()
	for snap := range p.views {
		_, value, err := snap.Get(key)
		if err == nil {
			_ = value.Close() // The key stays in either case.
		}
		if !errors.Is(err, pebble.ErrNotFound) {
			return true
		}
	}
	return false
}

// View returns the state after the last commit. The caller must close it before the Engine.
func (e *Engine) View() (*View, error) {
	in, err := e.acquire()
	if err != nil {
		return nil, err
	}
	p := &e.pins
	pinned := p.pin(in)
	defer p.unpin(pinned)
	reached := in.globals.Load()
	snap := in.db.NewSnapshot()
	p.viewing.Lock()
	defer p.viewing.Unlock()
	if p.views == nil {
		p.views = map[*pebble.Snapshot]uint64{}
	}
	p.views[snap] = pinned
	return &View{in, reached, snap, sync.OnceValue(func() error {
		defer in.release()
		p.viewing.Lock()
		delete(p.views, snap)
		p.viewing.Unlock()
		return snap.Close()
	})}, nil
}

// Close releases the view. It is safe to call it twice.
func (v *View) Close() error { return v.close() }

// Checksum returns the Sum of the whole database.
func (e *Engine) Checksum(ctx context.Context) (Sum, error) {
	v, err := e.View()
	if err != nil {
		return Sum{}, err
	}
	g, err := v.Globals()
	sum, sumErr := v.Sum(ctx, "", math.MaxUint64, unpaced)
	sum.Applied = g.Applied
	return sum, errors.Join(cmp.Or(err, sumErr), v.Close())
}

// Sum returns the checksum of the keys from a key on. The range ends when it has at least limit
// bytes, or at the end of the database. It has at least one key if there is one. The hash
// does not include Globals.Applied and Globals.Term.
func (v *View) Sum(ctx context.Context, from string, limit uint64, pace Pace) (sum Sum, err error) {
	const operation = "compute the checksum of a range"
	g, err := loadGlobals(v.snap)
	if err != nil {
		return Sum{}, wrapError(operation, v.instance.dir, err)
	}
	var lower []byte
	if from != "" { // pebble treats an empty bound differently
		lower = []byte(from)
	}
	bodies := v.instance.segments.resolver()
	defer bodies.close()
	h, unpaced := sha256.New(), 0
	var lengths [12]byte
	err = iterate(v.snap, lower, nil, func(it *pebble.Iterator) error {
		for ok := it.First(); skipLocal(it, ok); ok = it.Next() {
			key := it.Key()
			if sum.Keys > 0 && sum.Bytes >= limit {
				sum.Next = string(key)
				return nil
			}
			value, err := bodies.replicatedValue(it)
			if err != nil {
				return err
			}
			if key[0] == prefixGlobals {
				value = g.replicated()
			}
			// The lengths separate the key from the value.
			h.Write(appendNumbers(binary.BigEndian.AppendUint32(lengths[:0], uint32(len(key))), uint64(len(value))))
			h.Write(key)
			h.Write(value)
			sum.Keys++
			sum.Bytes += uint64(len(key) + len(value))
			if unpaced += len(key) + len(value); unpaced >= paceBytes {
				if err := pace(ctx, unpaced); err != nil {
					return err
				}
				unpaced = 0
			}
		}
		return nil
	})
	if err != nil {
		return Sum{}, wrapError(operation, v.instance.dir, err)
	}
	sum.Hash = hex.EncodeToString(h.Sum(nil))
	if unpaced > 0 {
		err = pace(ctx, unpaced)
	}
	return sum, err
}
