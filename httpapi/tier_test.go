package httpapi_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"mainstem/httpapi"
	"mainstem/stream"
)

// textTier has the archived data of one stream.
type textTier struct {
	data  string
	loads atomic.Int64
}

func (t *textTier) Load(_ context.Context, s stream.Span) ([]byte, error) {
	t.loads.Add(1)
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

func TestTheFanOutDoesNotWaitForTheTier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large := strings.Repeat("z", 2<<20) // too large for the cache of watched streams
		n, store := newAsyncNode(t, 1<<30), &textTier{data: "xy" + large}
		n.apply(true, create("s", text, "x"))
		a, leave := start(n.serve(httpapi.Config{Tier: store}), http.MethodGet, "/v1/stream/s?offset=-1&live=sse")
		defer leave()
		synctest.Wait()
		a.mu.Lock()
		a.conn.space, a.conn.bytesMax = 5, 0
		a.mu.Unlock()
		n.apply(true, appendTo("s", text, "y"))
		synctest.Wait()
		store.archive(n, n.apply(true, appendTo("s", text, large)))
		synctest.Wait()
		a.mu.Lock()
		a.conn.space, a.conn.bytesMax = 1<<30, 1<<30
		a.mu.Unlock()
		n.apply(true, appendTo("s", text, "wake"))
		synctest.Wait()
		if data, _ := parseSSE(t, a.text()); strings.Join(data, "") != "xy" || !a.ended() || store.loads.Load() != 0 {
			t.Fatalf("got %d events and %d loads; ended: %v", len(data), store.loads.Load(), a.ended())
		}
	})
}

func TestAForkWithArchivedBytesMustFitIntoTheLog(t *testing.T) {
	n, store := newNode(t), &textTier{data: strings.Repeat("x", 32<<20)}
	store.archive(n, n.apply(true, create("s", text, store.data)))
	do(n.serve(httpapi.Config{Tier: store}), http.MethodPut, "/v1/stream/f", "body",
		"Stream-Forked-From", "/v1/stream/s",
		"Stream-Fork-Offset", stream.Offset{}.String(), "Stream-Fork-Sub-Offset", fmt.Sprint(32<<20)).want(t, 413)
}
