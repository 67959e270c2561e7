package live

import (
	"context"
	"net/http"
	"runtime"
	"sync"
	"time"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// fanOut serves the SSE connections that have caught up with their streams, without a goroutine for
// each connection or stream. A commit wakes the connections of the streams that it has changed. A few workers read and
// write for all connections that have something to do.
//
//	change of a stream ──▶ fanOutGroup ──▶ queue ──▶ workers ──▶ fanOutConn.serve ──▶ AsyncConn
//	timer, AsyncConn, drain ─────────────────▲
//
// Each connection is idle, queued, or running on one worker. If it is woken while it runs, it runs
// again. No change is lost, because a connection runs once after it has joined its group.
//
// A worker never waits. A connection that needs archived data or lacks memory runs on a goroutine of its
// own for one step. So does a connection with a large event, which waits for a slot of its client.
type fanOut struct {
	readers    *Readers
	workersMax int

	mu        sync.Mutex // guards the fields below, and the fields of groups and connections that say so
	groups    map[stream.Name]*fanOutGroup
	queueHead *fanOutConn
	queueTail *fanOutConn
	queueLen  int
	workers   int  // without the one that rests
	isResting bool // a worker waits for resume
	resume    sync.Cond
	conns     int
	empty     chan struct{} // nil until close is called; then closed when there are no connections left
	closeNow  bool          // Connections must be closed without a further write.

	running sync.WaitGroup // workers, and other goroutines that serve or wake connections
}

// fanOutGroup holds the connections that read the same stream.
type fanOutGroup struct {
	name stream.Name
	stop func() // ends the calls of fanOut.changed

	// guarded by fanOut.mu
	conns     []*fanOutConn
	isWaking  bool // A goroutine is about to wake the connections.
	changes   uint32
	changedAt time.Time // of the last change
}

// fanOutWorkersMin is the minimum of workersMax. Several workers are needed even with one CPU,
// because a read from the disk blocks a worker.
const fanOutWorkersMin = 4

func newFanOut(l *Readers) *fanOut {
	f := &fanOut{
		readers: l, workersMax: max(fanOutWorkersMin, 2*runtime.GOMAXPROCS(0)), groups: map[stream.Name]*fanOutGroup{},
	}
	f.resume.L = &f.mu
	return f
}

// accepts reports whether the connection of a request can be taken from net/http.
func (f *fanOut) accepts(r *http.Request) bool {
	return f.readers.cfg.TakeOver != nil && !f.readers.IsDraining() &&
		r.ProtoMajor == 1 && r.ProtoMinor >= 1 && r.TLS == nil
}

// takeOver takes a connection that has caught up from the goroutine of its request. It returns
// false if the goroutine must continue to serve the connection.
func (f *fanOut) takeOver(c *Conn, r *request.Context) bool {
	if !f.addConn() {
		return false
	}
	if !c.heldUntil.IsZero() {
		_ = c.writer.(*httpEventWriter).Flush() // retryField may still be buffered. The next write reports errors.
	}
	fc := &fanOutConn{Conn: c, meter: r.NewMeter(), state: connRunning}
	conn, err := f.readers.cfg.TakeOver(r.Response().Writer, fc.wake)
	if err != nil {
		f.readers.cfg.Log.Warn("SSE connection cannot be taken from net/http", "err", err)
		f.mu.Lock()
		f.removeConn()
		f.mu.Unlock()
		return false
	}
	fc.record = r.Detach()
	fc.async = asyncEventWriter{buffers: &f.readers.buffers, conn: conn, sent: r.Response().Size, memory: c.stream.memory.Another()}
	c.writer, c.stream.memory, c.stream.permit, c.stream.mayLoad = &fc.async, &fc.async.memory, nil, false
	c.defersLarge = true
	c.place.OnDisplaced(fc.wake)
	c.stream.watch.Close()
	c.stopTimer()
	f.join(fc)
	return true
}

// addConn counts a connection. It returns false after close was called.
func (f *fanOut) addConn() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.empty != nil {
		return false
	}
	f.conns++
	return true
}

// removeConn undoes addConn. The caller holds the lock.
func (f *fanOut) removeConn() {
	if f.conns--; f.conns > 0 {
		return
	}
	if f.isResting {
		f.startWorker() // It ends.
	}
	if f.empty != nil {
		close(f.empty)
	}
}

// join adds a connection to the group of its stream and serves it once, because the stream may have
// changed.
func (f *fanOut) join(c *fanOutConn) {
	name := c.stream.name
	f.mu.Lock()
	defer f.mu.Unlock()
	g := f.groups[name]
	if g == nil {
		g = &fanOutGroup{name: name}
		g.stop = f.readers.cfg.Replica.Follow(name, func() { f.changed(g) })
		f.groups[name] = g
	}
	c.group, c.index, c.seenChanges = g, len(g.conns), g.changes
	g.conns = append(g.conns, c)
	f.enqueue(c)
	f.startWorkers()
}

// leave removes a connection that has ended. The caller holds the lock.
func (f *fanOut) leave(c *fanOutConn) {
	g := c.group
	last := len(g.conns) - 1
	g.conns[c.index] = g.conns[last]
	g.conns[c.index].index = c.index
	g.conns[last] = nil
	g.conns = g.conns[:last]
	if last == 0 {
		delete(f.groups, g.name)
		g.stop()
	}
	f.removeConn()
}

// directWakesMax is the number of connections that a commit wakes itself. More would delay the next commit.
const directWakesMax = 128

