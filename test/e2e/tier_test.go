package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

func TestArchivedDataIsReadThroughEveryNode(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	folder := t.TempDir()
	c := harness.StartCluster(t, 3, "--tier-url", "file://"+folder, "--tier-local-bytes", "1",
		"--tier-object-bytes", "2MiB", "--tier-delete-after", "1s")
	must := func(a harness.Answer, err error) harness.Answer {
		t.Helper()
		if err != nil || a.Status >= 300 {
			t.Fatal(a, err)
		}
		return a
	}
	client, plain, want := c.Leader().Client(), harness.Headers("Content-Type", "text/plain"), ""
	must(client.Create("small", harness.Headers("Content-Type", "application/json"), "[1,22,333]"))
	must(client.Create("large", plain, ""))
	for i := range 20 {
		data := strings.Repeat(fmt.Sprint(i, ";"), 100_000)
		must(client.Append("large", plain, data))
		want += data
	}
	harness.Eventually(t, time.Minute, "all data is archived", func() error {
		if got, err := metric(c.Leader(), "mainstem_tier_archived_bytes"); int(got) != len(want)+len("1,22,333,") {
			return fmt.Errorf("got %v bytes, %v", got, err)
		}
		return nil
	})
	c.Kill()
	c.Start()
	c.WaitReady()
	client = c.Followers()[0].Client()
	must(client.Append("large", plain, "new"))
	must(client.Create("fork", harness.Headers("Stream-Forked-From", harness.StreamPath("small"),
		"Stream-Fork-Offset", "0000000000000000_0000000000000000", "Stream-Fork-Sub-Offset", "2"), ""))
	for _, n := range c.Nodes {
		if got, err := n.Client().ReadAll("large", "-1", nil); err != nil || string(got.Bytes()) != want+"new" {
			t.Fatalf("%s returns %d bytes, %v", n.ID, len(got.Bytes()), err)
		}
		if got := must(n.Client().Read("fork", "-1", nil)); string(got.Body) != "[1,22]" {
			t.Fatalf("%s returns %s", n.ID, got)
		}
	}
	c.WaitEqual()
	for _, name := range []string{"small", "large", "fork"} {
		must(client.Delete(name))
	}
	harness.Eventually(t, time.Minute, "all objects are deleted", func() error {
		if files, _ := filepath.Glob(filepath.Join(folder, "*", "objects", "*")); len(files) > 0 {
			return fmt.Errorf("got %v", files)
		}
		return nil
	})
}
