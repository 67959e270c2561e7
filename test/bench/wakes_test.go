package bench

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
)

const (
	fewLinks  = "Mainstem with 1,000 linked streams"
	manyLinks = "Mainstem with a million linked streams"
)

const wakesText = `A webhook [subscription](../guides/subscriptions.md) with no backlog covers all streams on one node. Each message
goes to a random stream once the previous wake is acknowledged. Node CPU time covers the append, the wake and
the acknowledgement. A wake lists all linked streams up to 1,000, and only the pending ones beyond that.`

func wakesSection() section {
	return section{title: "Wakes", text: wakesText, columns: true, variants: true, rows: []row{{
		name: "one wake", once: true, ownBaseline: true, servers: []string{fewLinks, manyLinks},
		config: bench.Config{Connections: 250, Duration: 2 * measured}, values: []value{figure(serverCPU, "µs"), latency("wake", 50)},
		run: func(_ *testing.T, s running, c bench.Config) (*bench.Result, error) { return s.run(c) },
	}}}
}

// startLinked returns a function that starts a node for runWakes.
func startLinked(streams int) startFunc {
	return func(t *testing.T) running {
		s := startOne(t, "", "--config", writeFile(t, t.TempDir(), "webhooks.toml", "[webhooks]\nallow_insecure = true\n"))
		s.run = func(c bench.Config) (*bench.Result, error) {
			if c.Streams = streams; testing.Short() {
				c.Streams = min(streams, 2000)
			}
			return runWakes(t, s, c)
		}
		return s
	}
}

func orderStream(n int) string { return fmt.Sprint("orders/", n) }

// runWakes fails unless each append causes a wake in which only its stream is pending.
func runWakes(t *testing.T, s running, c bench.Config) (*bench.Result, error) {
	wakes, err := subscribe(t, s)
	if err != nil {
		return nil, err
	}
	if err := createStreams(t, s, c, func(n int) (name, body string) { return orderStream(n), "" }); err != nil {
		return nil, err
	}
	awaitRest(t, s)
	conn, err := dial(t, s.addr())
	if err != nil {
		return nil, err
	}
	random, cpu := rand.New(rand.NewPCG(1, 2)), cpuTimeOf(s.pids)
	var took []float64
	for end := time.Now().Add(c.Duration); time.Now().Before(end); {
		name, began := orderStream(random.IntN(c.Streams)), time.Now()
		if _, _, err := conn.send(http.MethodPost, base+"/"+name, "", message(0, len(took))); err != nil {
			return nil, err
		}
		select {
		case pending := <-wakes:
			if len(pending) != 1 || pending[0] != name {
				return nil, fmt.Errorf("after an append to %s, a wake has the pending streams %v", name, pending)
			}
		case <-time.After(time.Minute):
			return nil, fmt.Errorf("an append to %s has caused no wake", name)
		}
		took = append(took, time.Since(began).Seconds()*1000)
	}
	cpu = cpuTimeOf(s.pids) - cpu
	return &bench.Result{
		OK: true, Rates: map[string]float64{serverCPU: float64(cpu.Microseconds()) / float64(len(took))},
		Latencies: map[string]bench.Latency{"wake": latencyOf(took)},
	}, nil
}

// subscribe creates a subscription for all order streams. The channel receives the pending streams of each wake.
func subscribe(t *testing.T, s running) (<-chan []string, error) {
	wakes := make(chan []string)
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var wake struct {
			Streams []struct {
				Path       string
				HasPending bool `json:"has_pending"`
			}
		}
		if err := json.NewDecoder(r.Body).Decode(&wake); err != nil {
			t.Error(err)
		}
		var pending []string
		for _, stream := range wake.Streams {
			if stream.HasPending {
				pending = append(pending, stream.Path)
			}
		}
		select {
		case wakes <- pending:
			io.WriteString(w, `{"done":true}`)
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(receiver.Close)
	conn, err := dial(t, s.addr())
	if err == nil {
		_, _, err = conn.send(http.MethodPut, base+"/__ds/subscriptions/bench", "",
			fmt.Sprintf(`{"type":"webhook","pattern":"orders/*","webhook":{"url":%q}}`, receiver.URL))
	}
	return wakes, err
}

// awaitRest waits until the compactions after a load have ended.
func awaitRest(t *testing.T, s running) {
	const interval = 500 * time.Millisecond
	harness.Eventually(t, 2*time.Minute, "an idle server", func() error {
		before := cpuTimeOf(s.pids)
		if time.Sleep(interval); cpuTimeOf(s.pids)-before > time.Duration(len(s.pids))*interval/20 {
			return errors.New("it still works")
		}
		return nil
	})
}
