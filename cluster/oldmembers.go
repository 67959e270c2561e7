package cluster

import (
	"fmt"

	"mainstem/cluster/peer"
	"mainstem/internal/conditions"
	"mainstem/stream"
)

// A node runs only beside members that offer at least stream.OldestPeerFeatureLevel. Stored data can have any level, so a
// cluster of an older release upgrades by a full stop.

// floor returns the lowest level of a member beside which this node runs. A node with a lower Config.Level, which
// only tests set, runs beside the level before its own.
func (f *featureLevels) floor() byte { return min(stream.OldestPeerFeatureLevel, max(f.own, 1)-1) }

// refuseOld returns a peer.Refusal for the report of a member below the floor. If the cluster has not reached the floor
// either, this node is the first of a rolling upgrade that cannot work. It then stops, so that the older release can
// continue with its data.
func (f *featureLevels) refuseOld(theirs report) error {
	if theirs.Level >= f.floor() {
		return nil
	}
	problem := fmt.Sprintf("member %q runs version %s at feature level %d, and version %s runs only beside level %d or higher",
		theirs.NodeID, conditions.OneLine(theirs.Version), theirs.Level, f.version, f.floor())
	if max(f.agreedLevel(), f.local.UsedLevel()) >= f.floor() {
		return peer.Refuse("%s; start that member with the version of the others", problem)
	}
	err := peer.Refuse("%s, so a rolling upgrade is impossible; start this node with its previous version again; "+
		"to upgrade, stop all nodes, and then start all with the new version: docs/upgrading.md", problem)
	f.stop(err)
	return err
}

// hasQuorumAtFloor reports whether a majority of the voters is known to run beside this version. The other members are then
// either upgraded too or refused, so an absent one does not keep the cluster below the floor.
func (f *featureLevels) hasQuorumAtFloor() bool {
	voters, known := 0, 0
	for _, m := range f.group.Members() {
		if !m.Voter {
			continue
		}
		voters++
		if _, reported := f.reports.get(m.ID); reported || m.ID == f.nodeID {
			known++
		}
	}
	return known > voters/2
}
