package storage

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// SumVersion identifies the algorithm of RangeSum. Only sums with the same version can be compared.
const SumVersion = 1

// RangeSum is a checksum of a range of keys. Nodes with the same data have the same RangeSum. It
// does not depend on how commits were grouped or on the tables.
type RangeSum struct {
	Hash  string // SHA-256, hexadecimal
	Next  string // the first key after the range, or "" at the end of the database
	Keys  uint64
	Bytes uint64 // of keys and values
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
	snap     *pebble.Snapshot
	views    *openViews
	engine   *Engine
	pinned   uint64 // see Engine.pin

	closeOnce sync.Once
	closeErr  error
}

// openViews lists the views of an Engine.
type openViews struct {
	mu         sync.Mutex         // guards afterClose
	afterClose map[*View][]func() // the functions that each open view calls when it closes
}

// View returns the state after the last commit. The caller must close it before the Engine.
func (e *Engine) View() (*View, error) {
	in, err := e.acquire()
	if err != nil {
		return nil, err
	}
	e.views.mu.Lock() // afterOpenViews must find each view that is older than its call.
	defer e.views.mu.Unlock()
	pinned := e.pin(in)
	v := &View{instance: in, snap: in.db.NewSnapshot(), views: &e.views, engine: e, pinned: pinned}
	if e.views.afterClose == nil {
		e.views.afterClose = map[*View][]func(){}
	}
	e.views.afterClose[v] = nil
	return v, nil
}

// afterOpenViews calls f when all views that are open now have been closed. Without such a view, it calls f at once.
// Otherwise the last View.Close calls f, so f must not block.
func (e *Engine) afterOpenViews(f func()) {
	var remaining atomic.Int64
	countDown := func() {
		if remaining.Add(-1) == 0 {
			f()
		}
	}
	e.views.mu.Lock()
	remaining.Store(int64(len(e.views.afterClose)) + 1)
	for v, list := range e.views.afterClose {
		e.views.afterClose[v] = append(list, countDown)
	}
	e.views.mu.Unlock()
	countDown()
}

// Close releases the view. It is safe to call it twice.
func (v *View) Close() error {
	v.closeOnce.Do(func() {
		v.closeErr = v.snap.Close()
		v.engine.pins.unpin(v.pinned)
		v.instance.release()
		for _, f := range v.views.remove(v) {
			f()
		}
	})
	return v.closeErr
}

func (o *openViews) remove(v *View) (afterClose []func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	afterClose = o.afterClose[v]
	delete(o.afterClose, v)
	return afterClose
}

// Sum returns the checksum of the keys from a key on. The range ends when it has at least limit
// bytes, or at the end of the database. It has at least one key if there is one. Like Checksum, it
// does not include Globals.Applied and Globals.Term.
func (v *View) Sum(ctx context.Context, from string, limit uint64, pace Pace) (sum RangeSum, err error) {
	const operation = "compute the checksum of a range"
	g, err := loadGlobals(v.snap)
	if err != nil {
		return RangeSum{}, wrapError(operation, v.instance.dir, err)
	}
	bounds := new(pebble.IterOptions)
	if from != "" { // pebble treats an empty bound differently
		bounds.LowerBound = []byte(from)
	}
	it, err := v.snap.NewIter(bounds)
	if err != nil {
		return RangeSum{}, wrapError(operation, v.instance.dir, err)
	}
	bodies := v.engine.resolver(v.instance)
	defer bodies.close()
	h, unpaced := sha256.New(), 0
	err = func() error {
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
			hashPair(h, key, value)
			sum.Keys++
			sum.Bytes += uint64(len(key) + len(value))
			if unpaced += len(key) + len(value); unpaced >= paceBytes {
				if err := pace(ctx, unpaced); err != nil {
					return err
				}
				unpaced = 0
			}
		}
		return it.Error()
	}()
	if err = errors.Join(err, it.Close()); err != nil {
		return RangeSum{}, wrapError(operation, v.instance.dir, err)
	}
	sum.Hash = hex.EncodeToString(h.Sum(nil))
	return sum, pace(ctx, unpaced)
}
