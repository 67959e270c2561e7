package attack

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstem/test/harness"
)

const (
	greedyConnections = 500
	// greedyTime is the duration of each kind of request in make soak, and of their mixture.
	greedyTime = 4 * time.Second
	// modestLatencyMax limits the p99 latency of the other user in make soak.
	modestLatencyMax = 250 * time.Millisecond
	modestInterval   = 10 * time.Millisecond
)

// usersSettings are those of an application with many users. The store is too small for a user without a quota.
const usersSettings = `
[auth.jwt]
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
// another one works. With the flag -soak, each kind also runs alone, and the test limits the latency.
func TestAGreedyUserDoesNotHoldUpAnother(t *testing.T) {
	harness.Require(t)
	harness.NeedLinux(t) // for the peak of the memory
	dir, provider := harness.Dir(t), newProvider(t)
	settings := filepath.Join(dir, "users.toml")
	if err := os.WriteFile(settings, []byte(usersSettings), 0o600); err != nil {
		t.Fatal(err)
	}
	cluster := harness.NewCluster(t, 1, "--config", settings, "--auth-jwks-url", provider.url)
	node := cluster.Nodes[0]
	node.Wrap = likeContainer
	cluster.Start()
	cluster.WaitReady()
	signIn := func(name string) *user {
		return newUser(t, node, name, provider.sign(t, "known", map[string]any{"sub": name, "aud": "app"}))
	}
	bob, ann, kinds := signIn("bob"), signIn("ann"), greedyRequests()
	bob.prepareGreed(t, kinds)
	ann.createStreams(t, "s", 100)
	phases := map[string][]userRequest{"all kinds": slices.Collect(maps.Values(kinds))}
	if harness.Soak() {
		for name, r := range kinds {
			phases[name] = []userRequest{r}
		}
		// A connection that has begun a live read stays with it, so few connections append for many readers.
		phases["followed large appends"] = []userRequest{kinds["large appends"], kinds["SSE at the tail"]}
	}
	for _, name := range slices.Sorted(maps.Keys(phases)) {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			var greed sync.WaitGroup
			for i := range greedyConnections {
				greed.Go(func() { bob.repeat(ctx, t, phases[name], i) })
			}
			seen := ann.work(t, greedyTime)
			cancel()
			greed.Wait()
			t.Logf("%d requests of the other user, p99 %v; peak %d MiB", len(seen.latencies), seen.p99(), checkPeak(t, node)>>20)
			if len(seen.failures) > 0 {
				t.Errorf("%d requests of the other user failed, the first one: %s", len(seen.failures), seen.failures[0])
			}
			if harness.Soak() && seen.p99() > modestLatencyMax {
				t.Errorf("the p99 latency of the other user is %v, want at most %v", seen.p99(), modestLatencyMax)
			}
		})
	}
}

// work appends, reads, lists and reads live for some time, all at once.
func (u *user) work(t *testing.T, d time.Duration) (all report) {
	t.Helper()
	ctx, end := t.Context(), time.Now().Add(d)
	expect := func(r userRequest) func() error { return func() error { return u.expect(ctx, r, 0) } }
	appendTo := func(name string) userRequest { return userRequest{"POST", ownStream + name, `"hello"`, nil, 204} }
	var mu sync.Mutex // guards all
	var running sync.WaitGroup
	for _, step := range []func() error{
		expect(appendTo("s/0")),
		expect(userRequest{"GET", ownStream + "s/0?offset=-1", "", acceptsCompression, 200}),
		expect(userRequest{"GET", ownList, "", nil, 200}),
		func() error { return u.awaitEvent(ctx, ownStream+"s/1?offset=now&live=sse", "data", appendTo("s/1")) },
		func() error { return u.awaitEvent(ctx, ownList+"&live=sse", "listing", appendTo("s/2")) },
	} {
		running.Go(func() {
			for more := true; more; more = time.Now().Before(end) {
				begin := time.Now()
				err := step()
				took := time.Since(begin)
				mu.Lock()
				all.latencies = append(all.latencies, took)
				if err != nil {
					all.failures = append(all.failures, err.Error())
				}
				mu.Unlock()
				time.Sleep(modestInterval)
			}
		})
	}
	running.Wait()
	slices.Sort(all.latencies)
	return all
}

// awaitEvent begins a live read, sends a write, and reads up to the first event of a kind.
func (u *user) awaitEvent(ctx context.Context, target, kind string, write userRequest) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	res, err := u.open(ctx, userRequest{method: "GET", target: target}, 0)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", target, res.Status)
	}
	if err := u.expect(ctx, write, 0); err != nil {
		return err
	}
	lines := bufio.NewScanner(res.Body)
	for lines.Scan() {
		if strings.TrimSpace(lines.Text()) == "event: "+kind {
			return nil
		}
	}
	return errors.Join(fmt.Errorf("GET %s has ended without the event %s", target, kind), lines.Err())
}
