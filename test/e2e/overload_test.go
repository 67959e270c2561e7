package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	overloadWriters       = 160 // ten times the number that the node accepts at the same time
	overloadBody          = 1 << 20
	overloadTimeout       = 4 * time.Minute
	overloadRetryInterval = 20 * time.Millisecond // shorter than Retry-After
	// overloadMemoryMax is the maximum memory of a node: its configured budget, the base usage of
	// the process, and a few copies of the bodies in flight. The bodies of all writers together are
	// much larger.
	overloadMemoryMax = 320 << 20
)

// TestOverload sends many more large appends to a follower than it accepts at the same time. The
// others must wait before the follower reads their bodies, and its memory must stay limited.
// A writer repeats its append after an election. At the end, the stream must contain each append
// once.
func TestOverload(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	harness.NeedLinux(t) // for the peak of the memory
	c := harness.StartCluster(t, 3, "--max-in-flight-bytes", "16MiB", "--max-body-bytes", "2MiB", "--memory-bytes", "64MiB")
	leader := c.Leader()
	through := c.Nodes[0]
	if through == leader {
		through = c.Nodes[1]
	}
	url := "http://" + through.Addr + "/v1/stream/crowd"
	send(t, http.DefaultClient, http.MethodPut, url, nil, 201)
	for _, n := range c.Nodes {
		if err := n.ForgetPeak(); err != nil {
			t.Fatal(err)
		}
	}
	if refused := overload(t, url); refused > 0 {
		t.Errorf("got %d rejections for memory, want none", refused)
	}
	waits, err := metric(through, `mainstem_limit_wait_seconds_count\{limit="request_memory"\}`)
	if err != nil || waits < overloadWriters/10 {
		t.Errorf("got only %v waits (error %v): the node was not overloaded", waits, err)
	}
	for _, n := range c.Nodes {
		peak, err := n.PeakMemory()
		t.Logf("node %s: peak memory %d MiB", n.ID, peak>>20)
		if err != nil || peak > overloadMemoryMax {
			t.Errorf("node %s: got peak memory %d MiB, error %v, want at most %d MiB", n.ID, peak>>20, err,
				overloadMemoryMax>>20)
		}
	}
	if held, err := metric(through, "mainstem_in_flight_bytes"); err != nil || held != 0 {
		t.Errorf("got %v bytes in flight after the test (error %v), want 0", held, err)
	}
	checkOverloadStream(t, url)
}

// overload lets all writers append at the same time, each until it succeeds, and returns the number
// of rejections because of the limit. The writers are idempotent producers, because the load can
// cause an election.
func overload(t *testing.T, url string) int64 {
	t.Helper()
	var refused atomic.Int64
	var writers sync.WaitGroup
	begin := make(chan struct{})
	deadline := time.Now().Add(overloadTimeout)
	for w := range overloadWriters {
		writers.Go(func() {
			body := bytes.Repeat([]byte{' '}, overloadBody)
			copy(body, fmt.Sprintf("writer %d;", w))
			client := &http.Client{Transport: &http.Transport{
				DialContext: (&net.Dialer{}).DialContext, ExpectContinueTimeout: time.Minute,
				// the client sends the body only after the response "100 Continue"
			}}
			defer client.CloseIdleConnections()
			<-begin
			for time.Now().Before(deadline) {
				accepted, full, err := appendOnce(client, url, fmt.Sprint(w), body)
				if err != nil {
					t.Errorf("writer %d: %v", w, err)
					return
				}
				if accepted {
					return
				}
				if full {
					refused.Add(1)
				}
				time.Sleep(overloadRetryInterval)
			}
			t.Errorf("the append of writer %d was never accepted", w)
		})
	}
	close(begin)
	writers.Wait()
	return refused.Load()
}

// appendOnce sends an append. It returns an error if a rejection does not have the right format.
// full reports whether the node rejected the append because of the limit.
func appendOnce(client *http.Client, url, producer string, body []byte) (accepted, full bool, err error) {
	r, err := http.NewRequest(http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return false, false, err
	}
	r.Header.Set("Content-Type", "application/octet-stream")
	r.Header.Set("Expect", "100-continue")
	r.Header.Set("Producer-Id", producer)
	r.Header.Set("Producer-Epoch", "0")
	r.Header.Set("Producer-Seq", "0")
	res, err := client.Do(r)
	if err != nil {
		return false, false, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode == http.StatusOK || res.StatusCode == http.StatusNoContent {
		return err == nil, false, err
	}
	var problem struct{ Reason, Detail string }
	if err := json.Unmarshal(text, &problem); err != nil {
		return false, false, fmt.Errorf("%s: %s: %w", res.Status, text, err)
	}
	if res.StatusCode != http.StatusServiceUnavailable || res.Header.Get("Retry-After") == "" ||
		problem.Reason == "" || problem.Detail == "" {
		return false, false, fmt.Errorf("%s, Retry-After %q: %s", res.Status, res.Header.Get("Retry-After"), text)
	}
	return false, problem.Reason == "TOO_MUCH_IN_FLIGHT", nil
}

// checkOverloadStream checks that the stream contains one append of each writer. Each read returns
// one append.
func checkOverloadStream(t *testing.T, url string) {
	t.Helper()
	seen := map[string]int{}
	for offset, appends := "-1", 0; ; appends++ {
		res, err := http.Get(url + "?offset=" + offset)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(res.Body)
		res.Body.Close()
		if err != nil || res.StatusCode != http.StatusOK {
			t.Fatalf("%s, %v", res.Status, err)
		}
		if len(body) > 0 {
			name, rest, _ := strings.Cut(string(body), ";")
			if len(body) != overloadBody || strings.TrimSpace(rest) != "" {
				t.Fatalf("append %d: got %d bytes that start with %.20q", appends, len(body), body)
			}
			seen[name]++
		}
		offset = res.Header.Get("Stream-Next-Offset")
		if res.Header.Get("Stream-Up-To-Date") == "true" {
			break
		}
	}
	for w := range overloadWriters {
		if n := seen[fmt.Sprintf("writer %d", w)]; n != 1 {
			t.Errorf("got %d appends of writer %d, want 1", n, w)
		}
	}
	if len(seen) != overloadWriters {
		t.Errorf("got appends of %d writers", len(seen))
	}
}

func send(t *testing.T, client *http.Client, method, url string, body io.Reader, status int) {
	t.Helper()
	r, err := http.NewRequest(method, url, body)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/octet-stream")
	res, err := client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	if res.StatusCode != status {
		t.Fatalf("%s %s: %s", method, url, res.Status)
	}
}
