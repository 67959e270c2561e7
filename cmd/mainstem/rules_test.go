package main

import (
	"path/filepath"
	"strings"
	"testing"
)

const rulesVariable = `DS_STREAMS__RULES=[{pattern = "runs/**", ttl = "1h", ttl_after_close = "1m", wait_for_creation = true}]`

func TestUpdateAndImportUnderRules(t *testing.T) {
	_, base := devWith(t, []string{rulesVariable})
	must(t, base, "", "", "create", "runs/kept")
	must(t, base, "", "", "create", "runs/ruled")
	must(t, base, "", "updated runs/kept", "update", "runs/kept", "--ttl=none", "--retain-age=7d", "--retain-bytes=1KiB")
	for _, flag := range []string{"--ttl=500ms", "--ttl=-1s", "--retain-bytes=-1", "--expires-at=soon", "--json"} {
		if _, _, code := ofStreams(t, base, "", "update", "runs/kept", flag); code == 0 {
			t.Errorf("%s was accepted", flag)
		}
	}
	file := filepath.Join(t.TempDir(), "runs.json")
	works(t, base, "", "exported 2 streams", "export", "-o", file)
	must(t, base, "", "", "delete", "runs/kept", "runs/ruled")
	works(t, base, "", "imported 2", "import", "--input", file)
	must(t, base, "", `"ttl_after_close_seconds":60`, "show", "runs/ruled", "--json")
	kept := must(t, base, "", `"retention_bytes":1024,"retention_age_seconds":604800`, "show", "runs/kept", "--json")
	if strings.Contains(kept, "ttl") {
		t.Fatalf("got %s, want no TTL", kept)
	}
}
