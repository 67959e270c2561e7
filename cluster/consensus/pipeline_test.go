package consensus

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// testLink is the connection to a follower, whose responses the test controls.
type testLink struct {
	out     []*raft.AppendEntriesRequest
	pending []raft.AppendFuture // requests without a response
	answers chan raft.AppendFuture
	ended   bool
}

type linkFuture struct {
	raft.AppendFuture
	q   *raft.AppendEntriesRequest
	a   *raft.AppendEntriesResponse
	err error
}

func (f linkFuture) Error() error { return f.err }

func (f linkFuture) Request() *raft.AppendEntriesRequest   { return f.q }
func (f linkFuture) Response() *raft.AppendEntriesResponse { return f.a }

func (l *testLink) AppendEntries(q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if l.ended {
		return nil, raft.ErrPipelineShutdown
	}
	f := linkFuture{q: q, a: a}
	l.out, l.pending = append(l.out, q), append(l.pending, f)
	return f, nil
}
func (l *testLink) Consumer() <-chan raft.AppendFuture { return l.answers }
func (l *testLink) Close() error                       { l.ended = true; return nil }

// answer sends the response to the oldest request.
func (l *testLink) answer(success bool) {
	f := l.pending[0]
	l.pending = l.pending[1:]
	f.Response().Success, f.Response().Term = success, f.Request().Term
	l.answers <- f
}

// spans returns the first and the last entry of each request. For a request without entries, it
// returns the previous entry and 0.
func (l *testLink) spans() (spans [][2]uint64) {
	for _, q := range l.out {
		if n := len(q.Entries); n > 0 {
			spans = append(spans, [2]uint64{q.Entries[0].Index, q.Entries[n-1].Index})
		} else {
			spans = append(spans, [2]uint64{q.PrevLogEntry, 0})
		}
	}
	return spans
}

// entriesFrom returns commands of term 3.
func entriesFrom(first, last uint64) (entries []*raft.Log) {
	for i := first; i <= last; i++ {
		entries = append(entries, &raft.Log{Index: i, Term: 3, Type: raft.LogCommand})
	}
	return entries
}

// requestFor returns the request that Raft sends after the entries are stored.
func requestFor(prev, first, last uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{Term: 3, PrevLogEntry: prev, PrevLogTerm: 3, Entries: entriesFrom(first, last),
		LeaderCommitIndex: prev}
}

// testFollower is a pipeline and the log of the leader.
type testFollower struct {
	*testLink
	*pipeline
	log *earlyLog
	got []*raft.AppendEntriesRequest // responses that Raft has received
}

// committedTo is a constant commit index.
type committedTo uint64

func (c committedTo) commitIndex() uint64 { return uint64(c) }

// noLeaderLog is the owner of a pipeline in a test.
type noLeaderLog struct{}

func (noLeaderLog) lastIndex() uint64                { return 0 }
func (noLeaderLog) acceptsHeartbeats(time.Time) bool { return false }
func (noLeaderLog) hasSlowFollower() bool            { return false }
func (noLeaderLog) waitForDisk(uint64)               {}
func (noLeaderLog) follower() raft.ServerID          { return "" }
func (noLeaderLog) removePipeline(*pipeline)         {}

func newFollower(t *testing.T) *testFollower {
	f := &testFollower{testLink: &testLink{answers: make(chan raft.AppendFuture)}}
	f.log = &earlyLog{LogStore: raft.NewInmemStore(), commits: committedTo(9)}
	f.pipeline = newPipeline(f.testLink, noLeaderLog{})
	f.log.add(f.pipeline)
	t.Cleanup(func() { f.pipeline.Close() })
	return f
}

// ask sends a request of Raft and reads the responses.
func (f *testFollower) ask(t *testing.T, q *raft.AppendEntriesRequest) {
	t.Helper()
	if _, err := f.pipeline.AppendEntries(q, new(raft.AppendEntriesResponse)); err != nil {
		t.Fatal(err)
	}
	f.read()
}

func (f *testFollower) read() {
	synctest.Wait()
	for {
		select {
		case a := <-f.pipeline.Consumer():
			if a.Response() != nil && a.Response().Success {
				f.got = append(f.got, a.Request())
			}
			synctest.Wait()
		default:
			return
		}
	}
}

