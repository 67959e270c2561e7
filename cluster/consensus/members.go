package consensus

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/cluster/peer"
)

// changeTimeout limits the time until Raft accepts a change of the members.
const changeTimeout = 5 * time.Second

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

// Members returns the latest configuration, which may be uncommitted, and its version. A change of
// the members needs the version on which it is based. Before Start there are no members.
func (g *Group) Members() (members []Member, version uint64) {
	servers, index := g.node.servers()
	return MembersOf(servers), index
}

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
// leader, and if the configuration has another version.
func (g *Group) PutMember(m Member, version uint64) error {
	version, err := g.releaseAddress(m, version)
	if err != nil {
		return err
	}
	return g.changeMembers(func(r *instance) raft.IndexFuture {
		change := r.AddNonvoter
		if m.Voter {
			change = r.AddVoter
		}
		return change(raft.ServerID(m.ID), m.raftAddress(), version, changeTimeout)
	})
}

// releaseAddress makes the address of m available, and returns the version after that. Raft rejects
// two members with the same address. The previous owner may be stopped, or may wait for the address of
// m, so it keeps its address, but in a form that includes its ID.
func (g *Group) releaseAddress(m Member, version uint64) (uint64, error) {
	servers, _ := g.node.servers()
	for _, s := range servers {
		if string(s.Address) != m.Address || string(s.ID) == m.ID {
			continue
		}
		var change raft.IndexFuture
		err := g.changeMembers(func(r *instance) raft.IndexFuture {
			// AddNonvoter does not take the vote from a voter.
			change = r.AddNonvoter(s.ID, withID(string(s.ID), m.Address), version, changeTimeout)
			return change
		})
		if err != nil {
			return 0, fmt.Errorf("release the address %s of member %q: %w", m.Address, s.ID, err)
		}
		return change.Index(), nil
	}
	return version, nil
}

// RemoveMember removes a member. It fails on a node that is not the leader, and if the
// configuration has another version.
func (g *Group) RemoveMember(id string, version uint64) error {
	return g.changeMembers(func(r *instance) raft.IndexFuture {
		return r.RemoveServer(raft.ServerID(id), version, changeTimeout)
	})
}

func (g *Group) changeMembers(change func(*instance) raft.IndexFuture) error {
	r := g.node.current.Load()
	if r == nil {
		return peer.NoEffect(errNotStarted)
	}
	if !g.futures.Enter() {
		return peer.NoEffect(ErrClosing)
	}
	defer g.futures.Leave()
	if err := change(r).Error(); err != nil {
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
	members, version := g.Members()
	if committed := g.node.commitIndex(); committed < version {
		return nil, fmt.Errorf("the configuration at log index %d is not committed yet", version)
	}
	if _, err := g.reader.leaderRounds.wait(ctx); err != nil { // a round that begins after the read
		return nil, err
	}
	if now, leads := g.node.leaderTerm(); !leads || now != term {
		return nil, raft.ErrLeadershipLost
	}
	return members, nil
}
