package chaos

import (
	"fmt"
	"math"
	"strings"
)

// dataValidator validates a stream to which many clients append. Its time is proportional to the
// number of operations.
type dataValidator struct {
	v           *validation
	name        string
	ops         []op
	content     string         // at the end of the round
	incarnation string         // in all offsets
	appends     map[string]*op // by ID
	ends        map[string]int // position after an append in the content, by ID
	found       map[string]int // how often the content has an append, by ID
	order       []*op          // appends in the order of the content
}

func validateData(v *validation, name string, ops []op, end op) {
	if end.Status != 200 {
		v.fail(faultState, "%s: the final status is %d", name, end.Status)
		return
	}
	incarnation, at, err := position(end.Next)
	if err != nil || at != len(end.Body) {
		v.fail(faultOffset, "%s: the tail is %s after %d bytes (%v)", name, end.Next, len(end.Body), err)
		return
	}
	d := &dataValidator{v: v, name: name, ops: ops, content: end.Body, incarnation: incarnation,
		appends: map[string]*op{}, ends: map[string]int{}, found: map[string]int{}}
	for i := range ops {
		if o := &ops[i]; o.Kind == opAppend || o.Kind == opProduce {
			d.appends[appendID(o)] = o
		}
	}
	if !d.findAppends() {
		return
	}
	d.checkResults()
	d.checkOrder()
	d.checkReads()
	d.checkLiveReads()
}

func appendID(o *op) string { return fmt.Sprintf("%s:%d", o.Client, o.Seq) }

// idAt returns the ID of the append whose message is at the start of s.
func idAt(s string) string {
	s = strings.TrimPrefix(s, `{"id":"`)
	client, rest, _ := strings.Cut(s, ":")
	seq, _, ok := strings.Cut(rest, ":")
	if !ok {
		return ""
	}
	return client + ":" + seq
}

// findAppends finds all appends in the content. It returns false if the content has anything else.
func (d *dataValidator) findAppends() bool {
	for at := 0; at < len(d.content); {
		id := idAt(d.content[at:min(len(d.content), at+100)])
		o := d.appends[id]
		switch {
		case o == nil:
			d.v.fail(faultUnknown, "%s: position %d has %q, which no client has sent", d.name, at,
				d.content[at:min(len(d.content), at+40)])
			return false
		case !strings.HasPrefix(d.content[at:], o.Body):
			d.v.fail(faultPartial, "%s: %s at position %d is incomplete", d.name, id, at)
			return false
		}
		at += len(o.Body)
		if d.found[id]++; d.found[id] == 1 {
			d.ends[id] = at
		}
		d.order = append(d.order, o)
	}
	return true
}

// checkResults checks that the content has each acknowledged append once, no rejected append, and
// an append with an unknown outcome at most once. It also checks the offsets in the
// acknowledgements.
func (d *dataValidator) checkResults() {
	for id, o := range d.appends {
		n := d.found[id]
		switch {
		case o.Result == resultOK && n == 0:
			d.v.fail(faultLost, "%s: %s was acknowledged by %s with offset %s, and it is missing", d.name, id,
				o.Node, o.Next)
			continue
		case n > 1:
			d.v.fail(faultDuplicated, "%s: %s (%s) occurs %d times", d.name, id, o.Result, n)
		case o.Result == resultRejected && n > 0:
			d.v.fail(faultGhost, "%s: %s was rejected by %s with status %d, and it was stored", d.name, id, o.Node,
				o.Status)
		case o.Result == resultUnknown:
			d.v.stored += n
		}
		if o.Result != resultOK {
			continue
		}
		end := d.ends[id]
		// The first response has the end of the append. The response to a repeated request has the
		// current tail.
		if at, ok := d.position(o, o.Next); ok && (at < end || at != end && !o.Again) {
			d.v.fail(faultOffset, "%s: %s ends at %d, and its response has offset %s (repeated %v)", d.name, id,
				end, o.Next, o.Again)
		}
	}
}

// position parses an offset. It must have the incarnation of this stream.
func (d *dataValidator) position(o *op, offset string) (int, bool) {
	incarnation, at, err := position(offset)
	if err != nil || incarnation != d.incarnation && offset != "-1" {
		d.v.fail(faultOffset, "%s: %s of %s got offset %q, want incarnation %s", d.name, o.Kind, o.Client, offset,
			d.incarnation)
		return 0, false
	}
	return at, true
}

