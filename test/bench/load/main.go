// Command load puts the same load on a cluster of Mainstem, NATS JetStream or etcd. It prints its figures as JSON when
// the writers have finished, and then reads the data back. The figures are valid only if it exits with code 0.
// With -steady, it also prints an empty object when the second half begins.
package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"net/url"
	"os"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

var (
	prepare     = flag.Bool("prepare", false, "only set up a new cluster, with its leader on the last node")
	token       = flag.String("token", "", "API key for Mainstem")
	natsStreams = flag.Int("nats-streams", 1, "number of JetStream streams that share the subjects")
	connections = flag.Int("connections", 1, "number of connections, each with one append in flight")
	streams     = flag.Int("streams", 1, "number of streams")
	size        = flag.Int("size", 256, "bytes in a message")
	interval    = flag.Duration("interval", 0, "mean time between the appends of a connection")
	warmup      = flag.Duration("warmup", 0, "time before the measurement")
	duration    = flag.Duration("duration", time.Hour, "length of the measurement")
	messages    = flag.Int("messages", 0, "if not 0, stop after this many messages of each writer")
	live        = flag.Bool("live", false, "give each stream a live reader, and measure the latency up to this reader")
	ids         = flag.Bool("ids", false, "give each append to Mainstem or NATS a random message ID")
	readEvery   = flag.Int("read-every", 1, "read back every nth stream, or none with 0")
	steady      = flag.Bool("steady", false, "send order events to random streams, and measure the second half of the run")
	total       = flag.Int("total", 0, "if not 0, stop after this many appends of all writers")
	retainBytes = flag.Int("retain-bytes", 0, "size limit of each stream")
	retainAge   = flag.Duration("retain-age", 0, "age limit of each stream")
	isPipeline  = flag.Bool("pipeline", false, "add a consumer and live readers, and measure up to the handler; needs -shared")
	life        = flag.Int("life", 0, "in a pipeline, the number of messages after which a new stream replaces a stream")
	shared      = flag.Int("shared", 0, "if not 0, the writers share this many library clients; Mainstem needs a key, and a rule that creates streams")
	fill        = flag.Bool("fill", false, "append one message to each stream before the run")
	workers     = flag.Int("workers", 1, "number of workers of the consumer, each at another node")
	backlog     = flag.Int("backlog", 0, "if not 0, only consume this many messages of an earlier run; needs -shared")
	uuids       = flag.Bool("uuids", false, "name the streams with UUIDs, so that their order is not that of their creation")
)

const (
	requestTimeout = 30 * time.Second
	stallTimeout   = 2 * time.Minute // A new consumer first links all streams.
)

// client is a connection to one node.
type client interface {
	// prepare returns nil once a new cluster is ready. The caller retries it.
	prepare(ctx context.Context) error
	create(ctx context.Context, stream int) error
	// append returns when the cluster has acknowledged the message.
	append(ctx context.Context, stream int, message []byte) error
	// follow starts a live reader of an empty stream. Each call of got has zero or more whole messages.
	follow(ctx context.Context, stream int, got func([]byte)) error
	// read passes the stored messages of at least these streams to got.
	read(ctx context.Context, streams []int, got func([]byte)) error
}

// dial connects to one of the nodes, whose URLs are the arguments of the command. isLean selects the cheapest client for appends.
func dial(n int, isLean bool) client {
	node, err := url.Parse(flag.Arg(n % flag.NArg()))
	check("parse the URL of a node", err)
	switch node.Scheme {
	case "nats":
		return dialNATS(node.Host)
	case "etcd":
		return dialEtcd(node.Host)
	}
	if *shared > 0 {
		return dialLibrary(node.String())
	}
	return dialMainstem(node.String(), isLean)
}

// idOf returns the last part of the name of a stream.
func idOf(stream int) string {
	if !*uuids {
		return strconv.Itoa(stream)
	}
	sum := sha256.Sum256([]byte(strconv.Itoa(stream)))
	return fmt.Sprintf("%x-%x-%x-%x-%x", sum[:4], sum[4:6], sum[6:8], sum[8:10], sum[10:16])
}

func check(operation string, err error) {
	if err != nil {
		log.Fatalf("%s: %v", operation, err)
	}
}

