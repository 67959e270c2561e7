package recovery

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/storage"
	"mainstem/storage/datadir"
)

// Options configure Plan.Apply, PlanResync and Restore.
type Options struct {
	Quarantine string      // name of the subdirectory to which old data is moved
	Force      bool        // skip the checks that prevent mistakes
	Progress   Progress    // may be nil
	Fatal      func(error) // see storage.Config

	// RunningCluster returns the cluster ID of the node at a peer address, or "" if no node
	// answers. Apply uses it to detect members of the old cluster that are still running. nil: no
	// check.
	RunningCluster func(ctx context.Context, addr string) (clusterID string)

	afterStep func(step string) error // set by tests; an error interrupts the change
}

// stepDone is called after each step of a change.
func (o Options) stepDone(step string) error {
	if o.afterStep == nil {
		return nil
	}
	return o.afterStep(step)
}

// Done describes a completed change of a directory.
type Done struct {
	NodeID    string
	ClusterID string // after the change
	What      string // a sentence for the operator
}

// Applicable returns an error if the plan cannot or should not be applied.
func (p Plan) Applicable(force bool) error {
	switch {
	case p.Format != planFormat:
		return fmt.Errorf("the plan has format %d and this version reads %d; create it again", p.Format, planFormat)
	case p.Problem != "":
		return errors.New(p.Problem)
	case p.Base == "" || p.NewCluster == "":
		return errors.New("the plan has no base; create one with mainstem recover plan --json")
	case p.Unnecessary != "" && !force:
		return fmt.Errorf("%s; nothing was changed. --force creates a new cluster nevertheless, which has only the data of "+
			"node %s and expires all writer leases", p.Unnecessary, p.Base)
	}
	return nil
}

// Apply changes one directory according to the plan. It is safe to repeat: Apply completes an
// interrupted change, and does nothing if the change is complete.
func (p Plan) Apply(ctx context.Context, dir datadir.Dir, o Options) (done Done, err error) {
	if err := p.Applicable(o.Force); err != nil {
		return done, err
	}
	lock, err := datadir.LockDir(dir)
	if err != nil {
		return done, err
	}
	defer closeInto(&err, lock)
	found, err := inspect(dir, o.Progress)
	if err != nil {
		return done, err
	}
	j, isDone, err := p.startChange(ctx, dir, found, o)
	if err != nil {
		return done, fmt.Errorf("%s: %w", dir, err)
	}
	if isDone {
		what := "it already belongs to the new cluster; nothing was changed"
		return Done{NodeID: found.NodeID, ClusterID: p.NewCluster, What: what}, nil
	}
	done = Done{NodeID: j.Identity.NodeID, ClusterID: p.NewCluster}
	if err := o.stepDone("journal"); err != nil {
		return done, err
	}
	if err := change(dir, j, o); err != nil {
		return done, fmt.Errorf("%s: %w; run the same command again to complete the change", dir, err)
	}
	done.What = fmt.Sprintf("it keeps its data and is the only voter of cluster %s", p.NewCluster)
	if j.SoleVoter == nil {
		done.What = quarantined(j)
	} else if j.StepsBack() {
		done.What += "; its start expires all writer leases, because entries may be lost"
	}
	return done, nil
}

func quarantined(j datadir.Journal) string {
	return fmt.Sprintf("its data was moved into %s; when it is started with --join, it re-syncs and gets its role back; "+
		"then remove %[1]s, because it keeps its disk space and no erase reaches it", j.Quarantine)
}

