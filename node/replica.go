package node

import (
	"context"
	"time"

	"mainstem/storage"
	"mainstem/storage/datadir"
)

// Checksum returns a checksum of the database. Two nodes with the same applied index and different
// checksums have diverged.
func (s *Storage) Checksum(ctx context.Context) (storage.Sum, error) { return s.Engine.Checksum(ctx) }

// View returns the state of the database at this moment. The caller closes it.
func (s *Storage) View() (*storage.View, error) { return s.Engine.View() }

// Damage describes the damage of the data, or returns "".
func (s *Storage) Damage() string { return s.Health.Damage() }

// LastBackup returns the last complete backup of this node. Its ID is "" if there was none.
func (s *Storage) LastBackup() (datadir.LastBackup, error) {
	return datadir.LoadLastBackup(s.cfg.FS, s.cfg.dataDir())
}

// SaveLastBackup stores the last complete backup of this node.
func (s *Storage) SaveLastBackup(b datadir.LastBackup) error {
	if err := datadir.SaveLastBackup(s.cfg.FS, s.cfg.dataDir(), b); err != nil {
		return err
	}
	s.lastBackupAt.Store(&b.TakenAt)
	return nil
}

// LastBackupTime returns the time of LastBackup without a read of the disk.
func (s *Storage) LastBackupTime() time.Time { return s.lastBackupAt.Load().UTC() }

// damageCount returns the number of damaged records, files and blocks that the stores have found.
func (s *Storage) damageCount() float64 { return s.storeMetrics.Damages() + s.logMetrics.Damages() }
