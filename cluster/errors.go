package cluster

import (
	"errors"
	"fmt"

	"mainstem/cluster/consensus"
	"mainstem/cluster/peer"
)

// The errors of Node.Submit and of the operations on members. See their definitions.
var (
	ErrNoLeader       = consensus.ErrNoLeader
	ErrClosing        = consensus.ErrClosing
	ErrBusy           = consensus.ErrBusy
	ErrTooLarge       = consensus.ErrTooLarge
	ErrOutcomeUnknown = peer.ErrOutcomeUnknown
)

// Refused reports whether a request of an operator was refused. The error contains the reason.
func Refused(err error) bool { return peer.IsRefusal(err) }

// errRemoveLeader means that the leader cannot remove itself.
var errRemoveLeader = errors.New("the next leader removes this node")

func notMemberError(id string) error { return peer.Refuse("node %q is not a member", id) }

func removedError(cluster string) error {
	return fmt.Errorf("this node was removed from cluster %s and does not start with its old data; "+
		"to make it a member again, empty its data directory and start it with --join", cluster)
}

func supersededError(own, newer string) error {
	return fmt.Errorf("cluster %s was recovered as %s after the loss of a quorum, without the data of this node, "+
		"so this node does not start; to make it a member again, run mainstem recover resync on its data directory, "+
		"which keeps the old data aside, and start it with --join; if that recovery was a rehearsal or a mistake, "+
		"see \"Undo a failover\" in docs/guides/recovery.md", own, newer)
}
