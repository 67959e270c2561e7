package recovery

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/cluster"
	"mainstem/cluster/consensus"
	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/storage/inventory"
	"mainstem/storage/raftlog"
)

// The parts of a data directory, in Finding and Progress.
const (
	PartIdentity  = "identity"
	PartStable    = "stable store"
	PartLog       = "raft log"
	PartDatabase  = "database"
	PartSnapshots = "snapshots"
	PartMarker    = "marker"
)

// Keys of Raft in the stable store. Raft does not export them.
const (
	currentTermKey   = "CurrentTerm"
	voteTermKey      = "LastVoteTerm"
	voteCandidateKey = "LastVoteCand"
)

// Finding describes damage in a data directory.
type Finding struct {
	Part string `json:"part"`
	What string `json:"what"` // a sentence that names the file
	// IsLoss means that the part is missing or older, and that the rest is intact. The node must not vote in its cluster, but it
	// can be the base of a new one.
	IsLoss bool `json:"is_loss,omitempty"`
}

// Progress is called from time to time with the number of bytes that were read from a part.
type Progress func(part string, read, total int64)

// inspection collects the facts about the data directory of a stopped node.
type inspection struct {
	dir      datadir.Dir
	progress Progress
	facts    Facts

	noIdentity      bool   // there is no file with an identity
	clusterOfLog    string // see cluster.ClusterKey
	log             raftlog.Inspection
	snapshotApplied uint64 // the last entry in the database of the newest snapshot
}

// inspect reads all data of a node and changes nothing. The caller holds the lock of the directory.
// Damage is part of the facts. An error means that the directory could not be read.
func inspect(dir datadir.Dir, progress Progress) (Facts, error) {
	if progress == nil {
		progress = func(string, int64, int64) {}
	}
	if _, err := vfs.Default.Stat(string(dir)); err != nil {
		return Facts{}, fmt.Errorf("read data directory: %w", err)
	}
	i := &inspection{dir: dir, progress: progress, facts: Facts{Dir: string(dir)}}
	for _, part := range []struct {
		name string
		read func() error
	}{
		{PartIdentity, i.readIdentity},
		{PartStable, i.readStable},
		{PartLog, i.readLog},
		{PartDatabase, i.readDatabase},
		{PartSnapshots, i.readSnapshots},
		{PartMarker, i.readMarker},
	} {
		err := part.read()
		if errors.Is(err, storage.ErrCorrupt) {
			i.damaged(part.name, "%s", err)
			continue
		}
		if err != nil {
			return Facts{}, fmt.Errorf("inspect %s in %s: %w", part.name, dir, err)
		}
	}
	if i.noIdentity && i.facts.UnfinishedRecovery == "" && len(i.facts.Damage) == 0 {
		return Facts{}, fmt.Errorf("%s holds no data of a node; name the directory that was given to --data-dir", dir)
	}
	i.completeIdentity()
	return i.facts, i.compareParts()
}

// lost adds a finding with IsLoss, unless the part has one.
func (i *inspection) lost(part, format string, args ...any) {
	if !slices.ContainsFunc(i.facts.Damage, func(d Finding) bool { return d.Part == part }) {
		i.facts.Damage = append(i.facts.Damage, Finding{Part: part, What: fmt.Sprintf(format, args...), IsLoss: true})
	}
}

// completeIdentity uses the stable store as a start does. It also has the cluster of a single node whose node.json is lost.
func (i *inspection) completeIdentity() {
	f := &i.facts
	if f.NodeID == "" {
		if len(f.Members) == 1 && i.clusterOfLog != "" && len(f.Damage) > 0 && f.Damage[0].Part == PartIdentity {
			f.NodeID, f.ClusterID, f.Damage[0].IsLoss = f.Members[0].NodeID, i.clusterOfLog, true
		}
		return
	}
	if current, err := cluster.CurrentCluster(f.ClusterID, i.clusterOfLog); err != nil {
		i.damaged(PartIdentity, "%s: %s", i.dir, err)
	} else if f.UnfinishedRecovery == "" {
		f.ClusterID = current
	}
}

func (i *inspection) damaged(part, format string, args ...any) {
	i.facts.Damage = append(i.facts.Damage, Finding{Part: part, What: fmt.Sprintf(format, args...)})
}

func (i *inspection) progressOf(part string) func(read, total int64) {
	return func(read, total int64) { i.progress(part, read, total) }
}

