package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
)

func splitChunk(text string) (messages []string, err error) {
	for message, err := range (Chunk{ContentType: jsonType, Data: []byte(text)}).Messages() {
		if err != nil {
			return nil, err
		}
		messages = append(messages, string(message))
	}
	return messages, nil
}

func TestTheArrayAroundAMessageDoesNotCountAsNesting(t *testing.T) {
	deepest := strings.Repeat(`{"":`, 10_000) + "1" + strings.Repeat("}", 10_000)
	if got, err := splitChunk("[1," + deepest + "]"); err != nil || len(got) != 2 || got[1] != deepest {
		t.Errorf("a read: got %d messages and %v", len(got), err)
	}
	res, err := decodeFetch([]byte(`{"streams":[{"messages":[` + deepest + `]}]}`))
	if err != nil || string(res.Streams[0].messages[0]) != deepest {
		t.Errorf("a fetch: got another message, or %v", err)
	}
}

func TestChunksAreSplitLikeJSONArrays(t *testing.T) {
	parts := []string{"[", "]", "]", ",", ",", " ", "\n", "1", "-", ".", "null", `"a,]"`, `"`, `{"k":[2]}`, "{", "\f"}
	random, valid := rand.New(rand.NewPCG(1, 2)), 0
	for range 20_000 {
		text := []string{"[", " ["}[random.IntN(2)]
		for range random.IntN(6) {
			text += parts[random.IntN(len(parts))]
		}
		var want []json.RawMessage
		wantErr := json.Unmarshal([]byte(text), &want)
		got, err := splitChunk(text)
		if (err == nil) != (wantErr == nil) || errors.Is(err, io.EOF) {
			t.Fatalf("%q: got the error %v, want %v", text, err, wantErr)
		}
		if fmt.Sprintf("%q", got) != fmt.Sprintf("%q", want) {
			t.Fatalf("%q: got %q, want %q", text, got, want)
		}
		if len(got) > 0 {
			valid++
		}
	}
	if valid < 100 {
		t.Fatalf("only %d inputs had messages", valid)
	}
}

func TestAMissingCommaIsASyntaxError(t *testing.T) {
	for _, text := range []string{`[1 2]`, `[1x]`, `[01]`, `["a""b"]`} {
		if _, err := splitChunk(text); !errors.As(err, new(*json.SyntaxError)) {
			t.Errorf("%s: got %v, want a syntax error", text, err)
		}
	}
}

func TestAFailedStreamDoesNotLookFinished(t *testing.T) {
	for name, c := range map[string]struct {
		reason, wantReason string
		hasWill            bool
		want               error
	}{
		"finished":           {ClosedByRequest, "", false, nil},
		"another server":     {"", "", false, nil},
		"failed":             {ClosedByLease, ClosedByLease, false, ErrWriterFailed},
		"failed with a will": {ClosedByLease, ClosedByLease, true, nil},
	} {
		requests := 0
		node := roundTripFunc(func(r *http.Request) (*http.Response, error) {
			requests++
			res := respond(http.StatusOK, strings.NewReader(fmt.Sprint("[", requests, "]")))
			res.Header = http.Header{"Content-Type": {jsonType}, "Stream-Next-Offset": {"1"}}
			switch {
			case requests == 1:
				res.Header.Set("Stream-Up-To-Date", "true")
			case r.URL.Query().Get("live") == "sse":
				res.Header.Set("Content-Type", "text/event-stream")
				res.Body = io.NopCloser(strings.NewReader(fmt.Sprintf("event: data\ndata: [2]\n\nevent: control\ndata: "+
					`{"streamNextOffset":"2","streamClosed":true,"streamCloseReason":%q,"streamCloseWill":%t}`+"\n\n", c.reason, c.hasWill)))
			default:
				res.Header.Set("Stream-Closed", "true")
				res.Header.Set("Stream-Close-Reason", c.reason)
				res.Header.Set("Stream-Close-Will", fmt.Sprint(c.hasWill))
			}
			return res, nil
		})
		client, err := New(Config{URL: "http://node.test", HTTPClient: &http.Client{Transport: node}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		for _, chunks := range []iter.Seq2[Chunk, error]{client.Follow(t.Context(), "s", Start), client.FollowSSE(t.Context(), "s", Start)} {
			var got []int
			var end error
			requests = 0
			for n, err := range Messages[int](chunks) {
				if end = err; err == nil {
					got = append(got, n)
				}
			}
			if fmt.Sprint(got) != "[1 2]" || !errors.Is(end, c.want) || requests != 2 {
				t.Errorf("%s: got %v and %v after %d requests, want [1 2] and %v after 2", name, got, end, requests, c.want)
			}
			requests = 0
			for chunk, err := range chunks {
				if err != nil || chunk.Closed && (chunk.CloseReason != c.wantReason || !errors.Is(chunk.Err(), c.want)) {
					t.Errorf("%s: got %+v and %v", name, chunk, err)
				}
			}
		}
	}
}
