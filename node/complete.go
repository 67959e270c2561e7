package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"mainstem/internal/durable"
	"mainstem/internal/tasks"
	"mainstem/storage/inventory"
)

// A node takes nothing that is missing for empty. It compares its stores with the inventory before it opens them, and the
// database with the log afterwards. While it runs, each write of the log or the vote checks that its file still has its name.

const (
	// watchInterval is the time after which an idle node notices that its files are gone.
	watchInterval = time.Second
	// rescueTimeout limits the last flush of a node whose log is gone.
	rescueTimeout = 10 * time.Second
)

func (s *Storage) openInventory() (err error) {
	if s.cfg.inMemory() {
		s.inventory = &inventory.File{}
		return nil
	}
	if s.inventory, err = inventory.Open(s.identity().fs, s.cfg.Dir); err == nil {
		s.opened.Push("inventory", s.inventory.Close)
	}
	return err
}

// checkDatabase returns an error if the database has entries that are neither in the log nor in a snapshot. The node would
// skip the new entries with their indexes. Without an inventory, an older log that ends before the snapshot remains unnoticed.
func (s *Storage) checkDatabase() error {
	applied := s.Engine.Globals().Applied
	last, err := s.Stores.Log.LastIndex()
	if err != nil || applied <= last || s.snapshots.Awaited() > 0 {
		return err
	}
	// The database of a snapshot can be ahead of its index. After a crash during the installation of one snapshot, it can thus
	// be that of the previous one, and ahead of both. The log then ends before the snapshot, or has begun again after it.
	// The inventory tells this from an older log.
	first, err := s.Stores.Log.FirstIndex()
	if err != nil {
		return err
	}
	index, inSnapshot, err := s.snapshots.NewestApplied()
	if err != nil || applied <= inSnapshot || (last < index || first == index+1) && s.inventory.HasSnapshot() {
		return err
	}
	return durable.Corruptf(s.cfg.Dir.Log(), "the log and the snapshots end at entry %d, but the database has applied entry %d: "+
		"one of them is missing or an older copy", max(last, index), applied)
}

// watchFiles calls check periodically until the Storage is closed.
func (s *Storage) watchFiles(check func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case <-tasks.NextTick(watchInterval):
				if err := check(); err != nil {
					s.fatal(err)
				}
			}
		}
	})
	s.opened.Push("watch of the files", func() error {
		cancel()
		watcher.Wait()
		return nil
	})
}

// checkSegments returns an error only on the last replica, which nothing else would show as damaged. Another member keeps
// running, because the cluster can need its vote.
func (s *Storage) checkSegments() error {
	if s.Health.Damage() != "" {
		return nil
	}
	err := s.Engine.CheckSegments()
	if err == nil || s.clusterRef.IsLastReplica() {
		return err
	}
	s.Health.ReportCorruption(err)
	return nil
}

// fatal is Environment.Fatal for the log and the vote. If only they are gone, it first flushes the database, whose memory
// has the last copy of acknowledged appends. A recovery then finds them.
func (s *Storage) fatal(err error) {
	if errors.Is(err, durable.ErrGone) && s.Engine.CheckFiles() == nil {
		flushed := make(chan error, 1)
		go func() { flushed <- s.Engine.Flush() }() // Close waits for it.
		select {
		case flushErr := <-flushed:
			err = errors.Join(err, flushErr)
		case <-time.After(rescueTimeout):
		}
	}
	s.cfg.Fatal(err)
}
