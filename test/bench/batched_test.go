package bench

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/cmd/mainstem/bench"
)

const (
	partsPerRequest = 16
	messageBytes    = 256
)

// words is the text from which each message takes a part.
var words = sync.OnceValue(func() string {
	var text strings.Builder
	for word := newVocabulary(rand.New(rand.NewPCG(1, 2))); text.Len() < 1<<20; {
		text.WriteString(word() + " ")
	}
	return text.String()
})

// messageText returns the words of a message. messageForm adds 32 bytes.
func messageText(writer, number int) string {
	const length = messageBytes - 32
	from := (writer*7919 + number*(length+17)) % (len(words()) - length)
	return words()[from : from+length]
}

// messageForm has the writer, the number of the message, and its text.
const messageForm = `{"w":%5d,"n":%9d,"x":"%s"}`

func message(writer, number int) string {
	return fmt.Sprintf(messageForm, writer, number, messageText(writer, number))
}

// batchWriter appends to partsPerRequest streams with each request to /v1/appends.
type batchWriter struct {
	*connection
	headers string // lines for each request
	first   int    // number of its first stream
	tickets []string
	sent    int       // messages of each stream
	took    []float64 // milliseconds of the measured requests
}

// runBatched is the scenario append through POST /v1/appends. A run must end before its tickets expire.
func runBatched(t *testing.T, addr string, c bench.Config) (*bench.Result, error) {
	batchWriters := make([]*batchWriter, c.Streams/partsPerRequest)
	for i := range batchWriters {
		conn, err := dial(t, addr)
		if err != nil {
			return nil, err
		}
		batchWriters[i] = &batchWriter{connection: conn, headers: strings.Join(c.Headers, "\r\n") + "\r\n", first: i * partsPerRequest}
		if err := batchWriters[i].open(); err != nil {
			return nil, err
		}
	}
	start := time.Now().Add(warmupOf(c))
	end := start.Add(c.Duration)
	var writing errgroup.Group
	for _, w := range batchWriters {
		writing.Go(func() error { return w.write(start, end) })
	}
	time.Sleep(time.Until(start))
	cpu := cpuTimeOf(c.Pids)
	time.Sleep(time.Until(end))
	cpu = cpuTimeOf(c.Pids) - cpu
	if err := writing.Wait(); err != nil {
		return nil, err
	}
	var took []float64
	for _, w := range batchWriters {
		if err := w.verify(); err != nil {
			return nil, err
		}
		took = append(took, w.took...)
	}
	if len(took) == 0 {
		return nil, fmt.Errorf("no request has ended within %v", c.Duration)
	}
	return &bench.Result{
		OK: true, Rates: map[string]float64{"appends/s": float64(len(took)*partsPerRequest) / c.Duration.Seconds()},
		Latencies: map[string]bench.Latency{"append": latencyOf(took)},
		Server:    &bench.Usage{CPUCores: cpu.Seconds() / c.Duration.Seconds()},
	}, nil
}

func warmupOf(c bench.Config) time.Duration {
	if c.Warmup == 0 {
		return bench.Defaults(c.Scenario).Warmup
	}
	return max(c.Warmup, 0)
}

func (w *batchWriter) stream(part int) string { return fmt.Sprint(userFolder, "/", w.first+part) }

// open creates the streams, and gets their tickets with the first messages.
func (w *batchWriter) open() error {
	const producer = "Producer-Id: bench\r\nProducer-Epoch: 0\r\nProducer-Seq: 0\r\nStream-Ticket: new\r\n"
	for part := range partsPerRequest {
		path := base + "/" + w.stream(part)
		if _, _, err := w.send(http.MethodPut, path, w.headers, ""); err != nil {
			return err
		}
		headers, _, err := w.send(http.MethodPost, path, w.headers+producer, message(w.first+part, 0))
		if err != nil {
			return err
		}
		w.tickets = append(w.tickets, headers.Get("Stream-Ticket"))
	}
	w.sent = 1
	return nil
}

// write sends requests until end, and records those that end after start.
func (w *batchWriter) write(start, end time.Time) error {
	partForm := `{"stream":"%s","ticket":"%s","producer_id":"bench","producer_epoch":0,"producer_seq":%d,"body":"` +
		strings.ReplaceAll(messageForm, `"`, `\"`) + `"},`
	var body []byte
	for began := time.Now(); began.Before(end); began = time.Now() {
		body = append(body[:0], '[')
		for part, ticket := range w.tickets {
			writer := w.first + part
			body = fmt.Appendf(body, partForm, w.stream(part), ticket, w.sent, writer, w.sent, messageText(writer, w.sent))
		}
		body[len(body)-1] = ']'
		_, results, err := w.send(http.MethodPost, "/v1/appends", w.headers, string(body))
		if err != nil {
			return err
		}
		if bytes.Count(results, []byte(`"status":200`)) != len(w.tickets) {
			return fmt.Errorf("an append has failed: %s", results)
		}
		w.sent++
		if now := time.Now(); now.After(start) && now.Before(end) {
			w.took = append(w.took, now.Sub(began).Seconds()*1000)
		}
	}
	return nil
}

// verify returns an error unless each stream has each of its messages once and in order.
func (w *batchWriter) verify() error {
	for part := range partsPerRequest {
		read := 0
		for offset, upToDate := "-1", false; !upToDate; {
			headers, body, err := w.send(http.MethodGet, base+"/"+w.stream(part)+"?offset="+offset, w.headers, "")
			var messages []struct{ W, N int }
			if err == nil {
				err = json.Unmarshal(body, &messages)
			}
			if err != nil {
				return err
			}
			for _, m := range messages {
				if m.W != w.first+part || m.N != read {
					return fmt.Errorf("%s has %+v at position %d", w.stream(part), m, read)
				}
				read++
			}
			offset, upToDate = headers.Get("Stream-Next-Offset"), headers.Get("Stream-Up-To-Date") != ""
		}
		if read != w.sent {
			return fmt.Errorf("%s has %d of %d messages", w.stream(part), read, w.sent)
		}
	}
	return nil
}

func TestAMessageHasItsSize(t *testing.T) {
	for _, n := range []int{0, 9999} {
		if m := message(n, 1000*n); len(m) != messageBytes || !json.Valid([]byte(m)) {
			t.Errorf("got %d bytes, want %d bytes of JSON: %s", len(m), messageBytes, m)
		}
	}
}
