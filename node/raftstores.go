package node

import (
	"cmp"

	"mainstem/cluster"
	"mainstem/cluster/consensus"
	"mainstem/internal/resources"
	"mainstem/storage"
	"mainstem/storage/raftlog"
	"mainstem/storage/scrub"
)

var _ consensus.MeasuredLog = (*raftlog.Log)(nil)

// openRaftStores opens the snapshots, the Raft log, and the file with the term and the vote.
func (s *Storage) openRaftStores(metrics *storage.Metrics) error {
	env, dir := s.cfg.Environment, s.cfg.dataDir()
	snapshots, err := storage.OpenSnapshots(storage.SnapshotsConfig{Dir: dir.Snapshots(), FS: env.FS,
		Log: env.Log, Metrics: metrics, Fatal: env.Fatal, Damaged: s.Health.ReportCorruption, Stored: s.inventory.SnapshotStored})
	if err != nil {
		return err
	}
	s.snapshots = snapshots
	s.files = append(s.files, scrub.Store{Name: "snapshots", Verify: s.verifySnapshots})
	stores := cluster.Stores{Snapshots: snapshots, Identity: s.identity()}
	if s.cfg.inMemory() {
		stores.Log, stores.Stable = consensus.NewMemoryStores()
		s.Stores = env.Interceptor.Stores(stores)
		return nil
	}
	c, logMetrics := s.cfg.RaftLog, raftlog.NewMetrics(env.Metrics)
	s.logMetrics = logMetrics
	c.Dir, c.Log, c.Metrics, c.Fatal, c.Damaged = dir.Log(), env.Log, logMetrics, s.fatal, s.Health.ReportCorruption
	c.Stored = s.inventory.LogStored
	if s.raftLog, err = raftlog.Open(c); err != nil {
		return err
	}
	s.opened.Push("raft log", s.raftLog.Close)
	s.files = append(s.files, scrub.Store{Name: "raft log", Verify: s.raftLog.Verify})
	stable, err := raftlog.OpenStable(raftlog.StableConfig{Dir: dir.Stable(), Metrics: logMetrics, Fatal: s.fatal,
		Stored: s.inventory.StableStored})
	if err != nil {
		return err
	}
	s.opened.Push("term and vote", stable.Close)
	if s.cfg.WatchFiles {
		s.watchFiles(func() error {
			if err := cmp.Or(s.raftLog.CheckFiles(), stable.CheckFiles(), s.Engine.CheckFiles(), dir.CheckIdentityFile()); err != nil {
				return err
			}
			s.forgetRemovedQuarantines()
			return s.checkSegments()
		})
	}
	s.keptLog.Log = s.raftLog
	stores.Log, stores.Stable = s.raftLog, stable
	s.Stores = env.Interceptor.Stores(stores)
	return nil
}

// keptLog implements storage.RaftLog. The database is opened before the log, and writes only afterwards.
type keptLog struct{ *raftlog.Log }

// Uses also works before the log is open, for the metrics of the database.
func (l *keptLog) Uses(id raftlog.SegmentID) bool { return l.Log == nil || l.Log.Uses(id) }

// logBytesMax returns the size of the longest log that the node can keep open, or 0 if the log has no files. Each segment
// takes a file descriptor. Tables get two thirds of those that connections leave, and segments half of the rest.
func (s *Storage) logBytesMax() uint64 {
	if s.raftLog == nil {
		return 0
	}
	tables := cmp.Or(s.cfg.Database.OpenTablesMax, resources.Available().TablesMax())
	return uint64(max(tables/4, 1)) * uint64(s.raftLog.SegmentBytes())
}
