// Command load puts the same load on a cluster of Mainstem, NATS JetStream or etcd. It prints its figures as JSON when
// the writers have finished, and then reads the data back. The figures are valid only if it exits with code 0.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"net/url"
	"os"
	"runtime/debug"
	"slices"
	"sync"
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
	ids         = flag.Bool("ids", false, "give each append to Mainstem a random message ID")
	readEvery   = flag.Int("read-every", 1, "read back every nth stream, or none with 0")
)

const requestTimeout = 30 * time.Second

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

// dial connects to one of the nodes, whose URLs are the arguments of the command.
func dial(n int) client {
	node, err := url.Parse(flag.Arg(n % flag.NArg()))
	check("parse the URL of a node", err)
	switch node.Scheme {
	case "nats":
		return dialNATS(node.Host)
	case "etcd":
		return dialEtcd(node.Host)
	}
	return dialMainstem(node.String())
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
		c := dial(flag.NArg() - 1)
		check("prepare the cluster", retry(func() error { return c.prepare(ctx) }))
		return
	}
	r := &run{writers: make([]writer, max(*streams, *connections))}
	clients := make([]client, *connections)
	inParallel(*connections, func(i int) {
		clients[i] = dial(i)
		for stream := i; stream < *streams; stream += *connections {
			check("create a stream", clients[i].create(ctx, stream))
		}
	})
	delivered := newTally(len(r.writers))
	if *live {
		inParallel(*streams, func(stream int) { // Nine streams cover all pairs of a writer's and a reader's node.
			got := func(data []byte) { delivered.add(data, r.record) }
			check("follow a stream", dial(stream/flag.NArg()).follow(ctx, stream, got))
		})
	}
	r.start = time.Now().Add(*warmup)
	inParallel(*connections, func(i int) { r.write(ctx, clients[i], i) })
	if *live {
		check("check the live readers", retry(func() error { return delivered.compare(r.writers, 1) }))
	}
	check("print the figures", json.NewEncoder(os.Stdout).Encode(r.figures()))
	if *readEvery > 0 {
		check("read back", r.readBack(ctx, dial(flag.NArg()-1)))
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
	writers []writer
	start   time.Time // the end of the warm-up

	mu        sync.Mutex // guards the fields below
	latencies []float32  // in milliseconds
	tenths    [10]int    // messages sent in each tenth of the duration
}

// write lets the writers of a connection take turns.
func (r *run) write(ctx context.Context, c client, connection int) {
	time.Sleep(rand.N(*interval + 1))
	for number := 0; *messages == 0 || number < *messages; number++ {
		for i := connection; i < len(r.writers); i += *connections {
			w, sent := &r.writers[i], time.Now()
			if sent.Sub(r.start) >= *duration {
				return
			}
			limited, cancel := context.WithTimeout(ctx, requestTimeout)
			err := c.append(limited, i%*streams, message(i, number, sent))
			cancel()
			w.sent++
			if err != nil {
				log.Printf("append message %d of writer %d: %v", number, i, err)
				w.failed = append(w.failed, number)
				time.Sleep(time.Second)
			} else if !*live {
				r.record(sent)
			}
			time.Sleep(time.Until(sent.Add(*interval/2 + rand.N(*interval+1))))
		}
	}
}

// record counts a message that has just been acknowledged or delivered.
func (r *run) record(sent time.Time) {
	latency, at := time.Since(sent), sent.Sub(r.start)
	if at < 0 || at >= *duration {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.latencies = append(r.latencies, float32(latency.Seconds()*1000))
	r.tenths[10*at / *duration]++
}

func (r *run) figures() map[string]float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	n, seconds := len(r.latencies), duration.Seconds()
	if n == 0 {
		log.Fatal("no append succeeded during the measurement")
	}
	slices.Sort(r.latencies)
	figures := map[string]float64{
		"throughput":    float64(n) / seconds,
		"first tenth":   float64(10*r.tenths[0]) / seconds,
		"last tenth":    float64(10*r.tenths[9]) / seconds,
		"slowest tenth": float64(10*slices.Min(r.tenths[:])) / seconds,
		"fastest":       float64(r.latencies[0]),
		"p50":           float64(r.latencies[n/2]),
		"p99":           float64(r.latencies[n*99/100]),
	}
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
