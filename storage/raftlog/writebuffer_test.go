package raftlog

import (
	"bytes"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

func TestWritesAreLimitedInBytes(t *testing.T) {
	for _, c := range []struct{ mebibytes, want []int }{
		{[]int{0, 0, 0}, []int{3}},
		{[]int{10, 10}, []int{1, 1}},
		{[]int{0, 3, 3, 3, 0, 10, 0}, []int{3, 2, 1, 1}},
	} {
		var entries []*raft.Log
		for _, n := range c.mebibytes {
			entries = append(entries, &raft.Log{Data: make([]byte, n<<20)})
		}
		var got []int
		for ; len(entries) > 0; entries = entries[got[len(got)-1]:] {
			got = append(got, nextWrite(entries))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%d MiB: got writes of %d entries, want %d", c.mebibytes, got, c.want)
		}
	}
}

func TestSegmentsKeepNoLargeBuffers(t *testing.T) {
	cfg := testConfig(t)
	cfg.SegmentBytes = 20 << 20
	l := openTestLog(t, cfg)
	var all []*raft.Log
	write := func(what string, wantsBuffer bool, sizes ...int) {
		t.Helper()
		begin := len(all)
		for _, size := range sizes {
			entry := entryAt(uint64(len(all) + 1))
			entry.Data = noise(size)
			all = append(all, entry)
		}
		if err := l.StoreLogs(all[begin:]); err != nil {
			t.Fatal(err)
		}
		s, _, _, err := l.readHeader(uint64(len(all)))
		if err != nil {
			t.Fatal(err)
		}
		if hasBuffer := s.state.Load().writer != nil; hasBuffer != wantsBuffer {
			t.Errorf("after %s, the segment has its buffer: %v", what, hasBuffer)
		}
	}
	write("small entries", true, 100, 200)
	write("a very large entry", false, keptBufferMax)
	write("a small entry again", true, 100)
	write("large entries", true, 9<<20, 10<<20)
	write("the end of the segment", false, 1<<20)

	crash(t, l)
	l = openTestLog(t, cfg)
	for _, want := range all {
		var got raft.Log
		if err := l.GetLog(want.Index, &got); err != nil || !bytes.Equal(got.Data, want.Data) {
			t.Errorf("entry %d has %d of %d bytes, or other ones: %v", want.Index, len(got.Data), len(want.Data), err)
		}
	}
}
