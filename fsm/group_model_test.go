package fsm_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/stream"
	"mainstem/stream/subs"
	"mainstem/test/tiers"
)

const modelLease = 3 * time.Second

var modelNames = []stream.Name{"e/named", "e/popular", "e/a", "e/b", "e/c"}

// groupModel drives the subscription "g" with random commands, and predicts the first message of each lease.
type groupModel struct {
	*node
	*rand.Rand
	number    uint64
	streams   map[stream.Name]*modelStream
	workers   [3][]*modelBatch // the leases that each worker has received and not ended
	lastToken uint64
	isRewound bool           // The append times no longer rise.
	seen      map[string]int // shows that the test has reached its cases
	logs      []*raft.Log
	results   []any
}

type modelStream struct {
	appends              []modelAppend // the retained ones
	earliest, next, tail uint64        // indexes
	token                uint64        // the only lease that may move the cursor
}

type modelAppend struct {
	index uint64
	at    stream.Time
}

type modelBatch struct {
	subs.Lease
	of         *modelStream
	next, end  uint64
	validUntil stream.Time
	isRevoked  bool
}

func TestAGroupFollowsItsModel(t *testing.T) {
	seeds, seen := uint64(6), map[string]int{}
	if !tiers.Includes(tiers.CI) {
		seeds = 1
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			m := newGroupModel(t, stream.FeatureLevel, seed, seen)
			for i := range 1000 {
				if i == 700 || i == 850 {
					m.now, m.isRewound = m.now-oneDay, true
					m.record(stream.RepairClock{})
					for _, b := range slices.Concat(m.workers[:]...) {
						b.validUntil -= oneDay
					}
				}
				if i >= 500 && i%25 == 0 {
					m.configure()
				}
				m.step()
				m.checkGroup()
			}
			m.checkReplicas()
			if seed%2 == 0 {
				m.submit(subs.SetPaused{ID: "g"})
				m.drain()
			}
			m.checkRemoval()
		})
	}
	for _, event := range []string{"inside an append", "retry", "single", "suspect", "closed", "trimmed", "lease again", "revoked", "late ack", "wake", "pass",
		"pause", "wait", "deferred"} {
		if seen[event] == 0 {
			t.Errorf("%q is missing in %v", event, seen)
		}
	}
}

// Version 0.6.0 has computed the digest. Afterwards, the current rules must continue from that state.
func TestAGroupAtLevel12KeepsItsResults(t *testing.T) {
	digest := sha256.New()
	for seed := range uint64(4) {
		m := newGroupModel(t, stream.FetchFeatureLevel, seed, map[string]int{})
		for range 1500 {
			m.step()
			digest.Write(subs.AppendSubscription(nil, m.group()))
			for _, name := range modelNames {
				encoded, _, _ := m.engine.Link(name, m.number)
				digest.Write(encoded)
			}
			m.EachWorker(m.number, func(w *subs.Worker) bool {
				digest.Write(subs.AppendWorker(nil, w))
				return true
			})
		}
		for _, results := range m.results {
			digest.Write(results.([]stream.Result)[0].Outcome.SubscriptionResult)
		}
		m.level = stream.FeatureLevel
		for range 100 {
			m.step()
			m.checkGroup()
		}
		m.drain()
	}
	if got, want := fmt.Sprintf("%.8x", digest.Sum(nil)), "23a19bdfaefea772"; got != want {
		t.Fatalf("got the digest %s, want %s", got, want)
	}
}

func newGroupModel(t *testing.T, level byte, seed uint64, seen map[string]int) *groupModel {
	m := &groupModel{node: newNode(t), Rand: rand.New(rand.NewPCG(seed, 12)), streams: map[stream.Name]*modelStream{}, seen: seen}
	m.level = level
	m.record(createJSON("wakes", "[]"))
	for i := range subs.ImmediateUpdatesMax + 2 {
		m.record(subscriptionTo(i, "e/popular"))
	}
	out, _ := m.submit(subs.Create{ID: "g", Config: subs.Config{Kind: subs.PullWake, Pattern: "e/*", Streams: modelNames[:1],
		WakeStream: "wakes", WakeOn: subs.OnAppendOrClose, LeaseTTL: modelLease}})
	m.number = out.Number
	m.submit(subs.Continue{Number: m.number})
	return m
}

func (m *groupModel) record(c stream.Command) stream.Result {
	m.index++
	l := entry(m.index, m.now, c)
	stream.RaiseFeatureLevel(l.Data, m.level)
	results := m.Apply(l)
	m.logs, m.results = append(m.logs, l), append(m.results, results)
	return results.([]stream.Result)[0]
}

