package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// The size of the load. A machine with two processors can handle it, so that faults meet a busy
// cluster, but not an overloaded one.
const (
	dataStreams     = 9 // every third one has JSON messages
	plainWriters    = 12
	producerWriters = 12
	catchUpReaders  = 4
	ownersCount     = 3
	registerSets    = 2
	knownOffsets    = 64
	largeEvery      = 101 // every 101st append has largeBytes
	largeBytes      = 24 << 10
	readersPerNode  = 2 // live readers

	ackWithin     = 60 * time.Second
	recoverWithin = 30 * time.Second
	tailWithin    = 20 * time.Second // for live readers at the end
	pauseOnError  = 15 * time.Millisecond
	writerPause   = 4 * time.Millisecond // the longest pause between two appends of a writer
	catchUpPause  = 8 * time.Millisecond
	ownerPause    = 40 * time.Millisecond

	// sharedSlowdown lengthens the pauses below the soak tier, when other tests run at the same time.
	sharedSlowdown = 4
)

// endpoint is a node with a client for it.
type endpoint struct {
	id     string
	client *harness.Client
}

// dataStream is a stream to which writers append during a whole round.
type dataStream struct {
	name string

	mu    sync.Mutex // guards known
	known []string   // the newest offsets from responses
}

func (s *dataStream) addOffset(offset string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known = append(s.known, offset)
	if len(s.known) > knownOffsets {
		s.known = s.known[1:]
	}
}

// clients is the load of one round: writers, readers, owners of short-lived streams and users of
// registers. They use all nodes and record all operations.
type clients struct {
	t       *testing.T
	seed    uint64
	history *history
	nodes   []endpoint
	streams []*dataStream
	stop    chan struct{}
	running sync.WaitGroup  // writers and catch-up readers
	ctx     context.Context // ends when the round is over
	cancel  context.CancelFunc
	live    sync.WaitGroup // live readers
	readers []*liveReader
	owners  []*owner
	acked   atomic.Int64
	gap     harness.Gap
	failed  atomic.Pointer[error] // the first response that a valid request must not get
}

// startClients creates the streams of a round and starts its clients.
func startClients(t *testing.T, p plan, round int, nodes []*harness.Node) *clients {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	c := &clients{t: t, seed: p.rand.Uint64(), history: newHistory(t, p, round), stop: make(chan struct{}),
		ctx: ctx, cancel: cancel}
	for _, n := range nodes {
		c.nodes = append(c.nodes, endpoint{n.ID, n.Client()})
	}
	t.Cleanup(c.close)
	for i := range dataStreams {
		kind := "text"
		if i%3 == 2 {
			kind = "json"
		}
		s := &dataStream{name: fmt.Sprintf("%s/r%d-%d", kind, round, i)}
		if err := c.create(s.name, c.random(uint64(1000+i))); err != nil {
			t.Fatal(err)
		}
		c.streams = append(c.streams, s)
	}
	c.gap.Start()
	for i := range plainWriters {
		c.running.Go(func() { c.writePlain(fmt.Sprintf("plain-%02d", i), c.streams[i%dataStreams], c.random(uint64(i))) })
	}
	for i := range producerWriters {
		c.running.Go(func() {
			c.writeProduced(fmt.Sprintf("producer-%02d", i), c.streams[i%dataStreams], c.random(uint64(100+i)))
		})
	}
	for i, n := range nodes {
		c.running.Go(func() { c.watchStatus(n, c.nodes[i].client) })
	}
	for i := range catchUpReaders {
		c.running.Go(func() { c.catchUp(fmt.Sprintf("reader-%d", i), c.random(uint64(200+i))) })
	}
	for i := range ownersCount {
		o := &owner{clients: c, id: fmt.Sprintf("owner-%d", i), round: round, rand: c.random(uint64(300 + i))}
		c.owners = append(c.owners, o)
		c.running.Go(o.run)
	}
	for i := range registerSets {
		c.running.Go(func() { c.registers(fmt.Sprintf("reg/r%d-%d", round, i), uint64(400+100*i)) })
	}
	for i, n := range c.nodes {
		for j := range readersPerNode {
			l := &liveReader{clients: c, id: fmt.Sprintf("tail-%s-%d", n.id, j), node: n, sse: j == 0, offset: "-1",
				stream: c.streams[(readersPerNode*i+j)%dataStreams].name}
			c.readers = append(c.readers, l)
			c.live.Go(func() { l.run(ctx) })
		}
	}
	return c
}

