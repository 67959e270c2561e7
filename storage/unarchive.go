package storage

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
)

// unarchiveBuffer limits the memory of unarchive. It does not depend on the archive.
const unarchiveBuffer = 256 << 10

// unarchive writes the files of an archive into dir, which must exist and be empty. The files and
// the directory are durable when it returns nil. It returns an error if r has anything else than
// one complete archive with valid checksums.
func unarchive(fs vfs.FS, dir string, r io.Reader) error {
	u := &unarchiver{fs: fs, dir: dir, crc: crc32.New(crc32.MakeTable(crc32.Castagnoli)), buffer: make([]byte, unarchiveBuffer)}
	u.r = io.TeeReader(bufio.NewReader(r), u.crc)
	switch err := u.run(); {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("%w: it is incomplete", errArchive)
	case err != nil:
		return err
	}
	return durable.SyncDir(fs, dir)
}

type unarchiver struct {
	fs     vfs.FS
	dir    string
	r      io.Reader // adds the bytes to crc
	buffer []byte
	last   string      // name of the previous file; names must ascend
	crc    hash.Hash32 // of the current file
	crcAll uint32      // of the checksums of all files
}

func (u *unarchiver) run() error {
	magic, err := u.read(len(archiveMagic))
	if err != nil {
		return err
	}
	version := archiveMagic[len(archiveName)]
	if bytes.HasPrefix(magic, []byte(archiveName)) && magic[len(archiveName)] > version {
		return fmt.Errorf("a snapshot has format %d and this version reads %d: %w; upgrade this node",
			magic[len(archiveName)], version, ErrNewerFormat)
	}
	if string(magic) != archiveMagic {
		return fmt.Errorf("%w: it begins with %q; another version may have sent it", errArchive, magic)
	}
	for count := uint32(0); ; count++ {
		u.crc.Reset()
		b, err := u.read(2)
		if err != nil {
			return err
		}
		n := int(binary.BigEndian.Uint16(b))
		if n == 0 {
			return u.checkTrailer(count)
		}
		if count == archiveFilesMax {
			return fmt.Errorf("%w: it has more than %d files", errArchive, archiveFilesMax)
		}
		if err := u.writeFile(n); err != nil {
			return err
		}
	}
}

func (u *unarchiver) read(n int) ([]byte, error) {
	b := make([]byte, n)
	_, err := io.ReadFull(u.r, b)
	return b, err
}

func (u *unarchiver) writeFile(nameLen int) error {
	b, err := u.read(nameLen + 8)
	if err != nil {
		return err
	}
	name, size := string(b[:nameLen]), binary.BigEndian.Uint64(b[nameLen:])
	if !isArchiveName(name) || name <= u.last || size > 1<<62 {
		return fmt.Errorf("%w: it has a file %q of %d bytes after %q", errArchive, name, size, u.last)
	}
	u.last = name
	err = createSynced(u.fs, u.fs.PathJoin(u.dir, name), func(f vfs.File) error {
		if isSegmentName(name) {
			return u.copyBodies(f, int64(size))
		}
		return u.copyContent(f, int64(size))
	})
	if err != nil {
		return err
	}
	crc := u.crc.Sum32()
	sum, err := u.read(4)
	if err != nil {
		return err
	}
	if got := binary.BigEndian.Uint32(sum); got != crc {
		return fmt.Errorf("%w: the checksum of %s is %08x, but its content has the checksum %08x",
			errArchive, name, got, crc)
	}
	u.crcAll = durable.CRC32C(u.crcAll, sum)
	return nil
}

// createSynced creates a file, calls fill, and syncs the file.
func createSynced(fs vfs.FS, path string, fill func(vfs.File) error) error {
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if err = fill(f); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// copyContent leaves an early end of the archive to the next read, because a checksum follows each content.
func (u *unarchiver) copyContent(f io.Writer, size int64) error {
	_, err := io.CopyBuffer(f, io.LimitReader(u.r, size), u.buffer)
	return err
}

func (u *unarchiver) checkTrailer(count uint32) error {
	b, err := u.read(archiveTrailerLen - 2)
	if err != nil {
		return err
	}
	crc := durable.CRC32C(u.crcAll, b[:4])
	if n := binary.BigEndian.Uint32(b); n != count || binary.BigEndian.Uint32(b[4:]) != crc {
		return fmt.Errorf("%w: its trailer is invalid", errArchive)
	}
	if count == 0 {
		return fmt.Errorf("%w: it is empty", errArchive)
	}
	if _, err := u.read(1); err == nil {
		return fmt.Errorf("%w: there is more data after its end", errArchive)
	} else if !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}
