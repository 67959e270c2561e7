package recovery

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/storage"
	"mainstem/storage/datadir"
)

// Restoration describes a backup and the first node of the new cluster that is created from it.
type Restoration struct {
	Backup  string // the ID of the backup
	Index   uint64 // of the last log entry in the backup
	Term    uint64 // of this entry
	NodeID  string
	Address string // the peer address of the node
	// Import adds all pairs of the backup after i.Last.
	Import func(i *storage.Importer) error
}

// Restore creates the data directory of the first node of a new cluster with the data of a backup.
// The directory must be empty or have an interrupted restore of the same backup, which Restore
// completes.
func Restore(dir datadir.Dir, r Restoration, o Options) (done Done, err error) {
	lock, err := datadir.LockDir(dir)
	if err != nil {
		return done, err
	}
	defer closeInto(&err, lock)
	j, err := r.startChange(dir)
	if err != nil {
		return done, err
	}
	if err := o.stepDone("journal"); err != nil {
		return done, err
	}
	if err := r.importDatabase(dir, o); err != nil {
		return done, fmt.Errorf("restore into %s: %w; run the same command again to complete the restore", dir, err)
	}
	if err := o.stepDone("import"); err != nil {
		return done, err
	}
	if err := change(dir, j, o); err != nil {
		return done, fmt.Errorf("restore into %s: %w; run the same command again to complete the restore", dir, err)
	}
	return Done{NodeID: j.Identity.NodeID, ClusterID: j.Identity.ClusterID,
		What: "it has the data of the backup and is the only voter of a new cluster; start it, and start the other " +
			"nodes with --join and its address, each with an empty data directory"}, nil
}

// CheckRestore returns an error if Restore would refuse the directory for any backup. It does not create the directory.
func CheckRestore(dir datadir.Dir, nodeID string) (err error) {
	if _, err := os.Stat(string(dir)); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	lock, err := datadir.LockDirToRead(dir)
	if err != nil {
		return err
	}
	defer closeInto(&err, lock)
	_, err = interruptedRestore(dir, nodeID)
	return err
}

// startChange stores and returns the journal, or returns the existing journal of an interrupted
// restore.
func (r Restoration) startChange(dir datadir.Dir) (j datadir.Journal, err error) {
	existing, err := interruptedRestore(dir, r.NodeID)
	switch {
	case err != nil:
		return j, err
	case existing != nil && existing.Restores != r.Backup:
		return j, otherRestoreError(dir, existing)
	case existing != nil:
		return *existing, nil
	}
	j = datadir.Journal{
		Identity:  datadir.Identity{NodeID: r.NodeID, ClusterID: rand.Text(), DirectoryID: rand.Text()},
		SoleVoter: &datadir.SoleVoter{Index: r.Index + 1, Term: r.Term + 1, Address: r.Address},
		Restores:  r.Backup,
	}
	return j, datadir.StartRecovery(vfs.Default, dir, j)
}

// interruptedRestore returns the journal of an interrupted restore for a node, or nil if the directory is unused.
func interruptedRestore(dir datadir.Dir, nodeID string) (*datadir.Journal, error) {
	switch j, err := datadir.LoadJournal(vfs.Default, dir); {
	case err != nil:
		return nil, err
	case j == nil:
	case j.Restores == "":
		return nil, fmt.Errorf("%s: mainstem recover was started here; complete it first, or restore into another directory", dir)
	case j.Identity.NodeID != nodeID:
		return nil, otherRestoreError(dir, j)
	default:
		return j, nil
	}
	id, found, err := datadir.LoadIdentity(vfs.Default, dir)
	if found || errors.Is(err, storage.ErrCorrupt) {
		return nil, fmt.Errorf("%s is in use: it has the data of node %q of cluster %q; restore into an empty directory. "+
			"A restore creates a new cluster, so all other nodes need empty directories too", dir, id.NodeID, id.ClusterID)
	}
	return nil, err
}

func otherRestoreError(dir datadir.Dir, j *datadir.Journal) error {
	return fmt.Errorf("%s: a restore of backup %s for node %q was started here; complete it, or delete "+
		"the content of the directory", dir, j.Restores, j.Identity.NodeID)
}

func (r Restoration) importDatabase(dir datadir.Dir, o Options) (err error) {
	i, err := storage.OpenImporter(storage.Config{Dir: dir.Database(), Fatal: o.Fatal})
	if err != nil {
		return err
	}
	defer closeInto(&err, i)
	if err := r.Import(i); err != nil {
		return err
	}
	g, err := i.Finish()
	if err == nil && (g.Applied != r.Index || g.Term != r.Term) {
		err = fmt.Errorf("the last entry of the backup should be %d of term %d, but is %d of term %d",
			r.Index, r.Term, g.Applied, g.Term)
	}
	return err
}
