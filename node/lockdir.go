package node

import (
	"io"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/node/convert"
	"mainstem/storage/datadir"
)

// LockDir creates a data directory, locks it for this process, and removes the permissions of other
// users. It converts a directory of an older format. It changes nothing if it cannot read the identity
// in the directory, or if an old directory belongs to another node. Close releases the lock.
func LockDir(dir datadir.Dir, nodeID string, log *slog.Logger) (io.Closer, error) {
	if old := (datadir.Identity{NodeID: convert.NodeID(dir)}); old.NodeID != "" {
		if err := old.CheckNodeID(nodeID); err != nil {
			return nil, err
		}
	}
	if err := convert.Directory(dir, log); err != nil {
		return nil, err
	}
	if _, _, err := datadir.LoadIdentity(vfs.Default, dir); err != nil {
		return nil, withNeededVersion(err, vfs.Default, dir)
	}
	lock, err := datadir.LockDir(dir)
	if err != nil {
		return nil, err
	}
	if err := datadir.MakePrivate(dir); err != nil {
		log.Warn("other users of this machine may be able to read the data directory", "err", err)
	}
	return lock, nil
}