// startChange stores and returns the journal for a directory, or returns the existing journal of an
// interrupted change. isDone reports that the directory already belongs to the new cluster.
func (p Plan) startChange(ctx context.Context, dir datadir.Dir, found Facts, o Options) (
	j datadir.Journal, isDone bool, err error) {
	existing, err := datadir.LoadJournal(vfs.Default, dir)
	switch {
	case err != nil:
		return j, false, err
	case existing != nil && existing.Identity.ClusterID != p.NewCluster:
		return j, false, fmt.Errorf("another recovery, with the new cluster %s, was started here; complete it with "+
			"its own plan", existing.Identity.ClusterID)
	case existing != nil:
		return *existing, false, nil
	case found.NodeID != "" && found.ClusterID == p.NewCluster:
		return j, true, nil
	}
	if err := p.checkUnchanged(found); err != nil {
		return j, false, err
	}
	if err := p.checkNotRunning(ctx, found.NodeID, o); err != nil {
		return j, false, err
	}
	j.Identity = datadir.Identity{NodeID: found.NodeID, ClusterID: p.NewCluster, DirectoryID: cmp.Or(found.DirectoryID, rand.Text())}
	if found.NodeID == p.Base {
		end := found.end()
		j.SoleVoter = &datadir.SoleVoter{Index: end.Index + 1, Term: max(found.Term, end.Term) + 1,
			Address: ownAddress(found)}
		// Nodes with a quorum are recovered after they were set back to snapshots of their disks. No plan can detect this.
		j.MayLose = !p.Certain || p.Unnecessary != ""
	} else {
		j.Quarantine, j.Identity.DirectoryID = o.Quarantine, rand.Text()
	}
	return j, false, datadir.StartRecovery(vfs.Default, dir, j)
}

// checkUnchanged returns an error if the content of the directory differs from the plan.
func (p Plan) checkUnchanged(found Facts) error {
	planned, inPlan := p.node(found.NodeID)
	switch {
	case !inPlan:
		return fmt.Errorf("node %q is not in the plan; create a plan that includes this directory, or re-sync the node",
			found.NodeID)
	case found.ClusterID != p.ClusterID:
		return fmt.Errorf("it belongs to cluster %s, but the plan is for cluster %s", found.ClusterID, p.ClusterID)
	case found.DirectoryID != planned.DirectoryID, found.end() != planned.end(), found.Term != planned.Term:
		return fmt.Errorf("node %q has changed since the plan was created: its last entry was %d of term %d in term "+
			"%d, and is %d of term %d in term %d; keep the nodes stopped and create the plan again",
			found.NodeID, planned.end().Index, planned.end().Term, planned.Term, found.end().Index, found.end().Term, found.Term)
	case found.NodeID == p.Base && !found.canBeBase():
		return fmt.Errorf("node %q is the base of the plan, but its directory is damaged now; create the plan again",
			found.NodeID)
	}
	return nil
}

// checkNotRunning returns an error if another voter of the old cluster is running. Otherwise there
// could be two clusters.
func (p Plan) checkNotRunning(ctx context.Context, self string, o Options) error {
	if o.RunningCluster == nil || o.Force {
		return nil
	}
	var running []string
	for _, m := range p.Voters {
		if m.NodeID == self {
			continue
		}
		if clusterID := o.RunningCluster(ctx, m.PeerAddr); clusterID != "" && clusterID != p.NewCluster {
			running = append(running, fmt.Sprintf("%s at %s", m.NodeID, m.PeerAddr))
		}
	}
	if len(running) == 0 {
		return nil
	}
	return fmt.Errorf("%s of the old cluster is still running; stop it permanently, or do not change the cluster. "+
		"--force continues nevertheless, and two clusters may exist then, each without the appends of the other", strings.Join(running, ", "))
}

// ownAddress returns the address of a node in its newest configuration. The node corrects it at the
// next start.
func ownAddress(f Facts) string {
	for _, m := range f.Members {
		if m.NodeID == f.NodeID {
			return m.PeerAddr
		}
	}
	return "127.0.0.1:4438"
}

// BaseFirst returns dirs with the directory of the base first, so that no data is moved before the
// base has become the only voter.
func (p Plan) BaseFirst(dirs []datadir.Dir) ([]datadir.Dir, error) {
	var first, rest []datadir.Dir
	for _, dir := range dirs {
		journal, err := datadir.LoadJournal(vfs.Default, dir)
		if err != nil {
			return nil, err
		}
		var id datadir.Identity
		if journal != nil {
			id = journal.Identity
		} else if id, _, err = datadir.LoadIdentity(vfs.Default, dir); err != nil && !errors.Is(err, storage.ErrCorrupt) {
			return nil, err
		}
		if id.NodeID == p.Base {
			first = append(first, dir)
		} else {
			rest = append(rest, dir)
		}
	}
	return append(first, rest...), nil
}
