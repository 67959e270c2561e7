package bench

import (
	"bytes"
	"compress/flate"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstem/test/tiers"
)

// fakeServer is a minimal server of the protocol that makes errors on purpose.
type fakeServer struct {
	fault string // what the server does with every third append

	mu      sync.Mutex          // guards the fields below
	streams map[string][]string // messages by stream
	appends int
	changed chan struct{} // closed by the next append
}

func (s *fakeServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := r.URL.Path
	switch r.Method {
	case http.MethodPut:
		s.streams[name] = []string{}
		w.WriteHeader(http.StatusCreated)
	case http.MethodPost:
		s.append(w, r, name)
	case http.MethodDelete:
		delete(s.streams, name)
		w.WriteHeader(http.StatusNoContent)
	case http.MethodGet:
		s.get(w, r, name)
	}
}

func (s *fakeServer) append(w http.ResponseWriter, r *http.Request, name string) {
	body, _ := io.ReadAll(r.Body)
	text := strings.Trim(string(body), "[]")
	s.appends++
	messages := s.streams[name]
	switch faulty := s.appends%3 == 2; {
	case faulty && s.fault == "rejects":
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	case faulty && s.fault == "loses":
	case faulty && s.fault == "duplicates":
		messages = append(messages, text, text)
	case faulty && s.fault == "reorders" && len(messages) > 0:
		last := len(messages) - 1
		messages = append(messages[:last:last], text, messages[last])
	default:
		messages = append(messages, text)
	}
	s.streams[name] = messages
	close(s.changed)
	s.changed = make(chan struct{})
	w.WriteHeader(http.StatusNoContent)
}

// get returns up to two messages, or an event stream.
func (s *fakeServer) get(w http.ResponseWriter, r *http.Request, name string) {
	at, _ := strconv.Atoi(r.URL.Query().Get("offset"))
	at = max(at, 0)
	live := r.URL.Query().Get("live")
	if live == "sse" {
		s.events(w, r, name, at)
		return
	}
	for live == "long-poll" && at >= len(s.streams[name]) {
		changed := s.changed
		s.mu.Unlock()
		select {
		case <-changed:
		case <-r.Context().Done():
		}
		s.mu.Lock()
		if r.Context().Err() != nil {
			return
		}
	}
	messages := s.streams[name]
	end := min(at+2, len(messages))
	w.Header().Set("Stream-Next-Offset", strconv.Itoa(end))
	if end == len(messages) {
		w.Header().Set("Stream-Up-To-Date", "true")
	}
	fmt.Fprintf(w, "[%s]", strings.Join(messages[at:end], ","))
}

func (s *fakeServer) events(w http.ResponseWriter, r *http.Request, name string, at int) {
	w.Header().Set("Content-Type", "text/event-stream")
	for {
		for ; at < len(s.streams[name]); at++ {
			fmt.Fprintf(w, "event: data\ndata: [%s]\n\n", s.streams[name][at])
			fmt.Fprintf(w, "event: control\ndata: {\"streamNextOffset\": \"%d\"}\n\n", at+1)
		}
		_ = http.NewResponseController(w).Flush()
		changed := s.changed
		s.mu.Unlock()
		select {
		case <-changed:
		case <-r.Context().Done():
		case <-time.After(150 * time.Millisecond): // The reader must connect again.
			s.mu.Lock()
			return
		}
		s.mu.Lock()
		if r.Context().Err() != nil {
			return
		}
	}
}

// startServer starts a fakeServer and returns the configuration of a short run against it.
func startServer(t *testing.T, fault string) Config {
	t.Helper()
	s := &fakeServer{streams: map[string][]string{}, fault: fault, changed: make(chan struct{})}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	c := Config{Targets: []string{server.URL + "/s"}, Duration: 300 * time.Millisecond, Warmup: -1, Timeout: time.Minute,
		Progress: s.prolong}
	if fault != "" {
		c.Timeout = time.Second // Live readers wait this long for missing messages.
	}
	return c
}

// prolong is a Config.Progress. It keeps a measurement open until the writers have sent enough appends, which can take
// longer than Config.Duration on a busy machine.
func (s *fakeServer) prolong(step string, done float64) {
	if step != "measure" || done < 1 {
		return
	}
	count := func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.appends
	}
	for enough := count() + 40; count() < enough; {
		time.Sleep(time.Millisecond)
	}
}

func TestRunDetectsErrorsOfServer(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for scenario, set := range map[string]func(*Config){
		"append":              func(c *Config) { c.Connections, c.Streams = 3, 2 },
		"batch":               func(c *Config) { c.Connections, c.Streams, c.Batch = 2, 5, 3 },
		"fanout":              func(c *Config) { c.Readers, c.Rate = 3, 200 },
		"fanout by long-poll": func(c *Config) { c.Readers, c.Rate, c.Mode = 3, 200, ModeLongPoll },
		"mixed":               func(c *Config) { c.Readers, c.Streams, c.Connections, c.Rate = 6, 3, 2, 200 },
		"answers":             func(c *Config) { c.Readers, c.Streams, c.Connections = 3, 3, 2 },
		"mixed without limit": func(c *Config) { c.Readers, c.Streams, c.Connections, c.Rate = 6, 3, 2, RateUnlimited },
	} {
		for fault, errors := range map[string]func(*Result) uint64{
			"":           nil,
			"loses":      func(r *Result) uint64 { return r.Check.Lost },
			"duplicates": func(r *Result) uint64 { return r.Check.Duplicated },
			"reorders":   func(r *Result) uint64 { return r.Check.Reordered + r.Check.Duplicated },
			"rejects":    func(r *Result) uint64 { return uint64(len(r.Errors)) },
		} {
			t.Run(scenario+" "+fault, func(t *testing.T) {
				t.Parallel()
				c := startServer(t, fault)
				c.Scenario, _, _ = strings.Cut(scenario, " ")
				set(&c)
				r, err := Run(context.Background(), c)
				if err != nil {
					t.Fatal(err)
				}
				if r.OK != (fault == "") || r.Check.Expected == 0 {
					t.Fatalf("got OK %v, %+v, errors %v", r.OK, r.Check, r.Errors)
				}
				if errors != nil && errors(r) == 0 {
					t.Fatalf("the fault has the wrong kind: %+v, errors %v", r.Check, r.Errors)
				}
				for name, l := range r.Latencies {
					if l.Count == 0 || l.P50 <= 0 || l.Max < l.P50 {
						t.Errorf("got latency %+v for %s", l, name)
					}
				}
			})
		}
	}
}

