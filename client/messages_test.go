package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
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
