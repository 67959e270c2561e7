package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/segment"

	"mainstem/internal/durable"
	"mainstem/test/tiers"
)

// A flipped byte or a truncation of any file is detected or harmless. The exception is the last
// write before a crash: damage looks the same as an incomplete write.
func TestLogDetectsFlipsAndTruncations(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const last, batch = 60, 4
	cfg := testConfig(t)
	l := openTestLog(t, cfg)
	store(t, l, 1, last, batch)
	crash(t, l)
	cfg.Dir = copyDir(t, cfg.Dir)
	removed, detected := 0, 0
	eachDamage(t, cfg.Dir, func(damage string) {
		end, err := readAll(cfg)
		switch {
		case errors.Is(err, durable.ErrCorrupt), errors.Is(err, durable.ErrNewerFormat):
			detected++
		case err != nil:
			t.Fatalf("%s: got %v", damage, err)
		case end == last:
		case end == last-batch:
			removed++
		default:
			t.Fatalf("%s: the last entry is %d and there is no error, want entry %d", damage, end, last)
		}
	})
	t.Logf("detected %d times, last write removed %d times", detected, removed)
	if detected == 0 {
		t.Fatal("no damage was detected")
	}
}

// readAll reads a log that has the entries of entryAt, and returns the last index.
func readAll(cfg Config) (last uint64, err error) {
	l, err := Open(cfg)
	if err != nil {
		return 0, err
	}
	defer l.Close()
	if last, err = l.LastIndex(); err != nil {
		return 0, err
	}
	for i := uint64(1); i <= last; i++ {
		var got raft.Log
		if err := l.GetLog(i, &got); err != nil {
			return 0, err
		}
		if want := entryAt(i); got.Term != want.Term || !bytes.Equal(got.Data, want.Data) {
			return 0, fmt.Errorf("got entry %d with other content and without an error: %+v", i, got)
		}
	}
	return last, nil
}

// Close stores the last index, so that damage in the last write is detected too.
func TestLogDetectsDamageInLastWriteAfterClose(t *testing.T) {
	cfg := testConfig(t)
	cfg.SegmentBytes = 0
	l := openTestLog(t, cfg)
	store(t, l, 1, 10, 2)
	closeLog(t, l)
	path := onlySegment(t, cfg.Dir)
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	at := bytes.Index(data, entryAt(10).Data)
	if at < 0 {
		t.Fatal("entry 10 is not in the segment")
	}
	data[at] ^= 1
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(cfg); !errors.Is(err, durable.ErrCorrupt) {
		t.Fatalf("got %v", err)
	}
}

// A crash can leave a part of a frame header after the last complete write. Both scanSegment and
// raft-wal must stop there. raft-wal treats a segment with an index frame as complete, and cannot
// write to it.
func TestLogContinuesAfterIncompleteFrameHeader(t *testing.T) {
	for name, header := range map[string][frameHeaderLen]byte{
		"reserved bytes":       {segment.FrameIndex, 1, 0, 0, 8},
		"a length above limit": {segment.FrameIndex, 0, 0, 0, 0, 0, 0, 0xff},
		"an unknown type":      {9, 0, 0, 0, 8},
		"no type":              {0, 0, 0, 0, 8},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t)
			cfg.SegmentBytes = 0
			l := openTestLog(t, cfg)
			store(t, l, 1, 10, 2)
			crash(t, l)
			f, err := os.OpenFile(onlySegment(t, cfg.Dir), os.O_RDWR, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			scan, _, err := scanFile(f)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := f.WriteAt(header[:], scan.end); err != nil {
				t.Fatal(err)
			}
			if scan, _, err = scanFile(f); err != nil || !scan.torn {
				t.Errorf("the scan does not report an incomplete write: %+v, %v", scan, err)
			}
			l = openTestLog(t, cfg)
			wantEntries(t, l, 1, 10)
			store(t, l, 11, 20, 2)
			wantEntries(t, l, 1, 20)
		})
	}
}
