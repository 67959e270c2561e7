package cli

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mainstem/cluster"
)

// subscriptionDetails contains the printed fields of a subscription (§6.3).
type subscriptionDetails struct {
	subscriptionHealth
	ID, Type             string
	Pattern, Description *string
	WakeStream           *string  `json:"wake_stream"`
	LeaseTTL             int64    `json:"lease_ttl_ms"`
	CreatedAt            string   `json:"created_at"`
	WakeOn               []string `json:"wake_on"`
	MinInterval          int64    `json:"min_interval_ms"`
	Webhook              *struct{ URL string }
	Streams              []linkedStream
	Workers              []subscriptionWorker
	Stuck                []stuckStream
}

type linkedStream struct {
	Path        string
	LinkType    string  `json:"link_type"`
	AckedOffset string  `json:"acked_offset"`
	Index, Lag  *uint64 // nil if unknown
	Pending     bool
}

type subscriptionWorker struct {
	Worker                    string // HOST/RANDOM by convention
	Streams                   int
	ActiveAt                  int64 `json:"active_at"`
	Failing, Stopping, Absent bool
}

type stuckStream struct {
	Stream, Error, Worker string
	Index, Lag            *uint64
	Attempts, Crashes     uint64
	RetryAt               int64 `json:"retry_at"`
	RunningSince          int64 `json:"running_since"`
}

func (s *subscriptionCommands) showCommand() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use: "show ID", Short: "Show a subscription's problems, lag and workers", Args: argCount(1, 1),
		Long: "Show a subscription on one screen: its problems, the streams that are stuck or furthest behind, and its " +
			"workers. POSITION is the index of the next message to handle, and LAG is the number of unhandled " +
			"messages. A stream is stuck if its next message has failed, or its worker has reported no progress for " +
			"five seconds. A worker is absent if it has ignored available work for a lease period.\n\n" +
			"Without --all, files and pipes get a stable layout for scripts, with each cursor as an offset. Problems " +
			"and lag then go to standard error.",
		RunE: func(cmd *cobra.Command, args []string) error {
			path := s.path(args[0])
			if all || !s.json {
				path += "?view=lag"
			}
			var d subscriptionDetails
			return explainMissingSubscription(s.show(cmd.Context(), path, &d, func() error { return s.printSubscription(d, all) }))
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "list every stream and worker, and whole errors; with --json, add each stream's index and lag")
	return cmd
}

func (s *subscriptionCommands) printSubscription(d subscriptionDetails, all bool) (err error) {
	report := newSubscriptionReport(d, s.out)
	switch {
	case all:
		_, err = io.WriteString(s.out, report.text(math.MaxInt, math.MaxInt))
	case isTerminal(s.out):
		_, err = io.WriteString(s.out, report.screen())
	default:
		err = cmp.Or(s.printDetails(d), report.printNotes(s.notes))
	}
	return err
}

// printDetails prints the layout for scripts, whose lines and columns must stay the same.
func (s *subscriptionCommands) printDetails(d subscriptionDetails) error {
	w := newTable(s.out)
	fmt.Fprintf(w, "id\t%s\ntype\t%s\nstatus\t%s\n", cellText(d.ID), d.Type, d.scriptStatus())
	if d.Pending > 0 {
		fmt.Fprintf(w, "backlog\t%s, %d failing\n", withUnit(d.Pending, "stream"), d.Failing)
	}
	if d.LastError != "" {
		fmt.Fprintf(w, "last error\t%s\n", cellText(d.LastError))
	}
	if d.WakeOn != nil {
		fmt.Fprintf(w, "wake on\t%s\n", strings.Join(d.WakeOn, ", "))
	}
	if d.MinInterval != 0 {
		fmt.Fprintf(w, "min interval\t%s\n", time.Duration(d.MinInterval)*time.Millisecond)
	}
	if d.Description != nil {
		fmt.Fprintf(w, "description\t%s\n", cellText(*d.Description))
	}
	if d.Webhook != nil {
		fmt.Fprintf(w, "webhook\t%s\n", d.Webhook.URL)
	}
	if d.WakeStream != nil {
		fmt.Fprintf(w, "wake stream\t%s\n", nameFor(s.out, *d.WakeStream))
	}
	fmt.Fprintf(w, "pattern\t%s\nlease\t%s\ncreated\t%s\n", orDash(d.Pattern),
		time.Duration(d.LeaseTTL)*time.Millisecond, d.CreatedAt)
	if err := w.Flush(); err != nil {
		return err
	}
	printWorkers(w, d.Workers)
	s.printStuck(w, d.Stuck, d.Failing)
	fmt.Fprintln(w, "\nSTREAM\tLINK\tACKNOWLEDGED")
	for _, l := range d.Streams {
		fmt.Fprintf(w, "%s\t%s\t%s\n", nameFor(s.out, l.Path), l.LinkType, l.AckedOffset)
	}
	return w.Flush()
}

// printWorkers relies on the server's order by name, which keeps the workers of a host together.
func printWorkers(w io.Writer, workers []subscriptionWorker) {
	if len(workers) > 0 {
		fmt.Fprintln(w, "\nHOST\tWORKER\tSTATE\tSTREAMS\tLAST ACTIVE")
	}
	for _, worker := range workers {
		host, _, _ := strings.Cut(worker.Worker, "/")
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%s ago\n", cellText(host), cellText(worker.Worker), worker.state(), worker.Streams,
			ageOf(worker.ActiveAt))
	}
}

func (s *subscriptionCommands) printStuck(w io.Writer, streams []stuckStream, failing uint64) {
	if len(streams) > 0 {
		fmt.Fprintln(w, "\nSTUCK STREAM\tMESSAGE\tFAILED ATTEMPTS\tSTATE\tLAST ERROR")
	}
	for _, stuck := range streams {
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\n", nameFor(s.out, stuck.Stream), numberOrDash(stuck.Index), stuck.Attempts, stuck.state(),
			cellText(cmp.Or(stuck.Error, "-")))
		if stuck.Attempts > 0 && failing > 0 {
			failing--
		}
	}
	if failing > 0 {
		fmt.Fprintln(w, "and", withUnit(failing, "more failing stream"))
	}
}

func (w subscriptionWorker) state() string {
	switch {
	case w.Absent:
		return "absent"
	case w.Stopping:
		return "stopping"
	case w.Failing:
		return "failing"
	case w.Streams > 0:
		return "busy"
	}
	return "idle"
}

func (s stuckStream) state() string {
	switch {
	case s.Worker != "":
		return fmt.Sprintf("running for %s on %s", ageOf(s.RunningSince), cellText(s.Worker))
	case s.RetryAt != 0:
		return "retry in " + cluster.FormatAge(time.Until(time.UnixMilli(s.RetryAt)))
	}
	return "waiting for a worker"
}
