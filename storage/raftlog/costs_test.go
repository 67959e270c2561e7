package raftlog

import (
	"bytes"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/types"
)

// weighingFS counts the bytes that are written to segments.
type weighingFS struct {
	countingFS
	written atomic.Int64 // without zeros
	zeros   atomic.Int64 // see segmentFile.writeZeros
}

type weighingFile struct {
	types.WritableFile
	fs *weighingFS
}

func (w *weighingFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := w.countingFS.Create(dir, name, size)
	return weighingFile{f, w}, err
}

func (f weighingFile) WriteAt(p []byte, at int64) (int, error) {
	if len(bytes.TrimLeft(p, "\x00")) == 0 {
		f.fs.zeros.Add(int64(len(p)))
	} else {
		f.fs.written.Add(int64(len(p)))
	}
	return f.WritableFile.WriteAt(p, at)
}

// The number of fsyncs and bytes does not depend on the machine. This test detects an increase.
func TestStoreLogsNeedsOneFsyncAndFewBytes(t *testing.T) {
	for name, test := range map[string]struct {
		size, together int
		most           float64 // bytes written for each byte of an entry
	}{
		"small entries, one at a time":   {256, 1, 1.5},
		"small entries, eight at a time": {256, 8, 1.3},
		"batches, one at a time":         {10_000, 1, 1.01},
		"large entries":                  {1 << 20, 1, 1.001},
	} {
		t.Run(name, func(t *testing.T) {
			files := &weighingFS{countingFS: countingFS{VFS: newDataSyncFS()}}
			l := openTestLog(t, Config{Dir: filepath.Join(t.TempDir(), "log"), FS: files})
			store(t, l, 1, 1, 1) // also writes the header of the segment and the metadata
			files.written.Store(0)
			files.zeros.Store(0)
			before, index := files.syncs.Load(), uint64(1)
			const stores = 10
			for range stores {
				var entries []*raft.Log
				for range test.together {
					index++
					entries = append(entries, &raft.Log{Index: index, Term: 1, Data: noise(test.size)})
				}
				if err := l.StoreLogs(entries); err != nil {
					t.Fatal(err)
				}
			}
			if got := files.syncs.Load() - before; got != stores {
				t.Errorf("got %d fsyncs, want %d", got, stores)
			}
			got := float64(files.written.Load()) / float64(stores*test.together*test.size)
			t.Logf("%.4f bytes written for each byte of an entry", got)
			if got < 1 || got > test.most {
				t.Errorf("got %.4f bytes written for each byte of an entry, want 1 to %v", got, test.most)
			}
			zerosMax := files.written.Load() + zeroBytes
			if test.size >= smallWriteMax {
				zerosMax = 0
			}
			if got := files.zeros.Load(); got > zerosMax {
				t.Errorf("got %d zeros, want at most %d", got, zerosMax)
			}
		})
	}
}
