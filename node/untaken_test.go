package node

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"mainstem/fsm"
	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
)

func TestUntakenRunsAreOneConditionWhoseNamesStayOutOfTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		var u fsm.Untaken
		list := conditions.New(conditions.Config{Log: slog.New(slog.NewTextHandler(&log, nil))})
		list.Watch(conditions.RunsNotTaken, func() []conditions.Fault { return untakenFaults(u) })
		long := strings.Repeat("x", untakenFolderBytesMax)
		c := conditionstest.Cycle(t, conditions.RunsNotTaken, conditionstest.Checked(list), func() {
			u = fsm.Untaken{Count: 12, Folders: []fsm.UntakenFolder{{Name: "runs/chat/", Count: 5}, {Name: "users/ann/", Count: 3},
				{Name: long + "/", Count: 2}, {Name: "d/", Count: 1}, {Name: "e/", Count: 1}}}
		}, func() { u = fsm.Untaken{} })
		want := `no server takes 12 runs (5 in "runs/chat/", 3 in "users/ann/", 2 in "` + long + `...", 2 in other folders)`
		if c.Message != want || c.Severity.IsProblem() {
			t.Errorf("got %q with the severity %s, want the advice %q", c.Message, c.Severity, want)
		}
		if got := log.String(); !strings.Contains(got, "no server takes 12 runs") || strings.Contains(got, "users/ann") {
			t.Errorf("got the log %s, want the number without names", got)
		}
	})
}
