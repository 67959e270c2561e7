package consensus

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"
)

const (
	// requestBytesMax limits the entries in one AppendEntries request. Raft limits only their number, and
	// repeats the whole request after a timeout. A request with a single larger entry is allowed.
	requestBytesMax = 1 << 20
	// requestEntriesMax limits the memory of tiny entries, and the time for which a follower handles one request.
	requestEntriesMax = 4096
)

// feeder chooses the entries of a request by their bytes. It cuts the eight entries of Raft to requestBytesMax, or adds
// further ones. Raft continues after the last entry of the request.
//
// Each request that reads from the log takes its bytes from a budget until the response arrives. Voters and other members
// have half of Config.CatchUpBytes each, so that a read replica on a slow link never delays a commit.
type feeder struct {
	node     *raftNode
	log      raft.LogStore // returns outlines
	outlines outlineLog

	share          int64
	voters, others *semaphore.Weighted
	accepted       sync.Map // by raft.ServerID, the requestEnd of the last request, if the member has accepted it
}

// requestEnd describes the end of a request.
type requestEnd struct {
	leaderTerm uint64
	index      uint64 // of its last entry, or of the previous one if it has none
	term       uint64 // of its last entry, or 0
}

func newFeeder(node *raftNode, log raft.LogStore, outlines outlineLog) *feeder {
	share := max(node.cfg.CatchUpBytes/2, requestBytesMax)
	return &feeder{
		node: node, log: log, outlines: outlines,
		share: share, voters: semaphore.NewWeighted(share), others: semaphore.NewWeighted(share),
	}
}

// fill prepares a request that is not a heartbeat. If it returns a function, the request uses the budget until its call.
//
// A member that is away, or has other entries, must not use the budget. It therefore gets large or further entries only
// after it has accepted the previous request.
func (f *feeder) fill(id raft.ServerID, q *raft.AppendEntriesRequest) (release func(), _ error) {
	if _, continues := f.continues(id, q); !continues && q.PrevLogEntry > 0 {
		switch large := slices.IndexFunc(q.Entries, func(e *raft.Log) bool { return dataBytes(e) > largeEntryBytes }); {
		case large == 0:
			cutEntries(q, 0)
			q.LeaderCommitIndex = 0 // The request then has no effect, and needs no checkPrevious.
			return nil, nil
		case large > 0:
			cutEntries(q, large)
		}
		return nil, f.checkPrevious(id, q)
	}
	cutEntries(q, entriesPerRequest(q.Entries))
	hasRoom := len(q.Entries) == appendEntriesMax
	if !hasRoom && !slices.ContainsFunc(q.Entries, isOutline) {
		return nil, f.checkPrevious(id, q)
	}
	release = f.reserve(id, max(requestBytesMax, dataBytes(q.Entries[0])))
	for i, entry := range q.Entries {
		whole, err := f.outlines.whole(entry)
		if err != nil {
			return release, err
		}
		q.Entries[i] = whole
	}
	if hasRoom {
		f.extend(id, q)
	}
	return release, f.checkPrevious(id, q)
}

// answered records whether a member has accepted a request.
func (f *feeder) answered(id raft.ServerID, q *raft.AppendEntriesRequest, isAccepted bool) {
	if !isAccepted {
		f.accepted.Delete(id)
		return
	}
	end := requestEnd{leaderTerm: q.Term, index: q.PrevLogEntry}
	if n := len(q.Entries); n > 0 {
		end.index, end.term = q.Entries[n-1].Index, q.Entries[n-1].Term
	}
	f.accepted.Store(id, end)
}

// continues reports whether a request follows the last one that a member has accepted.
func (f *feeder) continues(id raft.ServerID, q *raft.AppendEntriesRequest) (requestEnd, bool) {
	stored, _ := f.accepted.Load(id)
	end, _ := stored.(requestEnd)
	return end, end.leaderTerm == q.Term && end.index == q.PrevLogEntry
}

// reserve waits for a part of the budget. An entry that exceeds the budget gets all of it. The wait ends, because each
// request has a timeout, and fails when the node stops.
func (f *feeder) reserve(id raft.ServerID, bytes int) (release func()) {
	budget, n := f.others, min(int64(bytes), f.share)
	if s, ok := findServer(f.node.servers(), id); ok && s.Suffrage == raft.Voter {
		budget = f.voters
	}
	_ = budget.Acquire(context.Background(), n) // fails only with its context
	return func() { budget.Release(n) }
}

// extend adds the next entries while they fit. It leaves an entry that cannot be read to the next request.
func (f *feeder) extend(id raft.ServerID, q *raft.AppendEntriesRequest) {
	own, bytes := len(q.Entries), 0
	for _, entry := range q.Entries {
		bytes += len(entry.Data)
	}
	last := min(f.node.lastIndex(), q.PrevLogEntry+requestEntriesMax)
	for index := q.Entries[own-1].Index + 1; index <= last; index++ {
		entry := new(raft.Log)
		err := f.log.GetLog(index, entry)
		bytes += dataBytes(entry)
		if err != nil || bytes > requestBytesMax {
			break
		}
		if entry, err = f.outlines.whole(entry); err != nil {
			break
		}
		q.Entries = append(q.Entries, entry)
	}
	if !f.node.leadsMember(id, q.Term) { // The entries can come from the next leader.
		cutEntries(q, own)
	}
}

// checkPrevious verifies the entry before a request, because Raft can have its term from an outline. A wrong term could
// match an outdated entry of the member. It cannot if it is the term of the next entry or of this leader: all entries of
// one term come from one leader.
func (f *feeder) checkPrevious(id raft.ServerID, q *raft.AppendEntriesRequest) error {
	if q.PrevLogEntry == 0 || q.PrevLogTerm == q.Term || len(q.Entries) > 0 && q.PrevLogTerm == q.Entries[0].Term {
		return nil
	}
	if end, continues := f.continues(id, q); continues && end.term == q.PrevLogTerm {
		return nil // The previous request has verified the entry.
	}
	if err := f.outlines.LogStore.GetLog(q.PrevLogEntry, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	return nil // The term comes from a snapshot.
}

// cutEntries keeps the first n entries of a request, and lets the collector free the others.
func cutEntries(q *raft.AppendEntriesRequest, n int) {
	clear(q.Entries[n:])
	q.Entries = q.Entries[:n]
}

// entriesPerRequest returns how many of the entries go into one request: at least the first.
func entriesPerRequest(entries []*raft.Log) int {
	bytes := 0
	for i, entry := range entries {
		if bytes += dataBytes(entry); i > 0 && bytes > requestBytesMax {
			return i
		}
	}
	return len(entries)
}
