package node

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"

	"mainstem/cluster"
	"mainstem/cluster/consensus"
	"mainstem/internal/closers"
	"mainstem/internal/durable"
	"mainstem/node/recovery"
	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/storage/inventory"
	"mainstem/storage/raftlog"
	"mainstem/storage/scrub"
	"mainstem/stream"
)

// Storage is the open data of a node.
type Storage struct {
	Engine *storage.Engine // the database
	Stores cluster.Stores  // the Raft log, the vote, the snapshots and the identity
	Health *scrub.Health   // records damage
	Space  *datadir.Space  // nil if free disk space is not monitored

	cfg        Config
	inventory  *inventory.File
	keptLog    keptLog
	snapshots  *storage.Snapshots
	raftLog    *raftlog.Log  // nil in memory
	files      []scrub.Store // with checksums that the scrub verifies
	clusterRef *clusterRef
	pacers     pacers
	opened     closers.Stack

	hasQuarantine atomic.Bool               // The status of the node reads it, and must not wait for the disk.
	lastBackupAt  atomic.Pointer[time.Time] // for the same reason

	storeMetrics *storage.Metrics
	logMetrics   *raftlog.Metrics // nil in memory
}

// OpenStorage opens the data of a node, and creates it in an empty directory. It returns an error that
// wraps storage.ErrCorrupt if the data is damaged. The caller closes the Storage after the Node.
func OpenStorage(cfg Config) (s *Storage, err error) {
	if cfg.ID == "" {
		return nil, errors.New("the node has no ID")
	}
	cfg = cfg.withDefaults()
	s = &Storage{cfg: cfg, clusterRef: newClusterRef(), pacers: newPacers()}
	s.opened.Progress, s.opened.Tolerates = cfg.Progress, s.toleratesFullDisk
	defer func() {
		if err != nil {
			s, err = nil, errors.Join(withNeededVersion(err, cfg.FS, cfg.dataDir()), s.Close())
		}
	}()
	dir := cfg.dataDir()
	if err := datadir.ClaimIdentity(s.identity().fs, dir, cfg.ID); err != nil {
		return s, err
	}
	if err := s.openSpace(); err != nil { // a full disk needs the ballast before the stores are opened
		return s, err
	}
	if err := datadir.CheckUndamaged(cfg.FS, dir); err != nil {
		return s, err
	}
	if err := s.openInventory(); err != nil {
		return s, err
	}
	s.hasQuarantine.Store(len(dir.Quarantines(cfg.FS)) > 0)
	s.Health = scrub.NewHealth(scrub.HealthConfig{Replica: replica{s.clusterRef, cfg.FS, dir}, Now: cfg.Now, Log: cfg.Log})
	last, _ := s.LastBackup() // The admin API reports a damaged record.
	s.lastBackupAt.Store(&last.TakenAt)
	metrics := storage.NewMetrics(cfg.Metrics)
	s.storeMetrics = metrics
	if err := s.openDatabase(metrics); err != nil {
		return s, err
	}
	if err := s.openRaftStores(metrics); err != nil {
		return s, err
	}
	if err := s.checkDatabase(); err != nil {
		return s, err
	}
	if err := consensus.CheckLogLevel(s.Stores.Log, s.Engine.Globals().Applied, cfg.Machine.SkipEntries); err != nil {
		return s, err
	}
	if !cfg.inMemory() {
		stores := recovery.Stores{Dir: dir, Database: s.Engine, Log: s.raftLog, Stable: s.Stores.Stable, Fatal: cfg.Fatal}
		if err := stores.RedateFirstEntries(cfg.Now()); err != nil {
			return s, fmt.Errorf("prepare the first start after a restore or a recovery: %w", err)
		}
	}
	if err := s.assumeLateWrites(); err != nil {
		return s, err
	}
	s.recordVersion(datadir.Version{Name: cfg.Cluster.Version, Level: stream.FeatureLevel})
	s.monitorSpace()
	return s, nil
}

func (s *Storage) openDatabase(metrics *storage.Metrics) (err error) {
	c := s.cfg.Database
	c.Dir, c.FS = s.cfg.dataDir().Database(), s.cfg.FS
	c.Log, c.Metrics, c.Fatal, c.Damaged = s.cfg.Log, metrics, s.cfg.Fatal, s.Health.ReportCorruption
	c.Room = s.room
	if !s.cfg.inMemory() {
		c.RaftLog = &s.keptLog
	}
	if s.Engine, err = storage.Open(c); err != nil {
		return err
	}
	s.opened.Push("database", s.Engine.Close)
	s.files = append(s.files, scrub.Store{Name: "database", Verify: s.verifyDatabase})
	s.cfg.Metrics.MustRegister(storage.NewDatabaseMetrics(s.Engine))
	s.cfg.Metrics.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "mainstem_stored_bytes", Help: "Size of the data in all streams, which limits.max_total_bytes limits.",
	}, func() float64 { return float64(s.Engine.Globals().Stored) }), prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "mainstem_state_bytes",
		Help: "Size of the state of streams, producers and subscriptions, which also counts for limits.max_total_bytes.",
	}, func() float64 { return float64(s.Engine.Globals().Usage.Bytes) }), prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "mainstem_stored_streams", Help: "Number of streams that count for limits.max_streams.",
	}, func() float64 { return float64(s.Engine.Globals().Usage.Count) }))
	return nil
}

// isBehindSnapshot reports whether the newest snapshot is newer than the database. This is the case if
// the node stopped after it had received a snapshot and before it had restored it. Raft would not say why it cannot
// restore a snapshot, so a damaged one is an error here.
func (s *Storage) isBehindSnapshot() (bool, error) {
	list, err := s.Stores.Snapshots.List()
	if err != nil {
		return false, fmt.Errorf("list snapshots: %w", err)
	}
	if len(list) == 0 || s.snapshots.Awaited() > 0 || list[0].Index <= s.Engine.Globals().Applied {
		return false, nil
	}
	return true, s.snapshots.CheckNewest()
}

// Close closes all data. The Node must be closed before.
//
// A full disk is no error. No write of the close is needed, because the next start can handle a crash too.
func (s *Storage) Close() error { return s.opened.Close() }

// replica implements scrub.Replica.
type replica struct {
	*clusterRef
	fs  vfs.FS
	dir datadir.Dir
}

// SaveDamage writes the file DAMAGED.
func (r replica) SaveDamage(d datadir.Damage) error { return datadir.SaveDamage(r.fs, r.dir, d) }

func (s *Storage) identity() identityFile {
	return identityFile{fs: durable.StrictFS(s.cfg.FS, s.cfg.Fatal), dir: s.cfg.dataDir()}
}
