package tier

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"mainstem/stream"
)

var errIncomplete = errors.New("the object store is incomplete")

// claim writes a new marker for a cluster and records it. If two leaders do this, the first command
// applies.
func (r *replica) claim(ctx context.Context, s stream.TierState, clusterID string) error {
	if s.Owner == clusterID { // A store without the previous marker is not a copy of the previous store.
		if err := r.checkMarker(ctx, s); err != nil {
			return err
		}
		if err := r.checkComplete(ctx); err != nil {
			return err
		}
	} else if err := r.checkInherited(ctx); err != nil {
		return err
	}
	// This command fails during an upgrade. Each attempt would otherwise leave a marker.
	epoch, err := r.submit(ctx, stream.BeginUploads{LocalBytes: r.cfg.LocalBytes})
	if err != nil {
		return err
	}
	token := fmt.Sprintf("%016x-%016x", epoch.Session, rand.Uint64())
	name := MarkerName(clusterID, token)
	if err := r.store.Put(ctx, name, []byte(name)); err != nil {
		return err
	}
	if err := r.checkMarker(ctx, stream.TierState{Owner: clusterID, Token: token}); err != nil {
		return err
	}
	_, err = r.submit(ctx, stream.ClaimStore{Owner: clusterID, Token: token})
	return err
}

// checkComplete returns an error that wraps errIncomplete if the store lacks an object that streams use
// or backups hold. It compares only names, so that the operator can accept a loss with a placeholder.
func (r *replica) checkComplete(ctx context.Context) error {
	holds, err := r.tables.Holds()
	if err != nil {
		return err
	}
	owners, missing := map[string]bool{}, map[string]bool{}
	err = r.eachObject(ctx, func(o stream.Object) error {
		if !o.IsReleased() || slices.ContainsFunc(holds, o.IsHeldBy) {
			owners[o.Owner], missing[ObjectName(o.Owner, o.ID)] = true, true
		}
		return nil
	})
	if err != nil {
		return err
	}
	needed := len(missing)
	for owner := range owners {
		err := r.store.Walk(ctx, owner+"/objects", func(name string) error {
			delete(missing, name)
			return nil
		})
		if err != nil {
			return err
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("%w: it lacks %d of %d objects, such as %s; keep the previous store and run "+
		"`mainstem tier copy` again, or see \"Lost objects\" in the guide to tiered storage",
		errIncomplete, len(missing), needed, slices.Min(slices.Collect(maps.Keys(missing))))
}

// checkInherited returns an error unless the store has a used object of the previous cluster, if any
// exists. That cluster can have replaced its marker. The choice is random, so that a lost object does
// not fail every attempt.
func (r *replica) checkInherited(ctx context.Context) error {
	name, used := "", 0
	err := r.eachObject(ctx, func(o stream.Object) error {
		if o.IsReleased() {
			return nil
		}
		if used++; rand.IntN(used) == 0 {
			name = ObjectName(o.Owner, o.ID)
		}
		return nil
	})
	if err != nil || used == 0 {
		return err
	}
	if _, err = readRange(ctx, r.store, name, 0, 1); errors.Is(err, ErrDamaged) {
		return fmt.Errorf("the object store lacks the object %s of the previous cluster; "+
			"correct tier.url, or fill this store with `mainstem tier copy`", name)
	}
	return err
}

// checkMarker returns an error unless the store of this node has the marker.
func (r *replica) checkMarker(ctx context.Context, s stream.TierState) error {
	name := MarkerName(s.Owner, s.Token)
	content, err := readRange(ctx, r.store, name, 0, uint64(len(name)))
	if errors.Is(err, ErrDamaged) || err == nil && string(content) != name {
		return fmt.Errorf("the object store has no valid marker %s; "+
			"set tier.url to the same bucket or shared folder on all nodes", name)
	}
	return err
}

// confirm checks the marker, and records once that this node has found it.
func (r *replica) confirm(ctx context.Context, s stream.TierState, node string) error {
	if err := r.checkMarker(ctx, s); err != nil {
		return err
	}
	token, err := r.tables.ConfirmedToken(node)
	if err == nil && token != s.Token {
		_, err = r.submit(ctx, stream.ConfirmStore{Node: node, Token: s.Token})
	}
	return err
}

// unconfirmed returns the members that have never found the marker.
func (r *replica) unconfirmed(s stream.TierState) (nodes []string, err error) {
	for _, node := range slices.Sorted(slices.Values(r.cluster.Membership().Voters)) {
		token, err := r.tables.ConfirmedToken(node)
		if err != nil {
			return nil, err
		}
		if token != s.Token {
			nodes = append(nodes, node)
		}
	}
	return nodes, nil
}
