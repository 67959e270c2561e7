package datadir

import (
	"errors"
	"fmt"
	"path/filepath"
	"syscall"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
)

// Journal describes a change of a data directory by package recovery, which has several steps. It
// is stored in recovery.json during the change. A node does not start while the file exists. The
// same command completes the change after an interruption.
type Journal struct {
	Identity Identity `json:"identity"` // of the directory after the change

	// Either Quarantine or SoleVoter is set.

	Quarantine string     `json:"quarantine,omitempty"` // the subdirectory to which all data is moved
	SoleVoter  *SoleVoter `json:"sole_voter,omitempty"` // the node keeps its data and becomes the only voter

	Restores string `json:"restores,omitempty"` // with SoleVoter: the ID of the backup that is restored

	// MayLose is set with SoleVoter if the old cluster can have acknowledged entries that this node lacks.
	MayLose bool `json:"may_lose,omitempty"`
}

// StepsBack reports whether the new cluster can begin with an earlier state than clients have seen.
func (j *Journal) StepsBack() bool { return j.Restores != "" || j.MayLose }

// SoleVoter describes the log entry that makes a node the only voter of its cluster.
type SoleVoter struct {
	Index   uint64 `json:"index"`
	Term    uint64 `json:"term"`
	Address string `json:"address"`
}

// ErrUnfinished is wrapped by the error about a directory with a Journal.
var ErrUnfinished = errors.New("a recovery of this data directory was started and not finished")

func (j *Journal) validate() error {
	if j.Restores != "" && j.SoleVoter == nil {
		return fmt.Errorf("it restores backup %s, but has no sole voter", j.Restores)
	}
	if j.SoleVoter == nil && (filepath.Base(j.Quarantine) != j.Quarantine || len(j.Quarantine) < 2) {
		return fmt.Errorf("its quarantine is %q", j.Quarantine)
	}
	return j.Identity.validate()
}

// LoadJournal returns the journal of an unfinished change, or nil.
func LoadJournal(fs vfs.FS, dir Dir) (*Journal, error) {
	var j Journal
	err := durable.ReadJSON(fs, dir.journal(), &j)
	if oserror.IsNotExist(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the journal of a recovery: %w", err)
	}
	if err := j.validate(); err != nil {
		return nil, durable.Corruptf(dir.journal(), "%v", err)
	}
	return &j, nil
}

func checkNoJournal(fs vfs.FS, dir Dir) error {
	j, err := LoadJournal(fs, dir)
	if err != nil || j == nil {
		return err
	}
	if j.Restores != "" {
		return fmt.Errorf("%s: %w: the restore of backup %s; run the same mainstem backup restore command again to "+
			"complete it, or empty the directory",
			dir.journal(), ErrUnfinished, j.Restores)
	}
	return fmt.Errorf("%s: %w; run the same mainstem recover command again to complete it",
		dir.journal(), ErrUnfinished)
}

// StartRecovery stores the journal before the first step of a change.
func StartRecovery(fs vfs.FS, dir Dir, j Journal) error {
	if err := j.validate(); err != nil {
		return fmt.Errorf("start recovery of %s: %w", dir, err)
	}
	if err := durable.WriteJSON(fs, dir.journal(), j); err != nil {
		return fmt.Errorf("start recovery of %s: %w", dir, err)
	}
	return nil
}

// FinishRecovery saves the new identity and removes the journal after the last step of a change.
func FinishRecovery(fs vfs.FS, dir Dir, j Journal) error {
	if err := RemoveInventory(fs, dir); err != nil { // The change has accepted each loss.
		return err
	}
	if err := SaveIdentity(fs, dir, j.Identity); err != nil {
		return err
	}
	if err := fs.Remove(dir.journal()); err != nil {
		return fmt.Errorf("finish recovery of %s: %w", dir, err)
	}
	if err := durable.SyncDir(fs, string(dir)); err != nil {
		return fmt.Errorf("finish recovery of %s: %w", dir, err)
	}
	return nil
}

// RemoveInventory durably removes the file of package inventory if it exists.
func RemoveInventory(fs vfs.FS, dir Dir) error {
	err := fs.Remove(dir.Inventory())
	if oserror.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("remove the inventory: %w", err)
	}
	return durable.SyncDir(fs, string(dir))
}

// Quarantine moves all data and the identity of a node into the quarantine of the journal. It can
// be repeated after a crash.
func Quarantine(fs vfs.FS, dir Dir, j Journal) error {
	into := fs.PathJoin(string(dir), j.Quarantine)
	if err := durable.MakeDir(fs, into); err != nil {
		return fmt.Errorf("create quarantine: %w", err)
	}
	for _, path := range [...]string{
		dir.Log(), dir.Database(), dir.Stable(), dir.Snapshots(), dir.Inventory(), dir.damage(), dir.identity(),
	} {
		err := moveInto(fs, into, path)
		if errors.Is(err, syscall.EBUSY) || errors.Is(err, syscall.EXDEV) {
			err = quarantineWithin(fs, path, j.Quarantine)
		}
		if err != nil {
			return fmt.Errorf("move %s into quarantine: %w", path, err)
		}
	}
	if err := errors.Join(durable.SyncDir(fs, into), durable.SyncDir(fs, string(dir))); err != nil {
		return fmt.Errorf("sync quarantine: %w", err)
	}
	return nil
}

// quarantineWithin moves the files of a store into a quarantine in its own folder. The folder is a mount point, which cannot
// be moved, and the disk of the data directory may have no room for its files.
func quarantineWithin(fs vfs.FS, store, quarantine string) error {
	names, err := listStore(fs, store)
	if err != nil {
		return err
	}
	into := fs.PathJoin(store, quarantine)
	if err := durable.MakeDir(fs, into); err != nil {
		return err
	}
	for _, name := range names {
		if err := moveInto(fs, into, fs.PathJoin(store, name)); err != nil {
			return err
		}
	}
	return errors.Join(durable.SyncDir(fs, into), durable.SyncDir(fs, store))
}

// moveInto moves path into a directory. If the name exists there, it adds a number: an interrupted
// change can have moved a file that was created again afterwards.
func moveInto(fs vfs.FS, into, path string) error {
	if found, err := durable.Exists(fs, path); err != nil || !found {
		return err
	}
	to := fs.PathJoin(into, fs.PathBase(path))
	for n := 1; ; n++ {
		exists, err := durable.Exists(fs, to)
		if err != nil {
			return err
		}
		if !exists {
			return fs.Rename(path, to)
		}
		to = fs.PathJoin(into, fmt.Sprintf("%s.%d", fs.PathBase(path), n))
	}
}
