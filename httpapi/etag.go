package httpapi

import (
	"strconv"
	"strings"

	"mainstem/stream"
)

// appendETag appends the entity tag of a range of a stream (§10.1). It consists of the incarnation
// of the stream, the start and the end of the range, and a mark if the range reaches the end of a
// closed stream. It is the same on all nodes.
func appendETag(b []byte, incarnation, start, end uint64, closed bool) []byte {
	b = append(b, '"')
	b = strconv.AppendUint(b, incarnation, 10)
	b = append(b, ':')
	b = strconv.AppendUint(b, start, 10)
	b = append(b, ':')
	b = strconv.AppendUint(b, end, 10)
	if closed {
		b = append(b, ":c"...)
	}
	return append(b, '"')
}

func chunkETag(c *stream.Chunk) string {
	tag := appendETag(make([]byte, 0, 64), c.Incarnation, c.From.Pos, c.Next.Pos, c.EndOfStream())
	if c.From.Pos < c.RecordsStart { // Each compaction can change the rows in the range.
		tag = append(strconv.AppendUint(append(tag[:len(tag)-1], ":r"...), c.RecordsStart, 10), '"')
	}
	return string(tag)
}

func streamETag(i *stream.Info) string {
	return string(appendETag(make([]byte, 0, 64), i.Incarnation, i.Earliest.Pos, i.Tail.Pos, i.Closed))
}

// matchesETag reports whether the values of If-None-Match contain a tag. The comparison is weak
// (RFC 9110 §13.1.2). Tags of this server contain no comma.
func matchesETag(ifNoneMatch []string, tag string) bool {
	for _, line := range ifNoneMatch {
		for candidate := range strings.SplitSeq(line, ",") {
			candidate = strings.TrimSpace(candidate)
			if candidate == "*" || strings.TrimPrefix(candidate, "W/") == tag {
				return true
			}
		}
	}
	return false
}
