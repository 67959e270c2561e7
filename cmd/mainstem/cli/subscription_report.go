package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"mainstem/cluster"
	"mainstem/cluster/doctor/triage"
)

// A report fits on a terminal of 80 by 24 characters, between the command and the next prompt.
const (
	screenColumns = 80
	screenLines   = 22
	reportRowsMax = 12
	screenTextMax = 120 // characters of an error or a description
)

// measuredLagsMax is the number of pending streams whose lag a node reports.
const measuredLagsMax = 1000

// subscriptionReport is the layout of `subscription show`. Each part lists its problems first, so that it can
// be cut short.
type subscriptionReport struct {
	subscriptionDetails
	rows           []lagRow
	pendingStreams int // of Streams; Pending is missing for raw wakes
}

type lagRow struct {
	name, state, lastError string
	index, lag             *uint64
}

// newSubscriptionReport orders the streams: the stuck and the deferred ones first, and then the others by their lag.
func newSubscriptionReport(d subscriptionDetails, out io.Writer) subscriptionReport {
	r := subscriptionReport{subscriptionDetails: d}
	isStuck := map[string]bool{}
	for _, s := range d.Stuck {
		isStuck[s.Stream] = true
		r.rows = append(r.rows, lagRow{nameFor(out, s.Stream), s.history() + s.state(), s.Error, s.Index, s.Lag})
	}
	for _, s := range d.Deferred {
		isStuck[s.Stream] = true
		r.rows = append(r.rows, lagRow{nameFor(out, s.Stream), "deferred, " + s.state(), s.Error, s.Index, s.Lag})
	}
	byLag := func(a, b linkedStream) int { return cmp.Compare(b.urgency(), a.urgency()) }
	for _, s := range slices.SortedStableFunc(slices.Values(d.Streams), byLag) {
		if s.Pending {
			r.pendingStreams++
		}
		if !isStuck[s.Path] {
			r.rows = append(r.rows, lagRow{nameFor(out, s.Path), s.state(), "", s.Index, s.Lag})
		}
	}
	r.Pending = max(r.Pending, uint64(r.pendingStreams))
	order := []string{"failing", "busy", "stopping", "idle", "absent"} // Each deploy can leave absent workers behind.
	r.Workers = slices.SortedStableFunc(slices.Values(d.Workers), func(a, b subscriptionWorker) int {
		return slices.Index(order, a.state()) - slices.Index(order, b.state())
	})
	return r
}

// screen returns the longest report that fits on a screen.
func (r subscriptionReport) screen() string {
	r.Problems, r.rows = slices.Clone(r.Problems), slices.Clone(r.rows)
	for i, p := range r.Problems {
		r.Problems[i].Text = shortCell(p.Text)
	}
	for i, row := range r.rows {
		r.rows[i].lastError = shortCell(row.lastError)
	}
	if r.Description != nil {
		r.Description = new(shortCell(*r.Description))
	}
	for rows := reportRowsMax; ; rows-- {
		if text := r.text(rows, (rows+2)/3); rows == 1 || screenHeight(text) <= screenLines {
			return text
		}
	}
}

// text returns the report with a limited number of streams, and another limit for errors and for workers.
func (r subscriptionReport) text(streamsMax, othersMax int) string {
	var text strings.Builder
	w := newTable(&text)
	if problems := r.problemLines(othersMax); len(problems) > 0 {
		fmt.Fprint(w, strings.Join(problems, "\n"), "\n\n")
	}
	r.printFacts(w)
	r.printLagRows(w, r.rows, streamsMax)
	if len(r.Workers) > 0 {
		fmt.Fprintln(w, "\nWORKER\tSTATE\tSTREAMS\tLAST ACTIVE")
	}
	for _, worker := range r.Workers[:min(othersMax, len(r.Workers))] {
		fmt.Fprintf(w, "%s\t%s\t%d\t%s ago\n", cellText(worker.Worker), worker.state(), worker.Streams, ageOf(worker.ActiveAt))
	}
	printOmitted(w, len(r.Workers)-othersMax, "worker")
	w.Flush()
	return text.String()
}

// problemLines returns the node's diagnosis, the errors of streams, and the fix of the most urgent problem.
func (r subscriptionReport) problemLines(errorsMax int) (lines []string) {
	for _, p := range r.Problems {
		lines = append(lines, cellText(p.Text))
	}
	lines = append(lines, r.distinctErrors(errorsMax)...)
	if len(r.Problems) > 0 {
		lines = append(lines, cellText(r.Problems[0].Fix))
	}
	return lines
}

