package bench

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"

	"golang.org/x/sync/errgroup"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
)

const consumersText = `One Node.js process consumes a backlog, in which each message was appended on its own. Its handler only checks that each message
arrives once and in order. The time runs from the creation of the consumer until the server has confirmed the last acknowledgement.
The CPU times are for one message.

- **Mainstem:** [´consume´](guides/subscriptions.md) of the JavaScript package, with its defaults.
- **NATS:** a durable pull consumer of the official package ´@nats-io/jetstream´, which asks for 1,000 messages at a time and acknowledges
  each one. It reads one stream of JetStream, which has a subject for each stream of Mainstem.

**They are not equally durable.** Mainstem syncs the messages and the acknowledgements to disk before it confirms them. This version
of NATS has no such setting. The package of Mainstem acknowledges many messages with one request.`

func consumersSection() section {
	backlog := func(name string, streams, writers, messages int) row {
		return row{
			name: name, servers: []string{oneNode, nats}, ownBaseline: true, run: runConsumer,
			config: bench.Config{Streams: streams, Connections: writers, Batch: messages},
			values: []value{{"rate", "messages/s", rate("messages/s").of}, figure(serverCPU, "µs"), figure(applicationCPU, "µs")},
		}
	}
	return section{title: "Consumers", text: consumersText, columns: true, rows: []row{
		backlog("backlog of 300,000 messages in one stream", 1, 200, 1500),
		backlog("backlog of 10 messages in each of 10,000 streams", 10_000, 10_000, 10),
	}}
}

// publishFunc appends a message to a stream, and waits for the confirmation.
type publishFunc func(stream int, message string) error

// runConsumer stores c.Batch messages for each of c.Connections writers, and then consumes them.
func runConsumer(t *testing.T, s running, c bench.Config) (*bench.Result, error) {
	if testing.Short() {
		c.Connections, c.Batch = 100, 10
	}
	if s.publisher == nil {
		if err := prepareBacklog(t, &s, c.Streams); err != nil {
			return nil, err
		}
	}
	if err := writeBacklog(s, c); err != nil {
		return nil, err
	}
	awaitRest(t, s)
	sdk := filepath.Join(harness.Root(t), "sdk", "js")
	messages, node := c.Connections*c.Batch, output(t, filepath.Join(sdk, "setup.sh"), "node")
	cpu := cpuTimeOf(s.pids)
	printed := output(t, node, filepath.Join(sdk, "test", "consumer.bench.ts"), s.url(), fmt.Sprint(messages))
	cpu = cpuTimeOf(s.pids) - cpu
	var used struct{ Seconds, CPUMicroseconds float64 }
	if err := json.Unmarshal([]byte(printed), &used); err != nil {
		return nil, fmt.Errorf("the consumer has printed %q: %w", printed, err)
	}
	return &bench.Result{OK: true, Rates: map[string]float64{
		"messages/s":   float64(messages) / used.Seconds,
		serverCPU:      float64(cpu.Microseconds()) / float64(messages),
		applicationCPU: used.CPUMicroseconds / float64(messages),
	}}, nil
}

const backlogConnections = 100

// prepareBacklog creates the streams of Mainstem, and sets its publisher.
func prepareBacklog(t *testing.T, s *running, streams int) error {
	s.publisher = func() (publishFunc, error) {
		conn, err := dial(t, s.addr())
		return func(stream int, message string) error {
			_, _, err := conn.send(http.MethodPost, base+"/"+orderStream(stream), "", message)
			return err
		}, err
	}
	return createStreams(t, *s, bench.Config{Streams: streams, Connections: backlogConnections},
		func(n int) (name, body string) { return orderStream(n), "" })
}

// writeBacklog lets the writers take turns, so the messages of a stream do not follow each other in the server.
func writeBacklog(s running, c bench.Config) error {
	var connections errgroup.Group
	for first := range backlogConnections {
		connections.Go(func() error {
			publish, err := s.publisher()
			for number := range c.Batch {
				for writer := first; writer < c.Connections && err == nil; writer += backlogConnections {
					err = publish(writer%c.Streams, message(writer, number))
				}
			}
			return err
		})
	}
	return connections.Wait()
}
