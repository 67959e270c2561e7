package datadir

import (
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
)

// Identity identifies the owner of a data directory. It is stored in node.json.
type Identity struct {
	NodeID      string `json:"node_id"`
	ClusterID   string `json:"cluster_id"`   // "" before the node has joined a cluster
	DirectoryID string `json:"directory_id"` // random; distinguishes an emptied directory from the old one
}

// LoadIdentity reads the identity. found is false in an empty directory. If there is data without
// an identity, the error wraps durable.ErrCorrupt. If a recovery is unfinished, it wraps ErrUnfinished.
func LoadIdentity(fs vfs.FS, dir Dir) (id Identity, found bool, err error) {
	if err := checkNoJournal(fs, dir); err != nil {
		return id, false, err
	}
	return ReadIdentity(fs, dir)
}

// ReadIdentity is LoadIdentity for a directory that may have an unfinished recovery.
func ReadIdentity(fs vfs.FS, dir Dir) (id Identity, found bool, err error) {
	err = durable.ReadJSON(fs, dir.identity(), &id)
	if oserror.IsNotExist(err) {
		return id, false, checkNoData(fs, dir)
	}
	if err != nil {
		return id, false, fmt.Errorf("read node identity: %w", err)
	}
	if err := id.validate(); err != nil {
		return id, false, durable.Corruptf(dir.identity(), "%v", err)
	}
	return id, true, nil
}

// StoredNodeID returns the node ID in a directory on the local disk, or "" if it cannot read one. It does
// not change or lock the directory. ClaimIdentity reports why an identity cannot be read.
func StoredNodeID(dir Dir) string {
	id, _, err := ReadIdentity(vfs.Default, dir)
	if err != nil {
		return ""
	}
	return id.NodeID
}

// checkNoData returns an error if the directory has data although node.json is missing.
func checkNoData(fs vfs.FS, dir Dir) error {
	for _, path := range dir.stores() {
		names, err := listStore(fs, path)
		if err != nil {
			return fmt.Errorf("search %s: %w", path, err)
		}
		if len(names) > 0 {
			return durable.Corruptf(dir.identity(), "it is missing, but %s exists", path)
		}
	}
	return nil
}

// FirstStore returns the folder of a store that exists, or "" if the directory has none. The folder can be empty.
func (d Dir) FirstStore(fs vfs.FS) (string, error) {
	for _, path := range d.stores() {
		found, err := durable.Exists(fs, path)
		if err != nil {
			return "", fmt.Errorf("search %s: %w", path, err)
		}
		if found {
			return path, nil
		}
	}
	return "", nil
}

// SaveIdentity writes the identity atomically and durably. It must be called before other files are
// created in the directory.
func SaveIdentity(fs vfs.FS, dir Dir, id Identity) error {
	if err := id.validate(); err != nil {
		return fmt.Errorf("save node identity: %w", err)
	}
	if err := durable.MakeDir(fs, string(dir)); err != nil {
		return fmt.Errorf("save node identity: %w", err)
	}
	if err := durable.WriteJSON(fs, dir.identity(), id); err != nil {
		return fmt.Errorf("save node identity: %w", err)
	}
	return nil
}

// ClaimIdentity creates the identity in an empty directory. It returns an error if the directory
// belongs to another node. It syncs the names that an earlier process has created in the directory.
func ClaimIdentity(fs vfs.FS, dir Dir, nodeID string) error {
	id, found, err := LoadIdentity(fs, dir)
	if err != nil {
		return err
	}
	if !found {
		return SaveIdentity(fs, dir, Identity{NodeID: nodeID, DirectoryID: rand.Text()})
	}
	if err := id.CheckNodeID(nodeID); err != nil {
		return err
	}
	return durable.SyncDir(fs, string(dir))
}

func (id Identity) validate() error {
	switch {
	case id.NodeID == "":
		return errors.New("the node id is empty")
	case id.DirectoryID == "":
		return errors.New("the directory id is empty")
	}
	return nil
}

// CheckNodeID returns an error if the node was started with another node ID. The cluster identifies
// the log and the vote in this directory by the node ID.
func (id Identity) CheckNodeID(nodeID string) error {
	if id.NodeID == nodeID {
		return nil
	}
	return fmt.Errorf("this data directory belongs to node %q and the node was started as %q; set --node-id %s, or "+
		"use another --data-dir",
		id.NodeID, nodeID, id.NodeID)
}

// CheckIdentityFile returns an error that wraps durable.ErrGone if node.json is missing on the local disk.
func (d Dir) CheckIdentityFile() error { return durable.CheckPresent(d.identity()) }
