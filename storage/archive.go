package storage

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"sync"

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
	isInvalid := func(c rune) bool { return c <= ' ' || c > '~' || c == '/' || c == '\\' }
	return name != "" && name != "." && name != ".." && len(name) <= archiveNameMax && !strings.ContainsFunc(name, isInvalid)
}

// archiver reads a checkpoint as an archive. The first Read starts a goroutine that writes it.
type archiver struct {
	fs       vfs.FS
	dir      string
	files    []archiveFile
	segments *segmentSource // nil if there are none

	pipe    *io.PipeReader // nil before the first Read
	writing sync.WaitGroup
}

func (a *archiver) Read(p []byte) (int, error) {
	if a.pipe == nil {
		r, w := io.Pipe()
		a.pipe = r
		a.writing.Go(func() { w.CloseWithError(a.writeAll(w)) })
	}
	return a.pipe.Read(p)
}

// Close ends the goroutine and closes all files.
func (a *archiver) Close() error {
	if a.pipe != nil {
		_ = a.pipe.Close() // It cannot fail.
	}
	a.writing.Wait()
	return a.segments.close()
}

func (a *archiver) writeAll(to io.Writer) error {
	w := bufio.NewWriter(to) // Flush returns the first error of a write.
	_, _ = w.WriteString(archiveMagic)
	crc, crcAll := crc32.New(crc32.MakeTable(crc32.Castagnoli)), uint32(0)
	content := io.MultiWriter(crc, w)
	for _, file := range a.files {
		crc.Reset()
		_, _ = content.Write(appendFileHeader(nil, file))
		if err := a.writeContent(content, file); err != nil {
			return fmt.Errorf("archive %s: %w", a.dir, err)
		}
		_, _ = w.Write(crc.Sum(nil))
		crcAll = durable.CRC32C(crcAll, crc.Sum(nil))
	}
	trailer := binary.BigEndian.AppendUint32([]byte{0, 0}, uint32(len(a.files)))
	_, _ = w.Write(binary.BigEndian.AppendUint32(trailer, durable.CRC32C(crcAll, trailer[2:])))
	return w.Flush()
}

func (a *archiver) writeContent(w io.Writer, file archiveFile) error {
	if id, ok := parseSegmentName(file.name); ok {
		return a.segments.eachBody(id, func(b body, packed []byte) error {
			header := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, b.offset), b.length)
			_, _ = w.Write(header) // The next write returns the same error.
			_, err := w.Write(packed)
			return err
		})
	}
	f, err := a.fs.Open(a.fs.PathJoin(a.dir, file.name))
	if err != nil {
		return missingIsCorrupt(a.fs.PathJoin(a.dir, file.name), err)
	}
	defer f.Close()
	if _, err = io.CopyN(w, f, file.size); err != nil && !errors.Is(err, io.ErrClosedPipe) {
		return durable.Corruptf(a.dir, "a file is too short or unreadable: %v", err)
	}
	return err
}

func appendFileHeader(b []byte, f archiveFile) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(len(f.name)))
	b = append(b, f.name...)
	return binary.BigEndian.AppendUint64(b, uint64(f.size))
}
