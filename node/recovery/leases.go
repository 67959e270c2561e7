package recovery

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/storage/raftlog"
	"mainstem/stream"
)

// After a step back in time, a stream with a writer lease shows work as unfinished that may have ended long ago. Another
// writer would repeat this work. The first entries of the new cluster therefore expire all leases. They precede each
// request of a client, and they contain only stream.ExpireLease, which needs no new feature level.

// expiriesPerEntry limits the wills of one log entry to 1 MiB.
const expiriesPerEntry = 256

// ending is what the first entries of the new cluster depend on, as of the end of the old cluster's log.
type ending struct {
	expiries []stream.ExpireLease // of all writer leases, without a term
	level    byte                 // of the rules that the old cluster has used
	counter  uint64               // the replicated counter, which is at least the time of the log
}

// expiryEntries returns the log entries that expire the leases at a time. They begin at an index.
func (e ending) expiryEntries(index, term uint64, now time.Time) (all []*raft.Log) {
	for part := range slices.Chunk(e.expiries, expiriesPerEntry) {
		envelope := stream.NewEnvelope(nil)
		for _, c := range part {
			c.Term = term
			envelope = stream.AppendToEnvelope(envelope, c)
		}
		stream.RaiseFeatureLevel(envelope, e.level)
		_ = stream.SetTime(envelope, stream.TimeOf(now)) // It fails only for a damaged envelope.
		all = append(all, &raft.Log{Index: index + uint64(len(all)), Term: term, Type: raft.LogCommand, Data: envelope})
	}
	return all
}

// findEnding is endingAfter for a database that is not open.
func findEnding(dir datadir.Dir, log *raftlog.Log, last uint64, o Options) (_ ending, err error) {
	engine, err := storage.Open(storage.Config{Dir: dir.Database(), Fatal: o.Fatal})
	if err != nil {
		return ending{}, err
	}
	defer closeInto(&err, engine)
	return endingAfter(dir, engine, log, last, o.Fatal)
}

// endingAfter returns the ending after the entry last. If the database is behind this entry, endingAfter applies the rest of
// the log to a temporary copy. The node applies these entries itself, with its own settings.
func endingAfter(dir datadir.Dir, engine *storage.Engine, log *raftlog.Log, last uint64, fatal func(error)) (_ ending, err error) {
	if engine.Globals().Applied >= last {
		return readEnding(engine)
	}
	if err := os.RemoveAll(dir.Replay()); err != nil { // of an interrupted change
		return ending{}, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir.Replay())) }()
	copied, err := storage.Open(storage.Config{Dir: filepath.Join(dir.Replay(), "database"), Fatal: fatal})
	if err != nil {
		return ending{}, err
	}
	defer closeInto(&err, copied)
	if err := copyLatest(copied, engine, dir); err != nil {
		return ending{}, err
	}
	if err := replay(copied, log, last); err != nil {
		return ending{}, err
	}
	return readEnding(copied)
}

// copyLatest fills a database with the state from which the node would start: its database, or a later snapshot. The copy
// consists of hard links.
func copyLatest(to, database *storage.Engine, dir datadir.Dir) (err error) {
	snapshots, err := storage.OpenSnapshots(storage.SnapshotsConfig{Dir: dir.Snapshots()})
	if err != nil {
		return err
	}
	list, err := snapshots.List()
	if err != nil {
		return err
	}
	if len(list) == 0 || list[0].Index <= database.Globals().Applied {
		checkpoint := filepath.Join(dir.Replay(), "checkpoint")
		if err := database.Checkpoint(checkpoint); err != nil {
			return err
		}
		return to.Replace(checkpoint)
	}
	_, snapshot, err := snapshots.Open(list[0].ID)
	if err != nil {
		return err
	}
	defer closeInto(&err, snapshot)
	return to.Replace(snapshot.(*storage.SnapshotReader).Checkpoint())
}

// replay applies the entries up to last. It omits those that no version can apply, because the node starts only if
// raft.skip_entries lists them.
func replay(engine *storage.Engine, log *raftlog.Log, last uint64) (err error) {
	var machine *fsm.Machine
	for index := engine.Globals().Applied + 1; index <= last; index++ {
		if machine == nil {
			if machine, err = fsm.New(engine, fsm.Config{Log: slog.New(slog.DiscardHandler)}); err != nil {
				return err
			}
		}
		var entry raft.Log
		if err := log.GetLog(index, &entry); err != nil {
			return fmt.Errorf("read entry %d of the raft log: %w", index, err)
		}
		isApplied, err := tryEntry(machine, &entry)
		if err != nil {
			return err
		}
		if !isApplied {
			machine = nil // Its transaction has a part of the entry.
		}
	}
	return nil
}

// tryEntry applies an entry. An error concerns the database or the version of this program, and not the entry.
func tryEntry(machine *fsm.Machine, entry *raft.Log) (isApplied bool, err error) {
	defer func() {
		switch failure := recover().(type) {
		case runtime.Error:
		case error:
			err = failure
		}
	}()
	machine.Apply(entry)
	return true, nil
}

func readEnding(engine *storage.Engine) (ending, error) {
	g := engine.Globals()
	// A database records no level below StoredFeatureLevel.
	e := ending{level: max(g.Level, stream.StoredFeatureLevel-1), counter: max(g.LastAllocated, stream.LeastNumber(g.Now))}
	err := engine.EachLease(func(name stream.Name) error {
		s, err := engine.Stream(name)
		if err == nil && s != nil {
			e.expiries = append(e.expiries, stream.ExpireLease{Name: name, Version: s.LeaseVersion()})
		}
		return err
	})
	return e, err
}