func (c *clients) random(n uint64) *rand.Rand { return rand.New(rand.NewPCG(c.seed, n)) }

// any returns a random node.
func (c *clients) any(r *rand.Rand) endpoint { return c.nodes[r.IntN(len(c.nodes))] }

// fail records a response that a valid request must not get. The test fails at its next check.
func (c *clients) fail(err error) { c.failed.CompareAndSwap(nil, &err) }

// err returns the first of these responses.
func (c *clients) err() error {
	if err := c.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// stopped reports whether the clients must stop.
func (c *clients) stopped() bool {
	select {
	case <-c.stop:
		return true
	default:
		return c.err() != nil
	}
}

// pause waits for a time, or until the clients must stop.
func (c *clients) pause(d time.Duration) {
	if !tiers.Includes(tiers.Soak) {
		d *= sharedSlowdown
	}
	select {
	case <-c.stop:
	case <-time.After(d):
	}
}

// acknowledged counts an acknowledged write.
func (c *clients) acknowledged() {
	c.acked.Add(1)
	c.gap.Tick()
}

// create sends requests until a node has created a stream.
func (c *clients) create(name string, r *rand.Rand) error {
	for end := time.Now().Add(harness.Limit(ackWithin)); ; time.Sleep(pauseOnError) {
		n := c.any(r)
		o := op{Client: "creator", Kind: opCreate, Stream: name, Node: n.id, Call: c.history.now()}
		a, err := n.client.Create(name, harness.Headers("Content-Type", contentType(name)), "")
		result, wrong := outcomeOf(a, err)
		o.Return, o.Result, o.Status, o.Next = c.history.now(), result, a.Status, a.Next()
		c.history.add(o)
		switch {
		case wrong != nil:
			return fmt.Errorf("create %s: %w", name, wrong)
		case result == resultOK:
			return nil
		case time.Now().After(end) || c.ctx.Err() != nil:
			return fmt.Errorf("create %s: not within %v: %s, %v", name, ackWithin, a, err)
		}
	}
}

// waitAcks waits for a number of acknowledgements, so that each fault meets a running load.
func (c *clients) waitAcks(more int64) {
	c.t.Helper()
	want := c.acked.Load() + more
	harness.Eventually(c.t, recoverWithin, fmt.Sprintf("%d more acknowledgements", more), func() error {
		if err := c.err(); err != nil {
			c.t.Fatalf("a valid request got a wrong response: %v", err)
		}
		if n := c.acked.Load(); n < want {
			return fmt.Errorf("%d of %d", n, want)
		}
		return nil
	})
}

// finish stops the writers and waits until the live readers have reached the tails.
func (c *clients) finish() {
	c.t.Helper()
	close(c.stop)
	c.running.Wait()
	if err := c.err(); err != nil {
		c.t.Fatalf("a valid request got a wrong response: %v", err)
	}
	for _, l := range c.readers {
		harness.Eventually(c.t, tailWithin, fmt.Sprintf("%s at the tail of %s", l.id, l.stream), func() error {
			a, err := l.node.client.Head(l.stream, nil)
			switch {
			case c.err() != nil:
				return nil // reported below
			case err != nil || a.Status != http.StatusOK:
				return fmt.Errorf("HEAD: %s, %w", a, errors.Join(err, errors.New("the tail is unknown")))
			case l.at() != a.Next():
				return fmt.Errorf("got offset %s, want %s", l.at(), a.Next())
			}
			return nil
		})
	}
	c.close()
	if err := c.err(); err != nil {
		c.t.Fatalf("a valid request got a wrong response: %v", err)
	}
}

// close stops all clients at once.
func (c *clients) close() {
	select {
	case <-c.stop:
	default:
		close(c.stop)
	}
	c.cancel()
	c.live.Wait()
	c.running.Wait()
	for _, n := range c.nodes {
		n.client.CloseIdle()
	}
}
