package recovery

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/cluster"
	"mainstem/storage/datadir"
)

// Owner identifies the node of a directory whose identity cannot be read.
type Owner struct{ NodeID, ClusterID string }

// ResyncPlan describes how the data of one node is moved into quarantine. The node then starts
// without data and re-syncs from the other members.
type ResyncPlan struct {
	Findings []string // what is wrong with the data, as sentences for the operator

	facts     Facts
	journal   datadir.Journal
	isStarted bool // the journal is on disk
}

// PlanResync returns a plan for a directory. The caller holds the lock of the directory until Apply
// returns. PlanResync returns an error if the data is undamaged, or if the node has the only data
// of its cluster. Options.Force skips these checks. owner is required only if the identity of the
// node is damaged.
func PlanResync(dir datadir.Dir, owner Owner, o Options) (r ResyncPlan, err error) {
	existing, err := datadir.LoadJournal(vfs.Default, dir)
	if err != nil {
		return r, err
	}
	if existing != nil {
		if existing.SoleVoter != nil {
			return r, fmt.Errorf("%s: mainstem recover apply was started here and keeps the data of this node; "+
				"complete it first", dir)
		}
		findings := []string{"a re-sync was started here and not finished; it continues"}
		return ResyncPlan{journal: *existing, isStarted: true, Findings: findings}, nil
	}
	if r.facts, err = inspect(dir, o.Progress); err != nil {
		return r, err
	}
	r.Findings = resyncReasons(r.facts)
	if err := r.check(dir, o); err != nil {
		return r, err
	}
	id, err := newIdentity(dir, r.facts, owner)
	if err != nil {
		return r, err
	}
	r.journal = datadir.Journal{Identity: id, Quarantine: o.Quarantine}
	return r, nil
}

// Quarantine returns the name of the subdirectory to which the data is moved.
func (r ResyncPlan) Quarantine() string { return r.journal.Quarantine }

func resyncReasons(f Facts) (reasons []string) {
	for _, d := range f.Damage {
		reasons = append(reasons, fmt.Sprintf("damaged %s: %s", d.Part, d.What))
	}
	if f.SupersededBy != "" {
		reasons = append(reasons, fmt.Sprintf("its data is older than a recovery: cluster %s has replaced its cluster",
			f.SupersededBy))
	}
	if f.RemovedFrom != "" {
		reasons = append(reasons, fmt.Sprintf("it was removed from cluster %s", f.RemovedFrom))
	}
	return reasons
}

func (r ResyncPlan) check(dir datadir.Dir, o Options) error {
	if o.Force {
		return nil
	}
	f := r.facts
	if len(r.Findings) == 0 {
		return fmt.Errorf("%s: all data was read and nothing is damaged; nothing was changed. --force re-syncs the "+
			"node nevertheless", dir)
	}
	voters, isVoter := 0, false
	for _, m := range f.Members {
		if m.Voter {
			voters++
			isVoter = isVoter || m.NodeID == f.NodeID
		}
	}
	if voters == 1 && isVoter && f.SupersededBy == "" {
		return fmt.Errorf("%s: node %q is the only voter of its cluster, so no other node has its data; restore a "+
			"backup, or see \"A single node is damaged\" in docs/guides/recovery.md. --force moves its data into "+
			"quarantine nevertheless", dir, f.NodeID)
	}
	return nil
}

// newIdentity returns the identity for the node without data. It has a new directory ID: the
// cluster must not count a vote of the old directory for the new one.
func newIdentity(dir datadir.Dir, f Facts, owner Owner) (id datadir.Identity, err error) {
	id = datadir.Identity{NodeID: f.NodeID, ClusterID: f.ClusterID, DirectoryID: rand.Text()}
	isDamaged := slices.ContainsFunc(f.Damage, func(d Finding) bool { return d.Part == PartIdentity })
	if f.NodeID == "" || isDamaged {
		if owner.NodeID == "" || owner.ClusterID == "" {
			return id, fmt.Errorf("%s: the identity of the node cannot be read; specify it with --node-id and "+
				"--cluster-id (mainstem cluster status --url ANOTHER-NODE prints both)", dir)
		}
		id.NodeID, id.ClusterID = owner.NodeID, owner.ClusterID
		return id, nil
	}
	isOtherNode := owner.NodeID != "" && owner.NodeID != id.NodeID
	isOtherCluster := owner.ClusterID != "" && owner.ClusterID != id.ClusterID &&
		!cluster.Supersedes(owner.ClusterID, id.ClusterID)
	if isOtherNode || isOtherCluster {
		return id, fmt.Errorf("%s belongs to node %q of cluster %s; omit --node-id and --cluster-id, or specify "+
			"another directory", dir, id.NodeID, id.ClusterID)
	}
	if owner.ClusterID != "" {
		id.ClusterID = owner.ClusterID
	}
	if cluster.Supersedes(f.SupersededBy, id.ClusterID) {
		id.ClusterID = f.SupersededBy
	}
	if id.ClusterID == "" {
		return id, errors.New("this node never joined a cluster; delete the content of its directory and restart it")
	}
	return id, nil
}

// Apply moves the data into quarantine.
func (r ResyncPlan) Apply(dir datadir.Dir, o Options) (Done, error) {
	if !r.isStarted {
		if err := datadir.StartRecovery(vfs.Default, dir, r.journal); err != nil {
			return Done{}, err
		}
		if err := o.stepDone("journal"); err != nil {
			return Done{}, err
		}
	}
	if err := change(dir, r.journal, o); err != nil {
		return Done{}, fmt.Errorf("%s: %w; run the same command again to complete the change", dir, err)
	}
	return Done{NodeID: r.journal.Identity.NodeID, ClusterID: r.journal.Identity.ClusterID,
		What: quarantined(r.journal)}, nil
}