func TestCatchupReadsCompleteStream(t *testing.T) {
	c := startServer(t, "")
	c.Scenario, c.Megabytes, c.Batch, c.Size, c.Connections = "catchup", 1, 50, 1000, 2
	c.Progress = nil // Nothing writes during the measurement.
	r, err := Run(context.Background(), c)
	if err != nil || !r.OK || r.Rates["MB/s"] <= 0 || r.Check.Expected != 1000 || r.Check.Read != 1000 {
		t.Fatalf("got %+v, %v", r, err)
	}
}

func TestFirstReadChecksAllStreams(t *testing.T) {
	for fault, ok := range map[string]bool{"": true, "loses": false} {
		c, loaded := startServer(t, fault), false
		c.Scenario, c.Streams, c.Connections, c.Megabytes, c.Size = "firstread", 5, 2, 1, 10_000
		c.Loaded = func() error { loaded = true; return nil }
		r, err := Run(t.Context(), c)
		if err != nil || !loaded || r.OK != ok || r.Check.Expected != 100 || r.Rates["MB/s"] <= 0 {
			t.Fatalf("fault %q: got %+v, %v", fault, r, err)
		}
	}
}

func TestDiscardHandlerSupportsWrites(t *testing.T) {
	server := httptest.NewServer(DiscardHandler())
	defer server.Close()
	for _, scenario := range []string{"append", "batch", "create"} {
		c := Config{Scenario: scenario, Targets: []string{server.URL}, Duration: 100 * time.Millisecond, Warmup: -1,
			Blind: true, Streams: 20}
		r, err := Run(context.Background(), c)
		if err != nil || !r.OK {
			t.Fatalf("%s: got %+v, %v", scenario, r, err)
		}
	}
}

func TestCompareAlternatesServers(t *testing.T) {
	a, b := startServer(t, ""), startServer(t, "loses")
	a.Scenario, b.Scenario, a.Label, b.Label = "append", "append", "a", "b"
	a.Duration, b.Duration = 50*time.Millisecond, 50*time.Millisecond
	a.Connections, b.Connections = 4, 4
	var order []string
	c, err := Compare(context.Background(), a, b, 3, func(r *Result) { order = append(order, r.Label) })
	if err != nil || c.OK || strings.Join(order, "") != "abbaab" {
		t.Fatalf("got %+v, order %q, %v", c, order, err)
	}
	want := c.Median[0].Rates["appends/s"] / c.Median[1].Rates["appends/s"]
	if got := c.Ratios["appends/s"]; got != want || got <= 0 {
		t.Fatalf("got ratio %v, want %v", got, want)
	}
	var text bytes.Buffer
	if err := c.Print(&text); err != nil || !strings.Contains(text.String(), "appends/s") {
		t.Fatalf("got %q, %v", text.String(), err)
	}
}

func TestValidateRejectsInvalidConfig(t *testing.T) {
	valid := Config{Scenario: "append", Targets: []string{"http://x/v1"}}
	if err := valid.Validate(); err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(*Config){
		"scenario": func(c *Config) { c.Scenario = "apend" },
		"target":   func(c *Config) { c.Targets = nil },
		"URL":      func(c *Config) { c.Targets = []string{"127.0.0.1:4437"} },
		"header":   func(c *Config) { c.Headers = []string{"X: a\r\nY: b"} },
		"mode":     func(c *Config) { c.Mode = "poll" },
		"number":   func(c *Config) { c.Streams = -1 },
		"rate":     func(c *Config) { c.Rate = -2 },
	} {
		c := valid
		change(&c)
		if c.Validate() == nil {
			t.Errorf("an invalid %s was accepted", name)
		}
	}
}

// Zeros would favour servers that compress what they store, and random bytes would put them at a
// disadvantage.
func TestMessagesCompressLikeText(t *testing.T) {
	for name, batch := range map[string]int{"one large message": 1, "100 messages": 100} {
		f := newFormat(true, 25_600/batch)
		var compressed bytes.Buffer
		w, err := flate.NewWriter(&compressed, flate.DefaultCompression)
		if err != nil {
			t.Fatal(err)
		}
		text := f.body(batch).fill(3, 1000, 1_700_000_000_000_000_000)
		if _, err := w.Write(text); err != nil {
			t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		if ratio := float64(compressed.Len()) / float64(len(text)); ratio < 0.3 || ratio > 0.6 {
			t.Errorf("%s: got a compression ratio of %.2f, want about 0.4 as for text", name, ratio)
		}
	}
	f := newFormat(true, 256)
	b := f.body(1)
	if first := string(b.fill(1, 1, 1)); first[f.textAt:] == string(b.fill(1, 2, 1))[f.textAt:] {
		t.Error("two messages have the same text")
	}
}