func (i *inspection) readIdentity() error {
	journal, err := datadir.LoadJournal(vfs.Default, i.dir)
	if err != nil {
		return err
	}
	if journal != nil {
		i.facts.UnfinishedRecovery = journal.Identity.ClusterID
	}
	id, found, err := datadir.ReadIdentity(vfs.Default, i.dir)
	i.noIdentity = err == nil && !found
	i.facts.NodeID, i.facts.ClusterID, i.facts.DirectoryID = id.NodeID, id.ClusterID, id.DirectoryID
	return err
}

func (i *inspection) readStable() error {
	values, err := raftlog.ReadStable(i.dir.Stable())
	f := &i.facts
	f.Term = number(values[currentTermKey])
	f.VotedTerm, f.VotedFor = number(values[voteTermKey]), string(values[voteCandidateKey])
	i.clusterOfLog = string(values[cluster.ClusterKey])
	f.RemovedFrom, f.SupersededBy = string(values[cluster.RemovedKey]), string(values[cluster.SupersededKey])
	return err
}

// number returns 0 for a missing value.
func number(b []byte) uint64 {
	if len(b) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64(b)
}

func (i *inspection) readLog() (err error) {
	i.log, err = raftlog.Inspect(i.dir.Log(), i.progressOf(PartLog))
	f := &i.facts
	f.FirstIndex, f.LastIndex, f.LastTerm = i.log.First, i.log.Last, i.log.LastTerm
	f.IncompleteWrite = i.log.IncompleteWrite
	if c := i.log.Configuration; c != nil {
		f.Members, f.MembersIndex = membersOf(*c), i.log.ConfigurationIndex
	}
	return err
}

func (i *inspection) readDatabase() error {
	g, err := storage.InspectDatabase(i.dir.Database(), i.progressOf(PartDatabase))
	i.facts.Applied, i.facts.AppliedTerm = g.Applied, g.Term
	return err
}

func (i *inspection) readSnapshots() error {
	newest, applied, err := storage.InspectSnapshots(i.dir.Snapshots(), i.progressOf(PartSnapshots))
	i.snapshotApplied = applied
	if newest == nil {
		return err
	}
	f := &i.facts
	f.SnapshotIndex, f.SnapshotTerm = newest.Index, newest.Term
	if f.MembersIndex <= newest.ConfigurationIndex {
		f.Members, f.MembersIndex = membersOf(newest.Configuration), newest.ConfigurationIndex
	}
	return err
}

func membersOf(c raft.Configuration) (members []Member) {
	for _, m := range consensus.MembersOf(c.Servers) {
		members = append(members, Member{NodeID: m.ID, PeerAddr: m.Address, Voter: m.Voter, ReadReplica: m.ReadReplica})
	}
	return members
}

// readMarker reads the damage that the node found while it was running.
func (i *inspection) readMarker() error { return datadir.CheckUndamaged(vfs.Default, i.dir) }

// compareParts finds parts that are valid, but older than the other parts or missing.
func (i *inspection) compareParts() error {
	f := &i.facts
	if i.noIdentity {
		return nil
	}
	for _, d := range f.Damage {
		if d.Part != PartIdentity && d.Part != PartMarker {
			return nil // the comparison would report the same damage again
		}
	}
	losses, err := inventory.Compare(vfs.Default, i.dir)
	if err != nil && !errors.Is(err, storage.ErrCorrupt) { // A damaged identity has its finding.
		return fmt.Errorf("compare %s with its inventory: %w", i.dir, err)
	}
	parts := map[string]string{i.dir.Log(): PartLog, i.dir.Stable(): PartStable, i.dir.Snapshots(): PartSnapshots}
	for _, loss := range losses {
		i.lost(parts[loss.Dir], "%s", loss.Err)
	}
	end, term := f.LastIndex, f.LastTerm
	if f.SnapshotIndex >= end {
		end, term = f.SnapshotIndex, f.SnapshotTerm
	}
	if f.Term < term {
		i.lost(PartStable, "%s has term %d, but the last log entry has term %d: the term and the vote of the node "+
			"are lost", i.dir.Stable(), f.Term, term)
	}
	// The database of a snapshot can contain entries after the index of the snapshot.
	if f.Applied > max(end, i.snapshotApplied) {
		i.lost(PartLog, "the last entry of %s is %d, but the database has applied entry %d",
			i.dir.Log(), end, f.Applied)
	}
	if f.FirstIndex > f.SnapshotIndex+1 {
		i.lost(PartSnapshots, "the first entry of %s is %d, but the newest snapshot in %s ends at %d: a snapshot "+
			"is lost", i.dir.Log(), f.FirstIndex, i.dir.Snapshots(), f.SnapshotIndex)
	}
	return nil
}
