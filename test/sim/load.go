package sim

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"mainstem/stream"
)

// Load runs many clients at the same time.
type Load struct {
	Cluster *Cluster
	History *History
	Seed    uint64
	// IsPrivate is set if the nodes have access control. They then serve a position in place, without a redirect.
	IsPrivate bool

	ctx     context.Context // ends with the load
	clients sync.WaitGroup
	count   int

	mu      sync.Mutex // guards the fields below
	streams []string   // created streams that are never deleted
	acked   map[string][]stream.Offset
	closing string // the stream that will be closed next
}

// permanent streams exist from the beginning to the end.
var permanent = []string{"log-0", "log-1", "log-2", "json-0", "prod-0", "prod-1"}

// largeEvery is the number of appends to the first permanent stream for each one with a packed body.
const largeEvery = 50

// isJSON reports whether a stream has JSON messages, which its name shows.
func isJSON(name string) bool { return strings.HasPrefix(name, "json-") }

func headersOf(name string) Headers {
	if isJSON(name) {
		return Headers{"Content-Type": "application/json"}
	}
	return Headers{"Content-Type": "text/plain"}
}

// storedBytes converts the body of a response to the bytes that offsets count.
func storedBytes(name, body string) string {
	if !isJSON(name) {
		return body
	}
	body = strings.TrimSuffix(strings.TrimPrefix(body, "["), "]")
	if body == "" {
		return ""
	}
	return body + ","
}

// client sends one request after the other.
type client struct {
	*Load
	id   int
	rng  *rand.Rand
	next int // number of the next payload
	node *Node
}

// Run runs the clients while meanwhile runs, waits for their last responses, and reads all streams
// from all nodes.
func (l *Load) Run(meanwhile func()) {
	ctx, cancel := context.WithCancel(context.Background())
	l.ctx, l.acked = ctx, map[string][]stream.Offset{}
	first := l.newClient()
	for _, name := range permanent {
		for first.create(name).Outcome() != Succeeded {
			first.pause()
		}
		l.streams = append(l.streams, name)
	}
	for _, name := range trimmedStreams {
		for first.do(&Op{Kind: Create, Stream: name}, "PUT", "", trimHeaders(name), "").Outcome() != Succeeded {
			first.pause()
		}
		l.streams = append(l.streams, name)
		for range 2 {
			l.start(func(c *client) { c.trim(name) })
		}
	}
	for range 4 {
		l.start((*client).write)
	}
	for i := range 2 {
		l.start(func(c *client) { c.produce(fmt.Sprintf("prod-%d", i)) })
		l.start(func(c *client) { c.createAndDelete(fmt.Sprintf("life-%d", i)) })
		l.start((*client).readStreams)
	}
	for range 2 {
		l.start(func(c *client) { c.produceTemporarily("prod-0", "prod-1") })
	}
	l.start((*client).closeStreams)
	l.start((*client).forkStreams)
	l.start((*client).eraseSources)
	for _, name := range permanent {
		l.start(func(c *client) { c.follow(name) })
		l.start(func(c *client) { c.longPoll(name) })
	}
	l.start((*client).openAnywhere)
	l.start((*client).changeLabels)
	meanwhile()
	cancel()
	l.clients.Wait()
	time.Sleep(trimTimeout)
	l.readAll()
}

// trimTimeout is the time after the last append in which retention must have deleted old data. The
// leader repeats a failed trim after a pause.
const trimTimeout = 10 * time.Second

func (l *Load) newClient() *client {
	l.count++
	return &client{Load: l, id: l.count, rng: rand.New(rand.NewPCG(l.Seed, uint64(100+l.count)))}
}

func (l *Load) start(work func(*client)) {
	c := l.newClient()
	l.clients.Go(func() { work(c) })
}

// nextNode chooses a node for the next request. It returns false at the end of the load.
func (c *client) nextNode() bool {
	for c.ctx.Err() == nil {
		c.pause()
		if c.node = c.Cluster.Node(c.Cluster.IDs[c.rng.IntN(len(c.Cluster.IDs))]); c.node != nil {
			return c.ctx.Err() == nil
		}
	}
	return false
}

