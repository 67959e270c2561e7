package settings

import (
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

func TestADefaultFollowsTheSettingOnWhichItDepends(t *testing.T) {
	const ms = time.Millisecond
	type values struct {
		election, lease, idle, spread time.Duration
		cache                         int64
	}
	for args, change := range map[string]func(*values){
		"":                               func(*values) {},
		"--raft-heartbeat-timeout=4s":    func(v *values) { v.election, v.lease = 4000*ms, 3200*ms },
		"--raft-heartbeat-timeout=450ms": func(*values) {},
		"--raft-heartbeat-timeout=100ms": func(v *values) { v.lease = 100 * ms },
		"--raft-heartbeat-timeout=1s --raft-election-timeout=3s --raft-leader-lease-timeout=400ms": func(v *values) { v.election = 3000 * ms },
		"--slow-reader-timeout=10m": func(v *values) { v.idle = 10 * time.Minute },
		"--shutdown-timeout=1s":     func(v *values) { v.spread = 200 * ms },
		"--shutdown-timeout=1h":     func(*values) {},
		"--mem-table-bytes=1MiB":    func(*values) {},
		"--mem-table-bytes=512MiB":  func(v *values) { v.cache = 1 << 30 },
	} {
		want := values{500 * ms, 400 * ms, 2 * time.Minute, time.Second, 64 << 20}
		change(&want)
		l, err := loadServe(t, strings.Fields(args+" --memory-bytes=320MiB"), nil)
		got := values{l.Cluster.ElectionTimeout, l.Cluster.LeaderLeaseTimeout, l.Server.IdleTimeout, l.Server.DrainSpread, l.Database.CacheBytes}
		if err != nil || got != want || len(l.Notes) > 0 {
			t.Errorf("%s: got %+v, %q, %v; want %+v", args, got, l.Notes, err, want)
		}
	}
}

func TestAValueThatDefeatsAnotherSettingStaysAndGetsAWarning(t *testing.T) {
	harness.InDirWith(t, map[string]string{"all.toml": `
raft = {heartbeat_timeout = "3s", election_timeout = "3s", leader_lease_timeout = "400ms"}
server = {idle_timeout = "2m", drain_spread = "21s"}
transport.connection.slow_reader_timeout = "5m"
`})
	l, err := loadServe(t, []string{"--config=all.toml"}, nil)
	if err != nil || l.Cluster.LeaderLeaseTimeout != 400*time.Millisecond || l.Server.IdleTimeout != 2*time.Minute {
		t.Fatalf("got %+v, %+v, %v", l.Cluster, l.Server, err)
	}
	for _, key := range []string{leaseKey, "server.drain_spread", "transport.connection.slow_reader_timeout"} {
		if !strings.Contains(strings.Join(l.Notes, "\n"), key+" (all.toml): the value") {
			t.Errorf("got %q, want a warning for %s", l.Notes, key)
		}
	}
}
