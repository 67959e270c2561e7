package storage

import (
	"cmp"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// ReuseIterators makes lookups of states, records, IDs and links share their iterators until the caller calls stop. It changes no result.
// The caller must not wait for a client in between, because an idle iterator keeps obsolete tables on the disk.
//
// With more than about ten levels and L0 sublevels, Pebble allocates them anew for each iterator, which costs more than the lookup.
func (e *Engine) ReuseIterators() (stop func()) {
	in, err := e.acquire()
	if err != nil {
		return func() {} // The lookups report it.
	}
	p := &in.iterators
	p.mu.Lock()
	defer p.mu.Unlock()
	p.users++
	if p.stop == nil {
		p.stop = func() {
			defer in.release()
			p.invalidate(func() { p.users-- })
		}
	}
	return p.stop
}

// lookUp is scan with an iterator from the pool. It is only for keys that nothing but a Batch changes.
func (e *Engine) lookUp(lower, upper []byte, fn func(*pebble.Iterator) error) error {
	in, err := e.acquire()
	if err != nil {
		return err
	}
	defer in.release()
	return e.lookUpIn(in, lower, upper, fn)
}

// lookUpEach is each with lookUp.
func (e *Engine) lookUpEach(operation string, lower, upper []byte, fn pairVisitor) error {
	return wrapError(operation, e.cfg.Dir, e.lookUp(lower, upper, func(it *pebble.Iterator) error { return eachPair(it, fn) }))
}

func (e *Engine) lookUpIn(in *instance, lower, upper []byte, fn func(*pebble.Iterator) error) (err error) {
	it, epoch := in.iterators.take()
	if it != nil {
		it.SetBounds(lower, upper)
	} else if it, err = in.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper, UseL6Filters: true}); err != nil {
		return err
	}
	isReusable := false // also after a panic
	defer func() {
		e.cfg.countReads(it)
		if !isReusable || !in.iterators.put(it, epoch) {
			err = cmp.Or(err, it.Close())
		}
	}()
	err = fn(it)
	isReusable = err == nil && it.Error() == nil
	return err
}

// iteratorPool has idle iterators that have seen every Batch, and so return what a new one would.
type iteratorPool struct {
	mu      sync.Mutex // guards the following fields
	idle    []*pebble.Iterator
	epoch   uint64 // an iterator from an earlier one is not reused
	users   int    // of ReuseIterators
	writers int
	stop    func() // the result of ReuseIterators, which would otherwise be allocated for each log entry
}

// take returns nil if the caller must create the iterator.
func (p *iteratorPool) take() (it *pebble.Iterator, epoch uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(p.idle) - 1; last >= 0 {
		it, p.idle = p.idle[last], p.idle[:last]
	}
	return it, p.epoch
}

// put returns false if the caller must close the iterator.
func (p *iteratorPool) put(it *pebble.Iterator, epoch uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.users == 0 || p.writers > 0 || epoch != p.epoch {
		return false
	}
	p.idle = append(p.idle, it)
	return true
}

// commit keeps the pool empty during a write. Otherwise a reader could find a new state, and then miss its records.
func (p *iteratorPool) commit(b *pebble.Batch) error {
	p.invalidate(func() { p.writers++ })
	defer p.invalidate(func() { p.writers-- })
	return b.Commit(pebble.NoSync)
}

// invalidate closes the idle iterators, and rejects those in use. It calls update under the same lock.
func (p *iteratorPool) invalidate(update func()) {
	p.mu.Lock()
	update()
	idle := p.idle
	p.idle, p.epoch = nil, p.epoch+1
	p.mu.Unlock()
	for _, it := range idle {
		_ = it.Close() // It had no error.
	}
}
