package bench

import (
	"cmp"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"mainstem/cmd/mainstem/bench"
)

const replicatedText = `These are short runs on empty servers. Each system runs three nodes as if they were in three availability zones:
a relay adds a 1 ms round trip between them, and each fsync waits another 2 ms. The servers are unmodified.
**NATS with its defaults acknowledges before the fsync,** so only the other servers are equally durable.

- Each writer has its own connection and stream, and waits for each acknowledgement. The writers use all nodes, without a delay on
  their connections. A single writer uses a follower.
- One Go program drives all servers, with ´net/http´ for Mainstem and the official clients for the others. It does not batch appends.
- *With IDs*, each append has a random [message ID](http-api.md#message-ids).
- In NATS, a writer's stream is a subject of one JetStream stream. *3 streams* divides the subjects so that every node is a leader.
  In etcd, each message is a key.
- p50 and p99 are the append latency. With *live readers*, they are the time from the start of an append to its delivery through SSE,
  an ordered consumer or a watch. Nine streams cover all pairs of a writer's and a reader's node. Their ratio compares p50.
- Busy processors lengthen the delays, so the table shows their measured means. Beforehand, the benchmark raises each delay to 50 ms,
  and checks that no durable append is faster than that. NATS writes some metadata synchronously without an fsync call, which is not delayed.`

const messageBytes = 256

// The figures that runLoad adds to those of the load generator.
const (
	roundTripDelay = "round trip"
	fsyncDelay     = "fsync delay"
	busiestCPU     = "CPU time of the busiest node"
)

var (
	throughput = figure("throughput", "appends/s")
	loadP50    = figure("p50", "ms")
	loadP99    = figure("p99", "ms")
)

func replicatedSection() section {
	load := func(name string, count int, moreServers ...string) row {
		return row{name: "replicated, " + name, config: writers(count), run: runDelayed(),
			servers: append([]string{delayedNodes, natsDurable, etcd, natsDefault}, moreServers...),
			values:  []value{throughput, loadP50, loadP99, figure(roundTripDelay, "ms"), figure(fsyncDelay, "ms")}}
	}
	live := load("live readers", 9)
	live.run, live.config.Duration, live.compared = runDelayed("-live", "-interval=30ms"), 3*time.Second, 1
	return section{title: "Three nodes", text: replicatedText, columns: true, check: checkDelays, rows: []row{
		load("1 writer", 1), load("256 writers", 256, natsDurableSharded, delayedWithIDs), live,
	}}
}

func startWithIDs(t *testing.T, program string) running {
	s := startDelayed(t, program, false)
	s.loadFlags = append(s.loadFlags, "-ids")
	return s
}

// runDelayed returns a function that measures appends with the usual delays, and further flags of the load generator.
func runDelayed(flags ...string) func(*testing.T, running, bench.Config) (*bench.Result, error) {
	return func(t *testing.T, s running, c bench.Config) (*bench.Result, error) {
		s.delays.set(zoneRoundTrip, volumeFsync)
		return runLoad(t, s, append([]string{fmt.Sprint("-connections=", c.Connections), fmt.Sprint("-streams=", c.Streams),
			fmt.Sprint("-size=", cmp.Or(c.Size, messageBytes)), fmt.Sprint("-warmup=", warmupOf(c)),
			fmt.Sprint("-duration=", c.Duration)}, flags...)...)
	}
}

// runLoad runs the load generator, and returns its figures as Result.Rates. Wrong data is an error, and a failed append
// clears Result.OK.
func runLoad(t *testing.T, s running, flags ...string) (*bench.Result, error) {
	cmd, before := loadCommand(t, s, flags...), map[int]time.Duration{}
	out, err := cmd.StdoutPipe()
	if err = cmp.Or(err, cmd.Start()); err != nil {
		return nil, err
	}
	figures := map[string]float64{}
	// An empty object restarts the measurement. The figures arrive before the read-back.
	for lines := json.NewDecoder(out); err == nil && len(figures) == 0; err = lines.Decode(&figures) {
		if len(before) > 0 && s.atHalfTime != nil {
			s.atHalfTime()
		}
		for _, pid := range s.pids {
			before[pid] = cpuTimeOf([]int{pid})
		}
	}
	if s.delays != nil {
		figures[roundTripDelay], figures[fsyncDelay] = 2*s.delays.oneWay.meanMs(), s.delays.fsync.meanMs()
	}
	for _, pid := range s.pids {
		cpu := float64((cpuTimeOf([]int{pid}) - before[pid]).Microseconds()) / figures["measured appends"]
		figures[busiestCPU] = max(figures[busiestCPU], cpu)
		figures[serverCPU] += cpu
	}
	if err = cmp.Or(cmd.Wait(), err); err != nil {
		return nil, fmt.Errorf("load generator: %w; unverified figures: %v", err, figures)
	}
	return &bench.Result{OK: figures["failed appends"] == 0, Rates: figures}, nil
}