func (m *groupModel) submit(c subs.Command) (subs.Outcome, bool) {
	out, rej, err := subs.Unwrap(m.record(subs.Wrap(c)))
	m.require(err == nil, "%v", err)
	return out, rej == nil
}

func (m *groupModel) require(ok bool, format string, args ...any) {
	if !ok {
		m.t.Helper()
		m.t.Fatalf("entry %d: %s", m.index, fmt.Sprintf(format, args...))
	}
}

func (m *groupModel) note(event string, hasOccurred bool) {
	if hasOccurred {
		m.seen[event]++
	}
}

func (m *groupModel) group() *subs.Subscription {
	s, _ := m.SubscriptionByNumber(m.number)
	return s
}

func (m *groupModel) indexAt(name stream.Name, o stream.Offset) uint64 {
	index, err := m.IndexAt(name, o)
	m.require(err == nil, "%s at %s: %v", name, o, err)
	return index
}

func (m *groupModel) step() {
	m.now += stream.Time(m.IntN(400))
	name := modelNames[m.IntN(len(modelNames))]
	switch k := m.IntN(200); {
	case k < 90:
		m.fetch(m.IntN(len(m.workers)), true)
	case k < 140:
		m.write(name)
	case k < 165:
		m.operate(name)
	case k < 180:
		m.lead()
	case k < 194:
		m.wake()
	case k < 197:
		m.rewindAll()
	case k < 199:
		m.now += stream.Time(m.IntN(200_000))
	default:
		m.record(stream.Branch{Skip: 5})
		for _, s := range m.streams {
			s.token = 0
		}
	}
}

// configure pauses or resumes the group, and changes its lease period.
func (m *groupModel) configure() {
	m.submit(subs.SetPaused{ID: "g", IsPaused: m.IntN(4) == 0})
	m.submit(subs.SetLease{ID: "g", TTL: time.Duration(1+m.IntN(8)) * time.Second})
	m.note("pause", m.group().IsPaused())
}

// leaseEnd returns the deadline that a response promises now.
func (m *groupModel) leaseEnd() stream.Time { return m.now.Add(m.group().Config.LeaseTTL) }

func (m *groupModel) write(name stream.Name) {
	s, n := m.streams[name], 1+m.IntN(4)
	switch {
	case s == nil:
		if m.record(createJSON(name, "[]")).Rejection == nil {
			m.streams[name] = &modelStream{}
		}
	case m.IntN(12) == 0:
		m.record(stream.Append{Name: name, Close: true})
	case m.record(addJSON(name, "["+strings.Repeat("0,", n-1)+"0]")).Rejection == nil:
		s.appends, s.tail = append(s.appends, modelAppend{s.tail, m.now}), s.tail+uint64(n)
	case n == 1:
		m.remove(name)
	}
}

func (m *groupModel) remove(name stream.Name) {
	if m.IntN(2) == 0 { // The fork makes the deletion soft.
		m.record(forkOf("fork", name, nil, 0))
	}
	m.record(stream.Delete{Name: name})
	m.record(stream.Erase{Name: name})
	m.record(stream.Delete{Name: "fork"})
	delete(m.streams, name)
}

func (m *groupModel) operate(name stream.Name) {
	s := m.streams[name]
	if s == nil || len(s.appends) == 0 {
		return
	}
	i := m.IntN(len(s.appends))
	start, _, _ := m.FindMessage(name, s.appends[i].index)
	switch m.IntN(7) {
	case 0:
		m.remove(name)
	case 1, 2:
		m.record(stream.Trim{Name: name, To: &start})
		s.earliest, s.appends = s.appends[i].index, s.appends[i:]
	case 3, 4:
		if _, ok := m.submit(subs.Rewind{ID: "g", Stream: name, To: &start}); ok {
			s.next, s.token = s.appends[i].index, 0
		}
	default:
		next := min(max(s.next, s.earliest)+1, s.tail)
		to, done, _ := m.FindMessage(name, next)
		if _, ok := m.submit(subs.Skip{ID: "g", To: subs.Cursor{Stream: name, Offset: to}, Done: done}); ok {
			s.next, s.token = next, 0
		}
	}
}

func (m *groupModel) rewindAll() {
	c := subs.RewindAll{ID: "g"}
	if !m.isRewound && m.IntN(4) > 0 {
		c.To = m.now - stream.Time(m.IntN(20_000))
	}
	m.lead() // links all streams
	m.submit(c)
	m.submit(subs.Continue{Number: m.number})
	for _, s := range m.streams {
		if i := slices.IndexFunc(s.appends, func(a modelAppend) bool { return a.at >= c.To }); c.To == 0 {
			s.next, s.token = s.earliest, 0
		} else if i >= 0 && s.appends[i].index <= s.next {
			s.next, s.token = s.appends[i].index, 0
		}
	}
}

