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
func openWAL(cfg Config, m *metaFile, codec *recordCodec, files *segmentFiles, tail *tailWriter) (*wal.WAL, error) {
	if err := repairSegments(cfg, m, files); err != nil {
		return nil, err
	}
	m.sealed = files.truncateSealed
	w, err := wal.Open(cfg.Dir,
		wal.WithCodec(codec),
		wal.WithMetaStore(m),
		wal.WithSegmentFiler(codecFiler{segment.NewFiler(cfg.Dir, files), files, tail}),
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

// codecFiler applies withCodec to the headers of the segment files. It also reports each new writer.
type codecFiler struct {
	types.SegmentFiler
	files *segmentFiles
	tail  *tailWriter
}

func (f codecFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.SegmentFiler.Create(withCodec(info))
	f.tail.set(info.ID, w)
	return f.sealable(info, w, err)
}

func (f codecFiler) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.SegmentFiler.RecoverTail(withCodec(info))
	f.tail.set(info.ID, w)
	return f.sealable(info, w, err)
}

func (f codecFiler) Open(info types.SegmentInfo) (types.SegmentReader, error) {
	return f.SegmentFiler.Open(withCodec(info))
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
