package chaos

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// TestFullDiskOfAStoreStopsNewData fills the disk of one store. The disk of the data directory has room.
func TestFullDiskOfAStoreStopsNewData(t *testing.T) {
	tiers.Require(t, tiers.Release)
	require(t)
	for _, store := range []string{"log", "database", "snapshots", "stable"} {
		t.Run(store, func(t *testing.T) {
			dir := harness.Dir(t)
			disk := harness.NewDisk(t, dir, store, 128)
			n := harness.NewNode(t, dir, "a")
			disk.Unmount()
			folder := filepath.Join(n.Dir, store)
			disk.Mount = folder
			disk.Remount()
			n.Start()
			n.WaitReady()
			created := 0
			expect := func(status, watermark int) {
				t.Helper()
				harness.Eventually(t, exitWithin, fmt.Sprint("status ", status), func() error {
					created++
					a, err := n.Client().Create(fmt.Sprint(created), harness.Headers("Content-Type", "text/plain"), "a")
					metrics, _ := n.Client().Get("/metrics", nil)
					if err != nil || a.Status != status ||
						!strings.Contains(string(metrics.Body), fmt.Sprintf("\nmainstem_disk_watermark %d\n", watermark)) {
						return fmt.Errorf("got %s and %v, or another watermark than %d", a, err, watermark)
					}
					return nil
				})
			}
			expect(201, 0)
			disk.Fill()
			expect(507, 2)
			out, _ := exec.Command(harness.Binary(t), "doctor", "--url", n.URL(), "--data-dir", n.Dir).CombinedOutput()
			if !strings.Contains(string(out), folder+": 0% of the disk is free") || !strings.Contains(n.Log(), folder) {
				t.Errorf("doctor or the log does not name %s:\n%s\n%s", folder, out, n.Log())
			}
			disk.Free()
			expect(201, 0)
		})
	}
}
