package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// TestMessageIDsOutlastRetention checks the cost of an ID in the capacity guide.
func TestMessageIDsOutlastRetention(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	const rounds, perAppend, messageBytes, idBytes = 20, 200, 32, 50
	perRound := 2000
	if tiers.Includes(tiers.Soak) {
		perRound = 100_000
	}
	// With a short log and small caches, the IDs dominate the footprint.
	n := harness.StartCluster(t, 1, "--raft-segment-bytes", "1MiB", "--raft-snapshot-bytes", "4MiB", "--raft-trailing-bytes", "4MiB",
		"--mem-table-bytes", "1MiB", "--cache-bytes", "8MiB").Leader()
	c := n.Client()
	retention := harness.Headers("Content-Type", "text/plain", "Stream-Retention-Bytes", fmt.Sprint(perRound/2*messageBytes))
	if a, err := c.Create("feed", retention, ""); err != nil || a.Status != 201 {
		t.Fatal(a, err)
	}
	send := func(first int, isDuplicate bool) {
		ids := make([]string, perAppend)
		for i := range ids {
			ids[i] = fmt.Sprint(first+i, "=", messageBytes)
		}
		h := harness.Headers("Content-Type", "text/plain", "Stream-Message-Ids", strings.Join(ids, ","))
		a, err := c.Append("feed", h, strings.Repeat("x", perAppend*messageBytes))
		if err != nil || strings.Count(a.Header.Get("Stream-Duplicate"), fmt.Sprint(isDuplicate)) != perAppend {
			t.Fatalf("IDs from %d: got %v, %v, want duplicates: %t", first, a, err, isDuplicate)
		}
	}
	var peaks [2]footprint // of each half
	for round := range rounds {
		for first := round * perRound; first < (round+1)*perRound; first += perAppend {
			send(first, false)
		}
		harness.Eventually(t, time.Minute, "the trim", func() error {
			a, err := c.Head("feed", nil)
			if want := fmt.Sprintf("_%016d", (round*perRound+perRound/2)*messageBytes); err == nil {
				if got := a.Header.Get("Stream-Earliest-Offset"); !strings.HasSuffix(got, want) {
					err = fmt.Errorf("got the earliest offset %q, want the suffix %s", got, want)
				}
			}
			return err
		})
		now, err := footprintOf(n)
		if err != nil {
			t.Fatal(err)
		}
		send(0, true)
		send((round+1)*perRound-perAppend, true)
		t.Logf("%d IDs: %+v", (round+1)*perRound, now)
		peak := &peaks[2*round/rounds]
		peak.disk, peak.resident = max(peak.disk, now.disk), max(peak.resident, now.resident)
	}
	// As for all data, a node needs room for a second copy.
	if int(peaks[1].disk) > int(peaks[0].disk)+16<<20+2*idBytes*perRound*rounds/2 || peaks[1].resident > peaks[0].resident+24<<20 {
		t.Errorf("got the peak %+v in the second half, want only its IDs more than in the first, %+v", peaks[1], peaks[0])
	}
}
