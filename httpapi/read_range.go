package httpapi

import (
	"strings"

	"mainstem/httpapi/problem"
	"mainstem/stream"
)

// indexRange is the value of the parameter indexes, with which a consumer downloads only its leased messages.
type indexRange struct{ first, end uint64 }

func parseIndexRange(value string) (*indexRange, error) {
	from, to, _ := strings.Cut(value, "-")
	first, hasFirst := stream.ParseInteger(from)
	end, hasEnd := stream.ParseInteger(to)
	if !hasFirst || !hasEnd || end <= first {
		return nil, problem.Invalid("the parameter indexes", "is not a range", "use the index and next_index of a batch, such as indexes=20-30")
	}
	return &indexRange{first, end}, nil
}

// cut removes the messages outside the range. No offset points into an append, so a chunk that loses its end does not
// advance the offset.
func (r *indexRange) cut(chunk *stream.Chunk) {
	if !chunk.ContentType.JSON() || !chunk.FromIndex.IsSet() || !chunk.NextIndex.IsSet() {
		return
	}
	from, next := chunk.FromIndex.Number(), chunk.NextIndex.Number()
	first, end := min(max(r.first, from), next), min(max(r.end, from), next)
	skip, count := first-from, end-first
	var body [][]byte // Other readers can share chunk.Body.
	for _, data := range chunk.Body {
		n, found := stream.SkipMessages(data, skip)
		data, skip = data[n:], skip-found
		if end < next {
			n, found = stream.SkipMessages(data, count)
			data, count = data[:n], count-found
		}
		if len(data) > 0 {
			body = append(body, data)
		}
	}
	chunk.Body, chunk.Memo, chunk.FromIndex, chunk.NextIndex = body, nil, stream.IndexOf(first), stream.IndexOf(end)
	if end < next {
		chunk.Next = chunk.From
	}
}