// lead performs the due tasks of the leader, which must come to an end.
func (m *groupModel) lead() {
	for _, name := range m.StreamsToUpdate(1) {
		m.submit(subs.UpdateSubscriptions{Stream: name})
		m.seen["pass"]++
	}
	for i := 0; ; i++ {
		s := m.group()
		task, at := s.NextTask()
		if task == subs.NoTask || at > m.now {
			return
		}
		m.require(i < 5, "the task %d stays due in %+v", task, s)
		m.submit(map[subs.Task]subs.Command{
			subs.TaskWake: subs.StartWake{Number: m.number, WakeID: "w"}, subs.TaskRunDeadlines: subs.RunDeadlines{Number: m.number},
			subs.TaskExpireLease: subs.ExpireLease{Number: m.number, Generation: s.Generation},
			subs.TaskContinue:    subs.Continue{Number: m.number},
		}[task])
	}
}

// wake is a worker of the protocol. It handles some streams, and sometimes keeps its claim.
func (m *groupModel) wake() {
	out, ok := m.submit(subs.Claim{ID: "g", Worker: "old", WakeID: "w"})
	if !ok {
		return
	}
	c := subs.Ack{Number: m.number, Endpoint: subs.PullWake, Token: out.Generation, Generation: out.Generation, WakeID: "w", Done: m.IntN(3) > 0}
	links, _ := m.Links(m.number, subs.StreamsMax)
	for _, l := range links {
		if s := m.streams[l.Name]; l.IsReady() && l.Resume != l.Tail && m.IntN(2) == 0 {
			m.checkUnleased(s)
			m.require(m.indexAt(l.Name, l.Resume) <= max(s.next, s.earliest), "the wake has %+v for %+v", l, s)
			c.Acks, s.next, s.token = append(c.Acks, subs.Cursor{Stream: l.Name, Offset: l.Tail}), s.tail, 0
			m.seen["wake"]++
		}
	}
	_, ok = m.submit(c)
	m.require(ok, "%+v was rejected", c)
}

func (m *groupModel) fetch(worker int, hasFaults bool) {
	oneIn := func(n int) bool { return hasFaults && m.IntN(n) == 0 }
	c := subs.Fetch{Number: m.number, Worker: fmt.Sprint("w", worker), Seq: m.index, StreamsMax: 1 + m.IntN(2),
		IsExclusive: oneIn(10), Stop: oneIn(10), HasYielded: !oneIn(2)}
	batches := m.workers[worker]
	for _, b := range batches {
		a := subs.LeaseAck{Lease: b.Lease, Keep: !b.isRevoked && oneIn(3)}
		if oneIn(2) {
			b.next += m.Uint64N(b.end - b.next + 1)
		} else {
			b.next = b.end
		}
		if !a.Keep && oneIn(3) {
			a.Error = fmt.Sprint("error ", m.index)
			if m.level >= stream.TimersFeatureLevel && oneIn(2) {
				a.RetryAfter = time.Duration(1+m.IntN(20)) * time.Second
				if m.index%2 == 0 {
					a.Error = subs.UnexplainedError
				}
			}
		}
		a.To, a.Done, _ = m.FindMessage(b.Stream, b.next) // A removed message leaves the cursor.
		c.Acks = append(c.Acks, a)
	}
	out, ok := m.submit(c)
	m.require(ok, "%+v was rejected", c)
	m.workers[worker] = nil
	for i, b := range batches {
		if m.settle(b, c.Acks[i].Keep, slices.Contains(out.Revoked, b.Token)); c.Acks[i].Keep {
			m.workers[worker] = append(m.workers[worker], b)
		}
	}
	received := m.receive(out.Grants)
	if oneIn(8) { // a retry
		again, _ := m.submit(c)
		m.require(len(again.Grants) >= len(out.Grants) && slices.Equal(again.Grants[:len(out.Grants)], out.Grants), "got %+v after %+v", again, out)
		received = m.receive(again.Grants)
	}
	if !oneIn(8) { // Otherwise the response is lost.
		m.workers[worker] = append(m.workers[worker], received...)
	}
}

