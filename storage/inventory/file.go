package inventory

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
	"mainstem/storage/datadir"
	"mainstem/storage/raftlog"
)

// content is stored as its numbers in big-endian order, and their CRC-32C.
type content struct {
	Owner    uint64 // see ownerOf
	Log      raftlog.Position
	Writes   uint64 // of the stable store
	Snapshot uint64 // see storage.NewestSnapshot
}

const contentLen = 6*8 + 4

// ownerOf returns the version of the format and a checksum of the ID of the directory. The file of another owner does not
// count: an earlier version leaves it when it re-syncs the node.
func ownerOf(id datadir.Identity) uint64 {
	const version = 1
	return version<<32 | uint64(durable.CRC32C(0, []byte(id.DirectoryID)))
}

func (c *content) appendTo(b []byte) []byte {
	for _, n := range [...]uint64{c.Owner, c.Log.Log, c.Log.Segments, c.Log.Last, c.Writes, c.Snapshot} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return binary.BigEndian.AppendUint32(b, durable.CRC32C(0, b))
}

// read returns no numbers if the file is missing, damaged or from another owner.
func read(fs vfs.FS, dir datadir.Dir, id datadir.Identity) (content, error) {
	none := content{Owner: ownerOf(id)}
	b, err := durable.ReadFile(fs, dir.Inventory(), contentLen)
	if err != nil && !oserror.IsNotExist(err) && !errors.Is(err, durable.ErrCorrupt) {
		return none, fmt.Errorf("read %s: %w", dir.Inventory(), err)
	}
	var c content
	if _, err := binary.Decode(b, binary.BigEndian, &c); err == nil && c.Owner == none.Owner && string(c.appendTo(nil)) == string(b) {
		return c, nil
	}
	return none, nil
}

// File is the inventory of a running node. The zero value writes nothing.
type File struct {
	mu      sync.Mutex // guards the following fields
	f       vfs.File   // nil after Close, or if the disk had no room for it
	content content
	buffer  [contentLen]byte
}

// Open compares the stores of a directory with its inventory, before any of them is opened. If a part is lost, it changes
// nothing, so that an operator can put the part back, and the error wraps durable.ErrCorrupt.
func Open(fs vfs.FS, dir datadir.Dir) (*File, error) {
	c, losses, err := compare(fs, dir)
	if err != nil {
		return nil, err
	}
	if len(losses) > 0 {
		return nil, losses[0].Err
	}
	isNew := c == content{Owner: c.Owner}
	if isNew { // The stores of a directory that was emptied must not meet the old numbers after a crash.
		if err := datadir.RemoveInventory(fs, dir); err != nil {
			return nil, err
		}
	}
	f, err := fs.OpenReadWrite(dir.Inventory(), vfs.WriteCategoryUnspecified)
	if durable.IsNoSpace(err) { // A node must start on a full disk, so that clients can delete.
		return &File{}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", dir.Inventory(), err)
	}
	if isNew {
		if err := durable.SyncDir(fs, string(dir)); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	return &File{f: f, content: c}, nil
}

// HasSnapshot reports whether the inventory lists a snapshot.
func (f *File) HasSnapshot() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.content.Snapshot > 0
}

// LogStored implements raftlog.Config.Stored.
func (f *File) LogStored(p raftlog.Position) { f.update(func(c *content) { c.Log = p }) }

// StableStored implements raftlog.StableConfig.Stored.
func (f *File) StableStored(writes uint64) { f.update(func(c *content) { c.Writes = writes }) }

// SnapshotStored implements storage.SnapshotsConfig.Stored.
func (f *File) SnapshotStored(index uint64) { f.update(func(c *content) { c.Snapshot = index }) }

// update uses a system call, and no mapping. On a frozen file system, a write to a mapping waits in a page fault. Go cannot
// stop such a thread, so the next garbage collection would stop the whole process.
func (f *File) update(change func(*content)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&f.content)
	if f.f != nil {
		_, _ = f.f.WriteAt(f.content.appendTo(f.buffer[:0]), 0) // A failure leaves an older or a damaged file, which is harmless.
	}
}

// Close syncs and closes the file. It is safe to call it twice.
func (f *File) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	open := f.f
	if open == nil {
		return nil
	}
	f.f = nil
	if err := open.Sync(); err != nil && !durable.IsNoSpace(err) {
		return errors.Join(err, open.Close())
	}
	return open.Close()
}
