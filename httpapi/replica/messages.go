package replica

import (
	"slices"

	"mainstem/internal/lru"
	"mainstem/stream"
)

// No offset points into an append, so a consumer reads a large one from its start for each batch. A bookmark saves the
// search through the messages of the earlier batches.

const (
	bookmarksBytesMax = 256 << 10
	bookmarksMax      = 8        // after one offset, for consumers at different places
	bookmarkBytesMin  = 16 << 10 // A shorter search needs none.
)

// bookmark is a number of messages at the start of a chunk, and their length.
type bookmark struct {
	messages uint64
	length   int
}

type bookmarkKey struct {
	from stream.Offset
	tail uint64 // the incarnation in the offset of the tail, which changes if positions are used again
}

// Messages returns the data of count messages of a numbered JSON chunk, after its first skip ones. It does not change the chunk.
func (r *Replica) Messages(chunk *stream.Chunk, skip, count uint64) (parts [][]byte) {
	takesRest := chunk.FromIndex.Add(skip+count) == chunk.NextIndex
	for i, data := range chunk.Body {
		var skipped bookmark
		if i == 0 && skip > 0 && len(data) >= bookmarkBytesMin {
			skipped = r.skipFromBookmark(bookmarkKey{chunk.From, chunk.Tail.Incarnation}, data, skip)
		} else {
			skipped.length, skipped.messages = stream.SkipMessages(data, skip)
		}
		if data, skip = data[skipped.length:], skip-skipped.messages; !takesRest {
			n, found := stream.SkipMessages(data, count)
			data, count = data[:n], count-found
		}
		if len(data) > 0 {
			parts = append(parts, data)
		}
	}
	return parts
}

// skipFromBookmark is stream.SkipMessages from the nearest bookmark, which it then moves.
func (r *Replica) skipFromBookmark(key bookmarkKey, data []byte, skip uint64) (b bookmark) {
	known, _ := r.bookmarks.Get(key)
	for _, k := range known {
		if b.messages < k.messages && k.messages <= skip && k.length <= len(data) {
			b = k
		}
	}
	others := slices.DeleteFunc(slices.Clone(known), func(k bookmark) bool { return k == b })
	length, found := stream.SkipMessages(data[b.length:], skip-b.messages)
	if b = (bookmark{b.messages + found, b.length + length}); b.length >= bookmarkBytesMin {
		r.bookmarks.Add(key, append(others[max(len(others)+1-bookmarksMax, 0):], b), 2*lru.EntryBytes)
	}
	return b
}