func (f *testFollower) store(t *testing.T, entries []*raft.Log) {
	t.Helper()
	if err := f.log.StoreLogs(entries); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
}

func (f *testFollower) want(t *testing.T, sent [][2]uint64, answered ...*raft.AppendEntriesRequest) {
	t.Helper()
	if got := f.spans(); !slices.Equal(got, sent) {
		t.Fatalf("sent %v, want %v", got, sent)
	}
	if !slices.Equal(f.got, answered) {
		t.Fatalf("raft has received %d responses, want %d", len(f.got), len(answered))
	}
}

func TestEntriesAreSentWhileTheyAreStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		first := requestFor(10, 11, 10) // without entries: Raft may start a pipeline with such a request
		f.ask(t, first)
		f.store(t, entriesFrom(11, 12))
		f.want(t, [][2]uint64{{10, 0}, {11, 12}})
		if q := f.out[1]; q.PrevLogEntry != 10 || q.PrevLogTerm != 3 || q.Term != 3 || q.LeaderCommitIndex != 9 {
			t.Fatalf("the early request is %+v", q)
		}
		second := requestFor(10, 11, 12)
		f.ask(t, second)
		f.want(t, [][2]uint64{{10, 0}, {11, 12}}) // not sent again, and without a response
		f.answer(true)
		f.read()
		f.want(t, [][2]uint64{{10, 0}, {11, 12}}, first)
		f.answer(true)
		f.read()
		f.want(t, [][2]uint64{{10, 0}, {11, 12}}, first, second)
	})
}

func TestRaftReceivesAnEarlyResponseAfterItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		first := requestFor(9, 10, 10)
		f.ask(t, first)
		f.store(t, entriesFrom(11, 11))
		f.store(t, entriesFrom(12, 13))
		for range 3 {
			f.answer(true)
			f.read()
		}
		sent := [][2]uint64{{10, 10}, {11, 11}, {12, 13}}
		f.want(t, sent, first)
		both := requestFor(10, 11, 13)
		f.ask(t, both)
		f.want(t, sent, first, both)
	})
}

func TestOnlyTheNextCommandsOfTheTermAreSentEarly(t *testing.T) {
	other := entriesFrom(11, 11)
	other[0].Term = 4
	change := entriesFrom(11, 11)
	change[0].Type = raft.LogConfiguration
	for name, entries := range map[string][]*raft.Log{
		"a gap":               entriesFrom(12, 12),
		"sent already":        entriesFrom(10, 10),
		"of another term":     other,
		"a change of members": change,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFollower(t)
				first := requestFor(9, 10, 10)
				f.ask(t, first)
				f.store(t, entries)
				f.want(t, [][2]uint64{{10, 10}})
			})
		})
	}
}

// Raft may send different entries from those that were sent early.
func TestARequestWithOtherEntriesIsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		first := requestFor(9, 10, 10)
		f.ask(t, first)
		f.store(t, entriesFrom(11, 13))
		part := requestFor(10, 11, 12)
		f.ask(t, part)
		f.want(t, [][2]uint64{{10, 10}, {11, 13}, {11, 12}})
		for range 3 {
			f.answer(true)
			f.read()
		}
		f.want(t, [][2]uint64{{10, 10}, {11, 13}, {11, 12}}, first, part)
		rest := requestFor(12, 13, 13)
		f.ask(t, rest)
		f.answer(true)
		f.read()
		f.want(t, [][2]uint64{{10, 10}, {11, 13}, {11, 12}, {13, 13}}, first, part, rest)
		f.store(t, entriesFrom(14, 14)) // later entries are sent early again
		f.want(t, [][2]uint64{{10, 10}, {11, 13}, {11, 12}, {13, 13}, {14, 14}}, first, part, rest)
	})
}

