package scrub

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"mainstem/storage"
	"mainstem/stream"
)

const (
	// firstPassDivisor sets when a new process starts its first pass: after Interval /
	// firstPassDivisor.
	firstPassDivisor = 10
	// burstBytesMax limits how much the scrubber reads at once after a pause.
	burstBytesMax = 1 << 20
)

// Scrubber verifies the files of this node and compares its database with those of the other
// members.
type Scrubber struct {
	cfg     Config
	limiter *rate.Limiter
	metrics *metrics
	created time.Time
	wake    chan struct{} // has an element if next is set

	mu                sync.Mutex         // guards the fields below
	next              *pendingRange      // the newest range, if its checksum has not been started
	cancel            context.CancelFunc // cancels the checksum that is being computed
	closed            bool
	checksums         []*localChecksum // the newest ones, oldest first
	comparisonStarted time.Time        // when the last pass over all ranges began
	failures          map[string]int   // consecutive ones, by the name of the store or rangesName
}

// pendingRange is a range of keys in a view of the database.
type pendingRange struct {
	stream.ChecksumRange
	index uint64 // of the view in the log
	view  *storage.View
}

// New returns a Scrubber, which does nothing before Run. The caller must close it.
func New(cfg Config) (*Scrubber, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.WithDefaults()
	return &Scrubber{
		cfg:     cfg,
		limiter: rate.NewLimiter(rate.Limit(cfg.BytesPerSecond), int(min(cfg.BytesPerSecond, burstBytesMax))),
		metrics: newMetrics(cfg),
		created: cfg.Now(),
		wake:    make(chan struct{}, 1),
		cancel:  func() {},

		failures: map[string]int{},
	}, nil
}

// Run checks the data of this node until ctx ends. members returns all members, including this
// node.
func (s *Scrubber) Run(ctx context.Context, members func() []Member) error {
	var g errgroup.Group
	g.Go(func() error { s.computeAll(ctx); return nil })
	g.Go(func() error { s.verifyAll(ctx); return nil })
	g.Go(func() error { s.compareAll(ctx, members); return nil })
	return g.Wait()
}

// Close releases the views of the database. Call it after Run has returned.
func (s *Scrubber) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.next != nil {
		s.release(s.next.view)
		s.next = nil
	}
	return nil
}

// HandleRange is called when this node applies ChecksumRange. It takes ownership of the view. A new
// range replaces the one that waits, and cancels the checksum that is being computed, because the
// other nodes do not wait for a slow node.
func (s *Scrubber) HandleRange(index uint64, r stream.ChecksumRange, view *storage.View) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		s.release(view)
		return
	}
	if s.next != nil {
		s.release(s.next.view)
	}
	s.next = &pendingRange{r, index, view}
	if r.From == "" {
		s.comparisonStarted = s.cfg.Now()
	}
	s.cancel()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *Scrubber) release(v *storage.View) {
	if err := v.Close(); err != nil {
		s.cfg.Log.Warn("a view of the database could not be closed", "err", err)
	}
}

// computeAll computes the checksums for HandleRange until ctx ends.
func (s *Scrubber) computeAll(ctx context.Context) {
	for {
		select {
		case <-s.wake:
		case <-ctx.Done():
			return
		}
		rangeCtx, cancel := context.WithCancel(ctx)
		s.mu.Lock()
		r := s.next
		s.next, s.cancel = nil, cancel
		s.mu.Unlock()
		if r != nil {
			s.compute(rangeCtx, r)
		}
		cancel()
	}
}

// compute adds the checksum of a range and closes the view.
func (s *Scrubber) compute(ctx context.Context, r *pendingRange) {
	sum, err := r.view.Sum(ctx, r.From, r.Bytes, s.pace)
	s.release(r.view)
	if ctx.Err() != nil {
		return
	}
	s.recordResult(rangesName, err)
	switch {
	case errors.Is(err, storage.ErrCorrupt):
		s.cfg.Health.ReportCorruption(err)
		return
	case err != nil:
		s.cfg.Log.Warn("the scrub could not read a part of the database", "index", r.index, "err", err)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checksums = append(s.checksums, &localChecksum{
		checksum: checksum{Index: r.index, Version: storage.SumVersion, Sum: sum.Hash},
		from:     r.From, next: sum.Next, at: s.cfg.Now(),
	})
	for len(s.checksums) > checksumsKept {
		s.discard(s.checksums[0])
		s.checksums = s.checksums[1:]
	}
}

// discard counts the last result of a checksum that is no longer compared.
func (s *Scrubber) discard(l *localChecksum) {
	if l.result == noMajority {
		s.logDifference(l, nil)
	}
	if !l.complete {
		s.metrics.ranges.WithLabelValues(resultNames[l.result]).Inc()
	}
}

// pace counts the bytes that are read and limits their rate. It is a storage.Pace.
func (s *Scrubber) pace(ctx context.Context, bytes int) error {
	s.metrics.bytes.Add(float64(bytes))
	for bytes > 0 {
		n := min(bytes, s.limiter.Burst())
		if err := s.limiter.WaitN(ctx, n); err != nil {
			return err
		}
		bytes -= n
	}
	return nil
}
