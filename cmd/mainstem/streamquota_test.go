package main

import (
	"strings"
	"testing"
)

func TestDuShowsTheQuotaOfTheSettings(t *testing.T) {
	_, base := devWith(t, []string{`DS_STREAMS__QUOTAS=[{folders = "users/*/", max_bytes = "1MiB", max_streams = 1}]`})
	must(t, base, "", "", "create", "users/ann/a", "12345")
	if _, notes, code := ofStreams(t, base, "", "create", "users/ann/b"); code == 0 || !strings.Contains(notes, "quota of 1 streams") {
		t.Errorf("a second stream gets the exit code %d and %q", code, notes)
	}
	for _, prefix := range []string{"users/", "users/ann/"} {
		if got := must(t, base, "", "", "du", prefix); strings.Count(got, "quota: ") != 1 || !strings.Contains(got, "MiB, 1 of 1 streams\n") {
			t.Errorf("du %s prints %q", prefix, got)
		}
	}
	if got := must(t, base, "", "", "du", "users/", "--json"); !strings.Contains(got, `"quota":{"max_bytes":1048576,"max_streams":1,`) {
		t.Errorf("du --json prints %q", got)
	}
	must(t, base, "", "", "fork", "users/ann/a", "copy")
	must(t, base, "", "", "delete", "users/ann/a")
	if got := must(t, base, "", "", "du", "users/"); strings.Count(got, "0 B + ") != 2 || strings.Count(got, " B for forks") != 2 {
		t.Errorf("du prints %q for data that only a fork keeps", got)
	}
}
