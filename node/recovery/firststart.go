package recovery

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/storage/raftlog"
)

// A node can start long after the command that has written the first entries, so its first start writes them again. The TTL
// after a close counts from the time of the entry that expires the lease, and the old cluster can have allocated further
// numbers in the meantime.

// firstEntriesKey is the key in the stable store for the datadir.SoleVoter of the last step back in time.
const firstEntriesKey = "ExpiriesOfRecovery"

func noteFirstEntries(stable *raftlog.Stable, v datadir.SoleVoter) error {
	note, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return stable.Set([]byte(firstEntriesKey), note)
}

// Stores are the open stores of a node whose Raft has not started.
type Stores struct {
	Dir      datadir.Dir
	Database *storage.Engine
	Log      *raftlog.Log
	Stable   raft.StableStore
	Fatal    func(error) // see storage.Config
}

// RedateFirstEntries gives the time now to the branch and the expiries after a step back in time. It does nothing after the
// first election of the new cluster, which raises the term. Before it, no node has applied or received these entries.
//
// It finds the leases again, because an interrupted call can have deleted the entries.
func (s Stores) RedateFirstEntries(now time.Time) error {
	var v datadir.SoleVoter
	if note, err := s.Stable.Get([]byte(firstEntriesKey)); err != nil || json.Unmarshal(note, &v) != nil {
		return nil //nolint:nilerr // Most nodes have no note. Raft reports a store that fails.
	}
	if term, err := s.Stable.GetUint64([]byte(currentTermKey)); err != nil || term != v.Term {
		return err
	}
	last, err := s.Log.LastIndex()
	if err != nil {
		return err
	}
	var end raft.Log
	if err := s.Log.GetLog(last, &end); errors.Is(err, raft.ErrLogNotFound) || err == nil && end.Term != v.Term {
		return nil // The stable store is older than the log.
	} else if err != nil {
		return err
	}
	old, err := endingAfter(s.Dir, s.Database, s.Log, v.Index-1, s.Fatal)
	if err != nil {
		return fmt.Errorf("read the state at the end of the log: %w", err)
	}
	if err := s.Log.DeleteRange(v.Index+1, last); err != nil {
		return err
	}
	return s.Log.StoreLogs(old.datedEntries(v, now))
}