func TestARejectedEarlyRequestClosesThePipeline(t *testing.T) {
	for name, askedBefore := range map[string]bool{"before raft asks": false, "after": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFollower(t)
				first := requestFor(9, 10, 10)
				f.ask(t, first)
				f.store(t, entriesFrom(11, 11))
				second := requestFor(10, 11, 11)
				if askedBefore {
					f.ask(t, second)
				}
				f.answer(true)
				f.read()
				f.answer(false)
				f.read()
				f.want(t, [][2]uint64{{10, 10}, {11, 11}}, first)
				if _, err := f.pipeline.AppendEntries(second, new(raft.AppendEntriesResponse)); err == nil {
					t.Fatal("the pipeline accepted another request")
				}
			})
		})
	}
}

// Raft counts each response as contact with the follower. A leader without a quorum would keep its
// lease.
func TestAFailedRequestIsNoContact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		if _, err := f.pipeline.AppendEntries(requestFor(9, 10, 10), new(raft.AppendEntriesResponse)); err != nil {
			t.Fatal(err)
		}
		failed := f.pending[0].(linkFuture)
		failed.err = errors.New("connection reset")
		f.testLink.answers <- failed
		synctest.Wait()
		select {
		case <-f.pipeline.Consumer():
			t.Fatal("raft got the response of a failed request")
		default:
		}
		if _, err := f.pipeline.AppendEntries(requestFor(10, 11, 11), new(raft.AppendEntriesResponse)); err == nil {
			t.Fatal("the pipeline accepted another request")
		}
	})
}

// heartbeatOwner is the owner of a pipeline with the heartbeats of a transport.
type heartbeatOwner struct {
	noLeaderLog
	owner pipelineOwner
}

func (o heartbeatOwner) acceptsHeartbeats(since time.Time) bool {
	return o.owner.acceptsHeartbeats(since)
}

func TestAnIdlePipelineSendsOnlyWhatTheFollowerNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := &transport{node: &raftNode{cfg: Config{}.WithDefaults()}}
		f := newFollower(t)
		f.owner = heartbeatOwner{owner: pipelineOwner{tr, "n2"}}
		const short = 50 * time.Millisecond
		for _, step := range []struct {
			name             string
			after            time.Duration
			commit           uint64
			accepted, failed bool // heartbeats before the request
			sent             bool
		}{
			{name: "the first request", commit: 8, accepted: true, sent: true},
			{name: "a repetition", after: short, commit: 8},
			{name: "a new commit index", after: short, commit: 9, accepted: true, sent: true},
			{name: "after a failed heartbeat", after: short, commit: 9, accepted: true, failed: true, sent: true},
			{name: "without heartbeats", after: 4 * short, commit: 9, sent: true},
			{name: "with heartbeats again", after: short, commit: 9, accepted: true},
			{name: "after a long pause", after: pipelineIdleMax, commit: 9, accepted: true, sent: true},
		} {
			time.Sleep(step.after)
			if step.accepted {
				tr.accepted.Store(raft.ServerID("n2"), time.Now())
			}
			if step.failed {
				tr.failed.Store(raft.ServerID("n2"), time.Now())
			}
			before := len(f.out)
			f.ask(t, &raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 9, PrevLogTerm: 3, LeaderCommitIndex: step.commit})
			if sent := len(f.out) > before; sent != step.sent {
				t.Fatalf("%s: sent is %v, want %v", step.name, sent, step.sent)
			}
		}
	})
}

func TestOnlySustainedSlownessClosesAPipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fast, slow = time.Millisecond, time.Second
		o := pipelineOwner{&transport{node: new(raftNode), receiver: &receiver{reports: new(reports)}}, "n2"}
		for _, step := range []struct {
			name      string
			logEnd    uint64
			sync, age time.Duration
			want      bool
		}{
			{"fast", 1, fast, 0, false},
			{"a spike", 2, slow, 0, false},
			{"the same spike", 2, slow, 0, false},
			{"another slow write", 3, slow, 0, true},
			{"a stale report", 4, slow, 2 * reportLife, false},
			{"recovered", 5, fast, 0, false},
		} {
			o.receiver.reports.put("n2", Report{LogEnd: step.logEnd, SyncTime: step.sync})
			time.Sleep(step.age)
			o.node.timeouts.own.add(fast, 1)
			if got := o.hasSlowFollower(); got != step.want {
				t.Errorf("%s: got %v, want %v", step.name, got, step.want)
			}
		}
	})
}
