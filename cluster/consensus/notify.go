package consensus

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/internal/tasks"
)

const (
	// notifyRetryPause is the time until a rejected notification is repeated. The follower has not
	// stored the entry yet.
	notifyRetryPause = 300 * time.Microsecond
	// notifyTries limits the number of attempts. After that, the follower receives the commit index
	// from Raft within CommitTimeout.
	notifyTries = 100
)

// commitNotification states that the entry at Index, which was proposed in Term, is committed.
type commitNotification struct{ Index, Term uint64 }

// commitNotifier sends the commit index to followers as soon as the leader has applied an entry.
// Raft sends it only with the next entries, or after CommitTimeout.
//
// A notification is an AppendEntries request without entries. Its term is the term of the entry,
// and not the current term of Raft: after this node has stepped down, the current term belongs to
// another leader.
//
// A notification costs about a third of an entry. So only members that need it receive one: members
// with live readers, and members that have requested a read index and now wait for their machine.
type commitNotifier struct {
	node    *raftNode
	reports *reports
	sender  notificationSender
	loops   *tasks.Group

	mu      sync.Mutex               // guards the fields below
	onSend  func(commitNotification) // called before each attempt in tests; otherwise nil
	newest  commitNotification
	members map[raft.ServerID]chan struct{} // wakes the goroutine of a member
	reads   map[raft.ServerID]time.Time     // when a member last requested a read index
}

// notificationSender sends AppendEntries requests. It is a raft.NetworkTransport, except in tests.
type notificationSender interface {
	sendNotification(to raft.Server, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error
}

func newCommitNotifier(node *raftNode, reports *reports, loops *tasks.Group) *commitNotifier {
	return &commitNotifier{
		node: node, reports: reports, sender: node, loops: loops,
		members: map[raft.ServerID]chan struct{}{}, reads: map[raft.ServerID]time.Time{},
	}
}

// notify sends a notification to the members that need it. This node was the leader of n.Term when
// the caller created n.
func (c *commitNotifier) notify(ctx context.Context, n commitNotification) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n.Index <= c.newest.Index {
		return
	}
	c.newest = n
	for _, s := range c.node.checkedServers() {
		needs := time.Since(c.reads[s.ID]) < reportLife || c.reports.mayHaveReaders(string(s.ID))
		if needs && string(s.ID) != c.node.cfg.NodeID {
			c.wake(ctx, s.ID)
		}
	}
}

// readRequested is called when a member has requested a read index. The member receives
// notifications until its next report shows whether it has live readers.
func (c *commitNotifier) readRequested(ctx context.Context, id raft.ServerID) {
	if servers := c.node.servers(); !containsServer(servers, id) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reads[id] = time.Now()
	if c.newest.Index > 0 {
		c.wake(ctx, id)
	}
}

// wake makes the goroutine of a member send the newest notification. The caller holds mu.
func (c *commitNotifier) wake(ctx context.Context, id raft.ServerID) {
	wake := c.members[id]
	if wake == nil {
		wake = make(chan struct{}, 1)
		if !c.loops.Go(func() { c.run(ctx, id, wake) }) {
			return
		}
		c.members[id] = wake
	}
	select {
	case wake <- struct{}{}:
	default:
	}
}

// run sends the newest notification to one member, one at a time, until ctx ends or the node is not
// a member any more.
func (c *commitNotifier) run(ctx context.Context, id raft.ServerID, wake chan struct{}) {
	var sent uint64
	for {
		select {
		case <-wake:
		case <-ctx.Done():
			return
		}
		for try := 0; try < notifyTries; try++ {
			to, ok := c.findMember(id)
			if !ok {
				return
			}
			n, onSend := c.latest()
			if n.Index <= sent {
				break
			}
			if onSend != nil {
				onSend(n)
			}
			done, err := c.send(to, n)
			if err != nil || done {
				sent = n.Index // after an error, the follower receives the commit index from Raft
				break
			}
			select {
			case <-time.After(notifyRetryPause):
			case <-ctx.Done():
				return
			}
		}
	}
}

func (c *commitNotifier) latest() (n commitNotification, onSend func(commitNotification)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.newest, c.onSend
}

// findMember returns a member. If it is not in the configuration, findMember removes its state.
func (c *commitNotifier) findMember(id raft.ServerID) (raft.Server, bool) {
	servers := c.node.servers()
	s, ok := findServer(servers, id)
	if !ok {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.members, id)
		delete(c.reads, id)
	}
	return s, ok
}

// send sends a notification to one member. done is true if the member has accepted it or will never
// accept it.
func (c *commitNotifier) send(to raft.Server, n commitNotification) (done bool, err error) {
	if !c.node.leadsIn(n.Term) {
		return true, nil // this node has stepped down
	}
	var response raft.AppendEntriesResponse
	if err := c.sender.sendNotification(to, n.request(c.node.header()), &response); err != nil {
		return false, err
	}
	return response.Success || response.Term > n.Term, nil
}

func (n commitNotification) request(header raft.RPCHeader) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		RPCHeader: header, Leader: header.Addr,
		Term: n.Term, PrevLogEntry: n.Index, PrevLogTerm: n.Term, LeaderCommitIndex: n.Index,
	}
}
