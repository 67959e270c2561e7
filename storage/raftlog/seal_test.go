package raftlog

import "testing"

func TestEndSegmentLetsTheFileOfAnEntryGo(t *testing.T) {
	cfg := testConfig(t)
	l := openTestLog(t, cfg)
	store(t, l, 1, 2, 1)
	first := onlySegment(t, cfg.Dir)
	crash(t, l)
	l = openTestLog(t, cfg) // A recovered segment can end too.
	if _, ok := l.EndSegment(1); ok {
		t.Fatal("the only segment counts as ended")
	}
	store(t, l, 3, 5, 1)
	if end, ok := l.EndSegment(1); end != 3 || !ok {
		t.Fatalf("got the end %d, %v", end, ok)
	}
	crash(t, l)
	l = openTestLog(t, cfg)
	wantEntries(t, l, 1, 5)
	if err := l.DeleteRange(1, 3); err != nil {
		t.Fatal(err)
	}
	wantEntries(t, l, 4, 5)
	if end, ok := l.EndSegment(1); end != 1 || !ok || onlySegment(t, cfg.Dir) == first {
		t.Errorf("after the deletion, got the end %d, %v, or the first segment remains", end, ok)
	}
}
