package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"mainstem/internal/conditions"
	"mainstem/internal/loglimit"
	"mainstem/internal/tasks"
	"mainstem/storage"
	"mainstem/stream"
)

// pageLen is the number of objects or streams that are read with one iterator of the database.
const pageLen = 1024

// replica contains what all tasks of the tier use.
type replica struct {
	cfg     Config
	engine  *storage.Engine
	tables  storage.Tier
	store   Store
	cluster Cluster
	metrics *metrics

	conflict lastError // result of the last check of the receipts by this leader
	// The copyDetector of the leader writes the following fields.
	foreignLeader lastError   // result of the last check of the leader receipts
	mayDelete     atomic.Bool // no copy of this cluster has answered, although it had the time
}

// lastError is the result of the last attempt of a task.
type lastError struct{ err atomic.Pointer[error] }

func (l *lastError) set(err error) { l.err.Store(&err) }
func (l *lastError) get() error    { return *cmp.Or(l.err.Load(), new(error)) }

// submit proposes a command. A rejection is an error.
func (r *replica) submit(ctx context.Context, operation stream.TierOperation) (stream.Outcome, error) {
	cmd := stream.TierCommand{Operation: operation}
	if err := cmd.Check(); err != nil {
		return stream.Outcome{}, fmt.Errorf("check %T: %w", operation, err)
	}
	result, err := r.cluster.Submit(ctx, cmd)
	if err == nil && result.Rejection != nil {
		err = result.Rejection
	}
	return result.Outcome, err
}

// repeat runs a task until ctx ends. The task returns the time until its next run.
func (r *replica) repeat(ctx context.Context, warning string, task func(context.Context) (time.Duration, error)) {
	warnings := loglimit.Limiter{Interval: time.Minute}
	for ctx.Err() == nil {
		pause, err := task(ctx)
		if err != nil {
			pause = max(pause, retryPause)
			if ctx.Err() == nil && warnings.Allow("") {
				r.cfg.Log.Warn(warning, "err", err)
			}
		}
		_ = tasks.Sleep(ctx, pause)
	}
}

// repeatWork is repeat for a task whose failures are a condition.
func (r *replica) repeatWork(ctx context.Context, warning string, task func(context.Context) (time.Duration, error)) {
	defer r.cfg.Conditions.End(conditions.WorkFailing, warning) // The next leader reports its own failures.
	r.repeat(ctx, warning, func(ctx context.Context) (time.Duration, error) {
		pause, err := task(ctx)
		r.cfg.Conditions.Observe(conditions.WorkFailing, warning, err)
		return pause, err
	})
}

// now returns the log time that a command would have.
func (r *replica) now() stream.Time { return max(stream.TimeOf(r.cfg.Now()), r.engine.Globals().Now) }

// hasPassed reports whether the duration d has passed since a time of the log.
func (r *replica) hasPassed(d time.Duration, since stream.Time) bool {
	now := r.now()
	return r.engine.Globals().ClockRepairs.Adjust(since, now).Add(d) <= now
}

// localBytes estimates the size of the data on this node. It is too low until freed extents are
// reclaimed, and too high if a source was trimmed between the ranges that its forks inherit.
func (r *replica) localBytes(s stream.TierState) uint64 {
	stored := r.engine.Globals().Stored
	return stored - min(stored, s.ArchivedBytes)
}

// eachObject visits all objects. visit may block, because no iterator is open during the call.
func (r *replica) eachObject(ctx context.Context, visit func(stream.Object) error) error {
	for after := (stream.ObjectID{}); ctx.Err() == nil; {
		var page []stream.Object
		err := r.tables.Objects(after, func(o stream.Object) bool {
			page, after = append(page, o), o.ID
			return len(page) < pageLen
		})
		if err != nil || len(page) == 0 {
			return err
		}
		for _, o := range page {
			if err := visit(o); err != nil {
				return err
			}
		}
	}
	return context.Cause(ctx)
}

// usedParts downloads an object and returns the verified parts that streams still use. With
// errDamagedData, it returns the intact ones.
func (r *replica) usedParts(ctx context.Context, o stream.Object) (used []Part, err error) {
	content, err := readRange(ctx, r.store, ObjectName(o.Owner, o.ID), 0, o.Bytes)
	if err == nil {
		used, err = r.parseUsed(o, content)
	}
	return used, r.countDamage(err)
}

// parseUsed returns the result of usedParts for the content of an object.
func (r *replica) parseUsed(o stream.Object, content []byte) (used []Part, err error) {
	name := ObjectName(o.Owner, o.ID)
	parts, err := ParseObject(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	size := uint64(0)
	for _, p := range parts {
		e, _, err := r.tables.FirstExtent(p.Span)
		if err != nil {
			return nil, err
		}
		if e.Span == p.Span && e.Object == o.ID && matches(e, p.Data) {
			used, size = append(used, p), size+e.Len()
		}
	}
	// The object can have lost extents in the meantime, but it never gains any.
	if o, _, err = r.tables.Object(o.ID); err == nil && size < o.UsedBytes {
		return used, fmt.Errorf("%w: %d bytes of %s have %w", ErrDamaged, o.UsedBytes-size, name, errDamagedData)
	}
	return used, err
}

func (r *replica) countDamage(err error) error {
	if errors.Is(err, ErrDamaged) {
		r.metrics.damaged.Inc()
	}
	return err
}
