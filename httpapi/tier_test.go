package httpapi_test

import (
	"context"
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// textTier has the archived data of one stream.
type textTier struct {
	data  string
	loads atomic.Int64
	hangs chan struct{} // if set, a load waits until it is closed
}

func (t *textTier) Load(ctx context.Context, s stream.Span) ([]byte, error) {
	t.loads.Add(1)
	if t.hangs != nil {
		select {
		case <-t.hangs:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return []byte(t.data[s.From:s.To]), nil
}

// archive moves all data of the stream "s" to the tier.
func (t *textTier) archive(n *testNode, tail stream.Offset) {
	extent := stream.UploadedExtent{Name: "s", Span: stream.Span{Incarnation: tail.Incarnation, To: tail.Pos},
		Checksum: stream.ExtentChecksum(0, []byte(t.data))}
	n.apply(true, stream.TierCommand{Operation: stream.ClaimStore{Owner: "c", Token: "t"}},
		stream.TierCommand{Operation: stream.RecordObject{
			ID: stream.ObjectID{Epoch: 1, Sequence: 1}, Bytes: tail.Pos, Extents: []stream.UploadedExtent{extent}}})
}

// fallBehind returns more readers of the stream "s" than the fan-out has workers. They have paused
// until their next data was archived, and now wait for the store.
func fallBehind(t *testing.T, n *testNode, s *httpapi.Server, store *textTier) (readers []*response) {
	n.apply(true, create("s", text, store.data[:1]))
	for range 2*runtime.GOMAXPROCS(0) + 5 {
		a, leave := start(s, http.MethodGet, "/v1/stream/s?offset=-1&live=sse")
		t.Cleanup(leave)
		readers = append(readers, a)
	}
	setBlocked := func(blocked bool) {
		synctest.Wait()
		for _, a := range readers {
			a.mu.Lock()
			a.blocked = blocked
			a.mu.Unlock()
			a.conn.notify()
		}
		synctest.Wait()
	}
	setBlocked(true)
	n.apply(true, appendTo("s", text, store.data[1:2]))
	synctest.Wait()
	store.archive(n, n.apply(true, appendTo("s", text, store.data[2:])))
	setBlocked(false)
	return readers
}

// largeText is too large for the cache of watched streams.
var largeText = "xy" + strings.Repeat("z", 500_000)

func TestAnSSEReaderBehindTheArchiveKeepsItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, store := newAsyncNode(t, 1<<30), &textTier{data: largeText, hangs: make(chan struct{})}
		s := n.serve(httpapi.Config{Tier: store})
		readers := fallBehind(t, n, s, store)

		n.apply(true, create("other", text, ""))
		other, leave := start(s, http.MethodGet, "/v1/stream/other?offset=-1&live=sse")
		defer leave()
		synctest.Wait()
		n.apply(true, appendTo("other", text, "now"), appendTo("s", text, "end"))
		synctest.Wait()
		if data, _ := parseSSE(t, other.text()); len(data) != 1 {
			t.Fatalf("while the store hangs, the reader of another stream has %q", data)
		}

		close(store.hangs)
		synctest.Wait()
		for _, a := range readers {
			if data, _ := parseSSE(t, a.text()); strings.Join(data, "") != store.data+"end" || a.ended() {
				t.Fatalf("got %d events; ended: %v", len(data), a.ended())
			}
		}
		wantMetric(t, s, "mainstem_outgoing_bytes 0")
	})
}

func TestCloseEndsSSEReadersThatWaitForTheTier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, store := newAsyncNode(t, 1<<30), &textTier{data: largeText, hangs: make(chan struct{})}
		s := n.serve(httpapi.Config{Tier: store})
		readers := fallBehind(t, n, s, store)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := s.Close(ctx)
		synctest.Wait()
		if err == nil || !readers[0].ended() {
			t.Fatalf("got %v; ended: %v", err, readers[0].ended())
		}
	})
}

func TestAHangingLoadOfALargeAppendIsEndedToFreeMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, store := newNode(t), &textTier{data: largeText, hangs: make(chan struct{})}
		store.archive(n, n.apply(true, create("s", text, store.data)))
		n.apply(true, create("local", text, largeText))
		s := n.serve(httpapi.Config{Tier: store, ChunkBytes: 1000, OutgoingBytesMax: 600_000})
		waiting, leave := start(s, http.MethodGet, "/v1/stream/s?offset=-1")
		defer leave()
		time.Sleep(2 * time.Second)
		do(s, http.MethodGet, "/v1/stream/local?offset=-1", "").want(t, 200)
		synctest.Wait()
		waiting.want(t, 503)
	})
}

func TestAForkWithArchivedBytesMustFitIntoTheLog(t *testing.T) {
	tiers.Require(t, tiers.CI)
	n, store := newNode(t), &textTier{data: strings.Repeat("x", 32<<20)}
	store.archive(n, n.apply(true, create("s", text, store.data)))
	do(n.serve(httpapi.Config{Tier: store}), http.MethodPut, "/v1/stream/f", "body",
		"Stream-Forked-From", "/v1/stream/s",
		"Stream-Fork-Offset", stream.Offset{}.String(), "Stream-Fork-Sub-Offset", fmt.Sprint(32<<20)).want(t, 413)
}

func TestAReadReturnsNoZerosThatAPurgeWritesDuringItsLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, store := newNode(t), &textTier{data: "oldnew", hangs: make(chan struct{})}
		second := n.apply(true, create("s", text, "old"))
		store.archive(n, n.apply(true, appendTo("s", text, "new")))
		r, leave := start(n.serve(httpapi.Config{Tier: store}), http.MethodGet, "/v1/stream/s?offset=-1")
		defer leave()
		synctest.Wait()
		n.apply(true, stream.Trim{Name: "s", To: &second})
		store.data = "\x00\x00\x00new"
		close(store.hangs)
		synctest.Wait()
		if got := r.text(); got != "new" {
			t.Fatalf("got %q", got)
		}
	})
}