// settle predicts the effect of an acknowledgement.
func (m *groupModel) settle(b *modelBatch, isKept, isRevoked bool) {
	s := b.of
	isCurrent, isLate := s.token == b.Token, m.now >= b.validUntil
	if isRevoked {
		m.require(!isCurrent || isLate, "%+v was revoked without a cause", b)
		b.isRevoked = true
		m.seen["revoked"]++
		return
	}
	if isKept {
		mayBeLate := m.isRewound || m.group().LeaseChange.FirstTTL != 0
		m.require(m.streams[b.Stream] != s || isCurrent && (!isLate || mayBeLate), "%+v of %+v was not revoked", b, s)
		b.validUntil = m.leaseEnd()
	}
	if isCurrent && b.next >= s.earliest && m.group().Phase != subs.Claimed {
		m.note("late ack", isLate && b.next > s.next)
		s.next = b.next
	}
}

func (m *groupModel) receive(grants []subs.Grant) (batches []*modelBatch) {
	for _, g := range grants {
		s := m.streams[g.Stream]
		b := &modelBatch{Lease: g.Lease, of: s, next: m.indexAt(g.Stream, g.From) + g.Done, end: m.indexAt(g.Stream, g.To),
			validUntil: m.leaseEnd()}
		m.checkUnleased(s)
		m.require(b.next == max(s.next, s.earliest) && (g.Trimmed || b.next == s.next), "got %+v at %d for %+v", g, b.next, s)
		m.require(g.Token == s.token || g.Token > m.lastToken, "the token of %+v does not rise", g)
		m.require(g.Token == s.token || !m.group().IsPaused(), "%+v began during a pause", g)
		m.require(!g.Closed || b.end == s.tail, "%+v reports the close before the end of %+v", g, s)
		m.note("lease again", g.Token == s.token)
		m.note("inside an append", g.Done > 0)
		m.note("retry", g.Attempts > 0)
		m.note("suspect", g.Crashes > 1)
		m.note("single", g.IsSingle)
		m.note("closed", g.Closed)
		m.note("trimmed", g.Trimmed)
		s.next, s.token, m.lastToken, batches = b.next, g.Token, max(m.lastToken, g.Token), append(batches, b)
	}
	return batches
}

func (m *groupModel) checkUnleased(s *modelStream) {
	for _, b := range slices.Concat(m.workers[:]...) {
		m.require(b.of != s || m.now >= b.validUntil, "a second worker gets the stream of %+v", b)
	}
}

// checkGroup derives the counters and the indexes from the links and the workers.
func (m *groupModel) checkGroup() {
	s, keys, leases := m.group(), map[any]bool{}, map[subs.Lease]bool{}
	want := subs.Group{Version: s.Group.Version, IsFetched: s.Group.IsFetched, Due: s.Group.Due, Revocations: s.Group.Revocations,
		FetchedAt: s.Group.FetchedAt, TimeRepair: s.Group.TimeRepair, RetimeFrom: s.Group.RetimeFrom}
	count := func(counter *int, applies bool) {
		if applies {
			*counter++
		}
	}
	err := m.EachWorker(m.number, func(w *subs.Worker) bool {
		count(&want.Workers, !w.IsStopping)
		count(&want.FailingWorkers, !w.IsStopping && w.IsFailing())
		count(&want.Busy, !w.IsStopping && len(w.Leases) > 0)
		count(&want.Exclusive, !w.IsStopping && len(w.Leases) > 0 && w.IsExclusive)
		keys[subs.Deadline{At: w.DeadlineAt, Kind: subs.WorkerDeadline, Name: w.Name}] = true
		for _, l := range w.Leases {
			leases[l] = true
		}
		return true
	})
	var pending []stream.Name
	for _, name := range modelNames {
		encoded, _, _ := m.engine.Link(name, m.number)
		l, _ := subs.DecodeLink(encoded)
		info, _, _ := m.Link(m.number, name)
		m.require(info.Pending == (l.Rank != 0) || slices.Contains(m.StreamsToUpdate(1), name), "%+v has the rank %d", info, l.Rank)
		m.require(l.Hold != subs.Leased || leases[subs.Lease{Stream: name, Token: l.Lease}], "no worker holds %+v", info)
		m.require(l.QueueRank() == 0 || l.Rank > s.Queue.Head, "%+v is before the head of %+v", l, s.Queue)
		if l.Rank != 0 {
			pending = append(pending, name)
		}
		m.note("wait", l.Hold == subs.Waiting && !l.IsDeferred)
		m.note("deferred", l.IsDeferred)
		count(&want.Held, l.Hold != subs.NotHeld)
		count(&want.HeldPending, l.Hold != subs.NotHeld && l.Rank != 0)
		count(&want.Leased, l.Hold == subs.Leased || l.Hold == subs.Revoked)
		count(&want.WaitingLinks, l.Hold == subs.Waiting)
		count(&want.DeferredLinks, l.IsDeferred)
		count(&want.FailingLinks, l.IsFailing())
		count(&want.StuckLinks, l.IsFailing() && l.Errors+l.Crashes >= 5)
		count(&want.ReadySuspects, l.Crashes > 0 && l.Expiries > 1 && l.QueueRank() != 0)
		m.require(l.Errors+l.Crashes <= l.Attempts, "%+v has more faults than attempts", l)
		m.require(!l.IsDeferred || l.Hold == subs.Waiting, "%+v has a reason, but does not wait", l)
		keys[name], keys["reason of "+name] = l.IsFailing(), l.IsDeferred
		keys[subs.QueueEntry{Rank: l.Rank, Name: name}] = l.Rank != 0 && l.Hold == subs.NotHeld
		keys[subs.Deadline{At: l.At, Kind: subs.LinkDeadline, Name: string(name)}] = l.Hold != subs.NotHeld && l.Hold != subs.Leased
	}
	m.require(err == nil && s.Group == want && s.Pending == uint64(len(pending)), "got %+v, %v, want %+v and %v", s, err, want, pending)
	m.checkRounds(s, pending)
	maps.DeleteFunc(keys, func(_ any, exists bool) bool { return !exists })
	got := m.indexKeys(s.Group.Due)
	m.require(maps.Equal(got, keys), "got the keys %v, want %v", got, keys)
}

