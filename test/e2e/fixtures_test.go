package e2e

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"mainstem/test/harness"
)

const (
	shortTTL        = 3 * time.Second
	expiryDelayMax  = 2 * time.Second // maximum time after which an expired stream is deleted
	fixtureInterval = 100 * time.Millisecond
)

// fixtures creates sets of streams while nodes fail, to check more than the content: closed
// streams, producers, forks, lifetimes and deletions. It checks only the sets for which all
// requests were acknowledged.
type fixtures struct {
	t          *testing.T
	clients    []*harness.Client
	stop       chan struct{}
	wait       sync.WaitGroup
	complete   []fixture     // used by run until it returns
	incomplete int           // number of sets with a failed request
	err        error         // unexpected response to a valid request
	completed  chan struct{} // closed after the first complete set, or after an error
}

// fixture is a set of streams.
type fixture struct {
	id      int
	expires time.Time // when the stream "expires" ends
	short   time.Time // when the stream "short" ends
}

func (f fixture) name(kind string) string { return fmt.Sprintf("fixture/%s-%d", kind, f.id) }

func startFixtures(t *testing.T, urls []string) *fixtures {
	f := &fixtures{t: t, stop: make(chan struct{}), completed: make(chan struct{})}
	for _, u := range urls {
		f.clients = append(f.clients, harness.NewClient(u))
	}
	f.wait.Go(f.run)
	return f
}

func (f *fixtures) run() {
	signal := sync.OnceFunc(func() { close(f.completed) })
	defer signal()
	for id := 0; f.err == nil; id++ {
		select {
		case <-f.stop:
			return
		case <-f.t.Context().Done():
			return
		case <-time.After(fixtureInterval):
		}
		m := fixtureBuilder{f: f, set: fixture{id: id}}
		if m.build() {
			f.complete = append(f.complete, m.set)
			signal()
		} else {
			f.incomplete++
		}
	}
}

// waitForSet waits until there is a complete set.
func (f *fixtures) waitForSet() {
	f.t.Helper()
	select {
	case <-f.completed:
	case <-time.After(harness.Limit(ackTimeout)):
		f.t.Fatal("there is no complete set to check")
	}
}

// finish stops creating sets.
func (f *fixtures) finish() {
	f.t.Helper()
	close(f.stop)
	f.wait.Wait()
	if f.err != nil {
		f.t.Fatalf("unexpected response: %v", f.err)
	}
}

// fixtureBuilder creates a set. After a failed request it sends no more requests.
type fixtureBuilder struct {
	f        *fixtures
	set      fixture
	requests int
	failed   bool
	next     string // Stream-Next-Offset in the last response
}

// step sends a request and checks the status. A connection error or a 5xx status is a result of the
// test's faults: the set is then incomplete.
func (m *fixtureBuilder) step(want int, method, kind, body string, headers ...string) {
	if m.failed || m.f.err != nil {
		return
	}
	m.requests++
	c := m.f.clients[(m.set.id+m.requests)%len(m.f.clients)]
	name, h := m.set.name(kind), harness.Headers(headers...)
	var a harness.Answer
	var err error
	switch method {
	case http.MethodPut:
		a, err = c.Create(name, h, body)
	case http.MethodPost:
		a, err = c.Append(name, h, body)
	case http.MethodDelete:
		a, err = c.Delete(name)
	}
	switch {
	case err != nil || a.Status >= 500:
		m.failed = true
	case a.Status != want:
		m.f.err = fmt.Errorf("%s %s %v: want %d, got %s", method, name, headers, want, a)
	}
	m.next = a.Next()
}

const text = "text/plain"

// build creates the set and reports whether all requests were acknowledged.
func (m *fixtureBuilder) build() bool {
	put, post, del := http.MethodPut, http.MethodPost, http.MethodDelete

	m.step(201, put, "closed", "abc", "Content-Type", text)
	m.step(200, post, "closed", "end", "Content-Type", text, "Stream-Closed", "true",
		"Producer-Id", "closer", "Producer-Epoch", "0", "Producer-Seq", "0")

	m.step(201, put, "producer", "", "Content-Type", text)
	for seq, body := range []string{"x", "y", "z"} {
		m.step(200, post, "producer", body, "Content-Type", text, "Stream-Seq", fmt.Sprintf("k%d", seq),
			"Producer-Id", "p", "Producer-Epoch", "3", "Producer-Seq", fmt.Sprint(seq))
	}

	m.step(201, put, "source", "01234", "Content-Type", text)
	middle := m.next
	m.step(204, post, "source", "56789", "Content-Type", text)
	m.step(201, put, "fork", "", "Stream-Forked-From", harness.StreamPath(m.set.name("source")),
		"Stream-Fork-Offset", middle)
	m.step(204, post, "fork", "F", "Content-Type", text)
	m.step(201, put, "forkling", "", "Stream-Forked-From", harness.StreamPath(m.set.name("fork")))
	m.step(204, del, "source", "")

	m.step(201, put, "ttl", "t", "Content-Type", text, "Stream-TTL", "3600")
	m.set.expires = time.Now().Add(time.Hour).Truncate(time.Second)
	m.step(201, put, "expires", "e", "Content-Type", text, "Stream-Expires-At", m.set.expires.UTC().Format(time.RFC3339))
	m.step(201, put, "short", "s", "Content-Type", text, "Stream-TTL", fmt.Sprint(int(shortTTL.Seconds())))
	m.set.short = time.Now().Add(shortTTL)

	m.step(201, put, "deleted", "d", "Content-Type", text)
	m.step(204, del, "deleted", "")
	return !m.failed && m.f.err == nil
}
