package replica

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/httpapi/problem"
)

// leaderless is a Cluster that has lost its leader at a time.
type leaderless struct {
	Cluster
	since time.Time
}

func (c leaderless) LeaderContact() (time.Time, bool)  { return c.since, true }
func (c leaderless) Leader() (string, time.Time, bool) { return "", c.since, false }

func TestAnElectionOnSlowDisksCutsOffNoReader(t *testing.T) {
	tests := map[string]struct {
		election, absence time.Duration
		want              bool
	}{
		"fast disks":           {time.Millisecond, 6 * time.Second, true},
		"slow disks":           {5 * time.Second, 6 * time.Second, false},
		"slow disks, for long": {5 * time.Second, time.Minute, true},
	}
	for name, tt := range tests {
		lost := time.Unix(1000, 0)
		r := &Replica{cfg: Config{
			Cluster: leaderless{since: lost}, CutOffTimeout: 5 * time.Second,
			Now: func() time.Time { return lost.Add(tt.absence) }, ElectionTime: func() time.Duration { return tt.election },
		}}
		if got := r.IsCutOff(); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}

// slowNode has a leader, and becomes current after five seconds.
type slowNode struct {
	Cluster
	Consensus
	progress func() uint64
}

func (slowNode) LeaderContact() (time.Time, bool)  { return time.Now(), true }
func (slowNode) Leader() (string, time.Time, bool) { return "n1", time.Time{}, true }
func (n slowNode) LeaderProgress() uint64          { return n.progress() }
func (slowNode) IsCurrent() bool                   { return false }

func (slowNode) WaitCurrent(ctx context.Context) error {
	select {
	case <-time.After(5 * time.Second):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func TestOnlyABusyLeaderLetsAReadWaitLonger(t *testing.T) {
	tests := map[string]struct {
		before, after uint64
		want          error
	}{
		"a busy leader":       {7, 8, nil},
		"a leader that hangs": {7, 7, problem.NoLeader},
		"a former leader":     {7, 0, problem.NoLeader},
		"a follower":          {0, 0, problem.NoLeader},
	}
	for name, tt := range tests {
		synctest.Test(t, func(t *testing.T) {
			begin := time.Now()
			node := slowNode{progress: func() uint64 {
				if time.Since(begin) < time.Second {
					return tt.before
				}
				return tt.after
			}}
			r := &Replica{cfg: Config{Cluster: node, Consensus: node, NoLeaderGrace: 2 * time.Second, Now: time.Now}}
			if err := r.WaitUntilCurrent(t.Context()); !errors.Is(err, tt.want) {
				t.Errorf("%s: got %v, want %v", name, err, tt.want)
			}
		})
	}
}
