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

func TestSmallHeapGrowsToItsMinimum(t *testing.T) {
	const mb = 1 << 20
	for name, tt := range map[string]struct {
		live, heap uint64
		want       int
	}{
		"empty":                   {0, 64 * mb, 1100},
		"1 MB":                    {mb, 64 * mb, 1100},
		"an idle node":            {4 * mb, 48 * mb, 1100},
		"a quarter":               {16 * mb, 64 * mb, 300},
		"half":                    {32 * mb, 64 * mb, 100},
		"more than half":          {40 * mb, 64 * mb, 100},
		"the minimum":             {64 * mb, 64 * mb, 100},
		"far above":               {4096 * mb, 64 * mb, 100},
		"little memory, idle":     {4 * mb, 16 * mb, 300},
		"little memory, half way": {12 * mb, 16 * mb, 100},
	} {
		if got := percentFor(tt.live, tt.heap); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}

// TestDelayGCFollowsTheLiveData runs in its own process, because live data of other tests changes the
// size at which the heap is collected.
func TestDelayGCFollowsTheLiveData(t *testing.T) {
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
	goalBecomes("before DelayGC", 0, 8)
	stop := DelayGC()
	goalBecomes("a small heap", 40, 52)
	live := make([]byte, 64<<20)
	goalBecomes("64 MB of live data", 128, 136)
	runtime.KeepAlive(live)
	goalBecomes("a small heap again", 40, 52)
	stop()
	for range 3 { // A cleanup is still pending.
		goalBecomes("after stop", 0, 8)
	}
}
