package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"mainstem/stream"
)

// Each payload of the load is one message with one semicolon, so the content of a stream shows its numbers.

// openAnywhere reads pages and resolves positions. Each request goes to a random node.
func (c *client) openAnywhere() {
	for n := 0; c.nextNode(); n++ {
		name := permanent[c.rng.IntN(4)]
		c.mu.Lock()
		acked := slices.Clone(c.acked[name])
		c.mu.Unlock()
		if len(acked) == 0 {
			continue
		}
		newest, before, limit := slices.MaxFunc(acked, stream.Offset.Compare), acked[c.rng.IntN(len(acked))], 1+c.rng.IntN(8)
		page := c.do(&Op{Kind: Page, Stream: name}, "GET", fmt.Sprintf("?before=%s&limit=%d", before, limit), nil, "")
		if c.checkRejection(page); page.Status != 200 {
			continue
		}
		if page.Next != before || page.Body == "" {
			c.History.Errorf("a page before %v is empty or ends elsewhere: %v", before, page)
		}
		c.wantPosition(name, "index:"+page.Index, page.From, true)
		c.wantPosition(name, []string{"tail:0", "time:9999-01-01T00:00:00Z"}[n%2], newest, false)
		if c.nextNode() && !isJSON(name) {
			c.appendWithCheckpoint(name, fmt.Sprint("c", n%16))
		}
	}
}

// appendWithCheckpoint checks that every node has a checkpoint once its append is acknowledged. An earlier
// append with an unknown outcome can move it further.
func (c *client) appendWithCheckpoint(name, checkpoint string) {
	data, h := c.payload(), headersOf(name)
	h["Stream-Checkpoint"] = checkpoint
	o := c.saveOffset(c.do(&Op{Kind: Append, Stream: name, Data: data}, "POST", "", h, data))
	if o.Outcome() == Succeeded {
		c.wantPosition(name, "checkpoint:"+checkpoint, stream.Offset{Pos: o.Next.Pos - uint64(len(data))}, false)
	}
}

// wantPosition checks that a position is at an offset, or after it unless exact is true.
func (c *client) wantPosition(name, position string, want stream.Offset, exact bool) {
	if !c.nextNode() {
		return
	}
	o := c.do(&Op{Kind: Resolve, Stream: name}, "GET", "?offset="+position, nil, "")
	c.checkRejection(o)
	if o.Status == 200 || o.Status == 307 && (o.From.Pos < want.Pos || exact && o.From != want) {
		c.History.Errorf("the position %s is not at %v: %v", position, want, o)
	}
}

// recordPosition records the numbers in a response, and the offset of a page or a redirect as From.
func (o *Op) recordPosition(r Reply) {
	o.Index, o.NextIndex = r.Header.Get("Stream-Index"), r.Header.Get("Stream-Next-Index")
	if from, err := stream.ParseOffset(r.Header.Get("Stream-Start-Offset") +
		strings.TrimPrefix(r.Header.Get("Location"), "?offset=")); err == nil {
		o.From = from
	}
}

// checkNumbers checks the numbers in all responses against the content of the stream.
func (r *Report) checkNumbers(ops []*Op, final Final) {
	isAt := func(number string, o stream.Offset) bool {
		return number == "" || o.Pos <= uint64(len(final.Body)) && number == strconv.Itoa(strings.Count(final.Body[:o.Pos], ";"))
	}
	for _, o := range ops {
		if !isAt(o.Index, o.From) || !isAt(o.NextIndex, o.Next) {
			r.errorf("has the wrong numbers %s to %s: %v", o.Index, o.NextIndex, o)
		}
		if o.Kind == Page && o.Status == 200 || o.Kind == Resolve && o.Status == 307 {
			r.Counts[string(o.Kind)+"s"]++
		}
	}
}
