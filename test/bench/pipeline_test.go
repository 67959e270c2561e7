package bench

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/tiers"
)

var soakFor = flag.Duration("soak-for", 30*time.Minute, "length of the soak test with everything on")

const pipelineText = `**Plan with these figures if you use consumers.** Each message has an ID, passes through a consumer group, and expires after 15 s.
256 writers send order events of 1 KiB to 10,000 streams, as in the [steady state](#steady-state). Three workers share the streams, and 100 streams
have a live reader. The writers share three Go clients or three connections to NATS, and run on the same cores as the three nodes.

Writers pause while 10,000 messages await the consumer, so the whole pipeline sustains the throughput. p99 is the time from the start of an append
to its handler. Throughput, p99 and CPU time per message cover the second half of a run of 60 s. Under such a load, Mainstem frees disk space
once in 30 s. The consumer and the readers must receive every message once and in order.

- **Mainstem** checks an API key, and remembers each ID for a day. A [rule](guides/rules.md) creates the streams. The workers call ´Consume´ with ´Shared´.
- **NATS** has no credentials, and remembers an ID for 15 s. Each worker has a durable, replicated pull consumer for its third of the subjects,
  because workers that share one would lose the order.
- With **a stream per order,** a new stream replaces each one after five messages.
- The streams of all rows are new, so a Bloom filter saves most lookups of IDs during the first 262,144 messages.
  Long-lived streams need one for each append, which costs about a tenth more.`

const (
	everythingOn   = "everything on"
	withSlowFsync  = "a 2 ms fsync, 64 writers"
	streamPerOrder = "a stream per order"

	pipelineAge = 15 * time.Second
	// idBytes is the disk space of a message ID; see docs/guides/capacity.md.
	idBytes = 50
)

var pipelineRate = figure(throughput.name, "messages/s")

func pipelineSection() section {
	slow := pipelineRow(withSlowFsync)
	slow.slowFsync, slow.config.Connections = true, 64
	return section{title: "Pipeline", text: pipelineText, columns: true, rows: []row{
		pipelineRow(everythingOn), slow, pipelineRow(streamPerOrder, "-life=5"),
	}}
}

func pipelineRow(name string, flags ...string) row {
	return row{name: name, servers: []string{nodesWithRule, natsUndelayed},
		config: bench.Config{Size: 1 << 10, Streams: 10_000, Duration: time.Minute},
		values: []value{pipelineRate, loadP99, figure(busiestCPU, "µs"), nodeMemory, nodeDisk},
		run: func(t *testing.T, s running, c bench.Config) (*bench.Result, error) {
			return runPipeline(t, s, c, flags...)
		}}
}

func TestEverythingOnLevelsOff(t *testing.T) {
	tiers.Require(t, tiers.Soak)
	const maxMemoryMiB = 512
	load, nodes := pipelineRow(everythingOn), server{nodesWithRule, starter(nodesWithRule, "")}
	peak := alternate(t, load, 1, nodes)[0]
	if peak.problem != "" {
		t.Fatal("the peak rate is unknown:", peak.problem)
	}
	rate := peak.median(throughput) / 2
	load.config.Duration = *soakFor
	r, err := runPipeline(t, nodes.start(t), load.config, fmt.Sprintf("-interval=%fs", steadyWriters/rate))
	if err != nil || !r.OK {
		t.Fatalf("got %+v, %v", r, err)
	}
	t.Log(load.describe(func(v value) float64 { return v.of(r) }))
	if throughput.of(r) < 0.8*rate || nodeMemory.of(r) > maxMemoryMiB {
		t.Errorf("want about %.0f appends/s, with at most %d MiB", rate, maxMemoryMiB)
	}
	r.Rates[ofThird(nodeDisk.name, 3)] -= r.Rates["appends"] / 3 * idBytes / 1e6 // The IDs outlast the test.
	// Constant growth from zero would give a factor of 1.5. Latency is the noisiest.
	for name, factor := range map[string]float64{nodeDisk.name: 1.2, nodeMemory.name: 1.2, loadP99.name: 1.4} {
		first, second, last := r.Rates[ofThird(name, 1)], r.Rates[ofThird(name, 2)], r.Rates[ofThird(name, 3)]
		t.Logf("%s in each third: %.0f, %.0f, %.0f", name, first, second, last)
		if last == 0 || last > factor*max(first, second) {
			t.Errorf("%s does not level off", name)
		}
	}
}

// runPipeline runs a steady load beside a consumer group and live readers. The load generator checks that they miss nothing.
func runPipeline(t *testing.T, s running, c bench.Config, flags ...string) (*bench.Result, error) {
	pipeline := []string{"-pipeline", sharedClients, "-workers=3", "-ids", "-read-every=0", fmt.Sprint("-retain-age=", pipelineAge)}
	return runSteady(t, s, c, append(pipeline, flags...)...)
}
