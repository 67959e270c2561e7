package overview

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"

	"mainstem/cluster"
	"mainstem/cluster/doctor"
	"mainstem/cluster/doctor/triage"
	"mainstem/cluster/vitals"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/internal/tasks"
	"mainstem/storage/datadir"
	"mainstem/stream/subs"
)

// The topics of requests between members, and their responses.
const (
	topicActivity       = "activity"        // activity
	topicEvents         = "events"          // []wire.Event
	topicDiagnosis      = "diagnosis"       // diagnosis
	topicTop            = "top"             // vitals.Top
	topicLog            = "log"             // lines of JSON
	topicDeliveryErrors = "delivery-errors" // texts by the number of the subscription
)

type activity struct {
	Samples  []sample
	Events   []wire.Event
	Backup   datadir.LastBackup
	Limits   []vitals.Use
	Refusals []vitals.Tally
}

type diagnosis struct {
	Status     cluster.Status
	Metrics    string
	Settings   []wire.Setting
	Profile    string
	KeyDigests map[string]string
	Refusals   []vitals.Tally
	Top        vitals.Top // empty before version 0.9.0
}

// Cluster reaches the members. *cluster.Node implements it.
type Cluster interface {
	Status(ctx context.Context) cluster.Status
	// Describe calls Collector.Describe of a member.
	Describe(ctx context.Context, id, topic string) ([]byte, error)
}

// Config has the sources of a Collector.
type Config struct {
	NodeID         string
	JoinAddress    string             // gossip address of this node; "" if it has none
	JoinFlags      []string           // see wire.Overview
	Settings       func() wire.Config // without secrets
	RecentLog      func() []byte      // without secrets
	Cluster        Cluster
	LeaderChanged  func() <-chan struct{} // returns a channel that the next change of the leader closes
	Metrics        prometheus.Gatherer
	Vitals         *vitals.Monitor
	CountStreams   func(context.Context) (int64, error)
	LastBackup     func() (datadir.LastBackup, error)
	DeliveryErrors func() map[uint64]string
	// EachSubscription visits the subscriptions of this node in the order of their creation. nil: there are none.
	EachSubscription func(visit func(*subs.Subscription) bool)
	Groups           triage.Source
}

// Collector records the history of this node, and combines it with that of the other members.
type Collector struct {
	cfg     Config
	streams streamCount
	cancel  context.CancelFunc
	loops   sync.WaitGroup

	overview       cached[wire.Overview]
	top            cached[wire.Top]
	findings       cached[[]doctor.Finding]
	deliveryErrors cached[map[uint64]string]

	mu       sync.Mutex // guards the rest
	history  history
	timeline timeline
}

// Open starts to record the history.
func Open(cfg Config) *Collector {
	ctx, cancel := context.WithCancel(context.Background())
	c := &Collector{cfg: cfg, cancel: cancel, history: history{at: time.Now()}}
	c.streams.requests = make(chan chan struct{})
	c.timeline.events = []wire.Event{{At: time.Now(), Node: cfg.NodeID, Kind: wire.EventStarted}}
	c.loops.Go(func() { c.record(ctx) })
	c.loops.Go(func() { c.copyEvents(ctx) })
	c.loops.Go(func() { c.streams.run(ctx, cfg.CountStreams) })
	return c
}

// Close stops the background work and waits for it.
func (c *Collector) Close() error {
	c.cancel()
	c.loops.Wait()
	return nil
}

// Describe returns the data of this node about a topic as JSON.
func (c *Collector) Describe(ctx context.Context, topic string) ([]byte, error) {
	switch topic {
	case topicActivity:
		backup, err := c.cfg.LastBackup()
		if err != nil {
			return nil, err
		}
		c.mu.Lock()
		a := activity{Samples: slices.Clone(c.history.samples), Events: slices.Clone(c.timeline.events), Backup: backup}
		c.mu.Unlock()
		a.Limits, a.Refusals = c.cfg.Vitals.Uses(), c.cfg.Vitals.Tallies(vitals.RefusedByLimits)
		return json.Marshal(a)
	case topicEvents:
		c.mu.Lock()
		defer c.mu.Unlock()
		return json.Marshal(c.timeline.events)
	case topicDiagnosis:
		var text strings.Builder
		for _, family := range c.metrics() {
			if _, err := expfmt.MetricFamilyToText(&text, family); err != nil {
				return nil, err
			}
		}
		own := c.cfg.Settings()
		return json.Marshal(diagnosis{c.cfg.Cluster.Status(ctx), text.String(), own.Settings, own.Profile, own.KeyDigests,
			c.cfg.Vitals.Tallies(vitals.RefusedByLimits), c.cfg.Vitals.Top()})
	case topicTop:
		return json.Marshal(c.cfg.Vitals.Top())
	case topicLog:
		return c.cfg.RecentLog(), nil
	case topicDeliveryErrors:
		return json.Marshal(c.cfg.DeliveryErrors())
	}
	return nil, fmt.Errorf("this version does not support the topic %.32q", topic)
}

