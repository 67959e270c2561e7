package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
)

// A snapshot is sent to another node as an archive of the checkpoint's files, sorted by name.
// Numbers are big-endian:
//
//	magic 8
//	per file:  name length 2 (above 0) | name | size 8 | content | CRC-32C 4
//	trailer:   0 2 | number of files 4 | CRC-32C 4
//
// The checksum of a file covers its name, size and content. The checksum of the trailer covers the
// checksums of all files and their number. On disk, the blocks of the tables have the checksums of
// pebble.
const (
	archiveMagic        = archiveName + "\x01" // the last byte is the version
	archiveName         = "msnap\x00\x02"      // ended with \x00 before version 0.1.0
	archiveFileOverhead = 2 + 8 + 4
	archiveTrailerLen   = 2 + 4 + 4
	archiveNameMax      = 255
	archiveFilesMax     = 1 << 20
)

// errArchive is wrapped by errors about invalid archives.
var errArchive = errors.New("the snapshot archive is damaged")

type archiveFile struct {
	name string
	size int64
}

// listArchive returns the files of a checkpoint and the size of its archive. Segments count as empty; see
// archiver.addSegments.
func listArchive(fs vfs.FS, dir string) (files []archiveFile, size int64, err error) {
	names, err := fs.List(dir)
	if err != nil {
		return nil, 0, err
	}
	slices.Sort(names)
	size = int64(len(archiveMagic)) + archiveTrailerLen
	for _, name := range names {
		info, err := fs.Stat(fs.PathJoin(dir, name))
		if err != nil {
			return nil, 0, err
		}
		if info.IsDir() || !isArchiveName(name) {
			return nil, 0, fmt.Errorf("checkpoint %s: %q cannot be archived", dir, name)
		}
		file := archiveFile{name, info.Size()}
		if isSegmentName(name) {
			file.size = 0
		}
		files = append(files, file)
		size += archiveFileOverhead + int64(len(name)) + file.size
	}
	if len(files) == 0 || len(files) > archiveFilesMax {
		return nil, 0, fmt.Errorf("checkpoint %s has %d files", dir, len(files))
	}
	return files, size, nil
}

// isArchiveName reports whether an archive may have a file with this name. The name must not lead
// to another directory.
func isArchiveName(name string) bool {
	if name == "" || name == "." || name == ".." || len(name) > archiveNameMax {
		return false
	}
	for i := range len(name) {
		c := name[i]
		if c <= ' ' || c > '~' || c == '/' || c == '\\' {
			return false
		}
	}
	return true
}

// archiver reads a checkpoint as an archive.
type archiver struct {
	fs    vfs.FS
	dir   string
	files []archiveFile // that follow the current one
	count uint32        // of all files

	segments *segmentSource // nil if there are none

	header []byte // unread bytes before the content of file
	file   io.ReadCloser
	left   int64  // unread bytes of file
	crc    uint32 // of file
	crcAll uint32 // of the checksums of all files
	done   bool
}

func newArchiver(fs vfs.FS, dir string, files []archiveFile) *archiver {
	return &archiver{fs: fs, dir: dir, files: files, count: uint32(len(files)), header: []byte(archiveMagic)}
}

func (a *archiver) Read(p []byte) (int, error) {
	for len(a.header) == 0 && a.left == 0 {
		if a.done {
			return 0, io.EOF
		}
		if err := a.next(); err != nil {
			return 0, err
		}
	}
	if len(a.header) > 0 {
		n := copy(p, a.header)
		a.header = a.header[n:]
		return n, nil
	}
	n, err := a.file.Read(p[:min(int64(len(p)), a.left)])
	a.crc = durable.CRC32C(a.crc, p[:n])
	a.left -= int64(n)
	if n == 0 && err != nil {
		return 0, durable.Corruptf(a.dir, "a file is too short or unreadable: %v", err)
	}
	return n, nil
}

// next ends the current file and starts the next file or the trailer.
func (a *archiver) next() error {
	var header []byte
	if a.file != nil {
		header = binary.BigEndian.AppendUint32(header, a.crc)
		a.crcAll = durable.CRC32C(a.crcAll, header)
		if err := a.closeFile(); err != nil {
			return err
		}
	}
	if len(a.files) == 0 {
		header = append(header, 0, 0)
		header = binary.BigEndian.AppendUint32(header, a.count)
		crc := durable.CRC32C(a.crcAll, header[len(header)-4:])
		a.header, a.done = binary.BigEndian.AppendUint32(header, crc), true
		return nil
	}
	next := a.files[0]
	file, err := a.open(next.name)
	if err != nil {
		return fmt.Errorf("archive %s: %w", a.dir, err)
	}
	start := len(header)
	header = appendFileHeader(header, next)
	a.file, a.left, a.files = file, next.size, a.files[1:]
	a.crc = durable.CRC32C(0, header[start:])
	a.header = header
	return nil
}

func appendFileHeader(b []byte, f archiveFile) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(len(f.name)))
	b = append(b, f.name...)
	return binary.BigEndian.AppendUint64(b, uint64(f.size))
}

// Close closes all files.
func (a *archiver) Close() error { return errors.Join(a.closeFile(), a.segments.close()) }

func (a *archiver) closeFile() error {
	if a.file == nil {
		return nil
	}
	err := a.file.Close()
	a.file = nil
	return err
}
