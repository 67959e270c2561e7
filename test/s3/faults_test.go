package s3

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// newFaultyCluster returns three nodes that archive everything through the proxy.
func newFaultyCluster(t *testing.T, args ...string) *cluster {
	t.Helper()
	s := startStore(t)
	return newCluster(t, s, 3, append(args, faultyArgs(s)...)...)
}

func faultyArgs(s *store) []string { return append(tierArgs(s.proxyAddr), "--tier-local-bytes", "1") }

func disconnect(http.ResponseWriter, *http.Request, http.Handler) { panic(http.ErrAbortHandler) }

func hang(_ http.ResponseWriter, r *http.Request, _ http.Handler) {
	_, _ = io.Copy(io.Discard, r.Body) // The server detects a closed connection only after the body.
	<-r.Context().Done()
}

func respond(status int) fault {
	return func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { w.WriteHeader(status) }
}

// execute forwards a request and discards the response.
func execute(_ http.ResponseWriter, r *http.Request, store http.Handler) {
	store.ServeHTTP(httptest.NewRecorder(), r)
}

func executeHalf(w http.ResponseWriter, r *http.Request, store http.Handler) {
	r.Body = io.NopCloser(io.LimitReader(r.Body, r.ContentLength/2))
	execute(w, r, store)
}

func await(t *testing.T, what string, done <-chan struct{}) {
	t.Helper()
	select {
	case <-done:
	case <-time.After(within):
		t.Fatalf("%s: the request did not arrive", what)
	}
}

// flipByte replaces an object with one that differs in one bit.
func (s *store) flipByte(key string) error {
	body, err := s.open(s.t.Context(), key)
	if err != nil {
		return err
	}
	defer body.Close()
	content, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	content[len(content)/2] ^= 1
	return s.put(key, content)
}

// executeAndFlip returns a fault that changes an uploaded object and reports the checksum of the original.
func (s *store) executeAndFlip(t *testing.T) fault {
	return func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		response := httptest.NewRecorder()
		store.ServeHTTP(response, r)
		if err := s.flipByte(strings.TrimPrefix(r.URL.Path, "/"+bucket+"/")); err != nil {
			t.Error(err)
		}
		w.Header().Set("ETag", response.Header().Get("ETag"))
	}
}

// expectUnreadable checks that each of the nodes rejects a read with a reason.
func (c *cluster) expectUnreadable(s *written, reason string, nodes ...*harness.Node) {
	c.t.Helper()
	harness.Eventually(c.t, within, reason, func() error {
		return each(nodes, func(n *harness.Node) error {
			a, err := n.Client().Read(s.name, "-1", nil)
			if err != nil {
				return err
			}
			if a.Status != http.StatusServiceUnavailable || a.Header.Get("Retry-After") == "" {
				c.t.Errorf("%s: got %s, want 503 with Retry-After", n.ID, a)
			} else if !strings.Contains(string(a.Body), reason) { // for example, during an election
				return &harness.Refused{Answer: a}
			}
			return nil
		})
	})
}

// killAt calls trigger, and kills the leader while it waits for the response to a request.
func (c *cluster) killAt(step, method string, f fault, trigger func()) {
	c.t.Helper()
	reached := make(chan struct{})
	c.store.interceptOnce(method, func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		f(w, r, store)
		close(reached)
		<-c.t.Context().Done()
	})
	trigger()
	c.killWhen(step, reached)
	c.checkIntact(0)
}

// killWhen kills the leader when it has reached a step. It then repairs the store and starts the node again.
func (c *cluster) killWhen(step string, reached <-chan struct{}) {
	c.t.Helper()
	await(c.t, step, reached)
	c.Leader().Kill()
	c.store.repair()
	c.start()
}

func TestUploaderIsKilled(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	c := newFaultyCluster(t).start()
	write := func() { c.write(1, appendBytes) }
	c.killAt("half of an upload", http.MethodPut, executeHalf, write)
	c.killAt("after an upload", http.MethodPut, execute, write)
	c.killAt("during the comparison", http.MethodGet, execute, write)
	c.killAt("before a deletion", http.MethodDelete, func(http.ResponseWriter, *http.Request, http.Handler) {}, func() {
		must(t, succeeded(c.Leader().Client().Delete(c.streams[0].name)))
		c.streams = c.streams[1:]
	})
}

func TestUploaderIsKilledAroundRecordObject(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	c := newFaultyCluster(t).start()
	// The uploader reads the marker between the comparison and the proposal. Each node also reads it regularly.
	var compared atomic.Bool
	reached := c.store.block(1+len(c.Nodes), func(r *http.Request) bool {
		if matches(r, http.MethodGet, "/objects/") {
			compared.Store(true)
		}
		return compared.Load() && matches(r, http.MethodGet, "/marker-")
	})
	c.write(1, appendBytes)
	c.killWhen("before RecordObject", reached)
	c.checkIntact(0)

	reached = c.store.block(1, func(r *http.Request) bool { return matches(r, http.MethodPut, "/receipts/") })
	c.write(1, appendBytes)
	c.waitArchived(0) // The only copy of the data is now an object without a receipt.
	c.killWhen("after RecordObject", reached)
	c.checkIntact(0)
}

