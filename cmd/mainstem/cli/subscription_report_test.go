package cli

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster/doctor/triage"
)

// troubledSubscription has 5,000 streams, whose lag is their number, and 100 dead workers.
func troubledSubscription() (d subscriptionDetails) {
	at := time.Now().Add(-9 * time.Second).UnixMilli()
	d.subscriptionHealth = subscriptionHealth{State: "no_workers", Pending: 4999, Problems: []triage.Problem{
		{Text: "No worker has taken work for 9s.", Fix: "Check that the workers are running."}, triage.Loss(20, 9*time.Second)}}
	for i := range uint64(5000) {
		d.Streams = append(d.Streams, linkedStream{fmt.Sprint("orders/", i), "glob", "OFFSET", new(uint64(7)), &i, i > 0, 0})
	}
	for i := range 100 {
		d.Workers = append(d.Workers, subscriptionWorker{Worker: fmt.Sprint("pod/", i), Absent: true, ActiveAt: at})
	}
	return d
}

func wantText(t *testing.T, got, pattern string) {
	t.Helper()
	if !regexp.MustCompile(pattern).MatchString(strings.Join(strings.Fields(got), " ")) {
		t.Fatalf("got\n%.3000s\nwant %s", got, pattern)
	}
}

func TestReportFitsAScreenWithTheProblemFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := troubledSubscription()
		wantText(t, newSubscriptionReport(d, io.Discard).screen(), `^No worker has taken work for 9s.* removed 20 B .* status no workers `+
			`.* STATE orders/4999 7 4999 pending orders/4998 .* more streams.* pod/0 absent `)
		for i, s := range d.Streams[:100] {
			d.Stuck = append(d.Stuck, stuckStream{Stream: s.Path, Index: s.Index, Lag: s.Lag, Attempts: 5, Crashes: 2,
				Error: fmt.Sprint("\x1b\n", i, strings.Repeat("x", 250))})
		}
		got := newSubscriptionReport(d, io.Discard).screen()
		wantText(t, got, `9s ago. orders/0: \\u001b\\u000a0x+\.\.\. .*are running. .* STATE orders/0 7 0 5 failures \(2 crashed\), waiting`)
		if lines := regexp.MustCompile(`.{1,80}\n?|\n`).FindAllString(got, -1); len(lines) > 22 {
			t.Fatalf("got %d lines, want at most 22:\n%s", len(lines), got)
		}
	})
}

func TestReportCutsLongTextsOnlyOnAScreen(t *testing.T) {
	long := strings.Repeat("\x01", 255) + "end"
	d := troubledSubscription()
	d.Problems[0].Text, d.Description, d.Stuck = long, &long, []stuckStream{{Stream: "orders/1", Attempts: 1, Error: long}}
	report := newSubscriptionReport(d, io.Discard)
	if got := report.screen(); screenHeight(got) > screenLines {
		t.Fatalf("got %d lines:\n%s", screenHeight(got), got)
	}
	wantText(t, report.text(1, 1), `orders/1: (\\u0001)+end `)
}

func TestReportSaysIfSomeLagsWereNotMeasured(t *testing.T) {
	for pending, want := range map[int]bool{1000: false, 1001: true} {
		d := troubledSubscription()
		d.Streams = d.Streams[:1+pending]
		if got := newSubscriptionReport(d, io.Discard).screen(); strings.Contains(got, "Only the first 1,000") != want {
			t.Errorf("with %d pending streams, got\n%s", pending, got)
		}
	}
}

func TestSubscriptionCommandsRecogniseATerminal(t *testing.T) {
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil || !isTerminal(terminal) {
		t.Skip("this machine has no pseudo-terminal")
	}
	defer terminal.Close()
	if !isTerminal(newNodeClient(Invocation{Stdout: terminal}).out) {
		t.Fatal("a terminal would get escaped names")
	}
}

func TestListNamesEachState(t *testing.T) {
	for want, health := range map[string]subscriptionHealth{
		"active 0 streams 2":    {State: "active"},
		"unknown 0 streams 2":   {},
		"no workers 1 stream 0": {State: "no_workers", Pending: 1, AbsentWorkers: 2},
	} {
		var out strings.Builder
		if err := printSubscriptions(&out, []subscriptionSummary{{subscriptionHealth: health, ID: "mailer", Workers: 2}}); err != nil {
			t.Fatal(err)
		}
		wantText(t, out.String(), "mailer - "+want+"$")
	}
}
