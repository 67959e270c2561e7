package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"mainstem/stream"
)

// Status describes the tier as this node sees it.
type Status struct {
	State          stream.TierState
	Configured     bool   // this node has a store
	LocalBytes     uint64 // of the data that is not archived
	Released, Held int    // objects that no stream uses, and those of them that a backup holds
	Foreign        int    // used objects of another cluster ID
	Holds          []stream.Hold
	Unconfirmed    []string // members that have never found the marker; they prevent uploads
	Problem        error    // of the last check of the marker, and on the leader of the last upload
}

// Garbage lists the names of the objects that the leader removes next.
type Garbage struct {
	Expired  []string // released objects of this cluster
	Orphans  []string
	Rewrites []string // objects whose used extents move to a new object first
}

// Summary returns the fields of Status that take constant time: State, Configured, LocalBytes and Problem.
// ok is false without a store, or if the database cannot be read.
func (t *Tier) Summary() (s Status, ok bool) {
	if t.store == nil {
		return s, false
	}
	state, err := t.tables.State()
	return Status{State: state, Configured: true, LocalBytes: t.localBytes(state), Problem: t.problem()}, err == nil
}

// Status reads the table of objects. It sends no request to the store.
func (t *Tier) Status(ctx context.Context) (s Status, err error) {
	if s.State, err = t.tables.State(); err != nil {
		return s, err
	}
	if s.Holds, err = t.tables.Holds(); err != nil {
		return s, err
	}
	if s.Unconfirmed, err = t.unconfirmed(s.State); err != nil {
		return s, err
	}
	s.Configured, s.LocalBytes = t.store != nil, t.localBytes(s.State)
	s.Problem = t.problem()
	clusterID := t.cluster.Membership().ClusterID
	err = t.eachObject(ctx, func(o stream.Object) error {
		if o.IsReleased() {
			s.Released++
			if slices.ContainsFunc(s.Holds, o.IsHeldBy) {
				s.Held++
			}
		} else if o.Owner != clusterID {
			s.Foreign++
		}
		return nil
	})
	return s, err
}

// Verify downloads each object that streams use or backups hold, and checks it. It calls report
// for each one. problem is nil, wraps ErrDamaged, or is an error of the store.
func (t *Tier) Verify(ctx context.Context, report func(o stream.Object, problem error)) error {
	if t.store == nil {
		return ErrNotConfigured
	}
	holds, err := t.tables.Holds()
	if err != nil {
		return err
	}
	return t.eachObject(ctx, func(o stream.Object) error {
		o, ok, err := t.tables.Object(o.ID) // The earlier downloads can have taken a long time.
		if err != nil || !ok || o.IsReleased() && !slices.ContainsFunc(holds, o.IsHeldBy) {
			return err
		}
		if problem := t.verifyObject(ctx, o, holds); ctx.Err() == nil {
			report(o, problem)
		}
		return ctx.Err()
	})
}

// Garbage lists the store and changes nothing.
func (t *Tier) Garbage(ctx context.Context) (g Garbage, err error) {
	if t.store == nil {
		return g, ErrNotConfigured
	}
	s, err := t.tables.State()
	if err != nil || s.Owner == "" || s.Owner != t.cluster.Membership().ClusterID {
		return g, err
	}
	expired, err := t.expired(ctx)
	for _, o := range expired {
		if o.Owner == s.Owner {
			g.Expired = append(g.Expired, ObjectName(o.Owner, o.ID))
		}
	}
	err = errors.Join(err, t.eachObject(ctx, func(o stream.Object) error {
		if t.needsRewrite(o, s.Owner) {
			g.Rewrites = append(g.Rewrites, ObjectName(o.Owner, o.ID))
		}
		return nil
	}), t.eachOrphan(ctx, s, func(name string) error {
		g.Orphans = append(g.Orphans, name)
		return nil
	}))
	return g, err
}

// verifyObject compares the used extents of an object with the database. A backup can also need the
// removed extents. The index of the object provides their checksums.
func (t *Tier) verifyObject(ctx context.Context, o stream.Object, holds []stream.Hold) error {
	name := ObjectName(o.Owner, o.ID)
	content, problem := readRange(ctx, t.store, name, 0, o.Bytes)
	if !o.IsReleased() {
		if problem == nil {
			_, problem = t.parseUsed(o, content)
		}
		o.ReleasedIndex = math.MaxUint64 // The release follows the start of each existing hold.
		if problem == nil && slices.ContainsFunc(holds, o.IsHeldBy) && !isIntact(content) {
			problem = fmt.Errorf("%w: %s has %w in deleted data, which only backups can need",
				ErrDamaged, name, errDamagedData)
		}
		return t.countDamage(problem)
	}
	if problem == nil && !isIntact(content) {
		problem = fmt.Errorf("%w: %s has %w", ErrDamaged, name, errDamagedData)
	}
	// The leader can have deleted the object during the download.
	if _, ok, err := t.tables.Object(o.ID); err != nil || !ok || problem == nil {
		return err
	}
	return t.countDamage(fmt.Errorf("%w; only backups need this object", problem))
}

func (t *Tier) problem() error {
	return cmp.Or(t.copyProblem(), errors.Join(t.markerProblem.get(), t.uploadProblem.get()))
}
