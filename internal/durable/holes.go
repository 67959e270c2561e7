package durable

import (
	"errors"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// blockBytes is the usual size of a block of a file system.
const blockBytes = 4096

// Clear sets the bytes of f between two offsets to zero, and frees their blocks if the file system can. It
// does not sync f.
func Clear(f vfs.File, from, to int64) error {
	hasBlock := (from+blockBytes-1)/blockBytes < to/blockBytes
	if hasBlock && f.Fd() != vfs.InvalidFd {
		if err := PunchHole(f.Fd(), from, to-from); !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	_, err := io.CopyN(io.NewOffsetWriter(f, from), zeroReader{}, to-from)
	return err
}

type zeroReader struct{}

func (zeroReader) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}