func (c *Collector) record(ctx context.Context) {
	for sampleDue := time.Tick(step); ; {
		changed := c.cfg.LeaderChanged()
		status := c.cfg.Cluster.Status(ctx)
		c.mu.Lock()
		c.timeline.observe(status, time.Now())
		c.mu.Unlock()
		select {
		case <-changed:
		case <-tasks.NextTick(time.Second):
		case <-sampleDue:
			counters := countersOf(c.metrics())
			c.mu.Lock()
			c.history.add(counters, time.Now())
			c.mu.Unlock()
		case <-ctx.Done():
			return
		}
	}
}

// copyEvents adds the events of the other members at each step, so that they outlast the restart of a node.
func (c *Collector) copyEvents(ctx context.Context) {
	for due := time.Tick(step); ; {
		select {
		case <-due:
		case <-ctx.Done():
			return
		}
		limited, cancel := context.WithTimeout(ctx, memberTimeout)
		for _, r := range askAll[[]wire.Event](limited, c.cfg.Cluster, topicEvents) {
			c.mu.Lock()
			c.timeline.add(r.data) // empty after an error
			c.mu.Unlock()
		}
		cancel()
	}
}

func (c *Collector) metrics() families {
	gathered, _ := c.cfg.Metrics.Gather() // After an error, the result has all other metrics.
	metrics := families{}
	for _, f := range gathered {
		metrics[f.GetName()] = f
	}
	return metrics
}

// response is the data of one member.
type response[T any] struct {
	id   string
	data T
	err  error
}

// Overview returns the totals and the history of all members that respond.
func (c *Collector) Overview(ctx context.Context) wire.Overview {
	return c.overview.get(ctx, c.combine)
}

// Top returns the top lists of all members that respond.
func (c *Collector) Top(ctx context.Context) wire.Top {
	return c.top.get(ctx, func(ctx context.Context) wire.Top {
		var tops []vitals.Top
		missing := []string{}
		for _, r := range askAll[vitals.Top](ctx, c.cfg.Cluster, topicTop) {
			if r.err != nil {
				missing = append(missing, r.id)
				continue
			}
			tops = append(tops, r.data)
		}
		return wire.Top{Top: vitals.SumTops(tops), Missing: missing}
	})
}

// Findings runs the checks of the doctor with the data of all members.
func (c *Collector) Findings(ctx context.Context) []doctor.Finding {
	return c.findings.get(ctx, c.examine)
}

// DeliveryErrors returns the last errors of webhooks from the leader, or nil if the leader does not respond.
func (c *Collector) DeliveryErrors(ctx context.Context) map[uint64]string {
	return c.deliveryErrors.get(ctx, func(ctx context.Context) map[uint64]string {
		leader := c.cfg.Cluster.Status(ctx).Leader
		if leader == "" {
			return nil
		}
		return ask[map[uint64]string](ctx, c.cfg.Cluster, leader, topicDeliveryErrors).data
	})
}

// MemberPage requests a page, such as wire.PageStatus, from a member over the connection between nodes.
func (c *Collector) MemberPage(ctx context.Context, id, page string) ([]byte, error) {
	members := c.cfg.Cluster.Status(ctx).Members
	i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.NodeID == id })
	if i < 0 {
		return nil, fmt.Errorf("%.64q is not a member of the cluster", id)
	}
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	if page == wire.PageLog {
		return c.cfg.Cluster.Describe(ctx, id, topicLog)
	}
	r := ask[diagnosis](ctx, c.cfg.Cluster, id, topicDiagnosis)
	switch {
	case r.err != nil:
		return nil, r.err
	case page == wire.PageStatus:
		return json.MarshalIndent(r.data.Status, "", "  ")
	case page == wire.PageMetrics:
		return []byte(r.data.Metrics), nil
	}
	return json.Marshal(wire.Config{NodeID: id, Version: members[i].Version, Profile: r.data.Profile,
		Settings: r.data.Settings, KeyDigests: r.data.KeyDigests})
}

