package datadir

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
)

// Damage describes damaged data of a node. It is stored in the file DAMAGED as plain JSON. While
// the file exists, the data must not be used, even if the content of the file is invalid.
type Damage struct {
	FoundAt time.Time `json:"found_at"`
	What    string    `json:"what"`
	Index   uint64    `json:"index,omitempty"` // log index at which the databases of several nodes were compared
	Range   string    `json:"range,omitempty"` // the keys that were different
}

const damageBytesMax = 1 << 20

// SaveDamage writes the file DAMAGED atomically and durably.
func SaveDamage(fs vfs.FS, dir Dir, d Damage) error {
	data, err := json.MarshalIndent(d, "", "  ")
	if err != nil {
		return fmt.Errorf("encode %s: %w", dir.damage(), err)
	}
	if err := durable.WriteFile(fs, dir.damage(), append(data, '\n')); err != nil {
		return fmt.Errorf("mark the data directory as damaged: %w", err)
	}
	return nil
}

// CheckUndamaged returns an error that wraps durable.ErrCorrupt if the file DAMAGED exists.
func CheckUndamaged(fs vfs.FS, dir Dir) error {
	data, err := durable.ReadFile(fs, dir.damage(), damageBytesMax)
	if oserror.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", dir.damage(), err)
	}
	var d Damage
	if json.Unmarshal(data, &d) != nil || d.What == "" {
		d.What = "the file does not describe the damage"
	}
	return fmt.Errorf("%w: according to %s, this was found at %s: %s",
		durable.ErrCorrupt, dir.damage(), d.FoundAt.UTC().Format(time.RFC3339), d.What)
}
