package replica

import (
	"context"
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

// LeaseRenewalInterval is the time between two batches of renewals for rejected or slow appends.
const LeaseRenewalInterval = 200 * time.Millisecond

// renewTTL returns a *stream.Rejection if the stream has expired.
func (r *Replica) renewTTL(ctx context.Context, name stream.Name) error {
	r.metrics.ttlRenewals.Inc()
	_, err := r.Submit(ctx, stream.Touch{Name: name})
	return err
}

func (r *Replica) renewLease(ctx context.Context, name stream.Name) error {
	_, err := r.Submit(ctx, stream.RenewLease{Name: name})
	return err
}

// KeepLease renews the lease of a stream in the background, for a writer whose append has not reached the log. It does
// nothing if the writer is bound to an earlier incarnation, or if its producer is fenced. Both can be zero. It reads
// the local database, because a rejected request must be cheap.
func (r *Replica) KeepLease(name stream.Name, incarnation uint64, producer *stream.Producer) {
	info, ok, err := r.Info(name)
	if err != nil || !ok || info.LeaseSeconds == 0 || incarnation != 0 && !info.HasIncarnation(incarnation) {
		return
	}
	if producer != nil {
		if last, _, err := r.producer(name, producer.ID); err != nil || producer.Epoch < last.Epoch {
			return
		}
	}
	r.leaseRenewals.add(name)
}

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
func (r *renewals) run(ctx context.Context) {
	ticker := time.NewTicker(r.interval)
	defer ticker.Stop()
	var due <-chan time.Time // nil without pending renewals, so that the ticker does not wake an idle node
	for {
		select {
		case <-ctx.Done():
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastRenewalsTimeout)
			defer cancel()
			r.send(last)
			return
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
			if err == nil || isRejection(err) {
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

// LiveRenewal renews the TTL of a stream for one live reader, about four times per TTL.
type LiveRenewal struct {
	replica  *Replica
	ttl      time.Duration // 0 if the stream has none
	next     time.Time     // of the next check
	deadline stream.Time   // at the last check
}

// NewLiveRenewal returns the renewal of a reader that has seen the state i.
func (r *Replica) NewLiveRenewal(i *stream.Info) LiveRenewal {
	l := LiveRenewal{replica: r, deadline: i.Deadline}
	if ttl, ok := i.Lifetime.TTL(); ok {
		l.ttl = max(ttl, 4*liveRenewalIntervalMin)
		l.next = r.cfg.Now().Add(l.ttl / 4)
	}
	return l
}

// Limit returns until, or the time of the next call of RenewIfDue if that is earlier.
func (l *LiveRenewal) Limit(until time.Time) time.Time {
	if l.ttl > 0 && l.next.Before(until) {
		return l.next
	}
	return until
}

// RenewIfDue schedules a renewal, unless the TTL was renewed since the last check by any reader on
// any node. After it has scheduled one, the next check follows soon. It compares deadlines only
// with each other, because the local clock may differ from the time in the log.
func (l *LiveRenewal) RenewIfDue(name stream.Name, now time.Time) {
	if l.ttl == 0 || now.Before(l.next) {
		return
	}
	r := l.replica
	info, ok, err := r.Info(name)
	if err != nil || !ok || info.Deadline != l.deadline {
		l.next, l.deadline = now.Add(l.ttl/4), info.Deadline
		return
	}
	l.next = now.Add(max(l.ttl/16, liveRenewalIntervalMin))
	if r.ttlRenewals.add(name) && l.ttl < shortTTL {
		r.ttlRenewals.sendNow()
	}
}
