package recovery

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/cluster"
	"mainstem/internal/durable"
	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/storage/raftlog"
)

// change executes the steps of a journal that is on disk. Each step can be repeated after an
// interruption.
func change(dir datadir.Dir, j datadir.Journal, o Options) error {
	// An interrupted command may have renamed the journal without a sync.
	if err := durable.SyncDir(vfs.Default, string(dir)); err != nil {
		return err
	}
	if j.SoleVoter != nil {
		if err := makeSoleVoter(dir, j, o); err != nil {
			return fmt.Errorf("make node %q the only voter: %w", j.Identity.NodeID, err)
		}
	} else {
		if err := datadir.Quarantine(vfs.Default, dir, j); err != nil {
			return err
		}
		if err := o.stepDone("quarantine"); err != nil {
			return err
		}
	}
	return datadir.FinishRecovery(vfs.Default, dir, j)
}

// makeSoleVoter appends a configuration to the log in which the node is the only voter. Raft uses
// the last configuration in the log, even if it is not committed. Therefore the node elects itself
// at the next start and commits its whole log. The entry has a term that is higher than all
// previous ones. A stream.Branch follows it, so that the offsets of lost entries are not used again.
// After a step back in time, further entries expire the writer leases.
func makeSoleVoter(dir datadir.Dir, j datadir.Journal, o Options) (err error) {
	stable, err := raftlog.OpenStable(raftlog.StableConfig{Dir: dir.Stable(), Fatal: o.Fatal})
	if err != nil {
		return err
	}
	defer closeInto(&err, stable)
	if term, _ := stable.GetUint64([]byte(currentTermKey)); term < j.SoleVoter.Term {
		if err := stable.SetUint64([]byte(currentTermKey), j.SoleVoter.Term); err != nil {
			return err
		}
	}
	for _, key := range []string{cluster.ClusterKey, cluster.SoleVoterKey} {
		if err := stable.Set([]byte(key), []byte(j.Identity.ClusterID)); err != nil {
			return err
		}
	}
	if by, _ := stable.Get([]byte(cluster.SupersededKey)); len(by) > 0 {
		if err := stable.Set([]byte(cluster.SupersededKey), []byte{}); err != nil {
			return err
		}
	}
	if err := o.stepDone("term"); err != nil {
		return err
	}
	log, err := raftlog.Open(raftlog.Config{Dir: dir.Log(), Fatal: o.Fatal})
	if err != nil {
		return err
	}
	defer closeInto(&err, log)
	if err := closeGap(dir, log, j, o); err != nil {
		return err
	}
	old, err := findEnding(dir, log, j.SoleVoter.Index-1, o)
	if err != nil {
		return fmt.Errorf("read the state at the end of the log: %w", err)
	}
	if j.StepsBack() {
		if err := noteFirstEntries(stable, *j.SoleVoter); err != nil {
			return err
		}
	} else {
		old.expiries = nil
	}
	if err := storeFirstEntries(log, firstEntries(j, old)); err != nil {
		return err
	}
	return o.stepDone("configuration")
}

func configuration(j datadir.Journal) raft.Configuration {
	return raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: raft.ServerID(j.Identity.NodeID), Address: raft.ServerAddress(j.SoleVoter.Address),
	}}}
}

// closeGap empties the log if it ends before the entry that precedes the new configuration. Raft
// then continues after the newest snapshot. If this snapshot ends too early for the rest of the log,
// or is lost, closeGap creates one of the database, which can be later than both.
func closeGap(dir datadir.Dir, log *raftlog.Log, j datadir.Journal, o Options) error {
	first, firstErr := log.FirstIndex()
	last, err := log.LastIndex()
	if err := errors.Join(firstErr, err); err != nil {
		return fmt.Errorf("read the raft log: %w", err)
	}
	needed := j.SoleVoter.Index - 1
	keepsLog := last >= needed
	if keepsLog {
		needed = first - 1
	}
	snapshots, err := storage.OpenSnapshots(storage.SnapshotsConfig{Dir: dir.Snapshots()})
	if err != nil {
		return err
	}
	if snapshots.OldestIndex() < needed { // OpenSnapshots keeps only the newest one.
		if err := createSnapshot(dir, snapshots, j, needed, o); err != nil {
			return fmt.Errorf("create a snapshot of the database: %w", err)
		}
	}
	if keepsLog {
		return nil
	}
	if err := o.stepDone("snapshot"); err != nil || last == 0 {
		return err
	}
	return log.DeleteRange(first, last)
}

// createSnapshot creates a snapshot of the database, which must have reached the index needed.
func createSnapshot(dir datadir.Dir, snapshots *storage.Snapshots, j datadir.Journal, needed uint64,
	o Options) (err error) {
	engine, err := storage.Open(storage.Config{Dir: dir.Database(), Fatal: o.Fatal})
	if err != nil {
		return err
	}
	defer closeInto(&err, engine)
	g := engine.Globals()
	index := g.Applied
	if index < needed || index >= j.SoleVoter.Index {
		return fmt.Errorf("the database has applied entry %d, want %d to %d", index, needed, j.SoleVoter.Index-1)
	}
	sink, err := snapshots.Create(raft.SnapshotVersionMax, index, g.Term, configuration(j), index, nil)
	if err != nil {
		return err
	}
	if err := sink.(*storage.SnapshotSink).Adopt(engine.Checkpoint); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// firstEntries returns the log entries with which the new cluster begins.
func firstEntries(j datadir.Journal, old ending) []*raft.Log {
	v := *j.SoleVoter
	first := &raft.Log{Index: v.Index, Term: v.Term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(configuration(j))}
	return append([]*raft.Log{first}, old.datedEntries(v, time.Now())...)
}

// storeFirstEntries appends those of the first entries that an interrupted change has not stored.
func storeFirstEntries(log *raftlog.Log, entries []*raft.Log) error {
	last, err := log.LastIndex()
	if err != nil {
		return fmt.Errorf("read the raft log: %w", err)
	}
	if last != 0 && (last < entries[0].Index-1 || last > entries[len(entries)-1].Index) {
		return fmt.Errorf("the last entry of the raft log is %d, want %d; the log has changed since the recovery was "+
			"started", last, entries[0].Index-1)
	}
	for i, entry := range entries {
		if entry.Index > last {
			return log.StoreLogs(entries[i:])
		}
		var found raft.Log
		if err := log.GetLog(entry.Index, &found); err != nil {
			return err
		}
		if found.Term != entry.Term || found.Type != entry.Type {
			return fmt.Errorf("entry %d of the raft log has term %d and was not written by this recovery",
				entry.Index, found.Term)
		}
	}
	return nil
}
