package public

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/client"
	"mainstem/embed"
	"mainstem/stream"
)

var plainText = client.AppendOptions{ContentType: "text/plain"}

func TestAPlainAppendReturnsItsOwnPositionAfterARetry(t *testing.T) {
	node := open(t, embed.Config{InMemory: true})
	var direct *client.Client
	isLost := true
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Stream-Checkpoint") == "" || !isLost {
			node.ServeHTTP(w, r)
			return
		}
		isLost = false
		node.ServeHTTP(httptest.NewRecorder(), r)
		if _, err := direct.Append(r.Context(), "s", []byte("last"), client.AppendOptions{ContentType: "text/plain", Close: true}); err != nil {
			t.Error(err)
		}
		w.WriteHeader(http.StatusBadGateway)
	}))
	defer server.Close()
	direct, err := client.New(client.Config{URL: server.URL + "/v1/stream"})
	must(t, err)
	defer direct.Close()
	_, _, err = direct.Create(t.Context(), "s", client.CreateOptions{ContentType: "text/plain"})
	must(t, err)

	info, err := direct.AppendWithInfo(t.Context(), "s", []byte("first"),
		client.AppendOptions{ContentType: "text/plain", Checkpoint: "first", IfMatch: client.Start})
	if err != nil || isLost || info.Closed || info.NextIndex == nil || *info.NextIndex != 1 {
		t.Fatalf("got %+v, %v; want the first position", info, err)
	}
	for chunk, err := range direct.Read(t.Context(), "s", info.Next) {
		if err != nil || string(chunk.Data) != "last" {
			t.Fatalf("got %q, %v after the append, want only the last one", chunk.Data, err)
		}
	}
}

func TestRetriesEndBeforeATemporaryProducerExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var first, last time.Time
		start := time.Now()
		c := transportFunc(func(*http.Request) (int, error) {
			if last = time.Now(); time.Since(start) > time.Hour && first.IsZero() {
				first = last
				return 0, io.ErrUnexpectedEOF
			}
			return 0, &client.Error{Status: http.StatusServiceUnavailable, Reason: client.ReasonNoLeader}
		}).client(t, client.Config{RetryTimeout: 24 * time.Hour})
		_, err := c.Append(t.Context(), "s", []byte("x"), plainText)
		if took := last.Sub(first); !errors.Is(err, client.ErrOutcomeUnknown) || took < 4*time.Minute || took > 5*time.Minute {
			t.Fatalf("got %v, and the last attempt %s after the one that may be stored", err, took)
		}
	})
}

func TestAClientReusesATemporaryProducerUnlessItIsInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ids, epochs []string
		c := transportFunc(func(r *http.Request) (int, error) {
			ids, epochs = append(ids, r.Header.Get("Producer-Id")), append(epochs, r.Header.Get("Producer-Epoch"))
			return []int{200, 404, 502, 404, 200, 200}[len(ids)-1], nil
		}).client(t, client.Config{})
		for _, name := range []string{"stored", "refused", "unknown", "a", "b"} {
			if _, err := c.Append(t.Context(), name, []byte("x"), plainText); errors.Is(err, client.ErrOutcomeUnknown) != (name == "unknown") {
				t.Fatalf("%s: got %v", name, err)
			}
		}
		distinct := slices.Compact(slices.Clone(ids))
		if !slices.Equal(epochs, []string{"0", "1", "2", "2", "0", "1"}) || len(distinct) != 2 || ids[3] == ids[4] ||
			!stream.IsTemporaryProducer(ids[0]) {
			t.Fatalf("got the producers %q with the epochs %q", ids, epochs)
		}
	})
}
