package bench

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
)

const consumersText = `One Node.js process consumes from a follower of [three nodes with delays](#three-nodes), over a link that also has a 1 ms round trip.
Its handler only checks that each message arrives once and in order. Both systems sync each write to disk.

- **Mainstem:** [´consume´](guides/subscriptions.md) of the JavaScript package, with its defaults and an API key.
- **NATS:** a durable, replicated pull consumer of the official package ´@nats-io/jetstream´, without credentials. It asks for 1,000
  messages at a time and acknowledges each one. It reads one JetStream stream, which has a subject for each stream of Mainstem.
  NATS places the consumer's leader on a random node, so the number of network hops can differ between rounds.

Each message of a backlog was appended on its own. The time runs from the creation of the consumer until the server has confirmed the
last acknowledgement, and the CPU times are for one message. Under light load, p50 is the time from the start of an append to its handler.`

func consumersSection() section {
	both := []string{delayedWithKey, natsDurable}
	backlog := func(name string, streams, perWriter int) row {
		return row{
			name: name, servers: both, run: runBacklog, config: bench.Config{Streams: streams, Batch: perWriter},
			values: []value{rate("messages/s"), figure(serverCPU, "µs"), figure(applicationCPU, "µs")},
		}
	}
	return section{title: "Consumers", text: consumersText, rows: []row{
		backlog("backlog of 100,000 messages in one stream", 1, 100_000/backlogConnections),
		backlog("backlog of 10 messages in each of 10,000 streams", 10_000, 10),
		backlog("backlog of one message in each of 10,000 streams", 10_000, 1),
		{name: "light load of 3 messages/s", servers: both, ownBaseline: true, run: runLightLoad, values: []value{loadP50}},
	}}
}

const backlogConnections = 250

// runBacklog stores c.Batch messages for each writer without the delays, and then consumes them. The writers take
// turns, so the messages of a stream do not follow each other in the server.
func runBacklog(t *testing.T, s running, c bench.Config) (*bench.Result, error) {
	if testing.Short() {
		c.Batch = min(c.Batch, 4)
	}
	r, err := runLoad(t, s, fmt.Sprint("-connections=", backlogConnections), fmt.Sprint("-streams=", c.Streams),
		fmt.Sprint("-messages=", c.Batch), "-read-every=0")
	if err != nil || !r.OK {
		return r, err
	}
	awaitRest(t, s)
	profileLeader(t, s)
	return consume(t, s, int(r.Rates["appends"]))
}

// runLightLoad appends while the consumer runs.
func runLightLoad(t *testing.T, s running, _ bench.Config) (*bench.Result, error) {
	const streams, messages = 8, 3
	writer := loadCommand(t, s, fmt.Sprint("-streams=", streams), fmt.Sprint("-messages=", messages), "-interval=333ms", "-read-every=0")
	if err := writer.Start(); err != nil {
		return nil, err
	}
	t.Cleanup(func() { writer.Wait() }) // If it fails, the consumer misses a message.
	r, err := consume(t, s, streams*messages)
	if err == nil && loadP50.of(r) == 0 {
		err = errors.New("the consumer started after the last append")
	}
	return r, err
}

// consume turns the delays on, and runs a consumer until it has handled a number of messages.
func consume(t *testing.T, s running, messages int) (*bench.Result, error) {
	s.delays.set(zoneRoundTrip, volumeFsync)
	sdk := filepath.Join(harness.Root(t), "sdk", "js")
	node := output(t, filepath.Join(sdk, "setup.sh"), "node")
	scheme, addr, _ := strings.Cut(s.url(), "://")
	url := scheme + "://" + delayLink(t, addr, &s.delays.oneWay)
	cpu := cpuTimeOf(s.pids)
	printed := output(t, node, filepath.Join(sdk, "test", "consumer.bench.ts"), url, fmt.Sprint(messages), s.token,
		filepath.Join(cmp.Or(s.sdk, sdk), "src", "index.ts"))
	cpu = cpuTimeOf(s.pids) - cpu
	var used struct{ Seconds, CPUMicroseconds, P50Ms float64 }
	if err := json.Unmarshal([]byte(printed), &used); err != nil {
		return nil, fmt.Errorf("the consumer has printed %q: %w", printed, err)
	}
	return &bench.Result{OK: true, Rates: map[string]float64{
		"messages/s":   float64(messages) / used.Seconds,
		loadP50.name:   used.P50Ms,
		serverCPU:      float64(cpu.Microseconds()) / float64(messages),
		applicationCPU: used.CPUMicroseconds / float64(messages),
	}}, nil
}
