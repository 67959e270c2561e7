package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/internal/conditions"
	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/stream"
)

// A version cannot know which later one has a feature level. It finds the name in the data directory, or in the report
// of a member.

const (
	levelSearchMax     = 1024            // entries that checkLogLevel reads
	clusterOpenTimeout = 5 * time.Second // cluster.Open never returns if it has restored the newer data itself
)

// checkLogLevel returns an error if the log has entries of a newer version that the database lacks. The node would
// otherwise vote and serve until it applies them. The level of the log does not fall, so the last entry with one decides.
func (s *Storage) checkLogLevel() error {
	last, _ := s.Stores.Log.LastIndex() // Raft reports the errors of the log.
	applied := s.Engine.Globals().Applied
	for index := last; index > applied && last-index < levelSearchMax; index-- {
		var entry raft.Log
		if s.Stores.Log.GetLog(index, &entry) != nil {
			break
		}
		if entry.Type != raft.LogCommand || s.isSkipped(&entry) {
			continue
		}
		if err := stream.CheckEntryLevel(entry.Data); err != nil {
			return fmt.Errorf("cannot apply entry %d: %w", index, err)
		}
		if stream.EntryFeatureLevel(entry.Data) >= stream.StoredFeatureLevel {
			break
		}
	}
	return nil
}

func (s *Storage) isSkipped(entry *raft.Log) bool {
	return len(s.cfg.Machine.SkipEntries) > 0 && slices.Contains(s.cfg.Machine.SkipEntries, stream.IdentifyEntry(entry.Index, entry.Data))
}

// recordVersion stores a version for the messages of older ones.
func (s *Storage) recordVersion(v datadir.Version) {
	if s.cfg.inMemory() || v.Name == "" {
		return
	}
	if err := datadir.RecordVersion(s.cfg.FS, s.cfg.Dir, v); err != nil { // A node must start with a full disk.
		s.cfg.Log.Info("the version was not recorded in the data directory", "err", err)
	}
}

// fatalOfMachine is Environment.Fatal for the state machine, which can get newer data from the leader. It records the
// version of a newer member, so that later starts name it too.
func (s *Storage) fatalOfMachine(err error) {
	if isNewerData(err) && datadir.NewestVersion(s.cfg.FS, s.cfg.dataDir()).Level <= stream.FeatureLevel {
		ctx, cancel := context.WithTimeout(context.Background(), clusterOpenTimeout)
		defer cancel()
		if c, err := s.clusterRef.wait(ctx); err == nil { // The first entries can arrive before cluster.Open returns.
			if name, level := c.NewerVersion(); name != "" {
				s.recordVersion(datadir.Version{Name: name, Level: level})
			}
		}
	}
	s.cfg.Fatal(withNeededVersion(err, s.cfg.FS, s.cfg.dataDir()))
}

// withNeededVersion adds the recorded version to an error about newer data.
func withNeededVersion(err error, fs vfs.FS, dir datadir.Dir) error {
	if !isNewerData(err) {
		return err
	}
	v := datadir.NewestVersion(fs, dir)
	if v.Level <= stream.FeatureLevel {
		return err
	}
	return fmt.Errorf("%w; you need version %s, which has feature level %d", err, conditions.OneLine(v.Name), v.Level)
}

func isNewerData(err error) bool {
	return errors.Is(err, storage.ErrNewerFormat) || errors.Is(err, stream.ErrNewerLevel)
}
