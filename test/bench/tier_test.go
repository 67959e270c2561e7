package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// TestCompareWithTier measures appends with and without the tier, and fails if they lose more than 10 %. The tier
// uploads during the measurement. Its folder is in memory, because a real store does not use the disk of a node.
func TestCompareWithTier(t *testing.T) {
	requireBenchmarks(t)
	table := "| load | server | without the tier | with the tier | ratio (range of the rounds) |\n|---|---|---|---|---|\n"
	for _, at := range []struct{ row, server string }{{"16 writers", oneNode}, {"256 writers", oneNode},
		{"64 writers", threeNodes}, {"batches of 100 messages, 4 writers", oneNode}, {"64 KiB, 8 writers", oneNode}} {
		t.Run(at.row+", "+at.server, func(t *testing.T) {
			row := rowNamed(at.row)
			row.config.Warmup, row.config.Duration = 3*time.Second, 6*time.Second
			if at.server == threeNodes { // The first upload waits until all members have confirmed the marker.
				row.config.Warmup = 8 * time.Second
			}
			without, with := compare(t, row, at.server, starter(at.server, ""), func(t *testing.T) running {
				return starter(at.server, "", "--tier-url", "file://"+tierFolder(t), "--tier-local-bytes", "8MiB")(t)
			})
			rate := row.values[0]
			table += comparison(row, rate, without, with)
			if ratio := with.median(rate) / without.median(rate); ratio < 0.9 {
				t.Errorf("got the ratio %.2f, want at least 0.90", ratio)
			}
		})
	}
	fmt.Print(table)
}

// tierFolder returns an empty folder. The test fails if the folder has no object at its end.
func tierFolder(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "mainstem-tier-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		objects, _ := filepath.Glob(dir + "/*/objects/*")
		if t.Logf("objects in the tier: %d", len(objects)); len(objects) == 0 {
			t.Error("the tier has uploaded nothing")
		}
		os.RemoveAll(dir)
	})
	return dir
}
