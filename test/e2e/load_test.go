package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/writers"
)

const (
	loadWriters   = 64
	loadStreams   = 16
	loadJSONEvery = 4 // every fourth stream is JSON
	ackTimeout    = 40 * time.Second
	messageFormat = "w%02d-%06d\n"
)

// load is 64 idempotent producers, four for each stream. Each sends one append after the other
// until finish.
type load struct {
	*writers.Progress
	streams []*loadStream
	writers []*writer
	stop    chan struct{}
	wait    sync.WaitGroup
}

type loadStream struct {
	name    string
	json    bool
	writers []*writer
}

type writer struct {
	number   int
	producer harness.Producer
	acks     []harness.Ack
	err      error
}

// startLoad creates the streams and starts the writers. Each writer prefers another node and
// changes it after a failed request.
func startLoad(t *testing.T, urls []string) *load {
	t.Helper()
	var clients []*harness.Client
	for _, u := range urls {
		clients = append(clients, harness.NewClient(u))
	}
	l := &load{Progress: writers.NewProgress(t, loadWriters), stop: make(chan struct{})}
	for i := range loadStreams {
		s := &loadStream{name: fmt.Sprintf("load/%02d", i), json: i%loadJSONEvery == loadJSONEvery-1}
		a, err := clients[i%len(clients)].Create(s.name, harness.Headers("Content-Type", s.contentType()), "")
		if err != nil || a.Status != 201 {
			t.Fatalf("create %s: %s, %v", s.name, a, err)
		}
		l.streams = append(l.streams, s)
	}
	for i := range loadWriters {
		s := l.streams[i%len(l.streams)]
		own := append(append([]*harness.Client{}, clients[i%len(clients):]...), clients[:i%len(clients)]...)
		w := &writer{number: i, producer: harness.Producer{
			ID: fmt.Sprintf("writer-%02d", i), Stream: s.name, ContentType: s.contentType(), Clients: own,
		}}
		s.writers = append(s.writers, w)
		l.writers = append(l.writers, w)
	}
	for i, w := range l.writers {
		l.wait.Go(func() { l.write(w, l.streams[i%len(l.streams)]) })
	}
	return l
}

func (s *loadStream) contentType() string {
	if s.json {
		return "application/json"
	}
	return "text/plain"
}

// body returns the body of an append. A JSON body has two messages, which must stay together.
func (s *loadStream) body(w, seq int) string {
	if s.json {
		return fmt.Sprintf(`[{"w":%d,"s":%d,"half":0},{"w":%d,"s":%d,"half":1}]`, w, seq, w, seq)
	}
	return fmt.Sprintf(messageFormat, w, seq)
}

func (l *load) write(w *writer, s *loadStream) {
	for {
		select {
		case <-l.stop:
			return
		case <-l.T.Context().Done():
			return
		default:
		}
		ctx, cancel := context.WithTimeoutCause(l.T.Context(), harness.Limit(ackTimeout),
			errors.New("the append was not acknowledged in time"))
		ack, err := w.producer.Append(ctx, s.body(w.number, w.producer.Seq))
		cancel()
		if err != nil {
			w.err = err
			l.Failed.CompareAndSwap(nil, &err)
			return
		}
		w.acks = append(w.acks, ack)
		l.Acknowledged()
	}
}

// finish stops each writer after its next acknowledgement. It fails the test if a writer got an
// unexpected response.
func (l *load) finish() {
	l.T.Helper()
	close(l.stop)
	l.wait.Wait()
	for _, w := range l.writers {
		if w.err != nil {
			l.T.Errorf("writer %d: %v", w.number, w.err)
		}
		if len(w.acks) == 0 && w.err == nil {
			l.T.Errorf("writer %d got no acknowledgement", w.number)
		}
	}
	if l.T.Failed() {
		l.T.FailNow()
	}
}

// logSummary logs the numbers of appends, retries and kills.
func (l *load) logSummary(kills int) {
	tries, retries, duplicates := 0, 0, 0
	for _, w := range l.writers {
		tries += w.producer.Tries
		retries += w.producer.Retries
		for _, a := range w.acks {
			if a.Duplicate {
				duplicates++
			}
		}
	}
	l.T.Logf("%d writers, %d streams, %d appends acknowledged (%d after a lost response), %d requests, %d retries, %d "+
		"kills, longest time without an acknowledgement %v",
		len(l.writers), len(l.streams), l.Acked.Load(), duplicates, tries, retries, kills, l.Gap.Longest())
}

// message is a message of the load.
type message struct {
	Writer int `json:"w"`
	Seq    int `json:"s"`
	Half   int `json:"half"`
}

func (s *loadStream) parse(c harness.Content) ([]message, error) {
	var out []message
	if s.json {
		err := json.Unmarshal(c.JSON(), &out)
		return out, err
	}
	for line := range strings.Lines(string(c.Bytes())) {
		var m message
		if _, err := fmt.Sscanf(line, messageFormat, &m.Writer, &m.Seq); err != nil ||
			line != fmt.Sprintf(messageFormat, m.Writer, m.Seq) {
			return nil, fmt.Errorf("unknown line %q", line)
		}
		out = append(out, m)
	}
	return out, nil
}