func (c *client) pause() {
	limit := 80 * time.Millisecond
	if c.rng.IntN(20) == 0 {
		limit = time.Second
	}
	select {
	case <-time.After(time.Duration(c.rng.Int64N(int64(limit)))):
	case <-c.ctx.Done():
	}
}

// payload returns a text that no other append has.
func (c *client) payload() string {
	c.next++
	return fmt.Sprintf("%d.%d%s;", c.id, c.next, strings.Repeat("x", c.rng.IntN(30)))
}

// do sends the request of an operation to the current node, and records the outcome.
func (c *client) do(o *Op, method, query string, h Headers, body string) *Op {
	o.Client = c.id
	if c.node == nil {
		c.node = c.Cluster.Node(c.Cluster.IDs[0])
	}
	o.Node = c.node.ID
	// Some timeouts are short. The end of the load interrupts no request.
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(500+c.rng.IntN(14500))*time.Millisecond)
	defer cancel()
	c.History.Begin(o)
	defer c.History.End(o)
	r, err := c.node.Call(ctx, method, Base+o.Stream+query, h, body)
	if err != nil {
		o.Err = err.Error()
		return o
	}
	o.record(r)
	return o
}

func (o *Op) record(r Reply) {
	if earliest, err := stream.ParseOffset(r.Header.Get("Stream-Earliest-Offset")); err == nil {
		o.Earliest = earliest
	}
	o.Status, o.Next, o.UpToDate, o.Closed, o.Stale = r.Status, r.Next(), r.UpToDate(), r.Closed(), r.Stale()
	o.recordPosition(r)
	o.Labels = cmp.Or(o.Labels, r.Header.Get("Stream-Labels"))
	switch {
	case r.Status >= 400:
		o.Reason = r.Reason()
	case o.Kind == Read || o.Kind == Poll || o.Kind == Page:
		o.Body = storedBytes(o.Stream, r.Body)
	}
}

func (c *client) create(name string) *Op {
	return c.do(&Op{Kind: Create, Stream: name}, "PUT", "", headersOf(name), "")
}

// append appends one payload, or several JSON messages.
func (c *client) append(name string) *Op {
	if !isJSON(name) {
		data := c.payload()
		if name == permanent[0] && c.rng.IntN(largeEvery) == 0 {
			data = strings.Repeat("y", []int{stream.MediumBytesMin, stream.PackedBytesMin}[c.rng.IntN(2)]) + data
		}
		return c.saveOffset(c.do(&Op{Kind: Append, Stream: name, Data: data}, "POST", "", headersOf(name), data))
	}
	var elements []string
	for range 1 + c.rng.IntN(3) {
		elements = append(elements, `"`+c.payload()+`"`)
	}
	list := strings.Join(elements, ",")
	return c.saveOffset(c.do(&Op{Kind: Append, Stream: name, Data: list + ","}, "POST", "", headersOf(name), "["+list+"]"))
}

// saveOffset saves the offset of a successful append for other clients.
func (c *client) saveOffset(o *Op) *Op {
	if o.Outcome() == Succeeded {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.acked[o.Stream] = append(c.acked[o.Stream], o.Next)
	}
	return o
}

// readAll reads each stream from each node to its end.
func (l *Load) readAll() {
	for _, name := range l.streams {
		l.History.Final[name] = map[string]Final{}
		for _, n := range l.Cluster.Running() {
			l.History.Final[name][n.ID] = l.readStream(n, name)
		}
	}
}

func (l *Load) readStream(n *Node, name string) (f Final) {
	at := "-1"
	for {
		r, err := n.Request("GET", name+"?offset="+at, nil, "")
		switch {
		case err == nil && r.Status == 404:
			f.Deleted = true
			return f
		case err != nil || r.Status != 200:
			l.History.Errorf("after the end of all faults, a read of %s at %s from %s failed: %v %v", name, n.ID, at, r, err)
			return f
		}
		if earliest, err := stream.ParseOffset(r.Header.Get("Stream-Earliest-Offset")); err == nil && at == "-1" {
			f.Begin = earliest.Pos
		}
		f.Body += storedBytes(name, r.Body)
		f.Next, f.Closed = r.Next(), r.Closed()
		if r.UpToDate() {
			return f
		}
		at = f.Next.String()
	}
}
