package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/conditions"
	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/stream"
)

// A version cannot know which later one has a feature level. It finds the name in the data directory, or in the report
// of a member.

// clusterOpenTimeout ends the wait for cluster.Open, which never returns if it has restored the newer data itself.
const clusterOpenTimeout = 5 * time.Second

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