// TestOneNodeCannotReachTheStore disconnects the leader, which then becomes a follower.
func TestOneNodeCannotReachTheStore(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	c, proxies := newFaultyCluster(t), map[*harness.Node]*store{}
	for _, n := range c.Nodes {
		proxies[n] = c.store.withProxy(t)
		n.Args = faultyArgs(proxies[n])
	}
	old := c.start().write(1, appendBytes)[0]
	c.waitArchived(0)
	isolated := c.Leader()
	proxies[isolated].inject(disconnect)
	recent := c.write(1, appendBytes)[0]
	c.expectUnreadable(old, "TIER_UNAVAILABLE", isolated)
	for _, n := range c.Nodes {
		if n != isolated {
			c.read(n, c.streams)
		}
	}
	harness.Eventually(t, within, "another leader archives the data", func() error {
		if c.Leader() == isolated {
			if out, err := c.run("cluster transfer-leader"); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
		}
		if s, err := c.status(); err != nil || s.Archived != old.bytes+recent.bytes {
			return fmt.Errorf("got %+v, %v", s, err)
		}
		return nil
	})
	isolated.Kill()
	c.start().WaitEqual() // A node starts without the store.
	c.expectUnreadable(recent, "TIER_UNAVAILABLE", isolated)
	proxies[isolated].repair()
	c.checkIntact(0)
}

func TestStoreFails(t *testing.T) {
	tiers.Require(t, tiers.Release)
	t.Parallel()
	for name, f := range map[string]fault{
		"unreachable": disconnect, "timeouts": hang, "errors": respond(http.StatusInternalServerError),
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t, harness.Waiting)
			c := newFaultyCluster(t).start()
			old := c.write(1, appendBytes)[0]
			c.waitArchived(0)
			c.store.inject(f)
			recent := c.write(2, 2*appendBytes)
			c.expectUnreadable(old, "TIER_UNAVAILABLE", c.Nodes...)
			c.read(c.Leader(), recent)
			c.expect("tier status", "failing: ")
			c.expect("cluster status", "the tier fails")
			c.expect("doctor", "cannot read the marker")
			c.store.repair()
			c.checkIntact(0)
		})
	}
}

func TestUploadHasAWrongResponse(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	c := newFaultyCluster(t).start()
	for name, f := range map[string]fault{
		"success for half of the object": executeHalf,
		"error for a stored object": func(w http.ResponseWriter, r *http.Request, store http.Handler) {
			execute(w, r, store)
			w.WriteHeader(http.StatusForbidden)
		},
		"success for a changed object": c.store.executeAndFlip(t),
	} {
		done := c.store.interceptOnce(http.MethodPut, f)
		c.write(1, appendBytes)
		await(t, name, done)
		c.checkIntact(0)
	}
}

func TestFlippedByteIsNeverServed(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	c := newFaultyCluster(t).start()
	s := c.write(1, appendBytes)[0]
	c.waitArchived(0)
	objects, _ := c.store.objects("objects/*")
	must(t, c.store.flipByte(objects[0]))
	c.expectUnreadable(s, "TIER_DAMAGED", c.Nodes...)
	if out, err := c.run("tier verify"); err == nil || !strings.Contains(out, filepath.Base(objects[0])) {
		t.Fatalf("got %s, %v, want a failure that names the object", out, err)
	}
	c.expect("doctor", "damaged or missing objects")
	must(t, c.store.flipByte(objects[0]))
	c.checkIntact(0)
}

// cutWriter aborts a response after some bytes.
type cutWriter struct {
	http.ResponseWriter
	left int
}

func (w *cutWriter) Write(b []byte) (int, error) {
	if w.left -= len(b); w.left < 0 {
		panic(http.ErrAbortHandler)
	}
	return w.ResponseWriter.Write(b)
}

// TestDownloadsAreInterrupted checks that clients notice nothing if the store closes each long response early.
func TestDownloadsAreInterrupted(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	s := startStore(t)
	c := newCluster(t, s, 1, faultyArgs(s)...).start()
	s.inject(respond(http.StatusForbidden)) // All data then enters one object.
	c.write(1, 12<<20)
	s.repair()
	c.waitArchived(0)
	c.waitReceipts()
	var requests atomic.Int64
	s.inject(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if matches(r, http.MethodGet, "/objects/") {
			requests.Add(1)
		}
		store.ServeHTTP(&cutWriter{w, 5 << 19}, r)
	})
	c.read(c.Nodes[0], c.streams)
	if got := requests.Load(); got < 5 {
		t.Fatalf("got %d requests, want at least 5", got)
	}
}

const smallDiskMegabytes = 256

// TestDiskFillsWhileTheStoreFails checks that the cluster recovers automatically when the store works again.
func TestDiskFillsWhileTheStoreFails(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	disk := harness.NewDisk(t, harness.Dir(t), "disk", smallDiskMegabytes)
	c := newFaultyCluster(t, "--mem-table-bytes", "4MiB", "--raft-snapshot-bytes", "16MiB",
		"--raft-trailing-bytes", "4MiB")
	c.Nodes[0].Dir = disk.Mount + "/data"
	c.start().write(1, appendBytes)
	c.waitArchived(0)
	c.store.inject(respond(http.StatusForbidden))
	c.fillDisk()
	c.store.repair()
	c.checkIntact(0)
	c.write(1, appendBytes) // The node has freed the space of the archived data.
	c.checkIntact(0)
}

// fillDisk appends until it gets 507. It repeats an append whose outcome is unknown.
func (c *cluster) fillDisk() {
	c.t.Helper()
	s, client, data := c.write(1, 0)[0], c.Leader().Client(), make([]byte, 4*appendBytes)
	_, _ = rand.Read(data) // never fails
	harness.Eventually(c.t, within, "the disk is full", func() error {
		for {
			seq := fmt.Sprint(s.bytes / int64(len(data)))
			copy(data, seq)
			a, err := client.Append(s.name, harness.Headers("Content-Type", binaryType,
				"Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", seq), string(data))
			if a.Status == http.StatusInsufficientStorage {
				return nil
			}
			if err := succeeded(a, err); err != nil {
				return err
			}
			s.add(data)
			if s.bytes > 2*smallDiskMegabytes<<20 {
				c.t.Fatalf("the cluster has accepted %d MiB", s.bytes>>20)
			}
		}
	})
}
