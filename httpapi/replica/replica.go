package replica

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/problem"
	"mainstem/internal/lru"
	"mainstem/stream"
)

// Config connects a Replica. httpapi.Config describes the plain values, and sets their defaults.
type Config struct {
	Consensus Consensus
	Database  Database
	Cluster   Cluster
	Tier      Tier
	Damaged   <-chan struct{}

	Rules  []Rule
	Quotas Quotas

	NoLeaderGrace, CutOffTimeout, TTLRenewalInterval time.Duration
	ElectionTime                                     func() time.Duration // may be nil
	ChunkBytes, NameBytesMax, NameSegmentsMax        int
	StateOffsets                                     bool

	Now     func() time.Time
	Log     *slog.Logger
	Metrics prometheus.Registerer
}

// Replica is safe for concurrent use.
type Replica struct {
	cfg     Config
	metrics metrics
	// latestLogTime is the method LatestLogTime. Its value would otherwise be allocated for each write.
	latestLogTime func() stream.Time

	ttlRenewals, leaseRenewals *renewals
	writtenFolders             lru.Cache[stream.Name, *folderWrites]
	bookmarks                  lru.Cache[bookmarkKey, []bookmark]
}

// New returns a Replica. Run must be called for the time in which it serves requests.
func New(cfg Config) *Replica {
	r := &Replica{cfg: cfg, metrics: newMetrics(cfg.Metrics)}
	r.latestLogTime = r.LatestLogTime
	r.writtenFolders.BytesMax, r.bookmarks.BytesMax = writtenFoldersBytesMax, bookmarksBytesMax
	r.ttlRenewals = newRenewals(r.renewTTL, cfg.TTLRenewalInterval, cfg.Log)
	r.leaseRenewals = newRenewals(r.renewLease, LeaseRenewalInterval, cfg.Log)
	return r
}

// Run sends the renewals of TTLs and leases until ctx ends.
func (r *Replica) Run(ctx context.Context) {
	var running sync.WaitGroup
	running.Go(func() { r.leaseRenewals.run(ctx) })
	running.Go(func() { r.ttlRenewals.run(ctx) })
	running.Wait()
}

// Info returns the state of a stream in the local database, which can be behind. ok is false if there is none.
func (r *Replica) Info(name stream.Name) (info stream.Info, ok bool, err error) {
	info, ok, err = r.cfg.Database.Info(name)
	return info, ok, r.checked(err)
}

// EachAppendEnd is Database.EachAppendEnd.
func (r *Replica) EachAppendEnd(name stream.Name, chunk *stream.Chunk, visit func(stream.Offset)) error {
	return r.checked(r.cfg.Database.EachAppendEnd(name, chunk, visit))
}

// Scan lets work read many streams of the local database, as soon as the client may begin a scan.
func Scan[T any](ctx context.Context, r *Replica, permit *admit.Permit, work func(Database) (T, error)) (T, error) {
	result, err := admit.Do(ctx, permit, admit.Scan, func() (T, error) { return work(r.cfg.Database) })
	return result, r.checked(err)
}

// StateOf returns a copy of the state of a stream, or nil if the stream is missing or deleted.
func StateOf(database Database, name stream.Name) (state *stream.State, err error) {
	err = database.List(string(name), "", func(first stream.Name, stored *stream.State) bool {
		if first == name && !stored.SoftDeleted {
			state = new(*stored)
		}
		return false
	})
	return state, err
}

func (r *Replica) state(name stream.Name) (*stream.State, error) {
	s, err := StateOf(r.cfg.Database, name)
	return s, r.checked(err)
}

func (r *Replica) producer(name stream.Name, id string) (p stream.ProducerState, ok bool, err error) {
	p, ok, err = r.cfg.Database.Producer(name, id)
	return p, ok, r.checked(err)
}

// IsDamaged reports whether the local database must not be read any more.
func (r *Replica) IsDamaged() bool {
	select {
	case <-r.cfg.Damaged:
		return true
	default:
		return false
	}
}

// checked returns the error for the result of a read of the database. Each read ends here, so that no client gets data
// of a damaged database, not even from the read that has detected the damage.
func (r *Replica) checked(err error) error {
	switch isDamaged := r.IsDamaged(); {
	case isDamaged && (err == nil || isRejection(err)):
		return problem.Damaged
	case isDamaged:
		return problem.Damaged.Wrap(err)
	case errors.Is(err, stream.ErrNoDatabase): // A local read is no remedy.
		return problem.NoLeader.Text(stream.ErrNoDatabase.Error() + "; use another node")
	case errors.Is(err, stream.ErrNoMemory):
		return problem.ResponseMemory
	case errors.Is(err, stream.ErrAwaitsNumbers):
		return problem.AwaitsNumbers
	}
	return err
}

func isRejection(err error) bool {
	_, ok := errors.AsType[*stream.Rejection](err)
	return ok
}

// IsNotFound reports whether err is the rejection for a missing stream.
func IsNotFound(err error) bool {
	rejection, ok := errors.AsType[*stream.Rejection](err)
	return ok && rejection.Code == stream.NotFound
}
