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

// claim writes a new marker for a cluster and records it. If two leaders do this, the first command
// applies.
func (r *replica) claim(ctx context.Context, s stream.TierState, clusterID string) error {
	if s.Owner == clusterID { // A store without the previous marker is not a copy of the previous store.
		if err := r.checkMarker(ctx, s); err != nil {
			return err
		}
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
	for _, node := range slices.Sorted(maps.Keys(r.cluster.Membership().Applied)) {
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
