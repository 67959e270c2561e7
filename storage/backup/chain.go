package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"mainstem/storage"
	"mainstem/storage/objectstore/coldstorage"
	"mainstem/stream"
)

// Chain is a backup with all backups on which it is based: a full one and the incremental ones
// after it.
type Chain struct {
	store   Store
	backups []Manifest // oldest first
	sum     string     // checksum of the newest manifest
	listed  []Manifest // all backups of the store, oldest first; nil if the chain was selected by its ID

	readExtent ExtentReader               // may be nil
	owners     map[stream.ObjectID]string // of the objects of the tier
}

// List returns the backups in a store, oldest first. invalid has the IDs of incomplete, damaged and
// unsupported backups, and of those in cold storage, with the reason.
func List(ctx context.Context, store Store) (backups []Manifest, invalid map[string]error, err error) {
	ids, err := store.List(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("list backups: %w", err)
	}
	slices.Sort(ids)
	invalid = map[string]error{}
	for _, id := range ids {
		if !validID.MatchString(id) {
			continue // something else in the same place
		}
		m, _, err := readManifest(ctx, store, id)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			invalid[id] = errors.New("it has no manifest: the backup was interrupted or is still being created")
		case isUnreadable(err):
			invalid[id] = err
		case err != nil:
			return nil, nil, err
		default:
			backups = append(backups, m)
		}
	}
	return backups, invalid, nil
}

// BrokenChains returns the reason for each backup in the result of List that cannot be restored because
// of a backup on which it is based, directly or through others.
func BrokenChains(backups []Manifest, invalid map[string]error) map[string]string {
	broken, listed := map[string]string{}, map[string]bool{}
	for _, m := range backups { // A base comes before the backups that need it.
		switch listed[m.ID] = true; {
		case m.Base == nil:
		case broken[m.Base.ID] != "":
			broken[m.ID] = broken[m.Base.ID]
		case errors.Is(invalid[m.Base.ID], coldstorage.ErrUnreadable):
			broken[m.ID] = "base " + m.Base.ID + " is in cold storage"
		case isUnreadable(invalid[m.Base.ID]):
			broken[m.ID] = "base " + m.Base.ID + " is not readable"
		case !listed[m.Base.ID]:
			broken[m.ID] = "base " + m.Base.ID + " is missing"
		}
	}
	return broken
}

// Load reads the manifests of a backup and of all backups on which it is based. An empty ID selects
// the newest backup. The error wraps storage.ErrNewerFormat if this program cannot read the data of the backup.
func Load(ctx context.Context, store Store, id string) (*Chain, error) {
	c, err := loadManifests(ctx, store, id)
	if err == nil {
		err = c.checkVersion(ctx)
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}

// checkVersion reads the version from the data, because an older program can have written the manifest for a newer node.
// It leaves other errors to the readers of the chain, which name all damaged objects.
func (c *Chain) checkVersion(ctx context.Context) error {
	m := c.Manifest()
	globals, err := c.stateValue(ctx, m, storage.GlobalsKey())
	if err != nil || storage.CheckVersion(globals) == nil {
		return nil
	}
	return fmt.Errorf("backup %s was %w: it comes from version %s with feature level %d, and this program reads level %d; "+
		"use that version or a later one", m.ID, storage.ErrNewerFormat, m.Version, globals[0], stream.FeatureLevel)
}

// loadManifests is Load for a caller that does not interpret the data.
func loadManifests(ctx context.Context, store Store, id string) (*Chain, error) {
	var listed []Manifest
	if id == "" {
		backups, invalid, err := List(ctx, store)
		if err != nil {
			return nil, err
		}
		if len(backups) == 0 {
			return nil, errNoBackup(invalid)
		}
		id, listed = backups[len(backups)-1].ID, backups
		for _, later := range slices.Backward(slices.Sorted(maps.Keys(invalid))) {
			if later > id && isUnreadable(invalid[later]) { // An older backup would lose data.
				return nil, fmt.Errorf("the newest backup: %w; --backup %s selects an older one, which lacks the later writes", invalid[later], id)
			}
		}
	}
	m, sum, err := readManifest(ctx, store, id)
	if err != nil {
		return nil, err
	}
	c := &Chain{store: store, backups: []Manifest{m}, sum: sum, listed: listed}
	for m.Base != nil {
		base, sum, err := readManifest(ctx, store, m.Base.ID)
		name := objectPath(m.Base.ID, manifestName)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil, damaged(name, "it is missing, and backup %s needs it", m.ID)
		case err != nil:
			return nil, err
		case sum != m.Base.SHA256 || base.ClusterID != m.ClusterID:
			return nil, damaged(name, "it is not the backup on which %s is based", m.ID)
		case len(c.backups) == chainMax:
			return nil, damaged(name, "the chain has more than %d backups", chainMax)
		}
		c.backups = append(c.backups, base)
		m = base
	}
	slices.Reverse(c.backups)
	return c, nil
}

func errNoBackup(invalid map[string]error) error {
	text := "there is no backup at this location"
	for _, id := range slices.Sorted(maps.Keys(invalid)) {
		text += fmt.Sprintf("; %s: %v", id, invalid[id])
	}
	return errors.New(text)
}

// Manifest returns the manifest of the newest backup of the chain.
func (c *Chain) Manifest() Manifest { return c.backups[len(c.backups)-1] }

// Bytes returns the size of all objects of the chain.
func (c *Chain) Bytes() (n int64) {
	for _, m := range c.backups {
		n += m.Bytes()
	}
	return n
}
