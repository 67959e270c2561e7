package backup

import (
	"context"
	"fmt"
	"strings"
)

// Deleter removes objects from a Store. objectstore.Bucket implements it.
type Deleter interface {
	Delete(ctx context.Context, name string) error
	Walk(ctx context.Context, dir string, visit func(name string) error) error
}

// CheckDelete returns an error if a backup does not exist or can be the base of another one. The header
// is the zero value for a backup without a readable manifest.
func CheckDelete(ctx context.Context, store Store, id string) (h Header, err error) {
	backups, invalid, err := List(ctx, store)
	if err != nil {
		return h, err
	}
	_, found := invalid[id]
	for _, m := range backups {
		if m.Base != nil && m.Base.ID == id {
			return h, fmt.Errorf("backup %s is based on %s; delete the newer backup first if you no longer need its data", m.ID, id)
		}
		if m.ID == id {
			h, found = m.Header, true
		}
	}
	if !found {
		return h, fmt.Errorf("there is no backup %q at this location; `mainstem backup list` shows the IDs", id)
	}
	for other, reason := range invalid {
		// A base never has a higher log index. Of two unreadable backups, one can always be deleted.
		isLater := indexOf(other) > indexOf(id) || indexOf(other) == indexOf(id) && (invalid[id] == nil || other > id)
		if isLater && isUnreadable(reason) {
			return h, fmt.Errorf("backup %s can be based on %s, so delete it first; its manifest is not readable: %w",
				other, id, reason)
		}
	}
	return h, nil
}

// DeleteManifest makes a backup that CheckDelete has accepted incomplete. Its hold may then be released.
func DeleteManifest(ctx context.Context, store Deleter, id string) error {
	return store.Delete(ctx, objectPath(id, manifestName))
}

// DeleteObjects follows DeleteManifest. It returns the number of other files below the ID, which it keeps.
func DeleteObjects(ctx context.Context, store Deleter, id string) (kept int, err error) {
	err = store.Walk(ctx, id, func(name string) error {
		if IsObjectOf(id, name) {
			return store.Delete(ctx, name)
		}
		kept++
		return nil
	})
	return kept, err
}

// IsObjectOf reports whether Create writes a name for a backup. This includes temporary files.
func IsObjectOf(id, name string) bool {
	name, ok := strings.CutPrefix(name, objectPath(id, ""))
	name, random, _ := strings.Cut(name, ".part")
	return ok && strings.Trim(random, "0123456789") == "" && (name == manifestName || validObject.MatchString(name))
}

// indexOf returns the log index in a valid ID. It has a fixed width.
func indexOf(id string) string {
	_, index, _ := strings.Cut(id, "-")
	return index
}
