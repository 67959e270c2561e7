package attack

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	greedyConnections = 500
	// greedyTime is the shortest duration of each kind of request in the soak tier, and of their mixture.
	greedyTime = 3 * time.Second
	// modestSamplesMin extends it. The p99 of fewer than 100 requests would be their maximum.
	modestSamplesMin = 101
	modestInterval   = 10 * time.Millisecond
	// mergeInterval is the time for which a live list holds back changes after an event. The test waits for its end.
	mergeInterval = 100 * time.Millisecond
)

// usersSettings are those of an application with many users. The store is too small for a user without a quota.
const usersSettings = `
[auth.jwt]
issuer = "provider"
audience = "app"

[[auth.jwt.grants]]
streams = ["users/{sub}/**"]
scopes = ["read", "append", "create", "delete", "subscribe"]

[[streams.quotas]]
folders = "users/*/"
max_bytes = "200MiB"
max_streams = 12000

[limits]
max_total_bytes = "220MiB"
`

// TestAGreedyUserDoesNotHoldUpAnother lets one signed-in user send all kinds of requests as fast as possible, while
// another one works. In the soak tier, each kind also runs alone. The test prints the latency, which depends on the machine.
func TestAGreedyUserDoesNotHoldUpAnother(t *testing.T) {
	if phase := os.Getenv(phaseVariable); phase != "" {
		actGreedily(t, phase)
		return
	}
	harness.Parallel(t, harness.Busy)
	harness.NeedLinux(t) // for the peak of the memory
	dir, provider := harness.Dir(t), newProvider(t)
	settings := filepath.Join(dir, "users.toml")
	if err := os.WriteFile(settings, []byte(usersSettings), 0o600); err != nil {
		t.Fatal(err)
	}
	cluster := newCluster(t, 1, "--config", settings, "--auth-jwks-url", provider.url,
		"--sse-reconnect-interval=1h") // The live reads of the other user last for a whole phase.
	node := cluster.Nodes[0]
	node.Wrap = likeContainer
	cluster.Start()
	cluster.WaitReady()
	signIn := func(name string) *user {
		return newUser(t, node.URL(), name, provider.sign(t, "known", map[string]any{"sub": name}))
	}
	bob, ann := signIn("bob"), signIn("ann")
	bob.prepareGreed(t, greedyRequests())
	ann.createStreams(t, "shown", 1)
	ann.createStreams(t, "s", 100)
	phases := []string{allKinds}
	if tiers.Includes(tiers.Soak) {
		phases = slices.Sorted(maps.Keys(greedyPhases()))
	}
	for _, name := range phases {
		t.Run(name, func(t *testing.T) {
			stop := bob.startGreed(t, name)
			before := cpuTimeOf(t, node)
			seen := ann.work(t, greedyTime)
			used := cpuTimeOf(t, node) - before
			stop()
			t.Logf("the node used %v of CPU time, peak %d MiB", used, checkPeak(t, node)>>20)
			for kind, r := range seen {
				n := len(r.latencies)
				t.Logf("%d %s: median %v, p99 %v, maximum %v", n, kind, r.latencies[n/2], r.p99(), r.latencies[n-1])
				if len(r.failures) > 0 {
					t.Errorf("%d %s of the other user failed, the first one: %s", len(r.failures), kind, r.failures[0])
				}
			}
		})
	}
}

// The greedy user is another process, so that its goroutines do not delay those of the other user. This test
// program takes its part if these variables are set.
const (
	phaseVariable = "GREEDY_PHASE"
	urlVariable   = "GREEDY_URL"
	tokenVariable = "GREEDY_TOKEN"
	countVariable = "GREEDY_STREAMS"
)

const (
	allKinds   = "all kinds"
	listEvents = "events of lists"
)

// greedyPhases returns the kinds of requests that the greedy user sends together.
func greedyPhases() map[string][]userRequest {
	kinds := greedyRequests()
	deletes := userRequest{"DELETE", ownStream + "new/{n}", "", nil, 204}
	erases := userRequest{"DELETE", ownList + "new/&erase=true", "", nil, 200}
	phases := map[string][]userRequest{
		allKinds: append(slices.Collect(maps.Values(kinds)), deletes, erases),
		// These two follow the creates, and make room in the quota for the forks.
		"creates and deletes": {kinds["creates"], deletes},
		"creates and erases":  {kinds["creates"], erases},
		// A connection that has begun a live read stays with it, so few connections append for many readers.
		"followed large appends": {kinds["large appends"], kinds["SSE at the tail"]},
	}
	for name, r := range kinds {
		phases[name] = []userRequest{r}
	}
	return phases
}

// startGreed starts the process of the greedy user, and returns when it sends requests.
func (u *user) startGreed(t *testing.T, phase string) (stop func()) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^TestAGreedyUserDoesNotHoldUpAnother$")
	cmd.Env = append(os.Environ(), phaseVariable+"="+phase, urlVariable+"="+u.base, tokenVariable+"="+u.token,
		fmt.Sprint(countVariable, "=", u.streams))
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewReader(out)
	first, _ := lines.ReadString('\n') // stop reports an early end.
	return func() {
		in.Close()
		rest, _ := io.ReadAll(lines)
		if err := cmd.Wait(); err != nil || first != "started\n" {
			t.Errorf("the greedy user has failed: %v: %s%.2000s", err, first, rest)
		}
	}
}

