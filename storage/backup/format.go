package backup

import (
	"errors"
	"fmt"
	"time"
)

// formatVersion is the version of manifests, objects and the frames that a node sends.
const formatVersion = 1

// Header describes the database that a node sends.
type Header struct {
	Format    int       `json:"backup_format"`
	ClusterID string    `json:"cluster_id"`
	NodeID    string    `json:"node_id"`
	Version   string    `json:"version"`              // of the program on the node
	Index     uint64    `json:"index"`                // log index of the database
	Term      uint64    `json:"term"`                 // of the log entry at Index
	TakenAt   time.Time `json:"taken_at"`             // by the clock of the node
	BaseIndex uint64    `json:"base_index,omitempty"` // log index of the base backup; 0 for a full backup

	// ArchivedBytes is the size of the data that the backup needs from the object store of the tier.
	ArchivedBytes uint64 `json:"archived_bytes,omitempty"`
	// Hold keeps the cluster from deleting this data; see docs/design/tier.md.
	Hold string `json:"hold,omitempty"`
}

// Totals counts what a node has sent.
type Totals struct {
	Pairs uint64 `json:"pairs"`
	Bytes uint64 `json:"bytes"` // of keys and values
}

func (t *Totals) add(key, value []byte) {
	t.Pairs++
	t.Bytes += uint64(len(key) + len(value))
}

// errFormat is wrapped by errors about backups that this program cannot read.
var errFormat = errors.New("unsupported format")

func (h Header) checkFormat() error {
	switch {
	case h.Format == 0:
		return fmt.Errorf("%w: the backup comes from a version before 0.1.0; upgrade the node, or use the program "+
			"of its version", errFormat)
	case h.Format > formatVersion:
		return fmt.Errorf("%w: the backup has format %d, and this program reads format %d; use the version that created it (%s)",
			errFormat, h.Format, formatVersion, h.Version)
	}
	return nil
}
