package durable

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// End stands for the end of the file in the arguments of Rewrite.
const End = math.MaxInt64

// rewriteChunkBytes is a multiple of the largest unit in which Linux caches a file, so that it can drop a whole chunk.
const rewriteChunkBytes = 2 << 20

// Overwriter is a file that is open for writing.
type Overwriter interface {
	io.WriterAt
	io.Closer
	Sync() error
}

// Rewrite makes the first size bytes of a file durable as they can be read now. A start calls it for each file that is
// changed in place, because Linux keeps the pages of a failed write in its cache, and no later fsync writes them.
//
// Rewrite writes the blocks in which the disk differs from the cache. It also writes all bytes from unsynced on, because
// not each file system drops its cache on request. The bytes do not change, so Rewrite can be interrupted and repeated.
// After size, the file has the content of the disk.
func Rewrite(fs vfs.FS, path string, unsynced, size int64) error {
	return RewriteWith(fs, path, unsynced, size, func() (Overwriter, error) {
		return fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	})
}

// RewriteWith is Rewrite for a file that only open can open for writing.
func RewriteWith(fs vfs.FS, path string, unsynced, size int64, open func() (Overwriter, error)) error {
	r, err := fs.Open(path)
	if err != nil {
		return err
	}
	defer r.Close() // only read
	info, err := r.Stat()
	if err != nil {
		return err
	}
	size = min(size, info.Size())
	// A failed write in the background is reported once, and must not count as a failure of w.
	awaitWriteback(r)
	w, err := open()
	if err != nil {
		return err
	}
	if err = rewriteChunks(r, w, unsynced, size); err == nil {
		err = w.Sync()
	}
	if err := errors.Join(err, w.Close()); err != nil {
		return fmt.Errorf("write %s again, because its last write may not be on the disk: %w", path, err)
	}
	return nil
}

// rewriteChunks reads each chunk from the cache, drops it there, and reads it again from the disk. It also drops the pages
// after size, so that later writes find no page whose state comes from a failed write.
func rewriteChunks(r vfs.File, w io.WriterAt, unsynced, size int64) error {
	n := min(size, rewriteChunkBytes)
	cachedBuffer, storedBuffer := make([]byte, n), make([]byte, n)
	at := int64(0)
	for ; at < size; at += rewriteChunkBytes {
		n := min(size-at, rewriteChunkBytes)
		cached, stored := cachedBuffer[:n], storedBuffer[:n]
		if _, err := io.ReadFull(io.NewSectionReader(r, at, n), cached); err != nil {
			return err
		}
		dropCache(r, at, rewriteChunkBytes)
		readable, _ := r.ReadAt(stored, at) // What the disk cannot return is written.
		same := min(int64(readable), max(unsynced-at, 0))
		if err := writeDifferences(w, at, cached, stored[:same]); err != nil {
			return err
		}
	}
	dropCache(r, at, 0)
	return nil
}

// writeDifferences writes the blocks of cached that differ from stored, and all that follows the end of stored.
func writeDifferences(w io.WriterAt, at int64, cached, stored []byte) error {
	for from := 0; from < len(stored); from += blockBytes {
		to := min(from+blockBytes, len(stored))
		if bytes.Equal(cached[from:to], stored[from:to]) {
			continue
		}
		if _, err := w.WriteAt(cached[from:to], at+int64(from)); err != nil {
			return err
		}
	}
	if len(stored) == len(cached) {
		return nil
	}
	_, err := w.WriteAt(cached[len(stored):], at+int64(len(stored)))
	return err
}