func (c *Collector) combine(ctx context.Context) wire.Overview {
	metrics := c.metrics()
	stored := metrics.sum("mainstem_stored_bytes")
	o := wire.Overview{
		Streams: c.streams.get(ctx), StoredBytes: int64(stored), StepSeconds: step.Seconds(),
		ClockOffsets: metrics.byLabel("mainstem_member_clock_offset_seconds", "member"),
		JoinAddress:  c.cfg.JoinAddress, JoinFlags: c.cfg.JoinFlags, Backups: []wire.Backup{}, Missing: []string{},
		Failing: c.failingSubscriptions(ctx), Limits: []vitals.Use{},
	}
	var histories [][]sample
	var refusals []vitals.Tally
	for _, r := range askAll[activity](ctx, c.cfg.Cluster, topicActivity) {
		if r.err != nil {
			o.Missing = append(o.Missing, r.id)
			continue
		}
		histories, o.Events = append(histories, r.data.Samples), append(o.Events, r.data.Events...)
		o.Limits, refusals = keepFullest(o.Limits, r.data.Limits), append(refusals, r.data.Refusals...)
		if b := r.data.Backup; b.ID != "" {
			o.Backups = append(o.Backups, wire.Backup{ID: b.ID, Node: r.id, Index: b.Index, TakenAt: b.TakenAt})
		}
	}
	slices.SortFunc(o.Backups, func(a, b wire.Backup) int { return b.TakenAt.Compare(a.TakenAt) })
	o.History, o.Events, o.Refused = sumHistories(histories), mergeEvents(o.Events), vitals.SumTallies(refusals)
	return o
}

// keepFullest adds the uses of one node to a list with the highest use of each limit.
func keepFullest(fullest, uses []vitals.Use) []vitals.Use {
	for _, u := range uses {
		i := slices.IndexFunc(fullest, func(f vitals.Use) bool { return f.Limit == u.Limit })
		switch {
		case i < 0:
			fullest = append(fullest, u)
		case u.Ratio() > fullest[i].Ratio():
			fullest[i] = u
		}
	}
	return fullest
}

func (c *Collector) examine(ctx context.Context) []doctor.Finding {
	x := doctor.Examination{At: time.Now(), TokenVariable: wire.TokenVariable, Failing: c.failingSubscriptions(ctx)}
	var refusals []vitals.Tally
	var tops []vitals.Top
	for _, r := range askAll[diagnosis](ctx, c.cfg.Cluster, topicDiagnosis) {
		m := doctor.Member{ID: r.id, Err: r.err}
		if r.err == nil {
			m.Status = r.data.Status
			m.Settings, m.KeyDigests = wire.SettingValues(r.data.Settings), r.data.KeyDigests
		}
		x.Members, refusals = append(x.Members, m), append(refusals, r.data.Refusals...)
		tops = append(tops, r.data.Top)
	}
	x.Refused, x.Top = vitals.SumTallies(refusals), new(vitals.SumTops(tops))
	return x.Findings()
}

// askAll asks all members concurrently. A node without a cluster asks only itself.
func askAll[T any](ctx context.Context, c Cluster, topic string) []response[T] {
	status := c.Status(ctx)
	if len(status.Members) == 0 {
		status.Members = []cluster.Member{{NodeID: status.NodeID}}
	}
	responses := make([]response[T], len(status.Members))
	var requests sync.WaitGroup
	for i, m := range status.Members {
		if m.UnreachableSeconds > 0 { // A request would only wait for its timeout.
			responses[i] = response[T]{id: m.NodeID, err: errors.New(status.NodeID + " cannot reach it")}
			continue
		}
		requests.Go(func() { responses[i] = ask[T](ctx, c, m.NodeID, topic) })
	}
	requests.Wait()
	return responses
}

func ask[T any](ctx context.Context, c Cluster, id, topic string) response[T] {
	body, err := c.Describe(ctx, id, topic)
	r := response[T]{id: id, err: err}
	if err == nil {
		r.err = json.Unmarshal(body, &r.data)
	}
	return r
}
