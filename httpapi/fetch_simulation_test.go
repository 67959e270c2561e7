package httpapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"mainstem/stream"
	"mainstem/stream/subs"
)

// This file simulates worker processes in virtual time, against the real handlers and rules. fetch_incidents_test.go has the scenes.

const (
	simTick       = 100 * time.Millisecond
	simSlots      = 16 // the default concurrency of the clients
	simCrashesMax = 5  // the limit in the dead-letter recipe
	simWaitMax    = 4 * time.Second
)

type simulation struct {
	*testGroup
	*rand.Rand
	isExclusive bool
	crashesMax  int
	handler     func(w *simWorker, s *simStream) simCall // for the message s.next
	now         time.Duration
	streams     []*simStream
	workers     []*simWorker
	deadLetters []string
	lockedUntil time.Duration // A dead worker has the exclusive role.
}

type simStream struct {
	name       string
	next, tail uint64
	crashes    int  // of the next message
	hasFailed  bool // the next message
	isHeld     bool
	expiresAt  time.Duration // of a dead worker's lease
	waited     time.Duration // beside a free slot
}

// simCall is the course of a handler call.
type simCall struct {
	takes, retryAfter time.Duration
	fails, kills      bool
}

type simWorker struct {
	id, kills, seq int
	isBroken       bool
	polls          bool // Its requests do not wait.
	restartsAt     time.Duration
	batches        []*simBatch
	finalAcks      []string
	response       chan *httptest.ResponseRecorder // nil without a request
	cancel         context.CancelFunc
}

type simBatch struct {
	fetchedBatch
	of               *simStream
	call             simCall
	callEnd, turnEnd time.Duration
}

// add creates n streams, whose names begin with a prefix.
func (m *simulation) add(prefix string, n, messages int) []*simStream {
	for range n {
		s := &simStream{name: fmt.Sprint(prefix, len(m.streams)), tail: uint64(messages)}
		m.write(stream.Name(s.name), "["+strings.Repeat("0,", messages-1)+"0]")
		m.streams = append(m.streams, s)
	}
	return m.streams[len(m.streams)-n:]
}

// about returns a time within 30 % of d.
func (m *simulation) about(d time.Duration) time.Duration {
	return d * time.Duration(70+m.IntN(61)) / 100
}

func (m *simulation) run(d time.Duration) {
	for end := m.now + d; m.now < end; m.now += simTick {
		s, _ := m.n.Subscription("g")
		if task, at := s.NextTask(); task == subs.TaskRunDeadlines && at <= stream.TimeOf(time.Now()) {
			m.pass(0)
		}
		for _, i := range m.Perm(len(m.workers)) {
			if w := m.workers[i]; m.now >= w.restartsAt {
				m.step(w)
			}
		}
		m.checkWaits()
		time.Sleep(simTick)
	}
}

// finish runs until some streams are handled.
func (m *simulation) finish(streams []*simStream, limit time.Duration) {
	m.Helper()
	end := m.now + limit
	for _, s := range streams {
		for s.next < s.tail {
			if m.now > end {
				m.Fatalf("%+v is not finished after %v", *s, limit)
			}
			m.run(time.Second)
		}
	}
}

func (m *simulation) step(w *simWorker) {
	m.receive(w)
	if slices.ContainsFunc(w.batches, func(b *simBatch) bool { return b.call.kills && m.now >= b.callEnd }) {
		m.kill(w, min(10*time.Second<<min(w.kills, 5), 5*time.Minute)) // like Kubernetes
		return
	}
	w.batches = slices.DeleteFunc(w.batches, func(b *simBatch) bool { return m.now >= b.callEnd && m.endCall(w, b) })
	if w.response == nil || len(w.finalAcks) > 0 {
		m.send(w)
		m.receive(w)
	}
}

func (m *simulation) kill(w *simWorker, downtime time.Duration) {
	w.cancel()
	for _, b := range w.batches {
		b.of.isHeld, b.of.expiresAt, b.of.next, b.of.crashes = false, m.now+subs.LeaseTTLDefault, b.Index, b.Crashes+1
		if m.isExclusive {
			m.lockedUntil = b.of.expiresAt
		}
	}
	*w = simWorker{id: w.id, kills: w.kills + 1, restartsAt: m.now + downtime, cancel: w.cancel}
}

