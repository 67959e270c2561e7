package raftlog

import (
	"errors"
	"log/slog"
	"os"
	"strings"

	"github.com/hashicorp/go-hclog"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"mainstem/internal/durable"
)

// openWAL repairs the segments and opens raft-wal with our metadata, encoding and file system.
func openWAL(cfg Config, m *metaFile, codec *recordCodec, files *segmentFiles, segments *openSegments) (*wal.WAL, error) {
	if err := repairSegments(cfg, m, files); err != nil {
		return nil, err
	}
	m.sealed = files.truncateSealed
	w, err := wal.Open(cfg.Dir,
		wal.WithCodec(codec),
		wal.WithMetaStore(m),
		wal.WithSegmentFiler(filer{segment.NewFiler(cfg.Dir, files), files, segments}),
		wal.WithSegmentSize(cfg.SegmentBytes),
		wal.WithLogger(newHCLogger(cfg.Log)),
	)
	// raft-wal creates a missing segment again if it is the last one. Any other missing segment is
	// damage.
	if errors.Is(err, wal.ErrCorrupt) || errors.Is(err, os.ErrNotExist) {
		return nil, durable.Corruptf(cfg.Dir, "%v", err)
	}
	return w, err
}

// withCodec replaces the codec of raft-wal by ours. raft-wal v0.4.2 creates each segment with the
// ID of its own codec, and rejects the segment at the next start.
func withCodec(info types.SegmentInfo) types.SegmentInfo {
	if info.Codec == wal.CodecBinaryV1 {
		info.Codec = codecID
	}
	return info
}

// filer applies withCodec to the headers of the segment files, and gives raft-wal an openSegment for each of them.
type filer struct {
	types.SegmentFiler
	files    *segmentFiles
	segments *openSegments
}

func (f filer) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.SegmentFiler.Create(withCodec(info))
	if err != nil {
		return nil, err
	}
	return f.writable(info, w), nil
}

func (f filer) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.SegmentFiler.RecoverTail(withCodec(info))
	if err != nil {
		return nil, err
	}
	return f.writable(info, w), nil
}

// writable returns the segment for a new writer of raft-wal. Both use the same file.
func (f filer) writable(info types.SegmentInfo, w types.SegmentWriter) *openSegment {
	s := &openSegment{info: info, file: f.files.writing(segment.FileName(info)), sealBefore: &f.files.sealBefore}
	s.state.Store(&segmentState{writer: w.(*segment.Writer)})
	return f.segments.add(s)
}

func (f filer) Open(info types.SegmentInfo) (types.SegmentReader, error) {
	checked, err := f.SegmentFiler.Open(withCodec(info)) // It verifies the header of the file.
	if err != nil {
		return nil, err
	}
	if err := checked.Close(); err != nil {
		return nil, err
	}
	file, err := f.files.OpenReader(f.files.dir, segment.FileName(info))
	if err != nil {
		return nil, err
	}
	s := &openSegment{info: info, file: file}
	s.state.Store(&segmentState{indexStart: info.IndexStart, last: info.MaxIndex})
	return f.segments.add(s), nil
}

// newHCLogger returns a logger for raft-wal that forwards warnings and errors to log.
func newHCLogger(log *slog.Logger) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: slogWriter{log}, DisableTime: true})
}

type slogWriter struct{ log *slog.Logger }

func (w slogWriter) Write(line []byte) (int, error) {
	w.log.Warn("raft log", "message", strings.TrimSpace(string(line)))
	return len(line), nil
}
