package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/internal/tasks"
)

// handOverPause is the time between two checks whether a step of a transfer is complete.
const handOverPause = 2 * time.Millisecond

var (
	errTargetBehind = errors.New("it has not stored the whole log in time")
	errNoElection   = errors.New("it has not begun an election in time")
)

// Transfer transfers the leadership to one of the targets, in this order. It returns nil if this
// node is not the leader any more, or was not before.
//
// Proposals wait during a transfer, and it starts after all entries in progress are committed.
// Otherwise their outcome would be unknown. A leader whose writes fail does not wait for them.
func (g *Group) Transfer(ctx context.Context, targets []Member) error {
	term, leads := g.node.leaderTerm()
	if !leads {
		return nil
	}
	if g.transferring.Swap(true) {
		return fmt.Errorf("transfer leadership: %w", errTransferring)
	}
	defer g.transferring.Store(false)
	idle := g.entries.inProgress.Close()
	defer g.entries.inProgress.Open()
	if !g.Status().WritesFail {
		select {
		case <-idle:
		case <-ctx.Done():
			return fmt.Errorf("transfer leadership: wait for entries in progress: %w", context.Cause(ctx))
		}
	}
	return transferToAny(ctx, targets, func(target Member) (delivered bool, _ error) {
		delivered, err := g.handOver(target, term)
		if !g.node.leadsIn(term) {
			return true, nil
		}
		return delivered, fmt.Errorf("to node %q: %w", target.ID, err)
	})
}

// transferToAny tries the targets until a transfer succeeds. A target that has received the request without an
// effect gets a second one after the others: in Raft, a concurrent heartbeat can make the candidate a follower again.
func transferToAny(ctx context.Context, targets []Member, transfer func(Member) (delivered bool, _ error)) error {
	var errs []error
	for queue := slices.Clone(targets); len(queue) > 0; queue = queue[1:] {
		delivered, err := transfer(queue[0])
		if err == nil {
			return nil
		}
		errs = append(errs, err)
		if delivered && len(errs) <= len(targets) {
			queue = append(queue, queue[0])
		}
		if ctx.Err() != nil {
			break
		}
	}
	return fmt.Errorf("transfer leadership: %w", errors.Join(errs...))
}

// handOver waits until a voter has the whole log, requests it to begin an election, and waits for the end of the leadership.
// Each step has one election timeout. A closed port ends the attempt at once, because writes wait meanwhile.
//
// The transfer of Raft has the same steps. But it can block for ever, and the process then refuses all entries whenever it
// leads (hashicorp/raft#696).
func (g *Group) handOver(target Member, term uint64) (delivered bool, _ error) {
	t, id, addr := g.node.current.Load().transport, raft.ServerID(target.ID), raft.ServerAddress(target.Address)
	var sendErr error // A check that has timed out can still write it.
	hasLogOrIsDown := func() bool {
		q := raft.AppendEntriesRequest{RPCHeader: g.node.header(), Term: term, PrevLogEntry: g.node.lastIndex(), PrevLogTerm: term}
		var a raft.AppendEntriesResponse
		sendErr = t.NetworkTransport.AppendEntries(id, addr, &q, &a)
		return sendErr == nil && a.Success || errors.Is(sendErr, syscall.ECONNREFUSED)
	}
	if !g.becomesTrue(func() bool { return !g.node.leadsIn(term) || hasLogOrIsDown() }) || !g.node.leadsIn(term) {
		return false, errTargetBehind
	}
	if sendErr != nil {
		return false, sendErr
	}
	if err := t.TimeoutNow(id, addr, &raft.TimeoutNowRequest{RPCHeader: g.node.header()}, nil); err != nil {
		return false, err
	}
	if !g.becomesTrue(func() bool { return !g.node.leadsIn(term) }) {
		return true, errNoElection
	}
	return true, nil
}

// becomesTrue repeats a check for up to one election timeout. It does not wait longer for a check that blocks.
func (g *Group) becomesTrue(check func() bool) bool {
	ctx, cancel := context.WithTimeout(g.ctx, g.ElectionTimeout())
	defer cancel()
	result := make(chan bool, 1)
	go func() {
		for !check() {
			if tasks.Sleep(ctx, handOverPause) != nil {
				return
			}
		}
		result <- true
	}()
	select {
	case <-result:
		return true
	case <-ctx.Done():
		return false
	}
}