// distinctErrors returns each error once, with the first stream that has it.
func (r subscriptionReport) distinctErrors(limit int) (lines []string) {
	seen := map[string]bool{"": true}
	for _, row := range r.rows {
		if !seen[row.lastError] && len(lines) < limit {
			seen[row.lastError] = true
			lines = append(lines, "  "+row.name+": "+cellText(row.lastError))
		}
	}
	return lines
}

func (r subscriptionReport) printFacts(w io.Writer) {
	fmt.Fprintf(w, "status\t%s\nbacklog\t%s\npattern\t%s\nlease\t%s\n",
		r.state(), r.backlog(), r.patternText(), time.Duration(r.LeaseTTL)*time.Millisecond)
	if r.folder != "" {
		fmt.Fprintf(w, "folder\t%s (%d of %s pending)\n", cellText(r.folder), r.pendingStreams, withUnit(uint64(len(r.Streams)), "stream"))
	}
	if r.Progress != nil {
		fmt.Fprintf(w, "change\t%s\n", r.Progress)
	}
	if r.Description != nil && *r.Description != "" {
		fmt.Fprintf(w, "description\t%s\n", cellText(*r.Description))
	}
	if r.Webhook != nil {
		fmt.Fprintf(w, "webhook\t%s\n", cellText(r.Webhook.URL))
	}
	if r.WakeStream != nil && len(r.Workers) == 0 {
		fmt.Fprintf(w, "wake stream\t%s\n", cellText(*r.WakeStream))
	}
	if slices.Contains(r.WakeOn, "close") {
		fmt.Fprintf(w, "delivers on\t%s\n", strings.Join(r.WakeOn, ", "))
	}
	if r.MinInterval != 0 {
		fmt.Fprintf(w, "min interval\t%s\n", time.Duration(r.MinInterval)*time.Millisecond)
	}
}

func (r subscriptionReport) printLagRows(w io.Writer, rows []lagRow, limit int) {
	if len(rows) > 0 {
		fmt.Fprintln(w, "\nSTREAM\tPOSITION\tLAG\tSTATE")
	}
	for _, row := range rows[:min(limit, len(rows))] {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", row.name, numberOrDash(row.index), numberOrDash(row.lag), row.state)
	}
	printOmitted(w, len(rows)-limit, "stream")
	switch {
	case r.StreamsOmitted && r.folder != "":
		fmt.Fprintln(w, "Only the first 10,000 streams of the folder were read; use a subfolder.")
	case r.pendingStreams > measuredLagsMax, r.StreamsOmitted && r.pendingStreams == measuredLagsMax:
		fmt.Fprintln(w, "Only the first 1,000 pending streams were measured; others may lag more.")
	case r.StreamsOmitted:
		fmt.Fprintln(w, "Idle streams and timers are omitted; use --prefix to list those of a folder.")
	}
}

// shortCell is cellText for a text that must leave room on the screen.
func shortCell(text string) string {
	runes := []rune(cellText(text))
	if len(runes) > screenTextMax {
		return string(runes[:screenTextMax]) + "..."
	}
	return string(runes)
}

func printOmitted(w io.Writer, count int, noun string) {
	if count > 0 {
		fmt.Fprintf(w, "and %s; use --all to list them\n", withUnit(uint64(count), "more "+noun))
	}
}

// screenHeight counts the lines of a text after a terminal has wrapped them.
func screenHeight(text string) (lines int) {
	for line := range strings.Lines(text) {
		lines += 1 + utf8.RuneCountInString(line)/screenColumns
	}
	return lines
}

func numberOrDash(n *uint64) string {
	if n == nil {
		return "-"
	}
	return fmt.Sprint(*n)
}

// urgency puts a pending stream whose lag is unknown between the lagging and the finished streams.
func (s linkedStream) urgency() (n uint64) {
	if s.RetryAt != 0 {
		return 1
	}
	if s.Lag != nil {
		n = *s.Lag
	}
	if s.Pending {
		n++
	}
	return n
}

func (s linkedStream) state() string {
	switch {
	case s.Pending:
		return "pending"
	case s.RetryAt != 0:
		return "waiting, due in " + cluster.FormatAge(time.Until(time.UnixMilli(s.RetryAt)))
	case s.Lag == nil: // The stream has no indexes.
		return "at " + s.AckedOffset
	case *s.Lag > 0:
		return "waiting for the close"
	}
	return "up to date"
}

// history returns the failure counts as a prefix of the state.
func (s stuckStream) history() string {
	switch {
	case s.Cause == triage.WorkersDied:
		return withUnit(s.Crashes, "worker") + " died, "
	case s.Crashes > 0 && s.Attempts > 0:
		return fmt.Sprintf("%s (%d crashed), ", withUnit(s.Attempts, "failure"), s.Crashes)
	case s.Attempts > 0:
		return withUnit(s.Attempts, "failure") + ", "
	}
	return ""
}