// changed is called by each commit on this node that changes the stream of a group.
func (f *fanOut) changed(g *fanOutGroup) {
	f.mu.Lock()
	defer f.mu.Unlock()
	g.changes++
	g.changedAt = time.Now()
	if len(g.conns) <= directWakesMax {
		f.wakeGroup(g)
	} else if !g.isWaking {
		g.isWaking = true
		f.running.Go(func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			g.isWaking = false
			f.wakeGroup(g)
		})
	}
}

// wakeGroup wakes all connections of a group. The caller holds the lock.
func (f *fanOut) wakeGroup(g *fanOutGroup) {
	for _, c := range g.conns {
		f.wakeConn(c)
	}
	f.startWorkers()
}

// wakeAll wakes all connections, for example to end them when the server drains.
func (f *fanOut) wakeAll() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, g := range f.groups {
		f.wakeGroup(g)
	}
}

func (f *fanOut) wake(c *fanOutConn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.wakeConn(c)
	f.startWorkers()
}

// wakeConn makes a connection run, or run again. The caller holds the lock.
func (f *fanOut) wakeConn(c *fanOutConn) {
	switch c.state {
	case connIdle:
		f.enqueue(c)
	case connRunning:
		c.runAgain = true
		if f.closeNow && c.cancelLoad != nil {
			c.cancelLoad()
		}
	}
}

// enqueue appends a connection to the queue. The caller holds the lock, and the connection is not
// queued yet.
func (f *fanOut) enqueue(c *fanOutConn) {
	c.state, c.runAgain = connQueued, false
	if f.queueTail == nil {
		f.queueHead = c
	} else {
		f.queueTail.nextQueued = c
	}
	f.queueTail = c
	f.queueLen++
}

// startWorkers starts one worker for each queued connection, up to workersMax. It does not count on
// running workers, because they may be blocked by a read from the disk. The caller holds the lock.
func (f *fanOut) startWorkers() {
	for n := f.queueLen; n > 0 && f.workers < f.workersMax; n-- {
		f.startWorker()
	}
}

func (f *fanOut) startWorker() {
	f.workers++
	if f.isResting {
		f.isResting = false
		f.resume.Signal()
	} else {
		f.running.Go(f.work)
	}
}

// work ends when the queue is empty. One worker rests instead, because a new one must first grow its stack, which costs a
// node with few answers a twentieth of its CPU time.
func (f *fanOut) work() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.serveQueue(); !f.isResting && f.conns > 0; f.serveQueue() {
		f.isResting = true
		f.resume.Wait()
	}
}

// serveQueue is the work that startWorker has counted. The caller holds the lock.
func (f *fanOut) serveQueue() {
	for f.queueHead != nil {
		c := f.queueHead
		f.queueHead, c.nextQueued = c.nextQueued, nil
		if f.queueHead == nil {
			f.queueTail = nil
		}
		f.queueLen--
		c.state = connRunning
		f.serve(context.Background(), c)
	}
	f.workers--
}

// serve serves a running connection once. The caller holds the lock, which is released in the
// meantime.
func (f *fanOut) serve(ctx context.Context, c *fanOutConn) {
	var forced error
	if f.closeNow {
		forced = draining
	}
	if c.seenChanges != c.group.changes {
		c.seenChanges, c.changedAt = c.group.changes, c.group.changedAt
	}
	f.mu.Unlock()
	next := c.serve(ctx, forced)
	f.mu.Lock()
	switch {
	case next == connRunning:
		f.running.Go(func() { f.serveWaiting(ctx, c) })
	case next == connDeferred:
		f.running.Go(func() { f.serveInShare(context.WithoutCancel(ctx), c) })
	case next == connEnded:
		c.state = connEnded
		f.leave(c)
	case next == connQueued || c.runAgain:
		f.enqueue(c) // The caller continues with the queue or starts workers.
	default:
		c.state = connIdle
	}
}

// serveWaiting serves a running connection once, and lets it wait for the tier and for memory.
func (f *fanOut) serveWaiting(ctx context.Context, c *fanOutConn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	f.mu.Lock()
	defer f.mu.Unlock()
	c.stream.mayLoad, c.cancelLoad = true, cancel
	f.serve(ctx, c)
	c.stream.mayLoad, c.cancelLoad = false, nil
	f.startWorkers()
}

// serveInShare serves a running connection once, as a read of its client. On the workers, a few MiB for each of its readers
// would delay the events of all other clients.
func (f *fanOut) serveInShare(ctx context.Context, c *fanOutConn) {
	serve := func() (any, error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		c.defersLarge = false
		f.serve(ctx, c)
		c.defersLarge = true
		f.startWorkers()
		return nil, nil
	}
	if _, err := admit.Do(ctx, f.readers.cfg.Limits.Detached(&c.async.memory), admit.Read, serve); err != nil {
		_, _ = serve() // It has waited long enough.
	}
}

// close accepts no more connections and waits until all have ended. It closes the remaining ones
// when ctx ends, and then returns the cause.
func (f *fanOut) close(ctx context.Context) error {
	f.mu.Lock()
	if f.empty == nil {
		f.empty = make(chan struct{})
		if f.conns == 0 {
			close(f.empty)
		}
	}
	f.mu.Unlock()
	var err error
	select {
	case <-f.empty:
	case <-ctx.Done():
		err = context.Cause(ctx)
		f.mu.Lock()
		f.closeNow = true
		f.mu.Unlock()
		f.wakeAll()
		<-f.empty
	}
	f.running.Wait()
	return err
}
