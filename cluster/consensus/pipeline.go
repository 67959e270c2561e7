package consensus

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/internal/tasks"
)

const (
	// earlyMax limits the early requests that Raft has not sent itself yet.
	earlyMax = 4
	// pipelineIdleMax is the time after which a pipeline repeats a request only to check its connection.
	pipelineIdleMax = time.Second
)

// pipeline sends entries to one follower: those that Raft sends, and before that the entries that
// this node is about to store. See earlyLog.
//
// It also works around a bug of raft v1.7.3. After the first rejection, Raft stops reading
// responses, while its sender may send once more and then waits without a limit. The follower would
// receive heartbeats but no entries until the leader is restarted. So the pipeline closes itself
// after a rejection.
type pipeline struct {
	raft.AppendPipeline
	owner     leaderLog
	responses chan raft.AppendFuture // to Raft
	stored    chan earlyEntries      // entries that this node is about to store
	done      chan struct{}          // closed by shut
	once      sync.Once
	loops     sync.WaitGroup

	sending  tasks.Mutex                // guards the fields below; requests are sent one after the other
	newest   *raft.AppendEntriesRequest // the last request of Raft
	newestAt time.Time                  // when it was sent
	sent     uint64                     // index of the last entry that was sent
	sentTerm uint64                     // and its term

	mu       sync.Mutex                                   // guards the fields below
	early    []*earlyRequest                              // requests that Raft has not sent yet, in order
	inFlight map[*raft.AppendEntriesRequest]*earlyRequest // requests without a response
	ready    []raft.AppendFuture                          // responses for Raft, in order
	notify   chan struct{}                                // receives a value when ready has changed
}

// leaderLog is the log of the node that owns a pipeline.
type leaderLog interface {
	lastIndex() uint64
	// waitForDisk returns when the disk of the leader responds, or when the node is not the leader
	// of the term any more.
	waitForDisk(term uint64)
	follower() raft.ServerID
	// hasSlowFollower reports whether the disk of the follower is too slow for a pipeline.
	hasSlowFollower() bool
	// acceptsHeartbeats reports whether the follower has accepted a heartbeat a moment ago, and no request has
	// failed since a time.
	acceptsHeartbeats(since time.Time) bool
	removePipeline(p *pipeline)
}

// earlyEntries are entries that the leader is about to store. commit is the commit index before that.
type earlyEntries struct {
	entries []*raft.Log
	commit  uint64
}

// earlyRequest is a request that the pipeline creates itself.
type earlyRequest struct {
	request  *raft.AppendEntriesRequest
	response *raft.AppendEntriesResponse // nil until it arrives
	future   *matchedFuture              // of the request of Raft with the same entries; nil until Raft has sent it
}

// matchedFuture is the future of a request of Raft whose entries were sent by other requests. Raft
// reads the response only after it has received the future from Consumer.
type matchedFuture struct {
	request  *raft.AppendEntriesRequest
	response *raft.AppendEntriesResponse
	start    time.Time
}

func (f *matchedFuture) Error() error                          { return nil }
func (f *matchedFuture) Start() time.Time                      { return f.start }
func (f *matchedFuture) Request() *raft.AppendEntriesRequest   { return f.request }
func (f *matchedFuture) Response() *raft.AppendEntriesResponse { return f.response }

func newPipeline(inner raft.AppendPipeline, owner leaderLog) *pipeline {
	p := &pipeline{
		AppendPipeline: inner, owner: owner,
		responses: make(chan raft.AppendFuture), stored: make(chan earlyEntries, 1), done: make(chan struct{}),
		sending: tasks.NewMutex(), inFlight: map[*raft.AppendEntriesRequest]*earlyRequest{}, notify: make(chan struct{}, 1),
	}
	p.loops.Go(p.receive)
	p.loops.Go(p.sendEarly)
	return p
}

// AppendEntries implements raft.AppendPipeline.
func (p *pipeline) AppendEntries(q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if q.PrevLogEntry+pipelineLagMax < p.owner.lastIndex() || p.owner.hasSlowFollower() {
		return nil, errFarBehind
	}
	p.owner.waitForDisk(q.Term)
	p.sending.Lock()
	defer p.sending.Unlock()
	select {
	case <-p.done:
		return nil, raft.ErrPipelineShutdown
	default:
	}
	if p.repeatsNewest(q) && time.Since(p.newestAt) < pipelineIdleMax && p.owner.acceptsHeartbeats(p.newestAt) {
		return nil, nil // Raft uses only the futures from Consumer.
	}
	p.newest, p.newestAt = q, time.Now()
	if f := p.matchEarly(q); f != nil {
		return f, nil
	}
	if slices.ContainsFunc(q.Entries, isOutline) { // Only the feeder has a budget for reading them.
		return nil, errFarBehind
	}
	p.advance(q)
	if entriesPerRequest(q.Entries) < len(q.Entries) {
		f := &matchedFuture{request: q, start: time.Now()}
		return f, p.send(&earlyRequest{request: q, future: f})
	}
	limitCommit(q)
	return p.AppendPipeline.AppendEntries(q, a)
}

// repeatsNewest reports whether neither q nor the last request has entries, and both state the same. Raft sends
// such a request after each CommitTimeout. A follower needs it only if it has restarted or has become a
// candidate, and a heartbeat then fails; see heartbeatGuard. The caller holds sending.
func (p *pipeline) repeatsNewest(q *raft.AppendEntriesRequest) bool {
	last := p.newest
	return last != nil && len(last.Entries) == 0 && len(q.Entries) == 0 &&
		q.PrevLogEntry == last.PrevLogEntry && q.LeaderCommitIndex == last.LeaderCommitIndex
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// Close implements raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.owner.removePipeline(p)
	err := p.shut()
	p.loops.Wait()
	return err
}