// checkOrder checks that an append comes before all appends that were sent after its
// acknowledgement, and that the appends of each producer are in the order of their sequence
// numbers.
func (d *dataValidator) checkOrder() {
	latest, next := int64(math.MinInt64), map[string]int{}
	for i, o := range d.order {
		if o.Result == resultOK && o.Return < latest {
			d.v.fail(faultReordered, "%s: %s comes after an append that was sent after its acknowledgement", d.name,
				appendID(o))
		}
		latest = max(latest, o.Call)
		if o.Kind != opProduce {
			continue
		}
		if o.Seq != next[o.Client] {
			d.v.fail(faultReordered, "%s: append %d is number %d of %s, want number %d", d.name, i, o.Seq, o.Client,
				next[o.Client])
		}
		next[o.Client] = o.Seq + 1
	}
}

// checkReads checks that each read has returned the bytes of the final content. An up-to-date read
// must include everything that earlier responses have shown.
func (d *dataValidator) checkReads() {
	var times []int64
	var positions []int
	for i := range d.ops {
		o := &d.ops[i]
		write := o.Kind == opAppend || o.Kind == opProduce
		if o.Result == resultOK && (write || o.Kind == opRead || o.Kind == opHead) {
			if at, ok := d.position(o, o.Next); ok {
				times, positions = append(times, o.Return), append(positions, at)
			}
		}
	}
	known := newKnownTail(times, positions)
	for i := range d.ops {
		o := &d.ops[i]
		if o.Result != resultOK {
			continue
		}
		at, ok := d.position(o, o.Next)
		switch {
		case !ok:
		case o.Kind == opRead:
			d.checkBytes(o)
			fallthrough
		case o.Kind == opHead:
			if o.Closed {
				d.v.fail(faultState, "%s: %s reports a closed stream at %d, and no client has closed it", d.name,
					o.Node, o.Call)
			}
			if tail := known.before(o.Call); o.UpToDate && at < tail {
				d.v.fail(faultStale, "%s: %s of %s at %s, sent at %d, is up to date at %d, but earlier responses have shown %d",
					d.name, o.Kind, o.Client, o.Node, o.Call, at, tail)
			}
		case o.Kind == opAppend || o.Kind == opProduce && !o.Again:
			if tail := known.before(o.Call); at <= tail {
				d.v.fail(faultReordered, "%s: %s ends at %d, but earlier responses have shown %d", d.name,
					appendID(o), at, tail)
			}
		}
	}
}

// checkBytes compares the result of a read with the final content.
func (d *dataValidator) checkBytes(o *op) {
	from, ok1 := d.position(o, o.From)
	to, ok2 := d.position(o, o.Next)
	switch {
	case !ok1 || !ok2:
	case from > to || to > len(d.content):
		d.v.fail(faultBytes, "%s: %s of %s at %s read from %s to %s, and the stream has %d bytes", d.name, o.Kind,
			o.Client, o.Node, o.From, o.Next, len(d.content))
	case o.Bytes != to-from || o.Hash != hash(d.content[from:to]):
		d.v.fail(faultBytes, "%s: %s of %s at %s returned %d bytes from %s to %s that differ from the final content",
			d.name, o.Kind, o.Client, o.Node, o.Bytes, o.From, o.Next)
	}
}

// checkLiveReads checks that each live reader has received the whole stream without a gap.
func (d *dataValidator) checkLiveReads() {
	at := map[string]string{}
	for i := range d.ops {
		o := &d.ops[i]
		if o.Kind != opTail {
			continue
		}
		before, started := at[o.Client]
		if !started {
			before = "-1"
		}
		if o.From != before {
			d.v.fail(faultGap, "%s: %s was at %s and continued at %s", d.name, o.Client, before, o.From)
		}
		wrong := d.v.wrong[faultBytes] + d.v.wrong[faultOffset]
		d.checkBytes(o)
		if d.v.wrong[faultBytes]+d.v.wrong[faultOffset] > wrong {
			d.v.fail(faultGap, "%s: %s received wrong content from %s to %s", d.name, o.Client, o.From, o.Next)
		}
		at[o.Client] = o.Next
	}
	for client, offset := range at {
		if _, to, err := position(offset); err != nil || to != len(d.content) {
			d.v.fail(faultGap, "%s: %s stopped at %s, and the stream has %d bytes", d.name, client, offset, len(d.content))
		}
	}
}
