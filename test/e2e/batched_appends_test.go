package e2e

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/auth"
	"mainstem/client"
	"mainstem/stream"
	"mainstem/test/harness"
)

// startWithKey starts a cluster with access control, and returns the header Authorization of its key.
func startWithKey(t *testing.T, size int, args ...string) (*harness.Cluster, string) {
	t.Helper()
	key, entry, err := auth.NewAPIKey("app", []string{"read", "append", "create"}, []string{"**"})
	path := filepath.Join(t.TempDir(), "keys.toml")
	if err := errors.Join(err, os.WriteFile(path, []byte(entry), 0o600)); err != nil {
		t.Fatal(err)
	}
	return harness.StartCluster(t, size, append(args, "--auth-keys", path)...), "Bearer " + key
}

func newGoClient(t *testing.T, authorization string, urls ...string) *client.Client {
	t.Helper()
	for i := range urls {
		urls[i] += "/v1/stream"
	}
	c, err := client.New(client.Config{URL: urls[0], OtherURLs: urls[1:], Authorization: authorization, RetryTimeout: 2 * time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// concurrently calls work for each number below count, and fails the test at an error.
func concurrently(t *testing.T, count int, work func(i int) error) {
	t.Helper()
	var g errgroup.Group
	for i := range count {
		g.Go(func() error { return work(i) })
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
}

func batchesAt(n *harness.Node) int {
	a, _ := n.Operate(http.MethodGet, "/metrics")
	_, rest, _ := strings.Cut(string(a.Body), `mainstem_http_requests_total{code="200",operation="shared"} `)
	text, _, _ := strings.Cut(rest, "\n")
	count, _ := strconv.Atoi(text) // 0 before the first batch
	return count
}

// A third of the streams has IDs, a third has producers, and the others have neither.
func TestBatchedAppendsAreStoredOnceAndInOrderThroughKills(t *testing.T) {
	harness.Parallel(t, harness.Busy)
	const streams = 60
	cluster, key := startWithKey(t, 3)
	c := newGoClient(t, key, cluster.URLs()...)
	var isDone atomic.Bool
	var sent [streams]int
	var writers errgroup.Group
	for i := range streams {
		writers.Go(func() error {
			for ; !isDone.Load(); sent[i]++ {
				options := client.AppendOptions{ContentType: "application/json", Create: true, TTL: time.Hour}
				if i%3 == 1 {
					options.ID = fmt.Sprint("é ", sent[i])
				} else if i%3 == 2 {
					options.Producer = &client.Producer{ID: "p", Seq: uint64(sent[i])}
				}
				if _, err := c.Append(t.Context(), fmt.Sprint("s/", i), fmt.Append(nil, sent[i]), options); err != nil {
					return err
				}
			}
			return nil
		})
	}
	defer isDone.Store(true)
	for _, n := range cluster.Nodes { // The client uses the nodes in this order, and one of them is the leader.
		harness.Eventually(t, time.Minute, "batches at "+n.ID, func() error {
			if count := batchesAt(n); count < 5 {
				return fmt.Errorf("got %d", count)
			}
			return nil
		})
		n.Kill()
		cluster.Start()
		cluster.WaitReady()
	}
	isDone.Store(true)
	if err := writers.Wait(); err != nil {
		t.Fatal(err)
	}
	concurrently(t, streams, func(i int) error {
		var got, want []int
		for n, err := range client.Messages[int](c.Read(t.Context(), fmt.Sprint("s/", i), client.Start)) {
			if err != nil {
				return err
			}
			got = append(got, n)
		}
		for n := range sent[i] {
			want = append(want, n)
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("stream %d: got %v, want %v", i, got, want)
		}
		return nil
	})
	cluster.WaitEqual()
}

func TestBatchesShrinkToTheBodyLimit(t *testing.T) {
	harness.Parallel(t, harness.Busy)
	cluster, key := startWithKey(t, 1, "--max-body-bytes=8KiB")
	c := newGoClient(t, key, cluster.URLs()...)
	harness.Eventually(t, time.Minute, "a batch within the limit", func() error {
		concurrently(t, 100, func(i int) error {
			size, want := 1<<10, error(nil)
			if i == 50 {
				size, want = 9<<10, client.ErrInvalid
			}
			options := client.AppendOptions{ContentType: "text/plain", Create: true}
			if _, err := c.Append(t.Context(), "s", []byte(strings.Repeat("x", size)), options); !errors.Is(err, want) {
				return fmt.Errorf("append %d: got %w, want %v", i, err, want)
			}
			return nil
		})
		if count := batchesAt(cluster.Nodes[0]); count < 30 {
			return fmt.Errorf("got %d batches", count)
		}
		return nil
	})
}

func TestAFirstAppendGetsItsTTLAtBothFeatureLevels(t *testing.T) {
	harness.Parallel(t, harness.Busy)
	for _, level := range []int{stream.OldestPeerFeatureLevel, stream.FeatureLevel} {
		cluster, key := startWithKey(t, 1, "--max-feature-level", strconv.Itoa(level))
		c := newGoClient(t, key, cluster.URLs()...)
		concurrently(t, 200, func(i int) error {
			name := fmt.Sprint("s/", i)
			options := client.AppendOptions{ContentType: "text/plain", ID: "a", Create: true, TTL: time.Hour}
			first, err1 := c.AppendWithInfo(t.Context(), name, []byte("é"), options)
			second, err2 := c.AppendWithInfo(t.Context(), name, []byte("é"), options)
			info, created, err3 := c.Create(t.Context(), name, client.CreateOptions{ContentType: "text/plain", TTL: time.Hour})
			if first.Duplicate || !second.Duplicate || created || info.Next != first.Next {
				return fmt.Errorf("level %d: got %+v, %+v and %+v: %w", level, first, second, info, errors.Join(err1, err2, err3))
			}
			return nil
		})
	}
}

// The proxy routes by path, adds no header, and even passes on the header Connection.
func TestABurstNeitherBypassesAProxyNorFloodsIt(t *testing.T) {
	harness.Parallel(t, harness.Busy)
	const calls = 600
	cluster, key := startWithKey(t, 1)
	transport := &http.Transport{MaxIdleConnsPerHost: calls}
	defer transport.CloseIdleConnections()
	var routed, running atomic.Int64
	var isFlooded atomic.Bool
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/v1/stream/") {
			routed.Add(1)
		}
		if running.Add(1) > calls/2 {
			isFlooded.Store(true)
		}
		defer running.Add(-1)
		r.URL.Scheme, r.URL.Host, r.RequestURI = "http", cluster.Nodes[0].Addr, ""
		res, err := transport.RoundTrip(r)
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		defer res.Body.Close()
		maps.Copy(w.Header(), res.Header)
		w.WriteHeader(res.StatusCode)
		_, _ = io.Copy(w, res.Body) // The client reports a broken response.
	}))
	defer proxy.Close()
	c := newGoClient(t, key, proxy.URL)
	concurrently(t, calls, func(i int) error {
		_, err := c.Append(t.Context(), fmt.Sprint("s/", i), []byte("1"), client.AppendOptions{ContentType: "application/json", Create: true})
		return err
	})
	if routed.Load() != calls || isFlooded.Load() {
		t.Fatalf("got %d requests with a stream in their path, want %d; too many at once: %t", routed.Load(), calls, isFlooded.Load())
	}
}
