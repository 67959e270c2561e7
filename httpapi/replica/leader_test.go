package replica

import (
	"testing"
	"time"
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
