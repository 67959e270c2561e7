package sim

import (
	"context"
	"math/rand/v2"
	"time"
)

// Faults injects faults into a cluster, one after the other.
type Faults struct {
	cluster *Cluster
	rng     *rand.Rand
	counts  map[string]int
}

// fault is a kind of fault. apply starts it and returns the function that ends it.
type fault struct {
	name  string
	apply func(f *Faults) (repair func())
}

// skewMax is the maximum difference between a clock and the true time.
const skewMax = 30 * time.Second

// NewFaults returns Faults whose order depends on the seed.
func NewFaults(c *Cluster, seed uint64) *Faults {
	return &Faults{cluster: c, rng: rand.New(rand.NewPCG(seed, 2)), counts: map[string]int{}}
}

// Run injects faults for the duration d. It returns the number of faults by name. After that, all
// nodes run and are connected.
func (f *Faults) Run(d time.Duration) map[string]int {
	all := f.all()
	for end := time.Now().Add(d); time.Now().Before(end); {
		next := all[f.rng.IntN(len(all))]
		f.counts[next.name]++
		repair := next.apply(f)
		f.pause(6 * time.Second)
		repair()
		f.pause(3 * time.Second)
	}
	f.cluster.Net.Heal()
	f.startAll()
	return f.counts
}

func (f *Faults) pause(limit time.Duration) {
	time.Sleep(time.Duration(f.rng.Int64N(int64(limit))))
}

func (f *Faults) all() []fault {
	return append(degradations(), []fault{
		{"isolate one", func(f *Faults) func() { return f.isolate(f.anyID()) }},
		{"isolate the leader", func(f *Faults) func() { return f.isolate(f.leaderID()) }},
		{"one-way cut", (*Faults).oneWay},
		{"leader cannot send", (*Faults).cutFromLeader},
		{"leader cannot receive", (*Faults).cutToLeader},
		{"bridge", (*Faults).bridge},
		{"isolate all", (*Faults).isolateAll},
		{"short isolations", (*Faults).flap},
		{"crash one", func(f *Faults) func() { return f.crash(1) }},
		{"crash the leader", func(f *Faults) func() { return f.crashNodes(f.leaderID()) }},
		{"crash two", func(f *Faults) func() { return f.crash(2) }},
		{"crash all", func(f *Faults) func() { return f.crash(len(f.cluster.IDs)) }},
		{"absence", (*Faults).absence},
		{"isolate and crash", (*Faults).isolateAndCrash},
		{"failed fsync", (*Faults).failedSync},
		{"stop", (*Faults).stop},
		{"changed addresses", (*Faults).move},
		{"transfer", (*Faults).transfer},
		{"wrong clock", (*Faults).skew},
	}...)
}

func (f *Faults) anyID() string { return f.cluster.IDs[f.rng.IntN(len(f.cluster.IDs))] }

// leaderID returns a node that regards itself as the leader, or any node.
func (f *Faults) leaderID() string {
	for _, n := range f.cluster.Running() {
		if l, _, _ := n.Cluster.Leader(); l == n.ID {
			return n.ID
		}
	}
	return f.anyID()
}

func (f *Faults) isolate(id string) func() {
	f.cluster.isolate(id)
	return f.cluster.Net.Heal
}

func (f *Faults) oneWay() func() {
	f.cluster.Net.CutOneWay(f.anyID(), f.anyID()) // without effect if both are the same node
	return f.cluster.Net.Heal
}

func (f *Faults) cutFromLeader() func() {
	leader := f.leaderID()
	for _, other := range f.cluster.Others(leader) {
		f.cluster.Net.CutOneWay(leader, other)
	}
	return f.cluster.Net.Heal
}

func (f *Faults) cutToLeader() func() {
	leader := f.leaderID()
	for _, other := range f.cluster.Others(leader) {
		f.cluster.Net.CutOneWay(other, leader)
	}
	return f.cluster.Net.Heal
}

// bridge interrupts the connection between two nodes. The third can reach both.
func (f *Faults) bridge() func() {
	others := f.cluster.Others(f.anyID())
	f.cluster.Net.Cut(others[0], others[1])
	return f.cluster.Net.Heal
}

func (f *Faults) isolateAll() func() {
	for _, id := range f.cluster.IDs {
		f.cluster.isolate(id)
	}
	return f.cluster.Net.Heal
}

func (f *Faults) flap() func() {
	for range 5 {
		f.cluster.isolate(f.anyID())
		f.pause(400 * time.Millisecond)
		f.cluster.Net.Heal()
		f.pause(400 * time.Millisecond)
	}
	return func() {}
}

func (f *Faults) crash(n int) func() {
	ids := make([]string, 0, n)
	for _, i := range f.rng.Perm(len(f.cluster.IDs))[:n] {
		ids = append(ids, f.cluster.IDs[i])
	}
	return f.crashNodes(ids...)
}

func (f *Faults) crashNodes(ids ...string) func() {
	f.cluster.Crash(ids...)
	return f.startAll
}

// absence stops a node until the others have deleted the log entries that it needs.
func (f *Faults) absence() func() {
	repair := f.crash(1)
	f.pause(10 * time.Second)
	return repair
}

func (f *Faults) isolateAndCrash() func() {
	f.cluster.isolate(f.leaderID())
	f.pause(2 * time.Second)
	f.cluster.Crash(f.anyID())
	return func() {
		f.cluster.Net.Heal()
		f.startAll()
	}
}

func (f *Faults) stop() func() {
	f.cluster.Stop(f.anyID())
	return f.startAll
}

func (f *Faults) transfer() func() {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if n := f.cluster.Node(f.leaderID()); n != nil {
		_ = n.Cluster.StepDown(ctx) // may fail
	}
	return func() {}
}

func (f *Faults) skew() func() {
	f.cluster.Clock(f.anyID()).Set(time.Duration(f.rng.Int64N(int64(2*skewMax))) - skewMax)
	return func() {}
}

// startAll starts the nodes that do not run.
func (f *Faults) startAll() {
	for _, id := range f.cluster.IDs {
		if f.cluster.Node(id) == nil {
			f.cluster.Start(id)
		}
	}
}
