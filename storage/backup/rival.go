package backup

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"mainstem/storage"
)

// Rival is the last backup of another cluster at the same location, from which the newest backup does not descend.
// Nodes that have lost all their disks form an empty cluster, and a scheduled job then backs that up as usual.
type Rival struct {
	Manifest
	// IsLarger is true if the rival has more than twice the data or streams of the newest backup. A smaller difference
	// is normal for scripts that reuse a location for one disposable cluster after another.
	IsLarger bool
}

// Rival returns the newest larger rival, or else the newest rival. It returns nil if there is none, or if the chain was
// selected by its ID. It reads data only if the location has backups of several clusters.
func (c *Chain) Rival(ctx context.Context) (*Rival, error) {
	others, err := c.unrelated(ctx)
	if err != nil || len(others) == 0 {
		return nil, err
	}
	ownBytes, ownStreams, err := c.sizeOf(ctx, c.Manifest())
	if err != nil {
		return nil, err
	}
	for _, m := range others {
		size, streams, err := c.sizeOf(ctx, m)
		isLarger := size > 2*ownBytes || streams > 2*ownStreams
		if err != nil { // An old backup that is damaged or in cold storage must not block a restore that has data.
			isLarger = ownBytes == 0
		}
		if isLarger {
			return &Rival{m, true}, nil
		}
	}
	return &Rival{Manifest: others[0]}, nil
}

// unrelated returns the last backup of each cluster from which the chain does not descend, newest first. A restore or
// recovery leaves a mark in the database, and continues the log index of its source.
func (c *Chain) unrelated(ctx context.Context) (others []Manifest, err error) {
	own := c.Manifest()
	if !slices.ContainsFunc(c.listed, func(m Manifest) bool { return m.ClusterID != own.ClusterID }) {
		return nil, nil
	}
	branch, err := c.stateValue(ctx, own, storage.BranchKey())
	if err != nil {
		return nil, err
	}
	skip := map[string]bool{own.ClusterID: true}
	for _, m := range c.listed {
		if branch != nil && m.Index < own.Index {
			skip[m.ClusterID] = true
		}
	}
	for _, m := range slices.Backward(c.listed) {
		if !skip[m.ClusterID] {
			skip[m.ClusterID] = true
			others = append(others, m)
		}
	}
	return others, nil
}

// sizeOf returns the size and number of the streams that a backup restores, whether it is full or incremental.
func (c *Chain) sizeOf(ctx context.Context, m Manifest) (size, streams uint64, err error) {
	value, err := c.stateValue(ctx, m, storage.GlobalsKey())
	if err != nil {
		return 0, 0, err
	}
	g, err := storage.ParseGlobals(value)
	return max(g.Stored, m.ArchivedBytes), g.Usage.Count, err
}

// stateValue returns the value of a one-byte key in a backup, or nil.
func (c *Chain) stateValue(ctx context.Context, m Manifest, key []byte) (value []byte, err error) {
	state, err := openCursor(ctx, c.store, m, State, []byte{key[0] - 1}, []byte{key[0], 0})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, state.close()) }()
	for ; err == nil && state.key != nil; err = state.next(ctx) {
		if bytes.Equal(state.key, key) {
			return bytes.Clone(state.value), nil
		}
	}
	return nil, err
}
