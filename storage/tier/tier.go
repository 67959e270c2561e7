package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/internal/conditions"
	"mainstem/storage"
	"mainstem/stream"
)

// Tier is the tiered storage of one node. Its methods are safe for concurrent use.
type Tier struct {
	*replica
	reader                       *reader // nil without a store
	markerProblem, uploadProblem lastError
	reachesStore                 atomic.Bool
}

// Open returns the tier of a node. It sends no request, so a node starts while the store fails.
func Open(cfg Config, engine *storage.Engine, cluster Cluster) (*Tier, error) {
	cfg = cfg.WithDefaults()
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Original == nil {
		cfg.Original = func() string { return "" }
	}
	if cfg.Metrics == nil {
		cfg.Metrics = prometheus.NewRegistry()
	}
	m := newMetrics(cfg.Metrics, engine)
	t := &Tier{replica: &replica{cfg: cfg, engine: engine, tables: engine.Tier(), cluster: cluster, metrics: m}}
	if cfg.Store == nil {
		removeCache(cfg)
		t.watchConditions()
		return t, nil
	}
	c, err := openCache(cfg, m, cluster.DiskIsLow)
	if err != nil {
		return nil, fmt.Errorf("open the cache of the tier: %w", err)
	}
	t.store, t.reader = meteredStore{cfg.Store, cfg.Timeout, m}, newReader(t.replica, c)
	t.watchConditions()
	return t, nil
}

// Load returns the verified data of an archived span. If the span has several extents, the data can end
// earlier, at the end of an append. The caller must not change the data.
// An error is a *stream.LoadError.
func (t *Tier) Load(ctx context.Context, s stream.Span) ([]byte, error) {
	if t.store == nil {
		return nil, loadError(ErrNotConfigured)
	}
	data, err := t.reader.load(ctx, s)
	if errors.Is(err, errMoved) {
		data, err = t.loadRecalled(s)
	}
	if err != nil {
		return nil, loadError(err)
	}
	return data, nil
}

// Run checks the marker, frees disk space and cleans the cache until ctx ends. Every node runs it.
func (t *Tier) Run(ctx context.Context) {
	if t.store == nil {
		return
	}
	var tasks sync.WaitGroup
	tasks.Go(func() { t.repeat(ctx, "the state of the tier cannot be read", t.checkStore) })
	select { // After a start, the database lacks extents until Raft has applied the log again.
	case <-time.After(t.cfg.upkeepInterval()):
	case <-ctx.Done():
	}
	t.repeatWork(ctx, "the cache of the tier was not cleaned", func(context.Context) (time.Duration, error) {
		t.reader.memory.clear()
		return t.cfg.upkeepInterval(), t.reader.cache.sweep(t.tables)
	})
	tasks.Wait()
}

// Lead uploads and deletes objects until ctx ends. The leader runs it.
func (t *Tier) Lead(ctx context.Context) {
	if s, err := t.tables.State(); t.store == nil && err == nil && s.Owner == "" {
		return
	}
	defer t.conflict.set(nil)
	defer t.foreignLeader.set(nil)
	defer t.mayDelete.Store(false)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { t.repeatWork(ctx, "freed extents of the tier were not removed", t.reclaim) })
	tasks.Go(func() { t.handOverWithoutStore(ctx) })
	if t.store == nil {
		t.repeat(ctx, "the leader neither archives data nor deletes objects; set tier.url and restart this node",
			func(context.Context) (time.Duration, error) { return time.Minute, ErrNotConfigured })
		return
	}
	t.waitWhileOriginalExists(ctx)
	tasks.Go(func() { t.repeatWork(ctx, "the leader deletes no objects", (&copyDetector{replica: t.replica}).step) })
	tasks.Go(func() {
		t.repeatWork(ctx, "unused objects were not deleted", (&collector{replica: t.replica}).stepAndCompletePurges)
	})
	const rewriting = "erased data stays in the tier"
	u := &uploader{replica: t.replica}
	u.rewrites.warnings.Interval = time.Minute
	t.repeatWork(ctx, "old data was not archived", func(ctx context.Context) (time.Duration, error) {
		pause, err := u.step(ctx)
		t.uploadProblem.set(errors.Join(err, u.rewrites.problem, u.unreadable.problem))
		t.cfg.Conditions.Observe(conditions.WorkFailing, rewriting, errors.Join(u.rewrites.problem, u.unreadable.problem))
		return pause, err
	})
	t.cfg.Conditions.End(conditions.WorkFailing, rewriting)
	t.uploadProblem.set(nil)
}

// ReachesStore reports whether the last check of this node has found the marker.
func (t *Tier) ReachesStore() bool { return t.reachesStore.Load() }

// Submit checks and proposes an operation, such as stream.HoldObjects. A rejection is an error.
func (t *Tier) Submit(ctx context.Context, operation stream.TierOperation) error {
	_, err := t.submit(ctx, operation)
	return err
}

// Close ends all reads from the store and waits for them.
func (t *Tier) Close() error {
	if t.reader != nil {
		t.reader.close()
	}
	return nil
}

func (t *Tier) checkStore(ctx context.Context) (time.Duration, error) {
	s, err := t.tables.State()
	m := t.cluster.Membership()
	if err != nil || s.Owner == "" || s.Owner != m.ClusterID {
		t.markerProblem.set(nil)
		t.reachesStore.Store(false)
		return pollInterval, err
	}
	err = t.confirm(ctx, s, m.NodeID)
	t.markerProblem.set(err)
	t.reachesStore.Store(err == nil)
	isCopy := t.copyProblem() != nil
	t.metrics.copyFound.Set(oneIf[err == nil && isCopy])
	t.metrics.ready.Set(oneIf[err == nil && !isCopy])
	if err != nil { // The condition TierUnavailable has the error.
		return retryPause, nil
	}
	return t.cfg.upkeepInterval(), nil
}

// handOverWithoutStore gives up the leadership if only other voters reach the store, because only the leader uploads and
// erases. It first waits until each of them has checked the store again, so a failure of the store itself changes no leader.
func (t *Tier) handOverWithoutStore(ctx context.Context) {
	patience, reachedAt := t.cfg.upkeepInterval()+t.cfg.Timeout+2*retryPause, time.Now()
	t.repeat(ctx, "the leader cannot reach the object store, and no other voter has taken over",
		func(ctx context.Context) (time.Duration, error) {
			if t.ReachesStore() {
				reachedAt = time.Now()
			}
			if time.Since(reachedAt) < patience {
				return retryPause, nil
			}
			return patience, t.cluster.HandOver(ctx)
		})
}
