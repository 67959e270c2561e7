package replica

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"mainstem/stream"
)

// chunkOf returns a chunk whose body has two parts.
func chunkOf(messages []string, split int) *stream.Chunk {
	return &stream.Chunk{FromIndex: stream.IndexOf(7), NextIndex: stream.IndexOf(7 + uint64(len(messages))),
		Body: [][]byte{[]byte(strings.Join(messages[:split], "")), []byte(strings.Join(messages[split:], ""))}}
}

func numberedMessages(n int, text string) (messages []string) {
	for i := range n {
		messages = append(messages, fmt.Sprintf(`[%d,"%s"],`, i, strings.Repeat(text, i%90)))
	}
	return messages
}

func withBookmarks() *Replica {
	r := &Replica{}
	r.bookmarks.BytesMax = bookmarksBytesMax
	return r
}

func TestBookmarksChangeNoMessages(t *testing.T) {
	g, r := rand.New(rand.NewPCG(1, 2)), withBookmarks()
	histories := [][]string{numberedMessages(2000, ","), numberedMessages(2000, "ab")} // before and after a restore
	for range 500 {
		history := g.IntN(len(histories))
		messages := histories[history]
		chunk, skip := chunkOf(messages, 1+g.IntN(len(messages)-1)), g.IntN(len(messages))
		chunk.Tail.Incarnation = uint64(history)
		count := min(g.IntN(50), len(messages)-skip)
		got := bytes.Join(r.Messages(chunk, uint64(skip), uint64(count)), nil)
		if want := strings.Join(messages[skip:skip+count], ""); string(got) != want {
			t.Fatalf("%d messages after %d: got %s, want %s", count, skip, got, want)
		}
	}
}

// A search panics at data that is not JSON.
func TestTheNextBatchIsNotSearchedFromTheStart(t *testing.T) {
	r, messages := withBookmarks(), numberedMessages(2000, "x")
	chunk := chunkOf(messages, len(messages)-1)
	r.Messages(chunk, 1500, 10)
	r.Messages(chunk, 500, 10) // another consumer
	clear(chunk.Body[0][:len(strings.Join(messages[:500], ""))])
	for _, skip := range []int{1510, 505, 1520, 515} {
		if got := r.Messages(chunk, uint64(skip), 1); string(got[0]) != messages[skip] {
			t.Fatalf("got %s, want %s", got, messages[skip])
		}
	}
}
