package consensus

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/cluster/peer"
)

// changeTimeout limits the time until Raft accepts a change of the members.
const changeTimeout = 5 * time.Second

var errChangeOpen = errors.New("a change of the members is not committed yet")

// Member is a node in the configuration of the group.
type Member struct {
	ID      string
	Address string // may be outdated, and then equal to that of another member
	Voter   bool
	// ReadReplica marks a non-voter that never becomes a voter.
	ReadReplica bool
}

// readReplicaMark follows the ID in the address of a read replica: ID/read-replica@HOST:PORT. The
// configuration of Raft has no other field for the role. Each node thus has the role in its log and its
// snapshots, also while the replica is down.
const readReplicaMark = "/read-replica"

func (m Member) raftAddress() raft.ServerAddress {
	if m.ReadReplica {
		return withID(m.ID+readReplicaMark, m.Address)
	}
	return raft.ServerAddress(m.Address)
}

func isReadReplica(s raft.Server) bool {
	id, _ := splitID(s.Address)
	return s.Suffrage != raft.Voter && id == string(s.ID)+readReplicaMark
}

// Members returns the latest configuration, which may be uncommitted. Before Start there are no members.
func (g *Group) Members() []Member { return MembersOf(g.node.servers()) }

// MembersOf returns the members in a configuration of Raft.
func MembersOf(servers []raft.Server) (members []Member) {
	for _, s := range servers {
		_, addr := splitID(s.Address)
		members = append(members, Member{
			ID: string(s.ID), Address: addr, Voter: s.Suffrage == raft.Voter, ReadReplica: isReadReplica(s),
		})
	}
	return members
}

// PutMember adds a member, or changes its address or its vote. It fails on a node that is not the
// leader. The caller makes one change of the members at a time.
func (g *Group) PutMember(m Member) error {
	if err := g.releaseAddress(m); err != nil {
		return err
	}
	return g.putServer(raft.ServerID(m.ID), m.raftAddress(), m.Voter)
}

// putServer adds or changes a server of Raft. It never takes the vote from a voter.
func (g *Group) putServer(id raft.ServerID, address raft.ServerAddress, voter bool) error {
	put := func(r *instance) raft.Future {
		if voter {
			return r.AddVoter(id, address, 0, changeTimeout)
		}
		return r.AddNonvoter(id, address, 0, changeTimeout)
	}
	if old, ok := findServer(g.node.servers(), id); !ok || old.Address == address {
		return g.changeMembers(put)
	}
	return g.changeMembers(func(r *instance) raft.Future { return r.move(id, put) })
}

// releaseAddress makes the address of m available. Raft rejects two members with the same address. The
// previous owner may be stopped, or may wait for the address of m, so it keeps its address, but in a
// form that includes its ID.
func (g *Group) releaseAddress(m Member) error {
	for _, s := range g.node.servers() {
		if string(s.Address) != m.Address || string(s.ID) == m.ID {
			continue
		}
		if err := g.putServer(s.ID, withID(string(s.ID), m.Address), false); err != nil {
			return fmt.Errorf("release the address %s of member %q: %w", m.Address, s.ID, err)
		}
	}
	return nil
}

// RemoveMember removes a member. The conditions of PutMember apply.
func (g *Group) RemoveMember(id string) error {
	return g.changeMembers(func(r *instance) raft.Future { return r.RemoveServer(raft.ServerID(id), 0, changeTimeout) })
}

// changeMembers waits for the commit for a limited time. The change then stays open, and prevents further ones until it ends.
func (g *Group) changeMembers(change func(*instance) raft.Future) error {
	r := g.node.current.Load()
	if r == nil {
		return peer.NoEffect(errNotStarted)
	}
	if g.transferring.Load() { // The successor would lack the entry.
		return peer.NoEffect(errTransferring)
	}
	if !g.changing.Enter() {
		return peer.NoEffect(ErrClosing)
	}
	if g.hasOpenChange.Swap(true) {
		g.changing.Leave()
		return peer.NoEffect(errChangeOpen)
	}
	ctx, cancel := context.WithTimeout(g.ctx, max(g.cfg.SubmitTimeout, 2*changeTimeout))
	defer cancel()
	err := await(ctx, func() raft.Future {
		defer g.hasOpenChange.Store(false)
		defer g.node.checkMembers()
		future := change(r)
		g.changing.Leave()
		_ = future.Error() // The future keeps the error for await.
		return future
	})
	if err != nil {
		return proposeError(err)
	}
	return nil
}

// ConfirmedMembers returns the committed configuration. It returns an error unless a quorum
// confirms that this node was the leader when it read the configuration.
func (g *Group) ConfirmedMembers(ctx context.Context) ([]Member, error) {
	term, ready := g.node.readyLeaderTerm()
	if !ready {
		return nil, errNotLeading
	}
	members := g.Members()
	if g.hasOpenChange.Load() { // A change that has ended is committed, unless the leadership is lost.
		return nil, errChangeOpen
	}
	if _, err := g.reader.confirmForMember(ctx); err != nil { // a round that begins after the read
		return nil, err
	}
	if !g.node.leadsIn(term) {
		return nil, raft.ErrLeadershipLost
	}
	return members, nil
}
