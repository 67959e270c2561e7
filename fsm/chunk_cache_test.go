package fsm_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/fsm"
	"mainstem/stream"
	"mainstem/test/tiers"
)

const keptLimit = 100_000

// long creates a stream with several chunks and returns its data.
func long(n *node, name stream.Name, appends int) string {
	return longOf(n, name, appends, string(name))
}

func longOf(n *node, name stream.Name, appends int, word string) string {
	n.must(create(name, ""))
	var all strings.Builder
	for i := range appends {
		text := strings.Repeat(fmt.Sprintf("%s %06d;", word, i), 500)
		n.must(add(name, text))
		all.WriteString(text)
	}
	return all.String()
}

// From the second reader on, a full chunk comes from the cache.
func TestReadersShareCachedChunks(t *testing.T) {
	n := newNode(t)
	want := long(n, "s", 100)
	_, first := n.read("s", stream.From{}, keptLimit)
	text := body(first)
	if first.Release == nil {
		t.Fatal("the chunk was cached after the first read")
	}
	first.Release()
	var bodies []*byte
	_, second := n.read("s", stream.From{}, keptLimit)
	second.Release() // the cache has a copy
	for range 3 {
		got, c := n.read("s", stream.From{}, keptLimit)
		if got != text || c.Release != nil || c.Len() > keptLimit {
			t.Fatalf("got %d bytes, want %d; has Release: %v", len(got), len(text), c.Release != nil)
		}
		bodies = append(bodies, &c.Body[0][0])
	}
	if bodies[0] != bodies[1] || bodies[1] != bodies[2] {
		t.Fatal("the chunk was read from the database again")
	}
	for range 3 { // other limits result in other chunks
		for _, limit := range []int{keptLimit, 70_000, 1 << 20, 100} {
			if _, all := n.readAll("s", limit); all != want {
				t.Fatalf("limit %d: got %d bytes, want %d", limit, len(all), len(want))
			}
		}
	}
}

// The chunk would be longer the next time.
func TestChunkAtTheTailIsNotCached(t *testing.T) {
	n := newNode(t)
	want := long(n, "s", 15) // less than one chunk
	for i := range 10 {
		if _, all := n.readAll("s", keptLimit); all != want {
			t.Fatalf("after %d appends: got %d bytes, want %d", i, len(all), len(want))
		}
		text := strings.Repeat("more", 1000)
		n.must(add("s", text))
		want += text
	}
}

// A new stream with the same name has its own data. A fork has the data of its source and its own.
func TestCachedChunksEndWithTheirStream(t *testing.T) {
	n := newNode(t)
	before := long(n, "s", 50)
	for range 3 {
		n.readAll("s", keptLimit)
	}
	n.must(forkOf("f", "s", nil, 0))
	n.must(add("f", "own"))
	for range 3 {
		if _, all := n.readAll("f", keptLimit); all != before+"own" {
			t.Fatalf("the fork has %d bytes, want %d", len(all), len(before)+3)
		}
	}
	n.must(stream.Delete{Name: "f"})
	n.must(stream.Delete{Name: "s"})
	if got := n.rejectionOf("s", stream.From{}); got != stream.NotFound {
		t.Fatalf("got %v", got)
	}
	after := longOf(n, "s", 50, "t")
	for range 3 {
		if _, all := n.readAll("s", keptLimit); all != after {
			t.Fatal("the new stream has data of the old one")
		}
	}
}

// Several readers read several streams repeatedly. All data must be correct, also if the cache is
// too small.
func TestChunkCacheIsLimited(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for _, most := range []int64{-1, 50_000, 250_000, 1 << 30} {
		n := openNode(t, vfs.NewMem(), fsm.Config{ChunkCacheBytes: most})
		want := map[stream.Name]string{}
		for i := range 5 {
			name := stream.Name(fmt.Sprint(i))
			want[name] = long(n, name, 60)
		}
		var readers sync.WaitGroup
		for name, text := range want {
			readers.Go(func() {
				for range 4 {
					if _, all := n.readAll(name, keptLimit); all != text {
						t.Errorf("cache of %d bytes: got %d bytes, want %d", most, len(all), len(text))
					}
				}
			})
		}
		readers.Wait()
		size := n.ChunkCacheBytes()
		if size > max(most, 0) || most == 250_000 && size == 0 {
			t.Errorf("the cache has %d bytes, limit %d", size, most)
		}
	}
}

// Without the memo, the reader that fills the cache would encode a copy of its own.
func TestReaderThatCachesALargeAppendSharesItsMemo(t *testing.T) {
	n := newNode(t)
	n.must(create("s", ""))
	n.must(add("s", strings.Repeat("x", 2*keptLimit)))
	n.read("s", stream.From{}, keptLimit)
	_, second := n.read("s", stream.From{}, keptLimit)
	_, third := n.read("s", stream.From{}, keptLimit)
	if second.Memo == nil || second.Memo != third.Memo {
		t.Fatalf("got the memos %p and %p, want the same one", second.Memo, third.Memo)
	}
}

// The limit of a consumer follows the pace of its handler.
func TestALargeAppendIsCachedForAllLowerLimits(t *testing.T) {
	n, large := newNode(t), strings.Repeat("x", keptLimit)
	n.must(create("s", large))
	n.must(add("s", "y"))
	n.read("s", stream.From{}, 1)
	_, second := n.read("s", stream.From{}, 2)
	if got, third := n.read("s", stream.From{}, keptLimit-1); got != large || &third.Body[0][0] != &second.Body[0][0] {
		t.Fatalf("got %d bytes that are not the cached ones", len(got))
	}
	if got, _ := n.read("s", stream.From{}, keptLimit+1); got != large+"y" {
		t.Fatalf("got %d bytes, want both appends", len(got))
	}
}