func (p *pipeline) shut() error {
	p.once.Do(func() { close(p.done) })
	return p.AppendPipeline.Close() // can be called repeatedly
}

// send sends a request in parts of at most requestBytesMax. The response to the last part is the
// response to the request. The caller holds sending.
func (p *pipeline) send(r *earlyRequest) error {
	for rest := r.request; rest != nil; {
		part, responding := rest, r
		if n := entriesPerRequest(rest.Entries); n < len(rest.Entries) {
			part, rest = splitRequest(rest, n)
			responding = &earlyRequest{request: part}
		} else {
			limitCommit(part)
			rest = nil
		}
		p.mu.Lock()
		p.inFlight[part] = responding
		p.mu.Unlock()
		if _, err := p.AppendPipeline.AppendEntries(part, new(raft.AppendEntriesResponse)); err != nil {
			return err
		}
	}
	return nil
}

// advance updates sent after a request of Raft. The caller holds sending.
func (p *pipeline) advance(q *raft.AppendEntriesRequest) {
	index, term := q.PrevLogEntry, q.PrevLogTerm
	if n := len(q.Entries); n > 0 {
		index, term = q.Entries[n-1].Index, q.Entries[n-1].Term
	}
	if index > p.sent {
		p.sent, p.sentTerm = index, term
	}
}

// sendEarly sends the entries that this node is about to store, if they follow the last entry that
// was sent.
func (p *pipeline) sendEarly() {
	for {
		select {
		case e := <-p.stored:
			p.sending.Lock()
			if r := p.newEarly(e); r != nil {
				if err := p.send(r); err != nil {
					_ = p.shut() // Raft gets an error for its next request
				}
			}
			p.sending.Unlock()
		case <-p.done:
			return
		}
	}
}

// newEarly returns the request that Raft will send after the entries are stored. It returns nil if
// that is not certain. The caller holds sending.
func (p *pipeline) newEarly(e earlyEntries) *earlyRequest {
	first, last := e.entries[0], e.entries[len(e.entries)-1]
	if p.newest == nil || first.Term != p.newest.Term || first.Index != p.sent+1 {
		return nil
	}
	q := *p.newest
	q.PrevLogEntry, q.PrevLogTerm = p.sent, p.sentTerm
	q.Entries, q.LeaderCommitIndex = e.entries, e.commit
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.early) == earlyMax {
		return nil
	}
	r := &earlyRequest{request: &q}
	p.early = append(p.early, r)
	p.sent, p.sentTerm = last.Index, last.Term
	return r
}

// matchEarly returns the future for a request of Raft if early requests have already sent exactly
// its entries. Otherwise it returns nil, and the entries are sent again. A follower ignores entries
// that it already has. The caller holds sending.
func (p *pipeline) matchEarly(q *raft.AppendEntriesRequest) raft.AppendFuture {
	n := len(q.Entries)
	if n == 0 {
		return nil
	}
	last := q.Entries[n-1].Index
	p.mu.Lock()
	defer p.mu.Unlock()
	sameStart := len(p.early) > 0 && p.early[0].request.Entries[0].Index == q.Entries[0].Index
	var end *earlyRequest
	for len(p.early) > 0 && lastIndexOf(p.early[0]) <= last {
		end = p.early[0]
		p.early = p.early[1:]
	}
	if !sameStart || end == nil || lastIndexOf(end) != last {
		return nil
	}
	f := &matchedFuture{request: q, response: end.response, start: time.Now()}
	end.future = f
	if end.response != nil {
		p.ready = append(p.ready, f)
		select {
		case p.notify <- struct{}{}:
		default:
		}
	}
	return f
}

func lastIndexOf(e *earlyRequest) uint64 { return e.request.Entries[len(e.request.Entries)-1].Index }

// receive passes responses to Raft in the order of its requests.
func (p *pipeline) receive() {
	for {
		select {
		case f := <-p.AppendPipeline.Consumer():
			// Raft counts each response as contact with the follower, also the empty one of a
			// failed request.
			if f.Error() != nil || !p.assign(f) {
				_ = p.shut()
				return
			}
		case <-p.notify:
		case <-p.done:
			return
		}
		for f := p.nextReady(); f != nil; f = p.nextReady() {
			select {
			case p.responses <- f:
			case <-p.done:
				return
			}
			if isRejection(f) {
				_ = p.shut()
				return
			}
		}
	}
}

func isRejection(f raft.AppendFuture) bool {
	return !f.Response().Success || f.Response().Term > f.Request().Term
}

// assign stores a response for the request of Raft that it answers. It returns false if the
// follower has rejected entries that Raft has not sent yet. Raft sends them again on a new
// pipeline.
func (p *pipeline) assign(f raft.AppendFuture) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	e, own := p.inFlight[f.Request()]
	if !own {
		p.ready = append(p.ready, f)
		return true
	}
	delete(p.inFlight, f.Request())
	e.response = f.Response()
	if e.future == nil {
		return !isRejection(f)
	}
	e.future.response = e.response
	p.ready = append(p.ready, e.future)
	return true
}

// nextReady returns the next response for Raft, or nil.
func (p *pipeline) nextReady() raft.AppendFuture {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.ready) == 0 {
		return nil
	}
	f := p.ready[0]
	p.ready = p.ready[1:]
	return f
}
