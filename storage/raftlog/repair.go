package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"mainstem/internal/durable"
)

// repairSegments checks and repairs the segments before raft-wal opens them. It handles four cases
// in which raft-wal fails:
//   - raft-wal continues after a write whose fsync has failed. repairSegments writes it again.
//   - raft-wal ignores everything after the first damaged entry of the last segment, without an
//     error. repairSegments returns an error if this would remove acknowledged entries.
//   - After a crash between the last write to a segment and the start of the next one, raft-wal
//     cannot write to the log. repairSegments adds the next segment.
//   - raft-wal cannot read a complete segment without an index. raft-wal v0.4.0 leaves such a segment
//     when it deletes the end of the log. repairSegments writes the index.
func repairSegments(cfg Config, m *metaFile, files *segmentFiles) error {
	state, _ := m.Load(cfg.Dir)
	segments := append([]types.SegmentInfo(nil), state.Segments...)
	changed := false
	for i := range segments {
		info := &segments[i]
		path := filepath.Join(cfg.Dir, segment.FileName(*info))
		if info.SealTime.IsZero() || info.IndexStart == 0 {
			if err := repeatLastWrite(cfg, *info, m.state.MinLast); err != nil {
				return err
			}
		}
		switch {
		case info.SealTime.IsZero():
			sealed, end, err := repairTail(path, info, m.recordID(), cfg.Log)
			if err != nil {
				return err
			}
			files.setEnd(segment.FileName(*info), end)
			changed = changed || sealed
		case info.IndexStart == 0:
			if err := writeIndex(path, info); err != nil {
				return err
			}
			changed = true
		}
	}
	if !changed {
		return nil
	}
	state.Segments = segments
	if last := segments[len(segments)-1]; !last.SealTime.IsZero() {
		state = withNextSegment(state, last, cfg.SegmentBytes)
	}
	return m.CommitState(state)
}

// repeatLastWrite makes the last write to a segment durable, and the zeros behind it. Each write was synced before the next
// one began, and the entries up to the index synced are known to be durable. The caller must read the segment only
// afterwards, because the kernel can drop the pages of a failed write at any time.
func repeatLastWrite(cfg Config, info types.SegmentInfo, synced uint64) error {
	name := segment.FileName(info)
	path := filepath.Join(cfg.Dir, name)
	scan, err := scanPath(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	from, to := scan.lastWrite, scan.end+zeroBytes
	if last := info.BaseIndex + uint64(len(scan.offsets)) - 1; last <= synced && scan.indexStart == 0 {
		from, to = 0, 0
	}
	return durable.RewriteWith(vfs.Default, path, from, to, func() (durable.Overwriter, error) {
		return cfg.FS.OpenWriter(cfg.Dir, name)
	})
}

// repairTail checks the last segment. It returns the end of the last valid write, and whether the
// segment is complete. In this case it also updates info.
func repairTail(path string, info *types.SegmentInfo, id recordID, log *slog.Logger) (
	sealed bool, end int64, err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, os.ErrNotExist) {
		return false, 0, nil // not created yet, or lost; metaFile.checkBounds detects the loss
	}
	if err != nil {
		return false, 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	scan, size, err := scanFile(f)
	if err != nil {
		return false, 0, fmt.Errorf("scan segment %s: %w", path, err)
	}
	last := info.BaseIndex + uint64(len(scan.offsets)) - 1
	if err := checkAfterTail(f, path, scan.end, size, id, last); err != nil {
		return false, 0, err
	}
	if scan.torn {
		log.Warn("the last write to the raft log is incomplete and is removed, as after a power cut",
			"file", path, "last_index", last)
		if err := clearFrame(f, scan.end); err != nil {
			return false, 0, fmt.Errorf("repair segment %s: %w", path, err)
		}
	}
	if scan.indexStart == 0 {
		return false, scan.end, nil
	}
	info.SealTime = time.Now()
	info.MaxIndex = last
	info.IndexStart = scan.indexStart
	return true, scan.end, nil
}

// clearFrame overwrites the frame header at end with zeros, so that raft-wal stops reading there.
// raft-wal would treat a segment with an incomplete index frame as complete.
func clearFrame(f *os.File, end int64) error {
	at := max(end, segmentHeaderLen)
	if _, err := f.WriteAt(make([]byte, frameHeaderLen), at); err != nil {
		return err
	}
	return f.Sync()
}

// writeIndex adds the missing index to a complete segment.
func writeIndex(path string, info *types.SegmentInfo) (err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, os.ErrNotExist) {
		return durable.Corruptf(path, "the segment is missing")
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	scan, _, err := scanFile(f)
	if err != nil {
		return fmt.Errorf("scan segment %s: %w", path, err)
	}
	if last := info.BaseIndex + uint64(len(scan.offsets)) - 1; last < info.MaxIndex {
		return durable.Corruptf(path, "entry %d is damaged", last+1)
	}
	index := make([]byte, 0, 4*len(scan.offsets))
	for _, offset := range scan.offsets {
		index = binary.LittleEndian.AppendUint32(index, offset)
	}
	if _, err := f.WriteAt(index, scan.end); err != nil {
		return fmt.Errorf("write the index of segment %s: %w", path, err)
	}
	if err := f.Truncate(scan.end + int64(len(index))); err != nil {
		return fmt.Errorf("release the unused space of segment %s: %w", path, err)
	}
	if err := f.Sync(); err != nil {
		return fmt.Errorf("write the index of segment %s: %w", path, err)
	}
	info.IndexStart = uint64(scan.end)
	return nil
}

// withNextSegment adds the segment after last, which is complete. raft-wal creates the file.
func withNextSegment(s types.PersistentState, last types.SegmentInfo, segmentBytes int) types.PersistentState {
	next := last.MaxIndex + 1
	s.Segments = append(s.Segments, types.SegmentInfo{
		ID:         s.NextSegmentID,
		BaseIndex:  next,
		MinIndex:   next,
		SizeLimit:  uint32(segmentBytes),
		Codec:      codecID,
		CreateTime: time.Now(),
	})
	s.NextSegmentID++
	return s
}
