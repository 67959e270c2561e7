package connlimit

import (
	"container/heap"
	"iter"
	"net/netip"
)

// replaceable holds the open connections by client address, and selects the connection that a new one
// replaces.
type replaceable struct {
	addrs  map[netip.Addr]*addrConns
	byMost mostFirst
	moves  uint64 // orders connections by the time at which they became replaceable
}

// addrConns holds the connections of one address.
type addrConns struct {
	addr           netip.Addr
	open           int
	queued         int   // connections that can be replaced
	oldest, newest *conn // of these
	index          int   // in replaceable.byMost
}

// position is the place of a connection in the queue of its address.
type position struct {
	older, newer *conn  // Unlike container/list, these links need no allocation for each request.
	since        uint64 // value of replaceable.moves when it entered the queue; 0 if the connection cannot be replaced
}

// open counts a new connection of an address.
func (r *replaceable) open(addr netip.Addr) *addrConns {
	a := r.addrs[addr]
	if a == nil {
		if r.addrs == nil {
			r.addrs = map[netip.Addr]*addrConns{}
		}
		a = &addrConns{addr: addr}
		r.addrs[addr] = a
		heap.Push(&r.byMost, a)
	}
	a.open++
	return a
}

// close removes a connection.
func (r *replaceable) close(c *conn) {
	r.set(c, false)
	if c.addr.open--; c.addr.open == 0 {
		heap.Remove(&r.byMost, c.addr.index)
		delete(r.addrs, c.addr.addr)
	}
}

// set changes whether a connection can be replaced. A replaceable connection becomes the newest of its
// address, also if it was replaceable before.
func (r *replaceable) set(c *conn, can bool) {
	if c.position.since == 0 && !can {
		return
	}
	if c.position.since != 0 {
		c.addr.dequeue(c)
	}
	if can {
		r.moves++
		c.addr.enqueue(c, r.moves)
	}
	heap.Fix(&r.byMost, c.addr.index)
}

// next returns the oldest replaceable connection of the address that has the most of them, or nil.
func (r *replaceable) next() *conn {
	if len(r.byMost) == 0 {
		return nil
	}
	return r.byMost[0].oldest
}

// all yields the replaceable connections.
func (r *replaceable) all() iter.Seq[*conn] {
	return func(yield func(*conn) bool) {
		for _, a := range r.byMost {
			for c := a.oldest; c != nil; c = c.position.newer {
				if !yield(c) {
					return
				}
			}
		}
	}
}

func (a *addrConns) enqueue(c *conn, since uint64) {
	c.position = position{older: a.newest, since: since}
	if a.newest == nil {
		a.oldest = c
	} else {
		a.newest.position.newer = c
	}
	a.newest = c
	a.queued++
}

func (a *addrConns) dequeue(c *conn) {
	older, newer := c.position.older, c.position.newer
	if older == nil {
		a.oldest = newer
	} else {
		older.position.newer = newer
	}
	if newer == nil {
		a.newest = older
	} else {
		newer.position.older = older
	}
	c.position = position{}
	a.queued--
}

// mostFirst is a heap of addresses. The first address has the most replaceable connections. Among
// equals, it has the oldest one.
type mostFirst []*addrConns

func (m mostFirst) Len() int { return len(m) }

func (m mostFirst) Less(i, j int) bool {
	a, b := m[i], m[j]
	if a.queued != b.queued || a.queued == 0 {
		return a.queued > b.queued
	}
	return a.oldest.position.since < b.oldest.position.since
}

func (m mostFirst) Swap(i, j int) {
	m[i], m[j] = m[j], m[i]
	m[i].index, m[j].index = i, j
}

func (m *mostFirst) Push(a any) {
	a.(*addrConns).index = len(*m)
	*m = append(*m, a.(*addrConns))
}

func (m *mostFirst) Pop() any {
	last := (*m)[len(*m)-1]
	(*m)[len(*m)-1] = nil
	*m = (*m)[:len(*m)-1]
	return last
}
