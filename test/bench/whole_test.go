package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
)

const wholeText = `**Expect these figures from a busy node.** The load is that of [paced answers](#paced-answers) with one request for each token.
Each answer has %d tokens. Two things differ:

- **Nothing is excluded.** All answers start within one second on a fresh server. The figures include stream
  creation, reader connections, first tokens and closes. The node's first GC cycles fall in that second.
- **Requests carry the headers that Node.js ´fetch´ adds.** The node parses eight more lines per token, while
  Redis has no headers.

Mainstem's p50 latency comes from waiting for a [group commit](../guides/capacity.md#batching-and-tuning).
Its p99 comes from GC, and climbs quickly as the CPUs saturate. A single 150 ms pause delays 1 %% of the
tokens, so p99 can vary twofold or more between rounds.`

// fetchHeaders are those that fetch of Node.js adds to a request of the package.
const fetchHeaders = "accept-encoding: gzip, deflate\r\npragma: no-cache\r\ncache-control: no-cache\r\nconnection: keep-alive\r\n" +
	"accept: */*\r\naccept-language: *\r\nsec-fetch-mode: cors\r\nuser-agent: node\r\n"

func wholeSection() section {
	const tokens = 300
	return section{title: "Whole answers", columns: true, text: fmt.Sprintf(wholeText, tokens), rows: []row{{
		name: "300 whole answers", servers: []string{oneNode, redisAlways}, withRivals: true, run: runWhole,
		config: bench.Config{Streams: 300, Duration: tokens * tokenInterval},
		values: []value{figure(serverCPU, "µs"), latency("delivery", 50), latency("delivery", 99), memory(), figure(diskFlushes, "")},
	}}}
}

// runWhole measures answers from the creation of their streams to their ends.
func runWhole(t *testing.T, s running, c bench.Config) (*bench.Result, error) {
	defer avoidCollections()()
	answers, random := newAnswers(c.Streams, int(c.Duration/tokenInterval)), rand.New(rand.NewPCG(3, 4))
	ctx, cancel := context.WithTimeout(t.Context(), pacedTimeout())
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	var received atomic.Int64
	count := func() counters {
		return counters{tokens: float64(received.Load()), server: cpuTimeOf(s.pids), flushes: diskCounter(flushesField)}
	}
	readers, starts := make([]*answerReader, len(answers)), make([]time.Time, len(answers))
	first := count()
	for i, a := range answers {
		readers[i] = &answerReader{answer: a, received: &received}
		pause := time.Duration(random.Int64N(int64(time.Second)))
		group.Go(func() error {
			time.Sleep(pause)
			w, err := s.beginAnswer(t, i, a, fetchHeaders)
			if err != nil {
				return err
			}
			starts[i] = time.Now().Add(tokenInterval)
			group.Go(func() error { return readers[i].follow(ctx, harness.NewClient(strings.TrimSuffix(s.reads[0], base))) })
			return writeAnswer(ctx, w, a, starts[i])
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	rates := count().perTokenSince(first)
	var delays []float64
	for i, r := range readers {
		for token, arrival := range r.arrivals {
			delays = append(delays, arrival.Sub(r.due(starts[i], token)).Seconds()*1000)
		}
	}
	return &bench.Result{OK: true, Rates: rates, Server: &bench.Usage{MemoryMax: residentMiB(s.pids)},
		Latencies: map[string]bench.Latency{"delivery": latencyOf(delays)}}, nil
}
