package backup

import (
	"context"
	"fmt"
)

// Deleter removes objects from a Store. objectstore.Bucket implements it.
type Deleter interface {
	Delete(ctx context.Context, name string) error
	Walk(ctx context.Context, dir string, visit func(name string) error) error
}

// CheckDelete returns an error if a backup does not exist or is the base of another one. The header is
// the zero value for an incomplete or damaged backup.
func CheckDelete(ctx context.Context, store Store, id string) (h Header, err error) {
	backups, invalid, err := List(ctx, store)
	if err != nil {
		return h, err
	}
	_, found := invalid[id]
	for _, m := range backups {
		if m.Base != nil && m.Base.ID == id {
			return h, fmt.Errorf("backup %s is based on %s; delete the newer backup first", m.ID, id)
		}
		if m.ID == id {
			h, found = m.Header, true
		}
	}
	if !found {
		return h, fmt.Errorf("there is no backup %q at this location; `mainstem backup list` shows the IDs", id)
	}
	return h, nil
}

// Delete removes a backup that CheckDelete has accepted. It begins with the manifest, so an interruption
// leaves an incomplete backup.
func Delete(ctx context.Context, store Deleter, id string) error {
	if err := store.Delete(ctx, objectPath(id, manifestName)); err != nil {
		return err
	}
	return store.Walk(ctx, id, func(name string) error { return store.Delete(ctx, name) })
}
