package bench

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
)

const writeOnceText = `This is the price of [write-once storage](guides/capacity.md#heavy-traffic-of-medium-appends). One node takes 1 GB of the
[steady load](#steady-state) with 4 KiB events in 256 streams. It then restarts with a cold page cache, and one reader reads every eighth
stream. Finally, every second stream is erased. Disk use is that of the whole data directory.`

const withoutWriteOnce = "Mainstem, one node without write-once storage"

var (
	diskAtRest     = figure("disk use", "MB")
	coldRead       = figure("cold read", "MB/s")
	diskAfterErase = figure("disk use after the erase", "MB")
)

func writeOnceSection() section {
	return section{title: "Write-once storage", text: writeOnceText, columns: true, variants: true, leads: true, rows: []row{{
		name: "4 KiB, 1 GB", config: bench.Config{Size: 4 << 10, Streams: 256, Megabytes: 1000}, run: runWriteOnce,
		servers: []string{oneNode, withoutWriteOnce}, values: []value{throughput, diskAtRest, coldRead, diskAfterErase},
		once: true, cold: true, ownBaseline: true,
	}}}
}

func runWriteOnce(t *testing.T, s running, c bench.Config) (*bench.Result, error) {
	r, err := runSteady(t, s, c)
	if err == nil {
		err = s.restartCold()
	}
	if err != nil {
		return nil, err
	}
	conn, name := harness.NewClient(s.url()), func(stream int) string { return fmt.Sprint("orders/", stream) }
	defer conn.CloseIdle()
	began, bytes := time.Now(), 0
	for stream := 0; stream < c.Streams; stream += 8 {
		content, err := conn.ReadAll(name(stream), "-1", nil)
		if err != nil {
			return nil, err
		}
		for _, chunk := range content.Chunks {
			bytes += len(chunk)
		}
	}
	r.Rates[coldRead.name] = float64(bytes) / 1e6 / time.Since(began).Seconds()
	r.Rates[diskAtRest.name] = diskAfterPurge(t, s, conn)
	for stream := 0; stream < c.Streams; stream += 2 {
		if a, err := conn.Delete(name(stream)); err != nil || a.Status != http.StatusNoContent {
			t.Fatal(a, err)
		}
	}
	r.Rates[diskAfterErase.name] = diskAfterPurge(t, s, conn)
	return r, nil
}

// diskAfterPurge returns the disk use of a single node in MB, once all removed data has left the disk.
func diskAfterPurge(t *testing.T, s running, conn *harness.Client) float64 {
	if a, err := conn.Do(t.Context(), http.MethodDelete, "/v1/streams?prefix=empty/&erase=true", nil, nil); err != nil || a.Status != http.StatusOK {
		t.Fatal(a, err)
	}
	harness.Eventually(t, 5*time.Minute, "a complete erase", func() error {
		var status struct{ Complete bool }
		a, err := conn.Get("/v1/streams?erase_id=last", nil)
		if err = errors.Join(err, json.Unmarshal(a.Body, &status)); err == nil && !status.Complete {
			err = fmt.Errorf("got %s", a.Body)
		}
		return err
	})
	used, err := harness.DiskUse(s.nodes[0].dir)
	if err != nil {
		t.Fatal(err)
	}
	return float64(used) / 1e6
}
