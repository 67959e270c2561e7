package attack

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/test/harness"
)

const (
	smallContainerBytes = 256 << 20
	// A phone transfers a piece in each interval, which is 40 KiB per second.
	pieceBytes    = 4 << 10
	pieceInterval = 100 * time.Millisecond
	// standstillMin is half of the time after which a node takes an upload for stalled.
	standstillMin     = 500 * time.Millisecond
	uploadAttemptsMax = 5
)

// smallTarget is a client of a node with the limits that it derives from a container of 256 MiB.
type smallTarget struct {
	*loadClient
	dropped atomic.Int64 // uploads that the node has aborted as stalled
}

// newSmallTarget starts the node, which ends no reader for a timeout.
//
// A node without free memory drops an upload that has not moved for a second. A busy machine can suspend the node or the
// test for that long. So a dropped upload fails the test unless probes of the node show such a standstill.
func newSmallTarget(t *testing.T) *smallTarget {
	t.Helper()
	harness.Parallel(t, harness.Busy)
	harness.NeedLinux(t) // for the peak of the memory
	s := newTarget(t, 1, "env", fmt.Sprint("GOMEMLIMIT=", smallContainerBytes*85/100),
		"DS_TRANSPORT__CONNECTION__SLOW_READER_TIMEOUT=1h")
	c := &smallTarget{loadClient: &loadClient{t: t, target: s, http: &http.Client{Timeout: patience, Transport: &http.Transport{}}}}
	t.Cleanup(c.http.CloseIdleConnections)
	var gap harness.Gap
	var probes sync.WaitGroup
	gap.Start()
	probes.Go(func() { c.probe(&gap) })
	t.Cleanup(func() {
		probes.Wait()
		if longest, dropped := gap.Longest(), c.dropped.Load(); dropped > 0 && longest < standstillMin {
			t.Errorf("the node has dropped %d uploads as stalled, although nothing stood still for more than %v", dropped, longest)
		}
	})
	return c
}

// probe sends requests until the test ends, and ticks after each of them.
func (c *smallTarget) probe(gap *harness.Gap) {
	for ctx := c.t.Context(); ctx.Err() == nil; gap.Tick() {
		pause(ctx, standstillMin/10)
		if _, err := c.send("GET", "/healthz", ""); err != nil && ctx.Err() == nil {
			c.t.Errorf("probe the node: %v", err)
		}
	}
}

// upload creates a stream, and tries again only if the node has dropped the body as stalled. length is -1 for a chunked body.
func (c *smallTarget) upload(key, name string, body func() io.Reader, length int) bool {
	for attempt := 1; ; attempt++ {
		r, err := http.NewRequestWithContext(c.t.Context(), "PUT", c.target.Nodes[0].URL()+loadPath(name), body())
		if err != nil {
			c.t.Error(err)
			return false
		}
		r.Header, r.ContentLength = c.target.bearer(key), int64(length)
		a, err := c.do(r)
		if err == nil && a.Status == http.StatusCreated {
			return true
		}
		if attempt == uploadAttemptsMax || !strings.Contains(string(a.Body), `"cause":"STALLED"`) {
			c.t.Errorf("PUT %s: %s, %v", name, a, err)
			return false
		}
		c.dropped.Add(1)
	}
}

// slowReader has the speed of a phone until ctx ends. It calls begun after 64 KiB.
type slowReader struct {
	ctx    context.Context
	from   io.Reader
	begun  func()
	pieces int
}

func (r *slowReader) Read(p []byte) (int, error) {
	if r.pieces++; r.pieces*pieceBytes > 64<<10 {
		r.begun()
	}
	if pause(r.ctx, pieceInterval); r.ctx.Err() == nil {
		p = p[:min(len(p), pieceBytes)]
	}
	return r.from.Read(p)
}

func TestASmallNodeStores200LargeAppendsOfOneClient(t *testing.T) {
	c, data := newSmallTarget(t), noise(1<<20)
	c.each(200, 200, func(i int) bool {
		return c.upload("loader", fmt.Sprint(i), func() io.Reader { return strings.NewReader(data) }, []int{len(data), -1}[i%2])
	})
	if peak := checkPeak(t, c.target.Nodes[0]); peak > smallContainerBytes {
		t.Errorf("the node has used %d MiB", peak>>20)
	}
}

// The slow uploads announce more than the node has. They would need longer than the patience of the fast ones, and speed up after them.
func TestSlowUploadsKeepNoFastOneWaiting(t *testing.T) {
	c, data := newSmallTarget(t), noise(9<<20)
	slowTime, speedUp := context.WithCancel(t.Context())
	var begun, slow sync.WaitGroup
	defer slow.Wait()
	defer speedUp()
	for i, key := range []string{"loader", "loader", "loader", "operator", "operator"} {
		begun.Add(1)
		slow.Go(func() {
			markBegun := sync.OnceFunc(begun.Done)
			defer markBegun()
			body := func() io.Reader { return &slowReader{ctx: slowTime, from: strings.NewReader(data), begun: markBegun} }
			c.upload(key, fmt.Sprint("slow", i), body, []int{len(data), -1}[i%2])
		})
	}
	begun.Wait()
	for _, length := range []int{2 << 20, -1} {
		c.upload("loader", fmt.Sprint("fast", length), func() io.Reader { return strings.NewReader(data[:2<<20]) }, length)
	}
}

// A backend passes large responses on to four phones. One of them receives slowly, and the others receive nothing.
func TestStoppedDownloadsKeepNoFastOneOfTheirClientWaiting(t *testing.T) {
	c, data := newSmallTarget(t), noise(largeAppendBytes)
	slowTime, speedUp := context.WithCancel(t.Context())
	var slow sync.WaitGroup
	defer slow.Wait()
	defer speedUp()
	c.dialer.Control = withSmallBuffer
	for i := range 5 {
		c.must("PUT", fmt.Sprint(i), data)
	}
	var last io.Reader
	for i := range 4 {
		conn, res, err := c.open(fmt.Sprint(i, "?offset=-1"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		last = res.Body
	}
	begun, markBegun := context.WithCancel(t.Context())
	slow.Go(func() {
		defer markBegun()
		if got, err := io.ReadAll(&slowReader{ctx: slowTime, from: last, begun: markBegun}); string(got) != data {
			t.Errorf("the slow phone got %d bytes: %v", len(got), err)
		}
	})
	<-begun.Done()
	if got := c.get(loadPath("4") + "?offset=-1"); got != data {
		t.Errorf("the fast read got %d bytes", len(got))
	}
}
