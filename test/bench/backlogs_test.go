package bench

import (
	"fmt"
	"testing"

	"mainstem/cmd/mainstem/bench"
)

const backlogsText = `A new consumer in Go catches up on many short streams, on three nodes without added delays. The clients are those of
the [pipeline](#pipeline), and the streams have UUIDs as names. The time runs from the creation of the consumer to the last call of its handler.
The CPU time is for one message.

- **One-message streams** have 1 KiB each, and are still in memory. Three workers share them. The ratio compares throughput.
- **The replay** has one worker, and five messages of 300 bytes in each stream. They were appended at different times, and their 150 MB exceed
  Mainstem's block cache. **Its ratio compares CPU time,** so lower is better.`

func backlogsSection() section {
	replay := backlogRow("replay of 100,000 short streams", bench.Config{Streams: 100_000, Batch: 5, Size: 300}, 1)
	replay.compared, replay.once = 1, true // Appending its messages takes minutes.
	return section{title: "Backlogs of short streams", text: backlogsText, columns: true, rows: []row{
		backlogRow("10,000 one-message streams", bench.Config{Streams: 10_000, Batch: 1, Size: 1 << 10}, 3), replay,
	}}
}

// backlogRow appends c.Batch messages to each stream, with the streams taking turns, and then consumes them.
func backlogRow(name string, c bench.Config, workers int) row {
	run := func(t *testing.T, s running, c bench.Config) (*bench.Result, error) {
		s.loadFlags = append(s.loadFlags, sharedClients, "-uuids", fmt.Sprint("-streams=", c.Streams), fmt.Sprint("-workers=", workers))
		r, err := runLoad(t, s, fmt.Sprint("-connections=", min(steadyWriters, c.Streams)), fmt.Sprint("-size=", c.Size),
			fmt.Sprint("-messages=", c.Batch), "-read-every=0")
		if err != nil || !r.OK {
			return r, err
		}
		awaitRest(t, s)
		profileLeader(t, s)
		return runLoad(t, s, fmt.Sprint("-backlog=", c.Streams*c.Batch))
	}
	return row{name: name, config: c, servers: []string{nodesWithKey, natsUndelayed}, run: run,
		values: []value{pipelineRate, figure(serverCPU, "µs")}}
}