// actGreedily sends the requests of a phase until the standard input ends.
func actGreedily(t *testing.T, phase string) {
	t.Helper()
	bob, kinds := newUser(t, os.Getenv(urlVariable), "bob", os.Getenv(tokenVariable)), greedyPhases()[phase]
	var err error
	if bob.streams, err = strconv.Atoi(os.Getenv(countVariable)); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var greed sync.WaitGroup
	served, markServed := context.WithCancel(ctx)
	defer markServed()
	for i := range greedyConnections {
		greed.Go(func() { bob.repeat(ctx, t, kinds, i, markServed) })
	}
	fmt.Println("started")
	_, _ = io.Copy(io.Discard, os.Stdin) // Each end of the input ends the phase.
	if tiers.Includes(tiers.Soak) {
		// A request with two scans waits twice behind the other requests of its user, which can outlast the phase.
		select {
		case <-served.Done():
		case <-time.After(patience):
			t.Error("the node has refused all requests, so they have tested nothing")
		}
	}
	cancel()
	greed.Wait()
}

// work appends, reads, lists and reads live for some time, all at once. It returns a report for each kind.
func (u *user) work(t *testing.T, d time.Duration) map[string]report {
	t.Helper()
	ctx, end := t.Context(), time.Now().Add(d)
	var unfinished atomic.Int64 // kinds that lack samples
	expect := func(r userRequest) func() error { return func() error { return u.expect(ctx, r, 0) } }
	appendTo := func(name string) userRequest { return userRequest{"POST", ownStream + name, `"hello"`, nil, 204} }
	begin := func(target string) func() error { return expect(userRequest{"GET", target, "", nil, 200}) }
	follow := func(target, kind, text, name string) func() error {
		events, giveUp := u.follow(t, target)
		return func() error {
			defer time.AfterFunc(patience, giveUp).Stop()
			return u.awaitEvent(ctx, events, kind, text, appendTo(name))
		}
	}
	all := map[string]report{}
	var mu sync.Mutex // guards all
	var running sync.WaitGroup
	for name, step := range map[string]func() error{
		"appends":           expect(appendTo("s/0")),
		"reads":             expect(userRequest{"GET", ownStream + "s/0?offset=-1", "", acceptsCompression, 200}),
		"lists":             expect(userRequest{"GET", ownList, "", nil, 200}),
		"new live reads":    begin(ownStream + "s/1?offset=now&live=sse"),
		"new live lists":    begin(ownList + "&live=sse"),
		"events of streams": follow(ownStream+"s/1?offset=now&live=sse", "data", "", "s/1"),
		listEvents:          follow(ownList+"shown/&live=sse", "stream", `/shown/0"`, "shown/0"),
	} {
		unfinished.Add(1)
		running.Go(func() {
			var own report
			for more := true; more; more = time.Now().Before(end) || tiers.Includes(tiers.Soak) && unfinished.Load() > 0 {
				start := time.Now()
				if err := step(); err != nil {
					own.failures = append(own.failures, err.Error())
				}
				own.latencies = append(own.latencies, time.Since(start))
				if len(own.latencies) == modestSamplesMin {
					unfinished.Add(-1)
				}
				if name == listEvents {
					time.Sleep(mergeInterval)
				}
				time.Sleep(modestInterval)
			}
			slices.Sort(own.latencies)
			mu.Lock()
			defer mu.Unlock()
			all[name] = own
		})
	}
	running.Wait()
	return all
}

// follow begins a live read, and returns its lines. It lasts until end is called or the test ends.
func (u *user) follow(t *testing.T, target string) (lines *bufio.Scanner, end func()) {
	t.Helper()
	ctx, end := context.WithCancel(t.Context())
	defer time.AfterFunc(patience, end).Stop()
	follower := *u
	follower.http = &http.Client{Transport: u.http.Transport} // The timeout of a client covers the whole response.
	res, err := follower.open(ctx, userRequest{method: "GET", target: target}, 0)
	if err != nil || res.StatusCode != http.StatusOK {
		t.Fatalf("GET %s: got %v, %v", target, res, err)
	}
	t.Cleanup(func() { res.Body.Close() })
	lines = bufio.NewScanner(res.Body)
	lines.Buffer(nil, 1<<20) // A listing is one line.
	return lines, end
}

// awaitEvent sends a write, and reads up to the next event of a kind whose data has a text.
func (u *user) awaitEvent(ctx context.Context, lines *bufio.Scanner, kind, text string, write userRequest) error {
	if err := u.expect(ctx, write, 0); err != nil {
		return err
	}
	for lines.Scan() {
		if strings.TrimSpace(lines.Text()) == "event: "+kind && lines.Scan() && strings.Contains(lines.Text(), text) {
			return nil
		}
	}
	return errors.Join(errors.New("the live read has ended without the event "+kind), lines.Err())
}
