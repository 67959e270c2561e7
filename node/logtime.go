package node

import (
	"context"
	"time"

	"mainstem/internal/metricset"
	"mainstem/stream"
)

// repairReportTime is the time for which a metric shows that the time of the log was set back.
const repairReportTime = time.Hour

// agreedNow returns the time on which the members agree. Everything that is compared with times in
// the log uses it instead of the clock of this node.
func (n *Node) agreedNow() time.Time {
	if c := n.clusterRef.node.Load(); c != nil {
		return c.Group().AgreedTime()
	}
	return n.cfg.Now()
}

// RepairTime sets the time of the log back to the time on which the members agree, if it is ahead, and
// returns the size of this step. The leader does the same without a request, but only if most members
// confirm the difference. Such a step during the call also counts.
func (n *Node) RepairTime(ctx context.Context) (time.Duration, error) {
	if err := n.Cluster.WaitCurrent(ctx); err != nil {
		return 0, err
	}
	before := n.Engine.Globals().ClockRepairs
	result, err := n.Cluster.Submit(ctx, stream.RepairClock{})
	switch {
	case err != nil:
		return 0, err
	case result.Rejection != nil:
		return 0, result.Rejection
	}
	if err := n.Cluster.WaitCurrent(ctx); err != nil {
		return 0, err
	}
	if r := n.Engine.Globals().ClockRepairs; r != before {
		return time.Duration(r.From-r.To) * time.Millisecond, nil
	}
	return 0, nil
}

func (n *Node) registerLogTimeMetrics() {
	n.cfg.Metrics.MustRegister(
		metricset.Gauge("mainstem_log_time_ahead_seconds",
			"Time by which the last entry of the log is ahead of the clocks of the members.",
			func() float64 { return n.logTimeAhead().Seconds() }),
		metricset.Gauge("mainstem_log_time_rewound_seconds",
			"Time by which the log was set back, for one hour after this step, and otherwise 0.",
			func() float64 { return n.logTimeSetBack().Seconds() }))
}

func (n *Node) logTimeAhead() time.Duration {
	now := n.cfg.Now()
	if c := n.clusterRef.node.Load(); c != nil {
		now = c.Group().RepairedTime()
	}
	return max(0, time.UnixMilli(int64(n.Machine.LogTime())).Sub(now.Truncate(time.Millisecond)))
}

func (n *Node) logTimeSetBack() time.Duration {
	r := n.Engine.Globals().ClockRepairs
	if stream.TimeOf(n.agreedNow()) > r.To.Add(repairReportTime) {
		return 0
	}
	return time.UnixMilli(int64(r.From)).Sub(time.UnixMilli(int64(r.To)))
}
