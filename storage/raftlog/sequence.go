package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
)

// sequenceFile stores the sequence number of the last completed write of the stable store. The file
// has two blocks with a number and its CRC-32C. Writes alternate between the blocks, so that a
// power cut during a write damages only the older number. The valid block with the higher number
// counts.
type sequenceFile struct {
	f      *os.File
	number uint64
}

const (
	sequenceBlockLen  = 4096 // separate sectors for the two numbers
	sequenceRecordLen = 8 + 4
)

func encodeSequence(number uint64) []byte {
	b := binary.BigEndian.AppendUint64(nil, number)
	return binary.BigEndian.AppendUint32(b, durable.CRC32C(0, b))
}

func sequenceOffset(number uint64) int64 { return int64(number%2) * sequenceBlockLen }

// createSequence creates the file with the number 0.
func createSequence(path string) error {
	content := make([]byte, 2*sequenceBlockLen)
	copy(content, encodeSequence(0))
	return durable.WriteFile(vfs.Default, path, content)
}

func openSequence(path string, mode openMode) (*sequenceFile, error) {
	flag := os.O_RDWR
	if mode == readOnly {
		flag = os.O_RDONLY
	}
	f, err := os.OpenFile(path, flag, 0)
	if errors.Is(err, os.ErrNotExist) {
		return nil, durable.Corruptf(path, "it is missing")
	}
	if err != nil {
		return nil, err
	}
	s := &sequenceFile{f: f}
	if err := s.read(path); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return s, nil
}

func (s *sequenceFile) read(path string) error {
	valid := false
	for block := range int64(2) {
		var b [sequenceRecordLen]byte
		if _, err := s.f.ReadAt(b[:], block*sequenceBlockLen); err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("read %s: %w", path, err)
		}
		number := binary.BigEndian.Uint64(b[:])
		if string(b[:]) == string(encodeSequence(number)) {
			s.number, valid = max(s.number, number), true
		}
	}
	if !valid {
		return durable.Corruptf(path, "it has no valid number")
	}
	return nil
}

// write stores a number durably.
func (s *sequenceFile) write(number uint64) error {
	if _, err := s.f.WriteAt(encodeSequence(number), sequenceOffset(number)); err != nil {
		return err
	}
	if err := SyncData(s.f); err != nil {
		return fmt.Errorf("fsync %s: %w", s.f.Name(), err)
	}
	s.number = number
	return nil
}

func (s *sequenceFile) close() error { return s.f.Close() }
