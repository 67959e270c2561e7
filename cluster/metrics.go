package cluster

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/internal/metricset"
)

// nodeMetrics returns the metrics of a node.
func nodeMetrics(n *Node) []prometheus.Collector {
	voters := func() float64 {
		count, _ := countVoters(n.Status(context.Background()).Members)
		return float64(count)
	}
	members := func() float64 { return float64(len(n.group.Members())) }
	replicas := func() float64 {
		members := n.Status(context.Background()).Members
		return float64(len(members) - len(withoutReadReplicas(members)))
	}
	return []prometheus.Collector{
		newMemberMetrics(n),
		metricset.Gauge("mainstem_accepts_writes", "1 if the status of this node says that it accepts writes, otherwise 0.",
			func() float64 { return metricset.Bool(n.Status(context.Background()).Summary.AcceptsWrites) }),
		metricset.Gauge("mainstem_raft_voters", "Number of voters.", voters),
		metricset.Gauge("mainstem_raft_read_replicas", "Number of read replicas.", replicas),
		metricset.Gauge("mainstem_read_replica", "1 if this node is a read replica, otherwise 0.",
			func() float64 { return metricset.Bool(n.cfg.ReadReplica) }),
		metricset.Gauge("mainstem_raft_peers", "Number of members of the cluster, including this node.", members),
		metricset.Gauge("mainstem_raft_failure_tolerance",
			"Number of voters that can fail before the cluster stops accepting writes.",
			func() float64 { return float64(n.Status(context.Background()).FailureTolerance) }),
		metricset.Gauge("mainstem_cluster_out_of_space", "Number of voters whose full disks prevent new data.",
			func() float64 { return float64(len(n.space.fullVoters())) }),
		metricset.Gauge("mainstem_peer_handshakes", "Number of connections to the peer port whose handshake is unfinished.",
			func() float64 { return float64(n.peers.PendingHandshakes()) }),
		metricset.Gauge("mainstem_gossip_members", "Number of live nodes that gossip has found, including this node.",
			func() float64 { return float64(1 + len(n.discovery.Nodes())) }),
	}
}

// memberMetrics collects the metrics of each member at each scrape, so that removed members disappear.
type memberMetrics struct {
	node                             *Node
	reachable, lag, offset, snapshot *prometheus.Desc
}

func newMemberMetrics(n *Node) memberMetrics {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, []string{"member"}, nil)
	}
	return memberMetrics{
		node:      n,
		reachable: desc("mainstem_member_reachable", "1 if a member has sent a recent report to this node, otherwise 0."),
		lag: desc("mainstem_member_lag_entries",
			"Number of log entries that the most advanced member has applied and this member has not."),
		snapshot: desc("mainstem_member_snapshot_remaining_bytes",
			"Bytes of a snapshot that a member has yet to receive; 0 if it is receiving none."),
		offset: desc("mainstem_member_clock_offset_seconds",
			"Time by which the clock of a member is ahead of the clock of this node."),
	}
}

// Describe implements prometheus.Collector.
func (m memberMetrics) Describe(out chan<- *prometheus.Desc) {
	out <- m.reachable
	out <- m.lag
	out <- m.offset
	out <- m.snapshot
}

// Collect implements prometheus.Collector.
func (m memberMetrics) Collect(out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, member string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, member)
	}
	own, offsets := m.node.cfg.NodeID, m.node.group.ClockOffsets()
	for _, member := range m.node.Status(context.Background()).Members {
		gauge(m.lag, float64(member.Lag), member.NodeID)
		gauge(m.snapshot, float64(member.Snapshot.TotalBytes-member.Snapshot.ReceivedBytes), member.NodeID)
		if member.NodeID == own {
			continue
		}
		gauge(m.reachable, metricset.Bool(member.Reachable), member.NodeID)
		if offset, known := offsets[member.NodeID]; known && member.Reachable {
			gauge(m.offset, offset.Seconds(), member.NodeID)
		}
	}
}
