package httpapi

import (
	"strconv"
	"strings"

	"mainstem/stream"
)

// An entity tag (§10.1) names the bytes of a response, and also each header that can disappear from
// it: a 304 can replace a header in a cache, but cannot remove one. A tag consists of the newest number
// of the stream, the start and the end of the range, and these marks:
//
//	c   Stream-Closed
//	t   Stream-Earliest-Offset
//	n   Stream-Index and Stream-Next-Index
//	m   no Stream-Up-To-Date: more data follows
//	rN  rows as of the compaction up to N
//	x   the rows begin with a reset
//	o   the events contain their offsets
//	lN  HEAD: a writer lease of N seconds
//	pN  HEAD, and reads up to the tail: the hash of the labels and of a policy that has changed
//
// coding.etag adds the name of a compression. Nodes with the same settings return the same tags.

// beginETag appends a tag without the closing quote.
func beginETag(b []byte, i *stream.Info, start, end uint64, closed bool) []byte {
	b = append(b, '"')
	// After a recovery or a restore, the tail has a new number, because positions are used again.
	b = strconv.AppendUint(b, max(i.Incarnation, i.Tail.Incarnation), 10)
	b = strconv.AppendUint(append(b, ':'), start, 10)
	b = strconv.AppendUint(append(b, ':'), end, 10)
	return appendMark(appendMark(appendMark(b, 'c', closed), 't', i.Trimmed), 'n', i.TailIndex.IsSet())
}

func appendMark(b []byte, mark byte, applies bool) []byte {
	if !applies {
		return b
	}
	return append(b, ':', mark)
}

func streamETag(i *stream.Info) string {
	tag := beginETag(make([]byte, 0, 64), i, i.Earliest.Pos, i.Tail.Pos, i.Closed)
	if i.LeaseSeconds > 0 {
		tag = strconv.AppendUint(append(tag, ":l"...), i.LeaseSeconds, 10)
	}
	return string(append(appendPolicyMark(tag, i), '"'))
}

func appendPolicyMark(b []byte, i *stream.Info) []byte {
	hash := i.PolicyHash()
	if hash == 0 {
		return b
	}
	return strconv.AppendUint(append(b, ":p"...), hash, 10)
}

// parseETag returns the state that a tag without its quotes describes.
func parseETag(text string) (tag stream.Tag, ok bool) {
	parts := strings.SplitN(text, ":", 5)
	if len(parts) < 3 {
		return tag, false
	}
	number, isNumber := stream.ParseInteger(parts[0])
	start, isStart := stream.ParseInteger(parts[1])
	end, isEnd := stream.ParseInteger(parts[2])
	tag = stream.Tag{Kind: stream.EntityTag, Tail: stream.Offset{Incarnation: number, Pos: end}, Start: start,
		Closed: len(parts) > 3 && parts[3] == "c"}
	ok = isNumber && isStart && isEnd
	if _, marks, hasPolicy := strings.Cut(text, ":p"); hasPolicy && ok {
		hash, _, _ := strings.Cut(marks, ":")
		tag.Policy, ok = stream.ParseInteger(hash)
	}
	return tag, ok
}

// matchesETag reports whether the values of If-None-Match contain a tag. The comparison is weak
// (RFC 9110 §13.1.2). Tags of this server contain no comma.
func matchesETag(ifNoneMatch []string, tag string) bool {
	for _, line := range ifNoneMatch {
		for candidate := range strings.SplitSeq(line, ",") {
			candidate = strings.TrimSpace(candidate)
			if candidate == "*" || strings.TrimPrefix(candidate, "W/") == strings.TrimPrefix(tag, "W/") {
				return true
			}
		}
	}
	return false
}

// tagging has all besides its chunk that decides the tag of a response to a GET, and the tags that the client has.
type tagging struct {
	codings      codings
	stateOffsets bool // Config.StateOffsets
	// cached are the values of If-None-Match. They are ignored for a read from "now", whose meaning changes with time.
	cached []string
}

// chunkETag returns the tag of the response that contains c.
func (t tagging) chunkETag(c *stream.Chunk) string {
	tag := beginETag(make([]byte, 0, 64), &c.Info, c.From.Pos, c.Next.Pos, c.EndOfStream())
	tag = appendMark(tag, 'm', !c.UpToDate())
	if c.UpToDate() { // Only such a tag can match in the condition of a change.
		tag = appendPolicyMark(tag, &c.Info)
	}
	if c.From.Pos < c.RecordsStart { // Each compaction can change the rows in the range.
		tag = strconv.AppendUint(append(tag, ":r"...), c.RecordsStart, 10)
	}
	tag = appendMark(tag, 'x', len(c.RowEnds) > 0 && c.RowEnds[0].Pos == 0)
	return string(append(appendMark(tag, 'o', t.stateOffsets && c.ContentType.JSON()), '"'))
}

// storedCoding returns the coding with which the client has a chunk: the accepted one, or none.
func (t tagging) storedCoding(c *stream.Chunk) (k coding, isStored bool) {
	if len(t.cached) == 0 {
		return uncoded, false
	}
	tag := t.chunkETag(c)
	if matchesETag(t.cached, tag) {
		return uncoded, true
	}
	k = t.codings.of(c)
	return k, matchesETag(t.cached, k.etag(tag))
}

// isCached reports whether the client already has a chunk.
func (t tagging) isCached(c stream.Chunk) bool {
	_, isStored := t.storedCoding(&c)
	return isStored
}
