package doctor

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// TestMissingInputIsNotOK removes the input of checks. None of these checks may report ok.
func TestMissingInputIsNotOK(t *testing.T) {
	settings := []string{"bootstrap-expect", "access control", "web pages", "client encryption"}
	listed := []string{"clocks", "backup", "damage", "fsync", "certificates"}
	everyStatus := []string{"peer connections", "leader", "join tokens"}
	anyStatus := []string{"failure tolerance", "versions", "lag", "disk space"}
	withoutSettings := func(m *Member) { m.Settings, m.SettingsErr = nil, errors.New("403") }
	down := func(m *Member) { *m = Member{ID: m.ID, URL: m.URL, Err: errors.New("refused")} }
	for name, c := range map[string]struct {
		change       func(m *Member)
		members      string // IDs of the members to change
		checks       []string
		withoutInput bool
	}{
		"no settings":             {withoutSettings, "abc", settings, true},
		"no settings of one node": {withoutSettings, "b", settings, false},
		"one node is down":        {down, "c", append(append(everyStatus, listed...), settings...), false},
		"all nodes are down": {down, "abc", append(append(append(everyStatus, listed...), settings...),
			anyStatus...), true},
		"no permission": {func(m *Member) { down(m); m.Obstacle = Denied }, "abc",
			append(append(everyStatus, settings...), anyStatus...), true},
	} {
		t.Run(name, func(t *testing.T) {
			x := newFixture().examination()
			for i := range x.Members {
				if strings.Contains(c.members, x.Members[i].ID) {
					c.change(&x.Members[i])
				}
			}
			unknown := map[string]Finding{}
			for _, f := range x.Findings() {
				if f.Level == Unknown {
					unknown[f.Check] = f
				}
			}
			for _, f := range x.Findings() {
				if _, both := unknown[f.Check]; both && f.Level == OK && f.Node == "" {
					t.Errorf("got %+v, although the check is unknown", f)
				}
			}
			for _, check := range c.checks {
				f, ok := unknown[check]
				if !ok || f.Message == "" || f.Fix == "" || f.WithoutInput() != c.withoutInput {
					t.Errorf("%s: got %+v, want the level unknown with a reason and a fix, without input: %v",
						check, f, c.withoutInput)
				}
			}
		})
	}
}

func TestNoMembersIsUnknown(t *testing.T) {
	for _, f := range (Examination{At: time.Now()}).Findings() {
		if f.Level == OK {
			t.Errorf("got %+v", f)
		}
	}
}
