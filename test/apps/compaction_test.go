package apps

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const compactedRows = 1000

var compactHeaders = harness.Headers("Content-Type", "application/json", "Stream-Compact", "state")

// startCompacting starts a cluster with the compacted stream "rows".
func startCompacting(t *testing.T, args ...string) *harness.Cluster {
	c := harness.StartCluster(t, 3, append(args, "--compaction-min-age", "0", "--compaction-delete-retention", "1ms")...)
	harness.Eventually(t, stepTimeout, "the members have agreed on a feature level", func() error {
		if a, err := c.Nodes[0].Client().Create("rows", compactHeaders, ""); err != nil || a.Status >= 300 {
			return fmt.Errorf("got %s, %v", a, err)
		}
		return nil
	})
	return c
}

func TestStreamDBAfterALongSleep(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	c := startCompacting(t)
	startProgram(t, nil, "node", "compaction.mjs", c.Nodes[0].URL()).waitOutput(t, "all checks passed")
}

// rowValue is a hash, so that compression does not reduce the disk usage much.
func rowValue(key string, version int) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, key, ":", version)))
}

func updateAllRows(t *testing.T, client *harness.Client, version int) {
	changes := make([]string, compactedRows)
	for key := range changes {
		changes[key] = fmt.Sprintf(`{"type":"t","key":"%d","value":%q,"headers":{"operation":"update"}}`,
			key, rowValue(fmt.Sprint(key), version))
	}
	a, err := client.Append("rows", compactHeaders, "["+strings.Join(changes, ",")+"]")
	if err != nil || a.Status != http.StatusNoContent {
		t.Fatal(a, err)
	}
}

// expectRows waits until a new reader gets one message for each row.
func expectRows(t *testing.T, client *harness.Client, name string, version int) {
	harness.Eventually(t, stepTimeout, "the stream is compacted", func() error {
		content, err := client.ReadAll(name, "-1", nil)
		if err != nil {
			t.Fatal(err)
		}
		var messages []struct{ Key, Value string }
		if err := json.Unmarshal(content.JSON(), &messages); err != nil || len(messages) != compactedRows {
			return fmt.Errorf("got %d messages, %v", len(messages), err)
		}
		for key, m := range messages {
			if m.Key != fmt.Sprint(key) || m.Value != rowValue(m.Key, version) {
				t.Fatalf("row %d is %v", key, m)
			}
		}
		return nil
	})
}

// The soak test has a million updates with 135 MB.
func TestACompactedStreamStaysSmall(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	const databaseBytesMax = 16 << 20
	versions := 20
	if tiers.Includes(tiers.Soak) {
		versions = 1000
	}
	c := startCompacting(t, "--mem-table-bytes", "2MiB")
	node, backups := c.Followers()[0], t.TempDir()
	client := node.Client()
	run := func(args ...string) {
		if out, err := exec.Command(harness.Binary(t), args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	for version := 1; version <= versions; version++ {
		updateAllRows(t, client, version)
		if version%(versions/2) != 0 {
			continue
		}
		expectRows(t, client, "rows", version)
		run("backup", "create", backups, "--url", node.URL())
		harness.Eventually(t, stepTimeout, "the database is small", func() error {
			used, err := harness.DiskUse(filepath.Join(node.Dir, "database"))
			if err != nil || used > databaseBytesMax {
				return fmt.Errorf("it has %d bytes, %v", used, err)
			}
			t.Logf("after %d updates, the database has %d bytes", version*compactedRows, used)
			return nil
		})
	}
	c.WaitEqual()
	run("backup", "verify", backups)
	run("backup", "restore", backups, "--streams", "rows", "--prefix", "old-", "--into", node.URL()+"/v1/stream")
	expectRows(t, client, "old-rows", versions)
	if a, err := client.Head("old-rows", nil); err != nil || a.Header.Get("Stream-Compact") != "state" {
		t.Fatal(a, err)
	}
}
