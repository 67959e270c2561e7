package consensus

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"mainstem/internal/metricset"
)

type metrics struct {
	leaderChanges   prometheus.Counter
	stageQueue      prometheus.Observer
	stageRaft       prometheus.Observer
	stageForward    prometheus.Observer
	stageApply      prometheus.Observer
	batchCommands   prometheus.Histogram
	batchBytes      prometheus.Histogram
	forwards        *prometheus.CounterVec
	readIndex       prometheus.Histogram
	unknownOutcomes prometheus.Counter
	apply           prometheus.Histogram

	applyLast    atomic.Int64 // nanoseconds; only one goroutine applies entries
	applyLongest atomic.Int64
	set          *metricset.Set
}

func newMetrics() *metrics {
	seconds := prometheus.ExponentialBuckets(50e-6, 2.5, 14) // 50 µs to 7.5 s
	histogram := func(name, help string, buckets []float64) prometheus.Histogram {
		return prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets})
	}
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	return &metrics{
		leaderChanges: counter("mainstem_raft_leader_changes_total", "Number of times this node learned of a new leader."),
		batchCommands: histogram("mainstem_batch_commands", "Number of commands in each batch.",
			prometheus.ExponentialBuckets(1, 2, 11)),
		batchBytes: histogram("mainstem_batch_bytes", "Size of each batch in bytes.",
			prometheus.ExponentialBuckets(64, 4, 10)),
		forwards: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mainstem_forwards_total", Help: "Batches forwarded to the leader, by result."}, []string{"result"}),
		readIndex: histogram("mainstem_read_index_seconds",
			"Time that linearizable reads wait until the replica is current.", seconds),
		unknownOutcomes: counter("mainstem_batch_unknown_outcomes_total",
			"Attempts to propose a batch that ended with an unknown outcome. The batch is proposed again."),
		apply: histogram("mainstem_apply_seconds",
			"Time to apply the log entries that raft passes to the state machine together.",
			[]float64{.0001, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5}),
	}
}

// register registers the metrics of g.
func (m *metrics) register(r prometheus.Registerer, g *Group) (err error) {
	stages := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "mainstem_append_stage_seconds", Help: "Time that batches of commands spend in each stage.",
		Buckets: prometheus.ExponentialBuckets(50e-6, 2.5, 14)}, []string{"stage"})
	m.stageQueue = stages.WithLabelValues("queue")
	m.stageRaft = stages.WithLabelValues("raft")
	m.stageForward = stages.WithLabelValues("forward")
	m.stageApply = stages.WithLabelValues("apply")
	for _, result := range []string{"ok", "not_proposed", "unknown"} {
		m.forwards.WithLabelValues(result)
	}
	m.set, err = metricset.Register(r,
		m.leaderChanges, stages, m.batchCommands, m.batchBytes, m.forwards, m.apply,
		m.readIndex, m.unknownOutcomes,
		metricset.Gauge("mainstem_raft_is_leader", "1 if this node is the leader, otherwise 0.",
			func() float64 { return metricset.Bool(g.node.isLeader()) }),
		metricset.Gauge("mainstem_raft_has_leader", "1 if this node knows the leader, otherwise 0.",
			func() float64 { return metricset.Bool(g.leader.get().ID != "") }),
		metricset.Gauge("mainstem_raft_term", "Current Raft term.", func() float64 { return float64(g.node.term()) }),
		metricset.Gauge("mainstem_raft_commit_index", "Last log index that this node knows to be committed.",
			func() float64 { return float64(g.node.commitIndex()) }),
		metricset.Gauge("mainstem_raft_applied_index", "Last log index that this node has applied.",
			func() float64 { return float64(g.machine.AppliedIndex()) }),
		metricset.Gauge("mainstem_raft_last_contact_seconds", "Time since the last contact with the leader.",
			func() float64 {
				last := g.LeaderContact()
				if last.IsZero() {
					return 0
				}
				return max(0, g.cfg.Now().Sub(last)).Seconds()
			}),
		metricset.Gauge("mainstem_forwarded_bytes", "Size of the batches of other nodes that this node is proposing.",
			func() float64 { return float64(g.entries.forwarded.used.Load()) }),
		metricset.Gauge("mainstem_apply_longest_seconds",
			"Longest time that the state machine needed for one call since the start.",
			func() float64 { return time.Duration(m.applyLongest.Load()).Seconds() }),
	)
	return err
}

// observeApply records a call of the machine that began at start.
func (m *metrics) observeApply(start time.Time) {
	took := time.Since(start)
	m.apply.Observe(took.Seconds())
	m.stageApply.Observe(took.Seconds())
	m.applyLast.Store(int64(took))
	m.applyLongest.Store(max(m.applyLongest.Load(), int64(took)))
}

// lastApply returns the duration of the last call of the machine.
func (m *metrics) lastApply() time.Duration { return time.Duration(m.applyLast.Load()) }

// timedMachine measures how long the machine needs to apply entries.
type timedMachine struct {
	Machine
	metrics *metrics
}

// Apply implements raft.FSM.
func (m timedMachine) Apply(l *raft.Log) any {
	defer m.metrics.observeApply(time.Now())
	return m.Machine.Apply(l)
}

// ApplyBatch implements raft.BatchingFSM.
func (m timedMachine) ApplyBatch(logs []*raft.Log) []any {
	defer m.metrics.observeApply(time.Now())
	return m.Machine.ApplyBatch(logs)
}