// indexKeys returns the stored queue entries, timers and failing streams.
func (m *groupModel) indexKeys(due stream.Time) map[any]bool {
	keys := map[any]bool{}
	add := func(key any) bool {
		keys[key] = true
		return true
	}
	err := errors.Join(
		m.EachLinkError(m.number, "", func(name stream.Name, _ string) bool { return add(name) }),
		m.EachWaitReason(m.number, "", func(name stream.Name, _ string) bool { return add("reason of " + name) }),
		m.engine.Queue(m.number, 0, math.MaxUint64, func(rank uint64, name stream.Name) bool { return add(subs.QueueEntry{Rank: rank, Name: name}) }),
		m.engine.EachDeadline(m.number, 0, 0, "", func(at stream.Time, kind byte, name string) bool {
			m.require(due != 0 && due <= at, "the timer of %s at %d is not scheduled by %d", name, at, due)
			return add(subs.Deadline{At: at, Kind: subs.DeadlineKind(kind), Name: name})
		}))
	m.require(err == nil, "%v", err)
	return keys
}

// checkReplicas applies the log in one commit, and in small ones with restarts.
func (m *groupModel) checkReplicas() {
	for _, size := range []int{len(m.logs), 7 + m.IntN(20)} {
		cfg := fsm.Config{CachedStreams: 1}
		other := openNode(m.t, vfs.NewMem(), cfg)
		for logs := range slices.Chunk(m.logs, size) {
			for i, got := range other.ApplyBatch(logs) {
				if want := m.results[logs[i].Index-1]; !reflect.DeepEqual(got, want) {
					m.t.Fatalf("in groups of %d, entry %d returned\n%s\nwant\n%s", size, logs[i].Index, show(got), show(want))
				}
			}
			if m.IntN(3) == 0 {
				var err error
				other.Machine, err = fsm.New(other.engine, cfg)
				m.require(err == nil, "%v", err)
			}
		}
		m.require(other.checksum() == m.checksum() && slices.Equal(other.due(), m.due()), "groups of %d give another database", size)
	}
}

// drain leaves one healthy worker, which must get all remaining messages.
func (m *groupModel) drain() {
	for range 100 {
		m.now = m.now.Add(2 * time.Second)
		m.lead()
		m.fetch(0, false)
	}
	for name, s := range m.streams {
		m.require(s.next == s.tail, "%s ends with %+v", name, s)
	}
	s := m.group()
	task, _ := s.NextTask()
	m.require(s.Pending == 0 && s.Group.FailingLinks == 0 && s.Group.Workers == 1 && task == subs.NoTask, "got %+v", s)
}

func (m *groupModel) checkRemoval() {
	for out, _ := m.submit(subs.Delete{ID: "g"}); out.More; {
		out, _ = m.submit(subs.Continue{Number: m.number})
	}
	left := m.indexKeys(0)
	err := m.EachWorker(m.number, func(w *subs.Worker) bool {
		left[w.Name] = true
		return true
	})
	m.require(err == nil && len(left) == 0, "the deleted subscription has left %v, %v", left, err)
}
