package durable

import (
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// End stands for the end of the file in the arguments of Rewrite.
const End = math.MaxInt64

// Overwriter is a file that is open for writing.
type Overwriter interface {
	io.WriterAt
	io.Closer
	Sync() error
}

// Rewrite makes the bytes of a file between two offsets durable as they can be read now. A start calls it for each file
// that is changed in place, because Linux keeps the pages of a failed write in its cache, and no later fsync writes them.
//
// Rewrite also writes the unplaced blocks in the rest of the file, so that they stay readable; see Salvage. The bytes do
// not change, so Rewrite can be interrupted and repeated.
func Rewrite(fs vfs.FS, path string, from, to int64) error {
	return RewriteWith(fs, path, from, to, func() (Overwriter, error) {
		return fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	})
}

// RewriteWith is Rewrite for a file that only open can open for writing.
func RewriteWith(fs vfs.FS, path string, from, to int64, open func() (Overwriter, error)) error {
	r, err := fs.Open(path)
	if err != nil {
		return err
	}
	defer r.Close() // only read
	// A failed write in the background is reported once, and must not count as a failure of w.
	awaitWriteback(r.Fd())
	w, err := open()
	if err != nil {
		return err
	}
	for _, s := range append(unplacedBlocks(r.Fd()), span{from, to}) {
		if err == nil && s.from < s.to {
			_, err = io.Copy(io.NewOffsetWriter(w, s.from), io.NewSectionReader(Salvage(r), s.from, s.to-s.from))
		}
	}
	if err == nil {
		err = w.Sync()
	}
	if err := errors.Join(err, w.Close()); err != nil {
		return fmt.Errorf("write %s again, because its last write may not be on the disk: %w", path, err)
	}
	return nil
}
