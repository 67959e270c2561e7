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
		switch n % 3 {
		case 0:
			c.wantPosition(name, "time:9999-01-01T00:00:00Z", newest, false)
		case 1:
			c.wantPosition(name, "time:1999-01-01T00:00:00Z", stream.Offset{Incarnation: page.From.Incarnation}, true)
		default:
			c.checkTail(name, limit)
		}
		if c.nextNode() && !isJSON(name) {
			c.appendWithCheckpoint(name, fmt.Sprint("c", n%16))
		}
	}
}

// checkTail checks that the last messages begin between the last pages before and after the request.
func (c *client) checkTail(name string, messages int) {
	lastPage := func() (from stream.Offset, ok bool) {
		if !c.nextNode() {
			return from, false
		}
		o := c.do(&Op{Kind: Page, Stream: name}, "GET", fmt.Sprint("?before=now&limit=", messages), nil, "")
		c.checkRejection(o)
		if o.Status != 200 || strings.Count(o.Body, ";") < messages { // The limit for chunks can shorten a page.
			return from, false
		}
		return o.From, true
	}
	first, _ := lastPage()
	at := c.wantPosition(name, fmt.Sprint("tail:", messages), first, false)
	if last, ok := lastPage(); ok && at.Pos > last.Pos {
		c.History.Errorf("%s: tail:%d is at %v, and a later page with as many messages begins at %v", name, messages, at, last)
	}
}

// appendWithCheckpoint checks that every node has a checkpoint once its append is acknowledged. An earlier
// append with an unknown outcome can move it further.
func (c *client) appendWithCheckpoint(name, checkpoint string) {
	data, h := c.payload(), headersOf(name)
	h["Stream-Checkpoint"] = checkpoint
	o := c.saveOffset(c.do(&Op{Kind: Append, Stream: name, Data: data, Position: "checkpoint:" + checkpoint}, "POST", "", h, data))
	if o.Outcome() == Succeeded {
		c.wantPosition(name, "checkpoint:"+checkpoint, stream.Offset{Pos: o.Next.Pos - uint64(len(data))}, false)
	}
}

// wantPosition checks that a position is at an offset, or after it unless exact is true. It returns the
// offset of the position, or the zero value.
func (c *client) wantPosition(name, position string, want stream.Offset, exact bool) stream.Offset {
	if !c.nextNode() {
		return stream.Offset{}
	}
	o := c.do(&Op{Kind: Resolve, Stream: name, Position: position}, "GET", "?offset="+position, nil, "")
	c.checkRejection(o)
	o.Resolved = o.Status == 307 || o.Status == 200 && c.IsPrivate
	if o.Status == 200 && !o.Resolved || o.Resolved && (o.From.Pos < want.Pos || exact && o.From != want) {
		c.History.Errorf("the position %s is not at %v: %v", position, want, o)
	}
	return o.From
}

// recordPosition records the numbers in a response, and the offset of a page or a redirect as From.
func (o *Op) recordPosition(r Reply) {
	o.Index, o.NextIndex = r.Header.Get("Stream-Index"), r.Header.Get("Stream-Next-Index")
	if from, err := stream.ParseOffset(r.Header.Get("Stream-Start-Offset") +
		strings.TrimPrefix(r.Header.Get("Location"), "?offset=")); err == nil {
		o.From = from
	}
}

// checkNumbers checks the numbers and the checkpoints in all responses against the content of the stream.
func (r *Report) checkNumbers(ops []*Op, final Final) {
	isAt := func(number string, o stream.Offset) bool {
		return number == "" || o.Pos <= uint64(len(final.Body)) && number == strconv.Itoa(strings.Count(final.Body[:o.Pos], ";"))
	}
	for _, o := range ops {
		if !isAt(o.Index, o.From) || !isAt(o.NextIndex, o.Next) {
			r.errorf("has the wrong numbers %s to %s: %v", o.Index, o.NextIndex, o)
		}
		isNamed := func(a *Op) bool {
			return a.Kind == Append && a.Position == o.Position &&
				strings.HasPrefix(final.Body[min(o.From.Pos, uint64(len(final.Body))):], a.Data)
		}
		if o.Resolved && strings.HasPrefix(o.Position, "checkpoint:") && !slices.ContainsFunc(ops, isNamed) {
			r.errorf("leads to no append with this checkpoint: %v", o)
		}
		if o.Kind == Page && o.Status == 200 || o.Resolved {
			r.Counts[string(o.Kind)+"s"]++
		}
	}
}
