package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"mainstem/internal/tasks"
)

// Lane separates requests that must not delay each other. A small request does not wait behind a batch
// of 32 MiB, and its timeout does not close the connection that transfers the batch.
type Lane int

const (
	LaneBatches Lane = iota
	LaneSmall
	laneCount
)

// Target is the node that receives a request.
type Target struct{ ID, Addr string }

// dialler opens connections to other nodes.
type dialler interface {
	Dial(ctx context.Context, kind Kind, to Target) (net.Conn, error)
}

// pool keeps one connection for each node and Lane.
type pool struct {
	dialler dialler
	loops   *tasks.Group // receive loops

	mu     sync.Mutex // guards the fields below
	nodes  map[string]*[laneCount]*poolSlot
	closed bool
}

// poolSlot holds one connection.
type poolSlot struct {
	unanswered atomic.Bool // see Endpoint.TakeUnanswered

	lock tasks.Mutex // guards the fields below; held while dialling, so that concurrent callers dial once
	conn *clientConn
	addr string
}

func newPool(d dialler, loops *tasks.Group) *pool {
	return &pool{dialler: d, loops: loops, nodes: map[string]*[laneCount]*poolSlot{}}
}

var errPoolClosed = errors.New("this node has closed its connections to other nodes")

// call sends one request and returns the response.
func (p *pool) call(ctx context.Context, to Target, lane Lane, method byte, body []byte) (frame, error) {
	s, err := p.slot(to.ID, lane)
	if err != nil {
		return frame{}, NoEffect(err)
	}
	c, err := p.get(ctx, to, s)
	if err != nil {
		return frame{}, NoEffect(err)
	}
	f, err := c.call(ctx, method, body)
	if err != nil {
		s.unanswered.Store(true)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		p.discard(to.ID)
	}
	return f, err
}

// get returns the connection to a node. It dials if there is none, or if the address has changed.
func (p *pool) get(ctx context.Context, to Target, s *poolSlot) (*clientConn, error) {
	if err := s.lock.LockContext(ctx); err != nil {
		return nil, err
	}
	defer s.lock.Unlock()
	if s.conn != nil && s.conn.alive() && s.addr == to.Addr {
		return s.conn, nil
	}
	if s.conn != nil {
		s.conn.fail(errConnClosed)
		s.conn = nil
	}
	conn, err := p.dialler.Dial(ctx, KindRPC, to)
	if err != nil {
		return nil, fmt.Errorf("connect to node %q at %s: %w", to.ID, to.Addr, err)
	}
	c := newClientConn(conn)
	if !p.loops.Go(c.receive) {
		conn.Close()
		return nil, errPoolClosed
	}
	s.conn, s.addr = c, to.Addr
	return c, nil
}

func (p *pool) slot(id string, lane Lane) (*poolSlot, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, errPoolClosed
	}
	slots := p.nodes[id]
	if slots == nil {
		slots = &[laneCount]*poolSlot{{lock: tasks.NewMutex()}, {lock: tasks.NewMutex()}}
		p.nodes[id] = slots
	}
	return slots[lane], nil
}

// discard closes the connections to a node that does not respond, so that the next request dials.
// It does not close a connection on which batches are in flight.
func (p *pool) discard(id string) {
	p.mu.Lock()
	slots := p.nodes[id]
	p.mu.Unlock()
	if slots == nil {
		return
	}
	for lane, s := range slots {
		if !s.lock.TryLock() {
			continue // another caller is dialling
		}
		if c := s.conn; c != nil && (Lane(lane) == LaneSmall || c.idle()) {
			c.fail(errConnClosed)
			s.conn = nil
		}
		s.lock.Unlock()
	}
}

// close closes all connections. Later requests fail.
func (p *pool) close() {
	p.mu.Lock()
	p.closed = true
	nodes := p.nodes
	p.mu.Unlock()
	for _, slots := range nodes {
		for _, s := range slots {
			s.lock.Lock()
			if s.conn != nil {
				s.conn.fail(errPoolClosed)
			}
			s.lock.Unlock()
		}
	}
}
