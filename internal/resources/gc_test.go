package resources

import (
	"bytes"
	"os"
	"os/exec"
	"runtime"
	"runtime/metrics"
	"testing"
	"time"
)

func TestGarbageFollowsTheLoad(t *testing.T) {
	for name, tt := range map[string]struct {
		live, scanned, inInterval uint64 // in MiB
		want                      int
	}{
		"empty":                          {0, 0, 0, 1100},
		"an idle node":                   {4, 3, 0, 200},
		"a small heap under load":        {4, 3, 500, 1100},
		"a third of the small heap":      {16, 8, 500, 200},
		"a small heap with one writer":   {8, 3, 6, 300},
		"a small heap with ten writers":  {16, 3, 12, 200},
		"memtables and a few answers":    {40, 4, 1, 20},
		"memtables and many answers":     {40, 8, 16, 40},
		"memtables under load":           {40, 8, 500, 100},
		"full caches under load":         {256, 16, 500, 25},
		"large caches":                   {4096, 16, 500, 20},
		"data with pointers":             {200, 150, 1, 75},
		"cached streams under load":      {125, 50, 30, 80},
		"cached streams and few appends": {125, 50, 10, 40},
		"many pointers under load":       {400, 100, 500, 32},
		"stacks in addition to the heap": {100, 300, 1, 100},
	} {
		if got := percentFor(heap{live: tt.live << 20, scanned: tt.scanned << 20}, tt.inInterval<<20); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}

// TestPaceGCFollowsTheLiveData runs in its own process, because live data of other tests changes the
// size at which the heap is collected.
func TestPaceGCFollowsTheLiveData(t *testing.T) {
	const child = "MAINSTEM_TEST_CHILD"
	if os.Getenv(child) == "" {
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.count=1")
		cmd.Env = append(os.Environ(), child+"=1", "GOGC=", "GOMEMLIMIT=")
		out, err := cmd.CombinedOutput()
		if err != nil || !bytes.Contains(out, []byte("--- PASS")) {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	// A cleanup calls adjust some time after a collection. The goal is the size at which the next collection ends.
	goalBecomes := func(what string, least, most uint64) {
		t.Helper()
		goal := []metrics.Sample{{Name: "/gc/heap/goal:bytes"}}
		for range 3000 {
			runtime.GC()
			time.Sleep(10 * time.Millisecond)
			metrics.Read(goal)
			if mb := goal[0].Value.Uint64() >> 20; least <= mb && mb <= most {
				return
			}
		}
		t.Fatalf("%s: the goal is %d MB, want %d to %d", what, goal[0].Value.Uint64()>>20, least, most)
	}
	goalBecomes("before PaceGC", 0, 5)
	stop := PaceGC()
	goalBecomes("a small heap", 7, 48)
	blocks := make([]byte, 64<<20)
	goalBecomes("64 MB without pointers", 72, 82)
	runtime.KeepAlive(blocks)
	pointers := make([]*byte, 8<<20)
	goalBecomes("64 MB of pointers", 120, 136)
	runtime.KeepAlive(pointers)
	goalBecomes("a small heap again", 7, 48)
	stop()
	for range 3 { // A cleanup is still pending.
		goalBecomes("after stop", 0, 5)
	}
}
