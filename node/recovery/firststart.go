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

// The TTL after a close counts from the time of the entry that expires the lease. A node can start long after the command
// that has written this entry, so its first start writes the entry again.

const (
	// expiriesKey is the key in the stable store for the datadir.SoleVoter of the last change that has expired leases.
	expiriesKey = "ExpiriesOfRecovery"
	// entriesBeforeExpiries counts the configuration and the stream.Branch.
	entriesBeforeExpiries = 2
)

func noteExpiries(stable *raftlog.Stable, v datadir.SoleVoter) error {
	note, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return stable.Set([]byte(expiriesKey), note)
}

// Stores are the open stores of a node whose Raft has not started.
type Stores struct {
	Dir      datadir.Dir
	Database *storage.Engine
	Log      *raftlog.Log
	Stable   raft.StableStore
	Fatal    func(error) // see storage.Config
}

// RedateExpiries gives the time now to the entries that expire the leases after a step back in time. It does nothing after the
// first election of the new cluster, which raises the term. Before it, no node has applied or received these entries.
//
// It finds the leases again, because an interrupted call can have deleted the entries.
func (s Stores) RedateExpiries(now time.Time) error {
	var v datadir.SoleVoter
	if note, err := s.Stable.Get([]byte(expiriesKey)); err != nil || json.Unmarshal(note, &v) != nil {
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
	expiring, err := leasesAfter(s.Dir, s.Database, s.Log, v.Index-1, s.Fatal)
	if err != nil {
		return fmt.Errorf("find the writer leases: %w", err)
	}
	first := v.Index + entriesBeforeExpiries
	if err := s.Log.DeleteRange(first, last); err != nil {
		return err
	}
	return s.Log.StoreLogs(expiring.entries(first, v.Term, now))
}
