package storage

import (
	"slices"

	"mainstem/stream"
)

// The tables with which an erase finds the copies of its data. Their keys follow prefixCopies:
//
//	c holder pos fork   stream.Copy; the value is the name of the fork
//	q holder            unfinished erase; the value is pos and fork of the last copy that it has removed
const (
	tableCopies   = 'c'
	tableErasures = 'q'
)

// ChangeCopy adds or removes a copy.
func (b *Batch) ChangeCopy(c stream.CopyChange) {
	b.putOrDelete(!c.Removed, copiesKey(tableCopies, c.Holder, c.Pos, c.Fork), []byte(c.Name))
}

// NextCopy returns the first copy of after.Holder that follows after and begins before end. It includes
// the changes of the batch after a call of Index.
func (b *Batch) NextCopy(after stream.Copy, end uint64) (c stream.Copy, ok bool, err error) {
	if after.Pos >= end {
		return c, false, nil
	}
	lower := copiesKey(tableCopies, after.Holder, after.Pos, after.Fork+1)
	err = b.Tier().each(lower, copiesKey(tableCopies, after.Holder, end), func(key, name []byte) (bool, error) {
		c.Name, ok = stream.Name(name), true
		return false, parseNumbers(key[2:], &c.Holder, &c.Pos, &c.Fork)
	})
	return c, ok, err
}

// QueueErasure records that the copies of after.Holder that follow after must be erased.
func (b *Batch) QueueErasure(after stream.Copy) {
	b.put(copiesKey(tableErasures, after.Holder), appendNumbers(nil, after.Pos, after.Fork))
}

// TakeErasure removes the first argument of QueueErasure from the queue. It requires a call of Index.
func (b *Batch) TakeErasure() (after stream.Copy, ok bool, err error) {
	if after, ok, err = firstErasure(b.Tier()); ok {
		b.delete(copiesKey(tableErasures, after.Holder))
	}
	return after, ok, err
}

// Erasures reports whether any data was erased, and whether the queue of unfinished erases has an entry.
func (e *Engine) Erasures() (exist, areQueued bool, err error) {
	if in := e.current.Load(); in != nil {
		exist = in.erased.isUsed.Load()
	}
	_, areQueued, err = firstErasure(e.Tier())
	return exist, areQueued, err
}

func firstErasure(t Tier) (after stream.Copy, ok bool, err error) {
	err = t.each(copiesKey(tableErasures), copiesKey(tableErasures+1), func(key, value []byte) (bool, error) {
		ok = true
		return false, parseNumbers(slices.Concat(key[2:], value), &after.Holder, &after.Pos, &after.Fork)
	})
	return after, ok && err == nil, err
}

func copiesKey(table byte, numbers ...uint64) []byte {
	return appendNumbers([]byte{prefixCopies, table}, numbers...)
}
