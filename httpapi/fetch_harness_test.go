package httpapi_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"mainstem/httpapi"
	"mainstem/stream"
	"mainstem/stream/subs"
)

func (n *testNode) Worker(number uint64, name string) (*subs.Worker, error) {
	return n.database().Worker(number, name)
}

func (n *testNode) EachWorker(number uint64, visit func(*subs.Worker) bool) error {
	return n.database().EachWorker(number, visit)
}

func (n *testNode) ReuseIterators() func() { return n.database().ReuseIterators() }

func (n *testNode) EachLinkError(number uint64, prefix string, visit func(stream.Name, string) bool) error {
	return n.database().EachLinkError(number, prefix, visit)
}

func (n *testNode) EachWaitReason(number uint64, prefix string, visit func(stream.Name, string) bool) error {
	return n.database().EachWaitReason(number, prefix, visit)
}

func (n *testNode) WatchGroup(number uint64, worker string) (<-chan struct{}, func() bool, func(subs.Demand), func()) {
	return n.database().WatchGroup(number, worker)
}

func (n *testNode) IndexAt(name stream.Name, o stream.Offset) (uint64, error) {
	return n.database().IndexAt(name, o)
}

func (n *testNode) FindMessage(name stream.Name, index uint64) (stream.Offset, uint64, error) {
	return n.database().FindMessage(name, index)
}

func (n *testNode) AppendTimes(name stream.Name, from stream.Offset, count uint64, visit func(uint64, stream.Time)) error {
	return n.database().AppendTimes(name, from, count, visit)
}

func (n *testNode) IndexAfterAppend(name stream.Name, index uint64) (uint64, error) {
	return n.database().IndexAfterAppend(name, index)
}

const (
	groupPath = subscriptionsPath + "g"
	// These subscriptions have the default lease of 30 seconds.
	fetchGroup = `{"type":"fetch","pattern":"*","wake_on":["append","close"]}`
	wakeGroup  = `{"type":"pull-wake","pattern":"*","wake_stream":"wakes/g"}`
)

// testGroup is a client of the subscription "g".
type testGroup struct {
	*testing.T
	n       *testNode
	s       http.Handler
	headers []string
}

// withGroup runs a test with a simulated clock.
func withGroup(t *testing.T, config string, test func(g *testGroup)) {
	synctest.Test(t, func(t *testing.T) {
		g := (&testGroup{T: t, n: newNode(t)}).through(httpapi.Config{})
		do(g.s, "PUT", groupPath, config).want(t, 201)
		test(g)
	})
}

// asAtLevel returns a command as a release with the feature level has proposed it.
func asAtLevel(c stream.Command, level byte) stream.Command {
	if wrapped, ok := c.(stream.SubscriptionCommand); ok && level < stream.BinaryLeasesFeatureLevel {
		decoded, _ := subs.DecodeCommand(wrapped.Encoded)
		if fetch, ok := decoded.(subs.Fetch); ok {
			fetch.IsBinary = false
			return subs.Wrap(fetch)
		}
	}
	return c
}

// through returns a client that uses another server of the same node.
func (g *testGroup) through(cfg httpapi.Config, headers ...string) *testGroup {
	cfg.Subscriptions, cfg.Webhooks = g.n, &fakeWebhooks{}
	return &testGroup{g.T, g.n, g.n.serve(cfg), headers}
}

// write creates a JSON stream if necessary, and returns its tail after some appends.
func (g *testGroup) write(name stream.Name, appends ...string) (tail stream.Offset) {
	if _, exists, _ := g.n.Info(name); !exists {
		g.n.apply(true, create(name, jsonType, "[]"))
	}
	for _, body := range appends {
		tail = g.n.apply(true, appendTo(name, jsonType, body))
	}
	return tail
}

func (g *testGroup) post(action, body string) *response {
	return do(g.s, "POST", groupPath+"/"+action, body, g.headers...)
}

func (g *testGroup) commands() int {
	g.n.mu.Lock()
	defer g.n.mu.Unlock()
	return len(g.n.submitted)
}

func (g *testGroup) equal(got, want any) {
	g.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		g.Fatalf("got %.500s, want %.500s", fmt.Sprint(got), fmt.Sprint(want))
	}
}

// fetch sends a request that does not wait, unless the members say so.
func (g *testGroup) fetch(worker string, members ...string) *fetched {
	body := strings.Join(append([]string{fmt.Sprintf(`{"worker":%q,"wait_ms":0`, worker)}, members...), ",") + "}"
	return &fetched{g: g, response: g.post("fetch", body)}
}

// await starts a request that waits.
func (g *testGroup) await(worker string, members ...string) <-chan *fetched {
	result := make(chan *fetched, 1)
	go func() { result <- g.fetch(worker, append(members, `"wait_ms":600000`)...) }()
	synctest.Wait()
	return result
}

// ended returns the response to a request that has ended its wait by now.
func (g *testGroup) ended(result <-chan *fetched) *fetched {
	g.Helper()
	if synctest.Wait(); len(result) == 0 {
		g.Error("the request still waits")
	}
	return <-result
}

type fetched struct {
	g *testGroup
	*response
	Streams []fetchedBatch
	Revoked []uint64
	Rewound []uint64
	Paused  bool
	Lease   int `json:"lease_ttl_ms"`
	More    bool
	Waited  int `json:"waited_ms"`
}

func (f *fetched) parse() *fetched {
	f.g.Helper()
	f.want(f.g, 200, "Content-Type", "application/json", "Cache-Control", "no-store")
	f.g.equal(json.Unmarshal([]byte(f.text()), f), nil)
	return f
}

// has checks the batches, and returns the first one.
func (f *fetched) has(batches ...string) fetchedBatch {
	f.g.Helper()
	f.g.equal(f.parse().Streams, batches)
	return append(f.Streams, fetchedBatch{})[0]
}

type fetchedBatch struct {
	Stream, Offset, Error string
	Lease, Index, Attempt uint64
	NextIndex             uint64 `json:"next_index"`
	KeyPrefix             string `json:"key_prefix"`
	UpToDate              bool   `json:"up_to_date"`
	Closed, Trimmed       bool
	Crashes               int
	Times                 [][2]int64
	Messages              json.RawMessage
}

func (b fetchedBatch) String() string {
	s := fmt.Sprintf("%s %d-%d %s", b.Stream, b.Index, b.NextIndex, []byte(b.Messages))
	if b.Offset != "" {
		s += "offset"
	}
	if b.Attempt != 1 {
		s += fmt.Sprint(" attempt ", b.Attempt)
	}
	if b.Closed {
		s += " closed"
	}
	if b.Trimmed {
		s += " trimmed"
	}
	return s
}

func (b fetchedBatch) ack(next uint64, members string) string {
	return fmt.Sprintf(`{"stream":%q,"lease":%d,"next_index":%d%s}`, b.Stream, b.Lease, next, members)
}

func (b fetchedBatch) done() string                { return b.ack(b.NextIndex, "") }
func (b fetchedBatch) keptAt(next uint64) string   { return b.ack(next, `,"keep":true`) }
func (b fetchedBatch) failedAt(next uint64) string { return b.ack(next, `,"error":"no address"`) }

func acks(list ...string) string { return `"acks":[` + strings.Join(list, ",") + "]" }
