package recovery

import (
	"io"
	"slices"

	"mainstem/storage/datadir"
)

// Facts describe the content of one data directory. They are part of a Plan and are copied between
// machines as JSON.
type Facts struct {
	Dir         string `json:"dir"`
	NodeID      string `json:"node_id"`
	ClusterID   string `json:"cluster_id"`
	DirectoryID string `json:"directory_id"`

	Term      uint64 `json:"term"`
	VotedTerm uint64 `json:"voted_term"`
	VotedFor  string `json:"voted_for,omitempty"`

	FirstIndex    uint64 `json:"first_index"`
	LastIndex     uint64 `json:"last_index"`
	LastTerm      uint64 `json:"last_term"`
	SnapshotIndex uint64 `json:"snapshot_index"`
	SnapshotTerm  uint64 `json:"snapshot_term"`
	Applied       uint64 `json:"applied"`
	AppliedTerm   uint64 `json:"applied_term"`

	Members      []Member `json:"members"` // of the newest configuration in this directory
	MembersIndex uint64   `json:"members_index"`

	RemovedFrom        string    `json:"removed_from,omitempty"`        // the cluster that removed the node
	SupersededBy       string    `json:"superseded_by,omitempty"`       // the cluster that replaced the node's cluster
	UnfinishedRecovery string    `json:"unfinished_recovery,omitempty"` // the new cluster of an unfinished recovery
	IncompleteWrite    string    `json:"incomplete_write,omitempty"`    // see raftlog.Inspection
	Damage             []Finding `json:"damage,omitempty"`
}

// Member is a node in a configuration.
type Member struct {
	NodeID   string `json:"node_id"`
	PeerAddr string `json:"peer_addr"`
	Voter    bool   `json:"voter"`

	ReadReplica bool `json:"read_replica,omitempty"`
}

// position is the term and the index of a log entry.
type position struct{ Term, Index uint64 }

// before compares positions as Raft does in elections: by term, then by index.
func (p position) before(q position) bool {
	return p.Term < q.Term || p.Term == q.Term && p.Index < q.Index
}

// end returns the last entry in the log, the newest snapshot or the database. The database of a
// snapshot can be later than the log.
func (f Facts) end() position {
	p := position{f.LastTerm, f.LastIndex}
	for _, q := range [...]position{{f.SnapshotTerm, f.SnapshotIndex}, {f.AppliedTerm, f.Applied}} {
		if q.Index > p.Index {
			p = position{max(p.Term, q.Term), q.Index}
		}
	}
	return p
}

// committed returns an index up to which the entries were certainly committed.
func (f Facts) committed() uint64 { return max(f.Applied, f.SnapshotIndex) }

// isUsable reports whether the data of the directory can be used for a new cluster.
func (f Facts) isUsable() bool { return len(f.Damage) == 0 && f.canBeBase() }

// canBeBase is isUsable, but permits losses if the rest of the data has no gap.
func (f Facts) canBeBase() bool {
	isIntact := !slices.ContainsFunc(f.Damage, func(d Finding) bool { return !d.IsLoss }) && f.FirstIndex <= f.committed()+1
	return f.NodeID != "" && f.ClusterID != "" && isIntact && f.UnfinishedRecovery == "" &&
		f.RemovedFrom == "" && f.end().Index > 0
}

// name returns the node ID, or the directory if the node ID cannot be read.
func (f Facts) name() string {
	if f.NodeID == "" {
		return f.Dir
	}
	return f.NodeID
}

// Inspect reads all data in the directory of a stopped node and changes nothing. progress may be
// nil.
func Inspect(dir datadir.Dir, progress Progress) (Facts, error) {
	lock, err := datadir.LockDirToRead(dir)
	if err != nil {
		return Facts{}, err
	}
	defer lock.Close()
	return inspect(dir, progress)
}

// closeInto closes c and stores its error in err if there is none yet.
func closeInto(err *error, c io.Closer) {
	if closeErr := c.Close(); closeErr != nil && *err == nil {
		*err = closeErr
	}
}
