package httpapi

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/stream"
)

const (
	// shortTTL is the TTL below which each read waits until the renewal is in the log.
	shortTTL = 10 * time.Second
	// pendingRenewalsMax limits the streams whose renewal is collected.
	pendingRenewalsMax = 64 << 10
	// concurrentRenewalsMax limits how many renewals are proposed at a time.
	concurrentRenewalsMax = 256
	// lastRenewalsTimeout limits the renewals that are sent when the server stops.
	lastRenewalsTimeout = 2 * time.Second
	// liveRenewalIntervalMin is the minimum time between two renewals by one live reader.
	liveRenewalIntervalMin = 100 * time.Millisecond
)

// renewals collects streams whose TTL or lease must be renewed, so that many requests for a stream
// cause one command. A read renews the TTL (§5.1, Stream-TTL).
type renewals struct {
	renew    func(context.Context, stream.Name) error // proposes the command
	interval time.Duration                            // between two batches
	log      *slog.Logger
	urgent   chan struct{} // capacity 1; starts the next batch without waiting for the interval
	added    chan struct{} // capacity 1; pending is not empty any more

	mu      sync.Mutex // guards pending
	pending map[stream.Name]struct{}
}

func newRenewals(renew func(context.Context, stream.Name) error, interval time.Duration, log *slog.Logger) *renewals {
	return &renewals{renew: renew, interval: interval, log: log,
		urgent: make(chan struct{}, 1), added: make(chan struct{}, 1), pending: map[stream.Name]struct{}{}}
}

// newTTLRenewals returns renewals whose renew returns a *stream.Rejection if the stream has expired.
func newTTLRenewals(s *Server) *renewals {
	return newRenewals(func(ctx context.Context, name stream.Name) error {
		s.metrics.ttlRenewals.Inc()
		_, err := s.submit(ctx, stream.Touch{Name: name})
		return err
	}, s.cfg.TTLRenewalInterval, s.cfg.Log)
}

// add schedules a renewal. It returns false if too many are pending.
func (r *renewals) add(name stream.Name) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.pending) >= pendingRenewalsMax {
		_, exists := r.pending[name]
		return exists
	}
	if len(r.pending) == 0 {
		select {
		case r.added <- struct{}{}:
		default:
		}
	}
	r.pending[name] = struct{}{}
	return true
}

// sendNow sends the pending renewals without waiting for the interval.
func (r *renewals) sendNow() {
	select {
	case r.urgent <- struct{}{}:
	default:
	}
}

// take returns the pending renewals and removes them.
func (r *renewals) take() map[stream.Name]struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.pending) == 0 {
		return nil
	}
	names := r.pending
	r.pending = map[stream.Name]struct{}{}
	return names
}

// run sends the pending renewals at each interval, and once more when ctx ends.
func (r *renewals) run(ctx context.Context) error {
	ticker := time.NewTicker(r.interval)
	defer ticker.Stop()
	var due <-chan time.Time // nil without pending renewals, so that the ticker does not wake an idle node
	for {
		select {
		case <-ctx.Done():
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastRenewalsTimeout)
			defer cancel()
			r.send(last)
			return nil
		case <-r.added:
			due = ticker.C
			continue
		case <-due:
		case <-r.urgent:
		}
		due = nil
		r.send(ctx)
	}
}

func (r *renewals) send(ctx context.Context) {
	names := r.take()
	if len(names) == 0 {
		return
	}
	var proposals errgroup.Group
	proposals.SetLimit(concurrentRenewalsMax)
	for name := range names {
		proposals.Go(func() error {
			err := r.renew(ctx, name)
			if err == nil || errors.As(err, new(*stream.Rejection)) {
				return nil // A rejection means that the stream has expired or was deleted.
			}
			r.add(name) // The next interval tries again.
			return err
		})
	}
	if err := proposals.Wait(); err != nil && ctx.Err() == nil {
		r.log.Debug("renewals failed; retrying", "streams", len(names), "err", err)
	}
}

// latestLogTime returns the latest time that the log may have reached. Deadlines are compared with
// the time in the log, which comes from the clock of the leader. The local clock may be behind it.
func (s *Server) latestLogTime() stream.Time {
	return max(stream.TimeOf(s.cfg.Now()), stream.TimeOf(s.cluster.LatestClock()))
}

// liveRenewal renews the TTL of a stream for one live reader, about four times per TTL.
type liveRenewal struct {
	server   *Server
	name     stream.Name
	ttl      time.Duration // 0 if the stream has none
	next     time.Time     // of the next check
	deadline stream.Time   // at the last check
}

func (s *Server) newLiveRenewal(name stream.Name, i *stream.Info) liveRenewal {
	l := liveRenewal{server: s, name: name, deadline: i.Deadline}
	if ttl, ok := i.Lifetime.TTL(); ok {
		l.ttl = max(ttl, 4*liveRenewalIntervalMin)
		l.next = s.cfg.Now().Add(l.ttl / 4)
	}
	return l
}

// renewIfDue schedules a renewal, unless the TTL was renewed since the last check by any reader on
// any node. After it has scheduled one, the next check follows soon. It compares deadlines only
// with each other, because the local clock may differ from the time in the log.
func (l *liveRenewal) renewIfDue(now time.Time) {
	if l.ttl == 0 || now.Before(l.next) {
		return
	}
	s := l.server
	info, ok, err := s.database.Info(l.name)
	if err != nil || !ok || info.Deadline != l.deadline {
		l.next, l.deadline = now.Add(l.ttl/4), info.Deadline
		return
	}
	l.next = now.Add(max(l.ttl/16, liveRenewalIntervalMin))
	if s.renewals.add(l.name) && l.ttl < shortTTL {
		s.renewals.sendNow()
	}
}
