//go:build linux

package raftlog

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"
)

func TestPlacesStayValidAfterTheLogHasChanged(t *testing.T) {
	cfg, kept := Config{Dir: t.TempDir(), SegmentBytes: 4096}, t.TempDir()
	entry := func(index, term uint64) *raft.Log {
		return &raft.Log{Index: index, Term: term, Data: bytes.Repeat([]byte{byte(index), byte(term)}, 500+int(index))}
	}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := Open(cfg)
	check(err)
	defer func() { check(l.Close()) }()
	places := map[*raft.Log]Place{}
	path := func(p Place) string { return filepath.Join(kept, filepath.Base(l.segmentPath(p.Segment))) }
	keep := func(e *raft.Log) {
		t.Helper()
		p, err := l.Locate(e)
		check(err)
		check(l.Link(p.Segment, path(p)))
		places[e] = p
	}
	for index := uint64(1); index <= 10; index++ {
		check(l.StoreLog(entry(index, 1)))
		keep(entry(index, 1))
	}
	check(l.DeleteRange(10, 10))
	check(l.StoreLogs([]*raft.Log{entry(10, 2), entry(11, 2)}))
	if p, err := l.Locate(entry(10, 1)); err == nil {
		t.Fatalf("got %v for a replaced entry", p)
	}
	check(l.Close())
	l, err = Open(cfg)
	check(err)
	first := entry(1, 1)
	for _, e := range []*raft.Log{first, entry(9, 1), entry(10, 2), entry(11, 2)} {
		keep(e)
	}
	copied := filepath.Join(kept, "copy")
	if err := os.WriteFile(copied, nil, 0o600); err != nil || l.Link(places[first].Segment, copied) == nil {
		t.Fatalf("another file was taken for the segment, or %v", err)
	}
	check(l.DeleteRange(1, 9))
	for e, p := range places {
		content, err := os.ReadFile(path(p))
		if err != nil || !bytes.HasPrefix(content[p.Offset:], e.Data) {
			t.Fatalf("entry %d of term %d is not at %v, or %v", e.Index, e.Term, p, err)
		}
		if got, want := l.Uses(p.Segment), e.Term == 2; got != want {
			t.Fatalf("entry %d of term %d: got used %v, want %v", e.Index, e.Term, got, want)
		}
	}
}

// A process that is killed before its fsync leaves an entry that only the page cache has.
func TestLinkWritesTheSegmentToDisk(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := Open(Config{Dir: t.TempDir(), SegmentBytes: 1 << 20})
	check(err)
	defer func() { check(l.Close()) }()
	entry := &raft.Log{Index: 1, Term: 1, Data: []byte("data")}
	check(l.StoreLog(entry))
	p, err := l.Locate(entry)
	check(err)
	f, err := os.OpenFile(l.segmentPath(p.Segment), os.O_RDWR, 0)
	check(err)
	defer func() { check(f.Close()) }()
	_, err = f.WriteAt(entry.Data, int64(p.Offset))
	check(err)
	var pages unix.Cachestat_t
	count := func() error {
		return unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{Off: uint64(p.Offset), Len: 1}, &pages, 0)
	}
	if err := count(); err != nil || pages.Dirty == 0 {
		t.Skipf("the system reports no unwritten page; this needs Linux 6.5 and a disk: %v", err)
	}
	check(l.Link(p.Segment, filepath.Join(t.TempDir(), "kept")))
	if check(count()); pages.Dirty+pages.Writeback > 0 {
		t.Errorf("the entry is not on disk: %+v", pages)
	}
}