func (m *simulation) startCall(w *simWorker, b *simBatch) {
	if b.of.crashes >= m.crashesMax {
		b.call, m.deadLetters = simCall{}, append(m.deadLetters, fmt.Sprint(b.Stream, ":", b.of.next))
	} else {
		b.call = m.handler(w, b.of)
	}
	b.callEnd = m.now + b.call.takes
}

// endCall reports whether the batch has ended too.
func (m *simulation) endCall(w *simWorker, b *simBatch) bool {
	s, members := b.of, ""
	s.hasFailed = b.call.fails
	switch {
	case b.call.retryAfter > 0:
		members = fmt.Sprint(`,"error":"later","retry_after_ms":`, b.call.retryAfter.Milliseconds())
	case b.call.fails:
		members = `,"error":"failed"`
	default:
		s.next, s.crashes = s.next+1, 0
		if s.next < b.NextIndex && m.now < b.turnEnd {
			m.startCall(w, b)
			return false
		}
	}
	s.isHeld, w.finalAcks = false, append(w.finalAcks, b.ack(s.next, members))
	return true
}

// send replaces the waiting request. It reports no progress before a batch ends, which is the worst case for a crash.
func (m *simulation) send(w *simWorker) {
	w.cancel()
	list, wait := w.finalAcks, 20_000
	for _, b := range w.batches {
		list, wait = append(list, b.keptAt(b.Index)), 5000
	}
	if w.polls {
		wait = 0
	}
	w.seq++
	body := fmt.Sprintf(`{"worker":"%d/%d","seq":%d,"exclusive":%t,"max_streams":%d,"max_messages":100,"wait_ms":%d,%s}`,
		w.id, w.kills, w.seq, m.isExclusive, simSlots-len(w.batches), wait, acks(list...))
	ctx, cancel := context.WithCancel(m.Context())
	response := make(chan *httptest.ResponseRecorder, 1)
	w.finalAcks, w.response, w.cancel = nil, response, cancel
	go func() {
		r := httptest.NewRecorder()
		m.s.ServeHTTP(r, httptest.NewRequestWithContext(ctx, "POST", groupPath+"/fetch", strings.NewReader(body)))
		response <- r
	}()
}

func (m *simulation) receive(w *simWorker) {
	synctest.Wait()
	if len(w.response) == 0 {
		return
	}
	r, f := <-w.response, fetched{}
	w.response = nil
	if err := json.Unmarshal(r.Body.Bytes(), &f); err != nil || r.Code != 200 || len(f.Revoked) > 0 {
		m.Fatalf("got %d %s", r.Code, r.Body)
	}
	for _, got := range f.Streams {
		s := m.streams[slices.IndexFunc(m.streams, func(s *simStream) bool { return s.name == got.Stream })]
		if s.isHeld || got.Index != s.next {
			m.Fatalf("at %v, a worker got %v of %+v", m.now, got, *s)
		}
		s.isHeld, s.waited, s.crashes = true, 0, got.Crashes
		b := &simBatch{fetchedBatch: got, of: s, turnEnd: m.now + time.Second}
		w.batches = append(w.batches, b)
		m.startCall(w, b)
	}
}

// checkWaits fails if a stream without a fault of its own waits although a healthy worker could take it.
func (m *simulation) checkWaits() {
	active := m.busyWorker()
	hasFreeSlot := slices.ContainsFunc(m.workers, func(w *simWorker) bool {
		return !w.isBroken && m.now >= w.restartsAt && len(w.batches) < simSlots && (!m.isExclusive || active == nil || active == w)
	})
	for _, s := range m.streams {
		if !hasFreeSlot || s.isHeld || s.next == s.tail || s.hasFailed || s.crashes > 1 || m.now < max(s.expiresAt, m.lockedUntil) {
			s.waited = 0
			continue
		}
		s.waited += simTick
		if s.waited > simWaitMax {
			m.Fatalf("at %v, %+v still waits beside a free slot", m.now, *s)
		}
	}
}

func (m *simulation) busyWorker() *simWorker {
	if i := slices.IndexFunc(m.workers, func(w *simWorker) bool { return len(w.batches) > 0 }); i >= 0 {
		return m.workers[i]
	}
	return nil
}
