package cli

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRestoreShowsProgressWithoutATerminal(t *testing.T) {
	for quiet, want := range map[bool]int{false: 2, true: 0} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			r := backupRestore{backupCommands: &backupCommands{nodeClient: &nodeClient{}, notes: notes{progress: &out, quiet: quiet}}}
			p := r.newProgress()
			for second := range int64(12) {
				p.set(second << 20)
				time.Sleep(time.Second)
			}
			if strings.Count(out.String(), " restored so far\n") != want {
				t.Fatalf("got %q, want %d lines", out.String(), want)
			}
		})
	}
}
