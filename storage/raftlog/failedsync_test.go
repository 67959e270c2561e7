package raftlog

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	walfs "github.com/hashicorp/raft-wal/fs"

	"mainstem/internal/faultfs"
)

func failNextSync(cache *faultfs.PageCache) {
	cache.FailSync(func(string) bool { return true }, func() error { return errDisk })
}

func powerCut(t *testing.T, cache *faultfs.PageCache) {
	t.Helper()
	if err := cache.PowerCut(vfs.Default); err != nil {
		t.Fatal(err)
	}
}

func TestOpenRepeatsAWriteWhoseFsyncHasFailed(t *testing.T) {
	for name, c := range map[string]struct {
		before, failed uint64 // numbers of entries
		failsAgain     bool
	}{
		"the first write":           {0, 3, false},
		"a later write":             {5, 3, false},
		"the write of the index":    {5, 60, false},
		"the repetition fails, too": {5, 3, true},
	} {
		t.Run(name, func(t *testing.T) {
			var cache faultfs.PageCache
			cfg := testConfig(t)
			cfg.Fatal = func(error) {}
			next := func() Config {
				cfg.FS = cache.Segments(walfs.New())
				return cfg
			}
			l, last := openTestLog(t, next()), c.before+c.failed
			store(t, l, 1, c.before, 2)
			var entries []*raft.Log
			for index := c.before + 1; index <= last; index++ {
				entries = append(entries, entryAt(index))
			}
			failNextSync(&cache)
			if err := l.StoreLogs(entries); !errors.Is(err, errDisk) {
				t.Fatalf("got %v, want the error of the disk", err)
			}
			crash(t, l)
			if c.failsAgain {
				failNextSync(&cache)
				if _, err := Open(next()); !errors.Is(err, errDisk) {
					t.Fatalf("got %v, want the error of the disk", err)
				}
			}
			l = openTestLog(t, next())
			store(t, l, last+1, last+2, 1)
			crash(t, l)
			powerCut(t, &cache)
			wantEntries(t, openTestLog(t, next()), 1, last+2)
		})
	}
}

func TestOpenWritesNoEntryAgainAfterClose(t *testing.T) {
	var cache faultfs.PageCache
	cfg := testConfig(t)
	l := openTestLog(t, cfg)
	store(t, l, 1, 6, 2)
	closeLog(t, l)
	cfg.FS = cache.Segments(walfs.New())
	failNextSync(&cache) // It needs a write.
	wantEntries(t, openTestLog(t, cfg), 1, 6)
}

func TestOpenStableRepeatsAWriteWhoseFsyncHasFailed(t *testing.T) {
	var cache faultfs.PageCache
	cfg := StableConfig{Dir: filepath.Join(t.TempDir(), "stable")}
	path := filepath.Join(cfg.Dir, boltFileName)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	firstPages := func() []byte {
		b, err := os.ReadFile(path)
		check(err)
		return b[:2*os.Getpagesize()]
	}
	s, err := OpenStable(cfg)
	check(err)
	check(s.SetVote(1, []byte("a")))
	before := firstPages()
	check(writeState(s.db, stableState{Sequence: 2, Values: map[string][]byte{voteCandidateKey: []byte("b")}}))
	check(s.Close())

	// bbolt has no file system that a test can replace, so the test repeats its last write, and this fsync fails.
	after := firstPages()
	f, err := cache.FS(vfs.Default).OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	check(err)
	_, err = f.WriteAt(before, 0)
	check(errors.Join(err, f.Sync()))
	failNextSync(&cache)
	_, err = f.WriteAt(after, 0)
	check(err)
	if err := errors.Join(f.Sync(), f.Close()); !errors.Is(err, errDisk) || bytes.Equal(before, after) {
		t.Fatalf("got %v, want a change that has failed", err)
	}

	cfg.fs = cache.FS(vfs.Default)
	s, err = OpenStable(cfg)
	check(err)
	check(s.Close())
	powerCut(t, &cache)
	if values, err := ReadStable(cfg.Dir); err != nil || string(values[voteCandidateKey]) != "b" {
		t.Fatalf("got %q and %v, want the vote for b", values, err)
	}
}
