package chaos

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"mainstem/test/harness"
)

// owner creates streams, appends to them, forks, closes and deletes them. No other client writes to
// these streams, and the owner repeats each request until it succeeds. The expected final state
// therefore follows from its operations.
type owner struct {
	clients *clients
	id      string
	round   int
	rand    *rand.Rand
}

func (o *owner) run() {
	for i := 0; !o.clients.stopped(); i++ {
		name := fmt.Sprintf("owned/r%d-%s-%d", o.round, o.id, i)
		if err := o.use(name); err != nil {
			o.clients.fail(fmt.Errorf("%s: %w", name, err))
			return
		}
		o.clients.pause(ownerPause)
	}
}

// use creates a stream, and possibly a fork of it.
func (o *owner) use(name string) error {
	plain := harness.Headers("Content-Type", contentType(name))
	a, err := o.repeat(op{Kind: opCreate, Stream: name}, []int{201}, []int{200},
		func(c *harness.Client) (harness.Answer, error) {
			return c.Create(name, plain, "")
		})
	if err != nil {
		return err
	}
	offsets, err := o.fill(name, o.id, []string{a.Next()})
	if err != nil {
		return err
	}
	forked := o.rand.IntN(2) == 0
	if forked {
		if err := o.fork(name, offsets[o.rand.IntN(len(offsets))]); err != nil {
			return err
		}
	}
	if o.rand.IntN(2) == 0 {
		if err := o.close(name, plain); err != nil {
			return err
		}
	}
	if o.rand.IntN(3) > 0 {
		return nil
	}
	return o.remove(name, forked)
}

// fill appends some batches and returns the offsets after them.
func (o *owner) fill(name, producer string, offsets []string) ([]string, error) {
	p := harness.Producer{ID: producer, Stream: name, ContentType: contentType(name)}
	for _, i := range o.rand.Perm(len(o.clients.nodes)) {
		p.Clients = append(p.Clients, o.clients.nodes[i].client)
	}
	for range 1 + o.rand.IntN(3) {
		next, err := o.clients.produce(&p, name, o.rand)
		if err != nil {
			return nil, err
		}
		offsets = append(offsets, next)
	}
	return offsets, nil
}

func (o *owner) fork(source string, offset string) error {
	name := source + ".fork"
	h := harness.Headers("Stream-Forked-From", harness.StreamPath(source), "Stream-Fork-Offset", offset)
	_, err := o.repeat(op{Kind: opFork, Stream: name, Source: source, From: offset}, []int{201}, []int{200},
		func(c *harness.Client) (harness.Answer, error) {
			return c.Create(name, h, "")
		})
	if err == nil {
		_, err = o.fill(name, o.id+"-fork", nil)
	}
	return err
}

// close closes a stream. All nodes must report it as closed immediately.
func (o *owner) close(name string, plain http.Header) error {
	_, err := o.repeat(op{Kind: opClose, Stream: name}, []int{204}, nil, func(c *harness.Client) (harness.Answer, error) {
		return c.Append(name, harness.Headers("Stream-Closed", "true"), "")
	})
	if err != nil {
		return err
	}
	a, err := o.repeat(op{Kind: opHead, Stream: name}, []int{200}, nil,
		func(c *harness.Client) (harness.Answer, error) { return c.Head(name, nil) })
	if err != nil {
		return err
	}
	if !a.Closed() {
		return fmt.Errorf("HEAD reports an open stream after its close was acknowledged: %s", a)
	}
	_, err = o.repeat(op{Kind: opAppend, Stream: name}, []int{409}, nil,
		func(c *harness.Client) (harness.Answer, error) { return c.Append(name, plain, "late\n") })
	return err
}

// remove deletes a stream. All nodes must report this immediately. The name of a stream with forks
// stays in use.
func (o *owner) remove(name string, forked bool) error {
	deleted := http.StatusNotFound
	if forked {
		deleted = http.StatusGone
	}
	_, err := o.repeat(op{Kind: opDelete, Stream: name}, []int{204}, []int{deleted},
		func(c *harness.Client) (harness.Answer, error) { return c.Delete(name) })
	if err == nil {
		_, err = o.repeat(op{Kind: opHead, Stream: name}, []int{deleted}, nil,
			func(c *harness.Client) (harness.Answer, error) { return c.Head(name, nil) })
	}
	return err
}

// repeat sends a request to random nodes until a response has one of the wanted statuses. After an
// unknown outcome, the statuses for a repeated request are valid, too. It returns an error for a
// response that a fault cannot explain.
func (o *owner) repeat(record op, want, wantRepeated []int,
	send func(*harness.Client) (harness.Answer, error)) (harness.Answer, error) {
	unknown := false
	for end := time.Now().Add(harness.Limit(ackWithin)); ; time.Sleep(pauseOnError) {
		n := o.clients.any(o.rand)
		r := record
		r.Client, r.Node, r.Call = o.id, n.id, o.clients.history.now()
		a, err := send(n.client)
		result, wrong := outcomeOf(a, err)
		r.Return, r.Result, r.Status, r.Next, r.Closed = o.clients.history.now(), result, a.Status, a.Next(), a.Closed()
		if err != nil {
			r.Error = err.Error()
		}
		expected := err == nil && (slices.Contains(want, a.Status) || unknown && slices.Contains(wantRepeated, a.Status))
		if expected && a.Status != http.StatusConflict {
			r.Result, r.Again = resultOK, !slices.Contains(want, a.Status)
		}
		o.clients.history.add(r)
		switch {
		case expected:
			return a, nil
		case err == nil && (wrong != nil || result == resultOK):
			return a, fmt.Errorf("%s at %s: got %s, want %v, or %v after an unknown outcome (%v)", record.Kind,
				n.id, a, want, wantRepeated, unknown)
		case time.Now().After(end) || o.clients.ctx.Err() != nil:
			return a, fmt.Errorf("%s: no valid response within %v: %s, %v", record.Kind, ackWithin, a, err)
		}
		unknown = unknown || result == resultUnknown
	}
}
