package backup

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"mainstem/storage"
)

// Rival is the last backup of another cluster at the same location, from which the newest backup does not descend.
// A scheduled job backs up whatever runs: the empty cluster of nodes that have lost all their disks, or an old site
// that has restarted after a failover.
type Rival struct {
	Manifest
	// IsSuccessor is true if the rival's cluster has replaced that of the newest backup through a recovery.
	IsSuccessor bool
	// IsLarger is true if the rival has more than twice the data or streams of the newest backup. A smaller difference
	// is normal for scripts that reuse a location for one disposable cluster after another.
	IsLarger bool
	// IsAhead is true if the newest backup is from a restored copy of the rival's cluster, whose log is longer. The copy
	// can be a drill's, or a deliberate return to an older backup.
	IsAhead bool
}

// NeedsChoice reports whether the newest backup is probably the wrong one to restore.
func (r *Rival) NeedsChoice() bool { return r.IsSuccessor || r.IsLarger }

// Rival returns the newest successor, or else the newest larger rival, or else any other. It returns nil if there
// is none, or if the chain was selected by its ID. It reads data only if the location has backups of several clusters.
// supersedes reports whether recoveries created one cluster from another.
func (c *Chain) Rival(ctx context.Context, supersedes func(newer, older string) bool) (*Rival, error) {
	own := c.Manifest()
	var others, drills []Manifest
	for _, m := range c.lastOfOtherClusters() {
		switch {
		case supersedes(m.ClusterID, own.ClusterID):
			return &Rival{Manifest: m, IsSuccessor: true}, nil
		case c.isRestoredFromOwn(ctx, m): // A drill's copy looks like a replacement, and must not fail a script.
			drills = append(drills, m)
		case !supersedes(own.ClusterID, m.ClusterID):
			others = append(others, m)
		}
	}
	others, sources, err := c.splitSources(ctx, others)
	ahead := slices.IndexFunc(sources, func(m Manifest) bool { return m.Index > own.Index })
	switch {
	case err != nil:
		return nil, err
	case len(others) > 0:
		return c.rivalBySize(ctx, others)
	case ahead >= 0:
		return &Rival{Manifest: sources[ahead], IsAhead: true}, nil
	case len(drills) > 0:
		return &Rival{Manifest: drills[0]}, nil
	}
	return nil, nil
}

// rivalBySize returns the first larger rival, or else the first one.
func (c *Chain) rivalBySize(ctx context.Context, others []Manifest) (*Rival, error) {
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
			return &Rival{Manifest: m, IsLarger: true}, nil
		}
	}
	return &Rival{Manifest: others[0]}, nil
}

// lastOfOtherClusters returns the last backup of each cluster except the chain's own, newest first.
func (c *Chain) lastOfOtherClusters() (others []Manifest) {
	seen := map[string]bool{c.Manifest().ClusterID: true}
	for _, m := range slices.Backward(c.listed) {
		if !seen[m.ClusterID] {
			seen[m.ClusterID] = true
			others = append(others, m)
		}
	}
	return others
}

// isRestoredFromOwn reports whether the cluster of m appears to be restored from a backup of the chain's cluster. A
// restored cluster has a random ID, but has a mark in its database and continues the log index of its source.
func (c *Chain) isRestoredFromOwn(ctx context.Context, m Manifest) bool {
	source, first := c.firstOf(c.Manifest().ClusterID), c.firstOf(m.ClusterID)
	if source.ID > first.ID || source.Index >= first.Index {
		return false
	}
	branch, err := c.stateValue(ctx, m, storage.BranchKey())
	return err == nil && branch != nil // An unreadable backup is no alternative to the newest.
}

// splitSources separates the backups of clusters from which the chain's cluster can have been restored.
func (c *Chain) splitSources(ctx context.Context, all []Manifest) (others, sources []Manifest, err error) {
	if len(all) == 0 {
		return nil, nil, nil
	}
	own := c.Manifest()
	branch, err := c.stateValue(ctx, own, storage.BranchKey())
	for _, m := range all {
		if branch != nil && c.firstOf(m.ClusterID).Index < own.Index {
			sources = append(sources, m)
		} else {
			others = append(others, m)
		}
	}
	return others, sources, err
}

// firstOf returns the oldest backup of a listed cluster.
func (c *Chain) firstOf(clusterID string) Manifest {
	return c.listed[slices.IndexFunc(c.listed, func(m Manifest) bool { return m.ClusterID == clusterID })]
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
