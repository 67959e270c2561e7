package httpapi_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/httpapi"
	"mainstem/internal/namewatch"
	"mainstem/storage"
	"mainstem/stream"
)

// testMachine is a state machine with a database in memory. It applies commands without Raft.
type testMachine struct {
	*fsm.Machine
	mu    sync.Mutex // guards index, and orders the commands
	index uint64
	level byte // feature level of the log entries
}

func newMachine(tb testing.TB) *testMachine {
	tb.Helper()
	engine, err := storage.Open(storage.Config{Dir: "copy", FS: vfs.NewMem(), CacheBytes: 1 << 20, MemTableBytes: 4 << 20})
	if err != nil {
		tb.Fatal(err)
	}
	m, err := fsm.New(engine, fsm.Config{})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := engine.Close(); err != nil {
			tb.Error(err)
		}
	})
	return &testMachine{Machine: m, level: stream.FeatureLevel}
}

func (m *testMachine) submit(c stream.Command, at time.Time) stream.Result {
	envelope := stream.AppendToEnvelope(stream.NewEnvelope(nil), c)
	if err := errors.Join(stream.SetTime(envelope, stream.TimeOf(at)),
		stream.SetFeatureLevel(envelope, m.level)); err != nil {
		panic(err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.index++
	results := m.ApplyBatch([]*raft.Log{{Index: m.index, Term: 1, Type: raft.LogCommand, Data: envelope}})
	return results[0].([]stream.Result)[0]
}

// testNode implements Consensus, Database and Cluster. Its database may be behind until WaitCurrent is
// called. Tests set its faults.
type testNode struct {
	tb  testing.TB
	log *testMachine
	now func() time.Time

	mu            sync.Mutex   // guards the fields below
	behind        *testMachine // database until WaitCurrent is called; nil if it is current
	waits         int          // calls of WaitCurrent
	reads         int          // calls of Read
	endReads      int          // calls of EachEnd
	beforeEachEnd func()
	beforeRead    map[stream.Name]func()
	submitted     []stream.Command
	rounds        []int // the number of commands in each call of SubmitAll
	waitErr       error // returned by WaitCurrent when its context ends; nil for immediate success
	submitErr     error
	contact       *time.Time // last contact with a leader; nil for now
	leaderSince   time.Time  // when the node found the leader; zero if it knows none

	asyncConns asyncConns // nil if net/http serves SSE connections
}

func newNode(tb testing.TB) *testNode {
	tb.Helper()
	return &testNode{tb: tb, log: newMachine(tb), now: time.Now}
}

// newLaggingNode returns a node whose database is behind.
func newLaggingNode(tb testing.TB) *testNode {
	n := newNode(tb)
	n.behind = newMachine(tb)
	return n
}

// apply commits commands. With everywhere, it also applies them to the database that is behind.
func (n *testNode) apply(everywhere bool, commands ...stream.Command) (next stream.Offset) {
	n.tb.Helper()
	for _, c := range commands {
		r := n.log.submit(c, n.now())
		if r.Rejection != nil {
			n.tb.Fatalf("%+v: %v", c, r.Rejection)
		}
		next = r.Outcome.Next
		if behind := n.database(); everywhere && behind != n.log {
			behind.submit(c, n.now())
		}
	}
	return next
}

// Submit returns an error for a command that the leader of a cluster would reject. A request must
// not cause such a command.
func (n *testNode) Submit(ctx context.Context, c stream.Command) (stream.Result, error) {
	n.mu.Lock()
	n.submitted = append(n.submitted, c)
	err := n.submitErr
	n.mu.Unlock()
	if err != nil {
		return stream.Result{}, err
	}
	c = asAtLevel(c, n.log.level)
	if err := n.log.CheckEnvelope(stream.AppendToEnvelope(stream.NewEnvelope(nil), c)); err != nil {
		n.tb.Logf("a request caused an invalid command: %v", err)
		return stream.Result{}, errors.New("invalid command") // without err, which the server could turn into a 400
	}
	return n.log.submit(c, n.now()), nil
}

func (n *testNode) SubmitTimed(ctx context.Context, c stream.Command, _ func(string, time.Duration)) (stream.Result, error) {
	return n.Submit(ctx, c)
}

func (n *testNode) SubmitAll(ctx context.Context, commands []stream.Command, done func(int, stream.Result, error)) {
	n.mu.Lock()
	n.rounds = append(n.rounds, len(commands))
	n.mu.Unlock()
	for i, c := range commands {
		result, err := n.Submit(ctx, c)
		done(i, result, err)
	}
}

func (n *testNode) ClusterID() string { return fmt.Sprintf("%p", n.log) }

func (n *testNode) IsCurrent() bool { return false }

func (n *testNode) WaitCurrent(ctx context.Context) error {
	n.mu.Lock()
	n.waits++
	err := n.waitErr
	if err == nil {
		n.behind = nil
	}
	n.mu.Unlock()
	if err != nil {
		<-ctx.Done()
		return errors.Join(err, context.Cause(ctx))
	}
	return nil
}

func (n *testNode) database() *testMachine {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.behind != nil {
		return n.behind
	}
	return n.log
}

func (n *testNode) WaitDecided(ctx context.Context) error { return n.database().WaitDecided(ctx) }

func (n *testNode) Info(name stream.Name) (stream.Info, bool, error) { return n.database().Info(name) }

func (n *testNode) Producer(name stream.Name, id string) (stream.ProducerState, bool, error) {
	return n.database().Producer(name, id)
}

func (n *testNode) RemembersIDs(name stream.Name, ids []stream.MessageID) (bool, error) {
	return n.database().RemembersIDs(name, ids)
}

func (n *testNode) FolderUsage(folder stream.Name) (stream.Usage, error) {
	return n.database().FolderUsage(folder)
}

func (n *testNode) EachBlock(after *stream.Digest, visit func(stream.Digest, stream.Block) bool) error {
	return n.database().EachBlock(after, visit)
}

func (n *testNode) RejectLate(c stream.Command, now func() stream.Time) (*stream.Rejection, bool, error) {
	return n.database().RejectLate(c, now)
}

func (n *testNode) KnownFolderUsage(folder stream.Name) (stream.Usage, bool) {
	return n.database().KnownFolderUsage(folder)
}

func (n *testNode) ReadWithin(name stream.Name, from stream.From, limit int, memory stream.Memory) (stream.Chunk, error) {
	n.beginRead(name)
	return n.database().ReadWithin(name, from, limit, memory)
}

func (n *testNode) ReadWithTimes(
	name stream.Name, from stream.From, limit int, memory stream.Memory, visit stream.TimeVisitor,
) (stream.Chunk, error) {
	n.beginRead(name)
	return n.database().ReadWithTimes(name, from, limit, memory, visit)
}

func (n *testNode) beginRead(name stream.Name) {
	n.mu.Lock()
	n.reads++
	before := n.beforeRead[name]
	n.mu.Unlock()
	if before != nil {
		before()
	}
}

func (n *testNode) EachAppendEnd(name stream.Name, chunk *stream.Chunk, visit func(stream.Offset)) error {
	n.mu.Lock()
	n.endReads++
	before := n.beforeEachEnd
	n.mu.Unlock()
	if before != nil {
		before()
	}
	return n.database().EachAppendEnd(name, chunk, visit)
}

func (n *testNode) Resolve(name stream.Name, p stream.Position) (stream.Offset, error) {
	return n.database().Resolve(name, p)
}

func (n *testNode) ReadPage(name stream.Name, page stream.Page, memory stream.Memory) (stream.Chunk, error) {
	return n.database().ReadPage(name, page, memory)
}

func (n *testNode) PageAppends(name stream.Name, page stream.Page) ([]stream.AppendInfo, error) {
	return n.database().PageAppends(name, page)
}

func (n *testNode) AppendStart(o stream.Offset) (uint64, error) { return n.database().AppendStart(o) }

func (n *testNode) EachProducer(incarnation uint64, visit func(string, stream.ProducerState) bool) error {
	return n.database().EachProducer(incarnation, visit)
}

func (n *testNode) ReadSpan(span stream.Span) ([]byte, error) { return n.database().ReadSpan(span) }

func (n *testNode) List(prefix string, after stream.Name, visit func(stream.Name, *stream.State) bool) error {
	return n.database().List(prefix, after, visit)
}

func (n *testNode) WatchFolder(prefix string, keyOf func(string) string) *namewatch.Watch {
	return n.database().WatchFolder(prefix, keyOf)
}

func (n *testNode) Follow(name stream.Name, changed func()) func() {
	return n.database().Follow(name, changed)
}

// Watch reads the database that is current at the time of each read.
func (n *testNode) Watch(name stream.Name) (func(stream.From, int) (stream.Chunk, <-chan struct{}, error), func()) {
	type readFunc func(stream.From, int) (stream.Chunk, <-chan struct{}, error)
	reads, stops := map[*testMachine]readFunc{}, []func(){}
	return func(from stream.From, limit int) (stream.Chunk, <-chan struct{}, error) {
			m := n.database()
			if reads[m] == nil {
				read, stop := m.Watch(name)
				reads[m], stops = read, append(stops, stop)
			}
			return reads[m](from, limit)
		}, func() {
			for _, stop := range stops {
				stop()
			}
		}
}

func (n *testNode) LeaderContact() (time.Time, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.contact == nil {
		return n.now(), true
	}
	return *n.contact, !n.contact.IsZero()
}

func (n *testNode) Leader() (id string, since time.Time, known bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return "leader", n.leaderSince, !n.leaderSince.IsZero()
}

func (n *testNode) LatestClock() time.Time { return n.now() }

func (n *testNode) LeaderProgress() uint64 { return 0 }

func (n *testNode) Supports(level byte) bool { return level <= n.log.level }

// loseLeader makes WaitCurrent and Submit fail. The last contact with a leader was some time ago.
func (n *testNode) loseLeader(absence time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	at := n.now().Add(-absence)
	n.waitErr, n.submitErr, n.contact = errors.New("no leader"), errors.New("no leader"), &at
}

// failWrites makes Submit fail until it is called with nil.
func (n *testNode) failWrites(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.submitErr = err
}

func (n *testNode) counts() (waits, touches, expires int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.submitted {
		switch c.(type) {
		case stream.Touch:
			touches++
		case stream.Expire:
			expires++
		}
	}
	return n.waits, touches, expires
}

// serve returns a server that uses the node.
func (n *testNode) serve(cfg httpapi.Config) *httpapi.Server {
	n.tb.Helper()
	if cfg.Now == nil {
		cfg.Now = n.now
	}
	if n.asyncConns != nil {
		cfg.AsyncConns = n.asyncConns
	}
	if cfg.Jitter == nil {
		cfg.Jitter = func(int) int { return 0 }
	}
	s, err := httpapi.New(cfg, n, n, n)
	if err != nil {
		n.tb.Fatal(err)
	}
	return s
}

// run does the background work of a server until stop is called.
func run(s *httpapi.Server) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = s.Run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// response records a response. Tests can read it while it is written.
type response struct {
	mu      sync.Mutex // guards the fields below
	header  http.Header
	status  int
	body    bytes.Buffer
	done    bool
	blocked bool            // Writes fail like after a deadline, and async connections accept nothing.
	client  context.Context // ends when the client disconnects
	conn    *fakeAsyncConn  // nil if net/http serves the connection
}

func newResponse() *response { return &response{header: http.Header{}} }

func (r *response) Header() http.Header { return r.header }

func (r *response) WriteHeader(status int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.status == 0 {
		r.status = status
	}
}

func (r *response) Write(b []byte) (int, error) {
	r.WriteHeader(http.StatusOK)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.blocked {
		return 0, errors.New("i/o timeout")
	}
	return r.body.Write(b)
}

func (r *response) Flush() {}

func (r *response) text() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.body.String()
}

func (r *response) ended() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.done
}

