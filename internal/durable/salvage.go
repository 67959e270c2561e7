package durable

import (
	"errors"
	"io"
	"slices"
	"syscall"
)

// span contains the bytes of a file from its first offset to before its second one.
type span struct{ from, to int64 }

// ReadableFile is an *os.File or a vfs.File.
type ReadableFile interface {
	io.ReaderAt
	Fd() uintptr
}

// Salvage returns a reader for a file whose last write may have failed.
//
// If the first write to a block fails, ext4 treats the block as unplaced: it has no place on the disk, and only its cached
// page has data. Once the kernel has dropped the page, each read fails until the block is written or the disk is mounted
// again. The reader returns zeros for such a block, as a read after a reboot does. No fsync has succeeded for an unplaced
// block. Errors in all other blocks remain, because they can hide acknowledged data.
func Salvage(f ReadableFile) io.ReaderAt {
	return salvager{f, func() []span { return unplacedBlocks(f.Fd()) }}
}

type salvager struct {
	file     io.ReaderAt
	unplaced func() []span
}

func (s salvager) ReadAt(p []byte, at int64) (int, error) {
	for done := 0; ; {
		n, err := s.file.ReadAt(p[done:], at+int64(done))
		if done += n; !errors.Is(err, syscall.EIO) {
			return done, err
		}
		failed, unplaced := at+int64(done), s.unplaced()
		i := slices.IndexFunc(unplaced, func(u span) bool { return u.from <= failed && failed < u.to })
		if i < 0 {
			return done, err
		}
		end := int(min(unplaced[i].to-at, int64(len(p))))
		clear(p[done:end])
		if done = end; done == len(p) {
			return done, nil
		}
	}
}
