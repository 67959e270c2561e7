package chaos

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"mainstem/test/harness"
)

const (
	acksBetween  = 60 // acknowledgements after each fault, before the next one
	collectors   = 4  // concurrent readers of the final content
	collectPause = 20 * time.Millisecond
)

// clientArgs limits the duration of live reads, so that live readers connect again during faults.
var clientArgs = []string{"--long-poll-timeout", "2s", "--sse-reconnect-interval", "5s", "--sse-keep-alive", "1s"}

// snapshotArgs makes a node create snapshots, truncate its log and flush its tables every few
// seconds, so that faults occur at the same time.
var snapshotArgs = []string{"--raft-snapshot-interval", "1s", "--raft-snapshot-threshold", "64",
	"--raft-trailing-logs", "64", "--mem-table-bytes", "1MiB"}

// suite runs rounds of faults on one cluster. Each round has its own streams and its own history,
// which is validated when the cluster has recovered.
type suite struct {
	t          *testing.T
	plan       plan
	cluster    *harness.Cluster
	faults     map[string]int
	validation validation
	longest    time.Duration
	start      time.Time
	open       *clients // of the current round

	outcomes            map[string]int // effects of damage, for the log
	alwaysChecksArchive bool           // see checksArchive
	hasNoTier           bool
}

// newSuite returns a suite for a running cluster. It logs a summary at the end of the test.
func newSuite(t *testing.T, p plan, cluster *harness.Cluster) *suite {
	s := &suite{t: t, plan: p, cluster: cluster, faults: map[string]int{}, start: time.Now()}
	t.Cleanup(s.summarize)
	return s
}

// fault counts a fault.
func (s *suite) fault(kind string) { s.faults[kind]++ }

// away records the time of a fault. Call it at the start of the fault, and the returned function at
// its end.
func (s *suite) away(nodes ...*harness.Node) (end func()) {
	o := op{Client: "validator", Kind: opFault, Call: s.open.history.now(), Result: resultOK}
	if len(nodes) == 1 {
		o.Node = nodes[0].ID
	}
	return func() {
		o.Return = s.open.history.now()
		s.open.history.add(o)
	}
}

// round runs the load while inject causes faults and ends them, and then validates the history.
func (s *suite) round(n int, inject func(*clients)) {
	s.t.Helper()
	c := startClients(s.t, s.plan, n, s.cluster.Nodes)
	s.open = c
	group := c.startGroup(n)
	c.waitAcks(acksBetween)
	if s.checksArchive() {
		s.waitArchivedReads(c)
	}
	inject(c)
	s.cluster.WaitReady()
	c.waitAcks(acksBetween)
	if s.checksArchive() {
		s.waitArchivedReads(c)
	}
	c.finish()
	s.longest = max(s.longest, c.gap.Longest())
	consumed := finishGroup(group)
	sum := s.cluster.WaitEqual()
	c.collect(s.t)
	v := validate(c.history.all())
	v.add(consumed)
	v.findings = append(v.findings, consumed.findings...)
	s.validation.add(v)
	s.open = nil
	if err := v.err(); err != nil {
		s.t.Fatalf("round %d: %v", n, err)
	}
	c.history.end(s.t) // A later failure does not need this history.
	s.t.Logf("round %d: %s; longest unavailability %v; databases equal at log index %d", n, v, c.gap.Longest(), sum.Applied)
}

// summarize logs what the test has done, and adds it to the total.
func (s *suite) summarize() {
	result := "PASS"
	if s.t.Failed() {
		result = "FAIL"
	}
	if s.open != nil { // The round was interrupted, so its history is not validated.
		v := newValidation()
		for _, o := range s.open.history.all() {
			v.count(o)
		}
		s.validation.add(v)
		s.longest = max(s.longest, s.open.gap.Longest())
	}
	s.t.Logf("%s, seed %d, in %v: %s", result, s.plan.seed, time.Since(s.start).Round(time.Second), s.validation)
	s.t.Logf("faults: %s; longest unavailability %v", counts(s.faults), s.longest.Round(time.Millisecond))
	total.Lock()
	defer total.Unlock()
	total.validation.add(&s.validation)
	total.longest = max(total.longest, s.longest)
	for kind, n := range s.faults {
		total.faults[kind] += n
	}
}

// collect records the final content of all streams on all nodes, with the default consistency and
// with local reads.
func (c *clients) collect(t *testing.T) {
	t.Helper()
	names := map[string]bool{}
	for _, o := range c.history.all() {
		if o.Kind == opCreate || o.Kind == opFork {
			names[o.Stream] = true
		}
	}
	work := make(chan string)
	var wait sync.WaitGroup
	var once sync.Once
	var failed error
	for range collectors {
		wait.Go(func() {
			for name := range work {
				if err := c.collectOne(name); err != nil {
					once.Do(func() { failed = err })
				}
			}
		})
	}
	for _, name := range sortedKeys(names) {
		work <- name
	}
	close(work)
	wait.Wait()
	if failed != nil {
		t.Fatal(failed)
	}
}

func (c *clients) collectOne(name string) error {
	for i, n := range c.nodes {
		for _, h := range []http.Header{nil, harness.LocalReads()} {
			o := op{Client: "validator", Kind: opFinal, Stream: name, Node: n.id, Call: c.history.now(),
				Result: resultOK, UpToDate: true}
			content, status, err := readFinal(n.client, name, h)
			if err != nil {
				return fmt.Errorf("read the final content of %s at %s: %w", name, n.id, err)
			}
			o.Return, o.Status = c.history.now(), status
			o.setRead(content.stored, content.next, true, content.closed)
			if i == 0 && h == nil {
				o.Body = content.stored
			}
			c.history.add(o)
		}
	}
	return nil
}

// finalContent is the content of a stream on one node.
type finalContent struct {
	stored string // in the stored form
	next   string
	closed bool
}

// readFinal reads a stream from its start. For a deleted stream, it returns the status without
// content.
func readFinal(client *harness.Client, name string, h http.Header) (c finalContent, status int, err error) {
	for end := time.Now().Add(harness.Limit(recoverWithin)); ; time.Sleep(collectPause) {
		a, err := client.Read(name, "-1", h)
		switch {
		case err == nil && (a.Status == http.StatusNotFound || a.Status == http.StatusGone):
			return finalContent{}, a.Status, nil
		case err == nil && a.Status == http.StatusOK:
			content, err := client.ReadAll(name, "-1", h)
			if err == nil {
				w := finalContent{next: content.Next, closed: content.Closed}
				for _, chunk := range content.Chunks {
					w.stored += stored(chunk, isJSON(name))
				}
				return w, http.StatusOK, nil
			}
			if time.Now().After(end) {
				return finalContent{}, 0, err
			}
		case time.Now().After(end):
			return finalContent{}, 0, fmt.Errorf("%s, %w", a, err)
		}
	}
}
