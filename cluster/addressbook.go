package cluster

import (
	"context"
	"log/slog"
	"sync"

	"mainstem/consensus"
	"mainstem/internal/tasks"
	"mainstem/peer"
)

// addressBook returns the peer addresses of members. The configuration of the group contains the
// address of each member. Another address, from gossip or from a report of the member, is used only
// after the member has authenticated there. Otherwise false gossip could disconnect a member.
type addressBook struct {
	nodeID    string
	own       string // address of this node
	identity  *ownIdentity
	discovery Discovery
	group     *consensus.Group
	peers     *peer.Endpoint
	log       *slog.Logger
	searches  *tasks.Group

	mu        sync.Mutex        // guards the fields below
	moved     map[string]string // addresses at which members have authenticated, by node ID
	searching map[string]bool   // members for which a search is running
}

// addrOf returns the peer address of a node, or "" if it is unknown.
func (b *addressBook) addrOf(id string) string {
	if id == b.nodeID {
		return b.own
	}
	b.mu.Lock()
	moved := b.moved[id]
	b.mu.Unlock()
	if moved != "" {
		return moved
	}
	if addr := b.configured(id); addr != "" {
		return addr
	}
	if addr := b.gossiped(id); addr != "" {
		return addr
	}
	if leader := b.group.Leader(); leader.ID == id {
		return leader.Address
	}
	return ""
}

// configured returns the address in the configuration of the group.
func (b *addressBook) configured(id string) string {
	members, _ := b.group.Members()
	m, _ := findMember(members, id)
	return m.Address
}

// warnIfMoved logs a warning if the stored configuration has another address for this node. A node
// cannot distinguish its moved data directory from an old copy.
func (b *addressBook) warnIfMoved() {
	members, _ := b.group.Members()
	if m, ok := findMember(members, b.nodeID); ok && len(members) > 1 && m.Address != b.own {
		b.log.Warn("the data directory was last used at another address", "before", m.Address, "now", b.own,
			"fix", "none if the node has moved; if the directory is a copy, stop this node and start it with an "+
				"empty directory, because an old copy can lose acknowledged writes: docs/guides/lost-node.md")
	}
}

// gossiped returns the address that gossip contains for a node of this cluster.
func (b *addressBook) gossiped(id string) string {
	for _, p := range b.discovery.Nodes() {
		if p.NodeID == id && p.ClusterID != "" && p.ClusterID == b.identity.clusterID() {
			return p.PeerAddr
		}
	}
	return ""
}

// search looks for a member that does not respond or that has reported another address. It dials
// the other known addresses in the background, and uses the first at which the member
// authenticates. reported is the address in the last report of the member.
func (b *addressBook) search(ctx context.Context, id, reported string) {
	others := b.others(id, reported)
	if len(others) == 0 || !b.beginSearch(id) {
		return
	}
	started := b.searches.Go(func() {
		defer b.endSearch(id)
		for _, addr := range others {
			c, err := b.peers.Dial(ctx, peer.KindRPC, peer.Target{ID: id, Addr: addr})
			if err != nil {
				b.log.Debug("member not found", "member", id, "addr", addr, "err", err)
				continue
			}
			c.Close()
			b.log.Info("member found at another address", "member", id, "addr", addr)
			b.mu.Lock()
			b.moved[id] = addr
			b.mu.Unlock()
			return
		}
	})
	if !started {
		b.endSearch(id)
	}
}

// others returns the known addresses of a member without the one that is in use.
func (b *addressBook) others(id, reported string) []string {
	inUse := b.addrOf(id)
	var list []string
	for i, addr := range []string{reported, b.gossiped(id), b.configured(id)} {
		if addr != "" && addr != inUse && (i != 1 || addr != reported) {
			list = append(list, addr)
		}
	}
	return list
}

// beginSearch returns false if a search for this member is running.
func (b *addressBook) beginSearch(id string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.searching[id] {
		return false
	}
	b.searching[id] = true
	return true
}

func (b *addressBook) endSearch(id string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.searching, id)
}
