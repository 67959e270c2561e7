package groups

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"
)

// worker uses the fetch request directly. Unlike a client library, it carries on after its leases have expired, so only
// the cluster's fencing protects the cursors.
type worker struct {
	client
	request request // the next one
}

// run works until ctx ends. Until unreliable ends, the worker also fails, freezes, crashes and loses responses.
func (w *worker) run(ctx, unreliable context.Context) {
	oneIn := func(n int) bool { return unreliable.Err() == nil && w.random.IntN(n) == 0 }
	w.restart(ctx)
	for w.pause(ctx, w.cfg.Pause) {
		res, ok := w.fetch()
		if !ok || oneIn(20) {
			continue
		}
		var acks []ack
		for _, a := range w.request.Acks {
			if a.Keep {
				a.Keep = !slices.Contains(res.Revoked, a.Lease) && oneIn(2)
				acks = append(acks, a)
			}
		}
		for _, b := range res.Streams {
			done := len(w.read(b))
			a := ack{Stream: b.Stream, Lease: b.Lease, NextIndex: b.Index + done, Keep: oneIn(2)}
			if done > 0 && oneIn(3) { // This can leave the cursor within an append.
				a.NextIndex = b.Index + w.random.IntN(done)
				if !a.Keep && b.Attempt == 1 && oneIn(3) {
					a.Error = "the handler has failed"
				} else if !a.Keep && oneIn(2) {
					a.Error, a.RetryAfterMS = "later", 100+w.random.Int64N(8*w.cfg.Pause.Milliseconds())
				}
			}
			acks = append(acks, a)
		}
		w.request.Acks = acks
		switch {
		case len(acks) == 0:
		case oneIn(30):
			w.pause(unreliable, 3*leasePeriod)
		case oneIn(60):
			w.restart(ctx)
		}
	}
	w.request.Acks, w.request.Stop = nil, true
	w.fetch()
}

// restart forgets all leases, as a new process does.
func (w *worker) restart(ctx context.Context) {
	const config = `{"type":"fetch","pattern":"%s/*","from":"start","lease_ttl_ms":%d}`
	w.retry(ctx, http.MethodPut, w.subscription(), nil, fmt.Sprintf(config, w.cfg.Name, leasePeriod.Milliseconds()))
	w.request = request{Worker: fmt.Sprintf("worker/%x", w.random.Uint64()), MaxStreams: 2, MaxMessages: 20, WaitMS: 300}
}

// fetch sends the next request, and records it with its response.
func (w *worker) fetch() (response, bool) {
	w.request.Seq++
	f := fetch{request: w.request, sentAt: time.Now()}
	body, _ := json.Marshal(f.request) // It has only strings and numbers.
	reply, ok := w.send(http.MethodPost, w.subscription()+"/fetch", nil, string(body))
	if ok {
		f.answeredAt, f.isTimed = time.Now(), w.cfg.HadWrongClock == nil || !w.cfg.HadWrongClock()
		if err := json.Unmarshal([]byte(reply.Body), &f.response); err != nil {
			w.errorf("a fetch returned %q: %v", reply.Body, err)
		}
	}
	w.record(func(h *history) { h.fetches = append(h.fetches, f) })
	return f.response, ok
}