func main() {
	flag.Parse()
	if flag.NArg() == 0 {
		log.Fatal("usage: load [flags] URL...")
	}
	debug.SetGCPercent(400) // The servers need the CPU time.
	ctx := context.Background()
	if *prepare {
		c := dial(flag.NArg()-1, false)
		check("prepare the cluster", retry(func() error { return c.prepare(ctx) }))
		return
	}
	if *backlog > 0 {
		check("print the figures", json.NewEncoder(os.Stdout).Encode(consumeBacklog(ctx)))
		return
	}
	r := &run{writers: make([]writer, max(*streams, *connections))}
	clients := make([]client, cmp.Or(*shared, *connections))
	inParallel(len(clients), func(i int) {
		clients[i] = dial(i, *steady)
		for stream := i; stream < *streams; stream += len(clients) {
			if *shared == 0 || *isPipeline && stream%followEvery == 0 {
				check("create a stream", clients[i].create(ctx, stream))
			}
		}
	})
	if *isPipeline {
		r.pipeline = startPipeline(ctx, r.record)
	}
	delivered := newTally(len(r.writers))
	if *live {
		inParallel(*streams, func(stream int) { // Nine streams cover all pairs of a writer's and a reader's node.
			got := func(data []byte) { delivered.add(data, r.record) }
			check("follow a stream", dial(stream/flag.NArg(), false).follow(ctx, stream, got))
		})
	}
	message(0, 0, time.Now()) // The first one prepares the events.
	if *fill {
		inParallel(*connections, func(i int) { r.fill(ctx, clients[i%len(clients)], i) })
	}
	r.start = time.Now().Add(*warmup)
	inParallel(*connections, func(i int) { r.write(ctx, clients[i%len(clients)], i) })
	if *isPipeline {
		check("check the pipeline", retry(func() error { return r.pipeline.compare(r.writers) }))
	}
	if *live {
		check("check the live readers", retry(func() error { return delivered.compare(r.writers, 1) }))
	}
	check("print the figures", json.NewEncoder(os.Stdout).Encode(r.figures()))
	if *readEvery > 0 {
		c := dial(flag.NArg()-1, *steady)
		err := r.readBack(ctx, c)
		if errors.Is(err, errOverLimit) {
			err = retry(func() error { return r.readBack(ctx, c) })
		}
		check("read back", err)
	}
}

func inParallel(n int, f func(int)) {
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { f(i) })
	}
	all.Wait()
}

func retry(f func() error) error {
	for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		if err := f(); err == nil || time.Since(start) > requestTimeout {
			return err
		}
	}
}

// run is one measurement. Writer w appends to stream w % streams, through connection w % connections.
type run struct {
	writers  []writer
	pipeline *pipeline    // nil without -pipeline
	start    time.Time    // the end of the warm-up
	begun    atomic.Int64 // appends

	mu         sync.Mutex // guards the fields below
	results    []result
	isHalfDone bool
}

// fill sends the first message of each writer of a connection.
func (r *run) fill(ctx context.Context, c client, connection int) {
	for i := connection; i < len(r.writers); i += *connections {
		limited, cancel := context.WithTimeout(ctx, requestTimeout)
		check("fill a stream", c.append(limited, streamOf(i, 0), message(i, 0, time.Now())))
		cancel()
		r.writers[i] = writer{sent: 1, lastSent: time.Now()}
	}
}

// write lets the writers of a connection take turns, or with -steady, picks them at random.
func (r *run) write(ctx context.Context, c client, connection int) {
	time.Sleep(rand.N(*interval + 1))
	own := (len(r.writers) - connection + *connections - 1) / *connections
	for turn := 0; *messages == 0 || turn < *messages*own; turn++ {
		i := connection + turn%own**connections
		if *steady {
			i = connection + rand.N(own)**connections
		}
		w, sent := &r.writers[i], time.Now()
		if sent.Sub(r.start) >= *duration || *total > 0 && r.begun.Add(1) > int64(*total) {
			return
		}
		limited, cancel := context.WithTimeout(ctx, requestTimeout)
		if *isPipeline {
			r.pipeline.awaitRoom(limited)
			sent = time.Now()
		}
		err := c.append(limited, streamOf(i, w.sent), message(i, w.sent, sent))
		cancel()
		if err != nil {
			log.Printf("append message %d of writer %d: %v", w.sent, i, err)
			w.failed = append(w.failed, w.sent)
			time.Sleep(time.Second)
		} else if !*live && !*isPipeline {
			r.record(sent)
		}
		w.sent, w.lastSent = w.sent+1, sent
		time.Sleep(time.Until(sent.Add(*interval/2 + rand.N(*interval+1))))
	}
}

// record counts a message that has just been acknowledged or delivered.
func (r *run) record(sent time.Time) {
	if sent.Before(r.start) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	at := time.Since(r.start)
	r.results = append(r.results, result{at, float32(time.Since(sent).Seconds() * 1000)})
	if *steady && !r.isHalfDone && (at >= *duration/2 || len(r.results) == *total/2) {
		r.isHalfDone = true
		fmt.Println("{}")
	}
}

func (r *run) figures() map[string]float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.results) == 0 {
		log.Fatal("no append succeeded during the measurement")
	}
	figures := period{results: r.results, to: *duration}.figures()
	for _, w := range r.writers {
		figures["appends"] += float64(w.sent)
		figures["failed appends"] += float64(len(w.failed))
	}
	return figures
}

func (r *run) readBack(ctx context.Context, c client) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout+*duration)
	defer cancel()
	var selected []int
	for stream := 0; stream < *streams; stream += *readEvery {
		selected = append(selected, stream)
	}
	stored := newTally(len(r.writers))
	if err := c.read(ctx, selected, func(data []byte) { stored.add(data, func(time.Time) {}) }); err != nil {
		return fmt.Errorf("read the streams: %w", err)
	}
	return stored.compare(r.writers, *readEvery)
}
