package conditions

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
)

var errBroken = errors.New("broken")

// observed is a List whose time passes only with pass.
type observed struct {
	*List
	lines    strings.Builder
	registry *prometheus.Registry
}

func withList(t *testing.T, test func(*testing.T, *observed)) {
	synctest.Test(t, func(t *testing.T) {
		o := &observed{registry: prometheus.NewRegistry()}
		o.List = New(Config{NodeID: "a", Log: slog.New(slog.NewTextHandler(&o.lines, nil)), Metrics: o.registry,
			Secrets: strings.NewReplacer("password", "(hidden)")})
		test(t, o)
	})
}

func (o *observed) pass(d time.Duration) {
	for range d / checkInterval {
		time.Sleep(checkInterval)
		o.Check()
	}
}

func (o *observed) want(t *testing.T, standing, starts, ends int) {
	t.Helper()
	log := o.lines.String()
	if len(o.Current()) != standing || strings.Count(log, " fix=") != starts || strings.Count(log, "has ended") != ends {
		t.Fatalf("got %+v and the log\n%swant %d conditions, %d starts or reminders and %d ends", o.Current(), log, standing, starts, ends)
	}
}

func TestAWatchedConditionFollowsTheState(t *testing.T) {
	withList(t, func(t *testing.T, o *observed) {
		state := errBroken
		o.WatchError(&Kind{Name: "k", Severity: Warning, Summary: "it fails", After: 5 * time.Second}, func() error { return state })
		start := time.Now().Add(checkInterval)
		o.pass(5 * time.Second)
		o.want(t, 0, 0, 0)
		state = errors.New("another cause")
		o.pass(time.Second)
		o.want(t, 1, 1, 0)
		if c := o.Current()[0]; c.Message != "on a, it fails: another cause" || !c.Since.Equal(start) {
			t.Fatalf("got %+v, want the last cause and the start %v", c, start)
		}
		o.pass(reminderInterval)
		o.want(t, 1, 2, 0)
		state = nil
		o.pass(time.Second)
		o.want(t, 0, 2, 1)
	})
}

func TestAReportedConditionEndsWithoutRepeats(t *testing.T) {
	withList(t, func(t *testing.T, o *observed) {
		k := &Kind{Name: "k", Severity: Critical, After: 10 * time.Second, Lasts: time.Minute}
		o.Observe(k, "", errBroken)
		o.pass(59 * time.Second)
		o.want(t, 0, 0, 0) // one failure
		o.Observe(k, "", errBroken)
		o.Observe(k, "other", nil)
		o.want(t, 1, 1, 0)
		time.Sleep(time.Minute)
		o.want(t, 0, 1, 0) // also if a function of Watch hangs
		o.Check()
		o.want(t, 0, 1, 1)
	})
}

func TestAConditionThatComesAndGoesFillsNoLog(t *testing.T) {
	withList(t, func(t *testing.T, o *observed) {
		k := &Kind{Name: "k", Severity: Warning, Lasts: time.Hour}
		for range 100 {
			o.Observe(k, "", errBroken)
			o.Observe(k, "", nil)
		}
		o.Observe(k, "", errBroken)
		o.want(t, 1, 1, 1)
		o.pass(restartInterval)
		o.want(t, 1, 2, 1) // The last line is true again.
		o.Report(k, Fault{Severity: Critical})
		o.want(t, 1, 3, 1)
	})
}

func TestTheListIsBoundedAndClean(t *testing.T) {
	withList(t, func(t *testing.T, o *observed) {
		for i := range 10 {
			k := &Kind{Name: fmt.Sprint(i), Severity: Warning, Lasts: time.Hour}
			for subject := range 100 {
				o.Report(k, Fault{Subject: fmt.Sprint(subject)})
			}
		}
		o.Report(&Kind{Name: "z", Severity: Critical, Lasts: time.Hour}, Fault{Cause: "password\n\x1b[2J\xff" + strings.Repeat("€", 9000)})
		list := o.Current()
		if m := list[0].Message; len(o.all()) != 10*subjectsMax+1 || len(list) != listedMax || len(m) > 2*textBytesMax ||
			!utf8.ValidString(m) || !strings.Contains(m, "(hidden)  [2J") || strings.Contains(o.lines.String(), "password") {
			t.Fatalf("got %d conditions, and first %q", len(list), m)
		}
	})
}

func TestAFindIsAProblemForAnHour(t *testing.T) {
	withList(t, func(t *testing.T, o *observed) {
		finds := 0.0
		o.WatchCount(DamageFound, "%s has %v", func() float64 { return finds })
		for _, step := range []struct {
			finds, metric float64
			wait          time.Duration
			listed        int
		}{{0, 0, time.Second, 0}, {2, 1, findTime, 1}, {2, 0, time.Second, 1}, {3, 1, time.Second, 1}} {
			finds = step.finds
			o.pass(step.wait)
			families, _ := o.registry.Gather()
			sum := 0.0
			for _, m := range families[0].GetMetric() {
				sum += m.GetGauge().GetValue()
			}
			if len(families[0].GetMetric()) != len(declared) || sum != step.metric || len(o.Current()) != step.listed {
				t.Fatalf("%+v: got the metric %v and %+v", step, sum, o.Current())
			}
		}
	})
}
