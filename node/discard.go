package node

import "mainstem/cluster/consensus"

// replaceable implements consensus.Replica.
type replaceable struct{ *Node }

func (n replaceable) Room(withReserve bool) int64 { return n.room(withReserve) }
func (n replaceable) DiskBytes() int64            { return n.cfg.dataDir().ReplicaBytes() }
func (n replaceable) Awaited() uint64             { return n.snapshots.Awaited() }

// DataBytes uses the replicated totals. The files would also count removed data in the segments that the log still has.
func (n replaceable) DataBytes() int64 {
	tier, _ := n.Engine.Tier().State() // After an error, archived data counts too; the room still limits the log.
	g := n.Engine.Globals()
	return int64(g.Usage.Bytes + g.Stored - min(tier.ArchivedBytes, g.Stored))
}

// Discard stores the stand-in first. Without it, the node would apply its log to an empty database after a crash.
func (n replaceable) Discard(standIn consensus.SnapshotMeta, awaited uint64) error {
	if err := n.snapshots.Discard(standIn, awaited); err != nil {
		return err
	}
	return n.Machine.Discard()
}

// continueDiscard returns to the state after Discard if the node has stopped before it had the snapshot.
func (n *Node) continueDiscard() error {
	if n.snapshots.Awaited() == 0 {
		return nil
	}
	n.cfg.Log.Info("this node has deleted its outdated database, and waits for a snapshot from the leader")
	return n.Machine.Discard()
}