// request returns a request as net/http would pass it to the server. Headers are pairs of name and
// value.
func request(method, target, body string, headers ...string) *http.Request {
	var r *http.Request
	if body == "" {
		r = httptest.NewRequest(method, target, nil)
	} else {
		r = httptest.NewRequest(method, target, strings.NewReader(body))
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
	}
	return r
}

// do sends a request and returns the complete response.
func do(s http.Handler, method, target, body string, headers ...string) *response {
	return doRequest(s, request(method, target, body, headers...))
}

func doRequest(s http.Handler, r *http.Request) *response {
	a := newResponse()
	s.ServeHTTP(a, r)
	if a.conn != nil {
		<-a.conn.closed
	}
	a.done = true
	return a
}

// start sends a request in the background. cancel disconnects the client.
func start(s http.Handler, method, target string, headers ...string) (a *response, cancel func()) {
	ctx, cancel := context.WithCancel(context.Background())
	r := request(method, target, "", headers...).WithContext(ctx)
	a = newResponse()
	a.client = ctx
	go func() {
		s.ServeHTTP(a, r)
		if a.conn != nil {
			<-a.conn.closed
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		a.done = true
	}()
	return a, cancel
}

// want fails the test unless the response has this status and these headers. The value "" means
// that the header is missing.
func (r *response) want(t testing.TB, status int, headers ...string) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.status != status {
		t.Fatalf("got status %d, want %d: %s", r.status, status, r.body.String())
	}
	for i := 0; i < len(headers); i += 2 {
		if got := r.header.Get(headers[i]); got != headers[i+1] {
			t.Fatalf("got %s %q, want %q", headers[i], got, headers[i+1])
		}
	}
}

// A few commands.

func create(name stream.Name, t stream.ContentType, data string) stream.Create {
	body, err := stream.Frame(t, []byte(data))
	if err != nil {
		panic(err)
	}
	return stream.Create{Name: name, ContentType: t, Body: body}
}

func appendTo(name stream.Name, t stream.ContentType, data string) stream.Append {
	body, err := stream.Frame(t, []byte(data))
	if err != nil {
		panic(err)
	}
	return stream.Append{Name: name, ContentType: t, Body: body}
}

func withTTL(c stream.Create, seconds int) stream.Create {
	text := fmt.Sprint(seconds)
	lifetime, err := stream.ParseLifetime(&text, nil)
	if err != nil {
		panic(err)
	}
	c.Lifetime = lifetime
	return c
}

const text stream.ContentType = "text/plain"

// largeBody is a body of left bytes. read is the number of bytes that were read.
type largeBody struct {
	left, read int64
}

func (e *largeBody) Read(b []byte) (int, error) {
	if e.left == 0 {
		return 0, io.EOF
	}
	n := min(int64(len(b)), e.left)
	e.left -= n
	e.read += n
	return int(n), nil
}
