package cli

import (
	"fmt"
	"io"
	"math"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"mainstem/cluster"
	"mainstem/cluster/doctor/triage"
)

// subscriptionDetails contains the printed fields of a subscription (§6.3).
type subscriptionDetails struct {
	subscriptionHealth
	ID, Type string
	subscriptionPatterns
	Description *string
	WakeStream  *string  `json:"wake_stream"`
	LeaseTTL    int64    `json:"lease_ttl_ms"`
	WakeOn      []string `json:"wake_on"`
	MinInterval int64    `json:"min_interval_ms"`
	Webhook     *struct{ URL string }
	Streams     []linkedStream
	Workers     []subscriptionWorker
	Stuck       []stuckStream
	Deferred    []stuckStream
	Progress    *subscriptionProgress

	StreamsOmitted bool   `json:"streams_omitted"`
	folder         string // to which the lists of streams are limited
}

type linkedStream struct {
	Path        string
	LinkType    string  `json:"link_type"`
	AckedOffset string  `json:"acked_offset"`
	Index, Lag  *uint64 // nil if unknown
	Pending     bool
	RetryAt     int64 `json:"retry_at"`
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
	Cause                 triage.Kind
	RetryAt               int64 `json:"retry_at"`
	RunningSince          int64 `json:"running_since"`
}

func (s *subscriptionCommands) showCommand() *cobra.Command {
	var all bool
	var folder string
	cmd := &cobra.Command{
		Use: "show ID", Short: "Show a subscription's problems, lag and workers", Args: argCount(1, 1),
		Long: "Show a subscription on one screen: its problems, the streams that are stuck or furthest behind, and its " +
			"workers. POSITION is the index of the next message to handle, and LAG is the number of unhandled " +
			"messages. A stream is stuck if its next message has failed, or its worker has reported no progress for " +
			"five seconds. A worker is absent if it has ignored available work for a lease period. A stream is deferred " +
			"if its handler has asked to wait because of an error. In scripts, use --json.\n\n" +
			"Of a subscription with more than 1,000 streams, it lists only those that are behind. --all raises this limit to " +
			"10,000. --prefix lists the streams of one folder; the status, the backlog and the workers still cover the whole subscription.",
		Example: "  mainstem subscription show mailer\n  mainstem subscription show hooks --prefix tenants/7/",
		RunE: func(cmd *cobra.Command, args []string) error {
			query := url.Values{}
			if all || !s.json {
				query.Set("view", "lag")
			}
			if cmd.Flags().Changed("prefix") {
				query.Set("prefix", folder)
			} else if !all && !s.json {
				query.Set("max_streams", fmt.Sprint(measuredLagsMax))
			}
			d, path := subscriptionDetails{folder: folder}, s.path(args[0])+"?"+query.Encode()
			return explainMissingSubscription(s.show(cmd.Context(), path, &d, func() error { return s.printSubscription(d, all) }))
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "list every stream and worker, and whole errors; with --json, add each stream's index and lag")
	cmd.Flags().StringVar(&folder, "prefix", "", "list only the streams in this `FOLDER`, which ends with a slash")
	return cmd
}

func (s *subscriptionCommands) printSubscription(d subscriptionDetails, all bool) (err error) {
	if report := newSubscriptionReport(d, s.out); all {
		_, err = io.WriteString(s.out, report.text(math.MaxInt, math.MaxInt))
	} else {
		_, err = io.WriteString(s.out, report.screen())
	}
	return err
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
