package settings

import (
	"time"

	"mainstem/cluster/consensus"
)

// dependentLayer has the defaults that follow another setting. Each is the usual default while that setting has its own.
func (l *Loaded) dependentLayer() layer {
	followed := layer{texts: map[string]string{}, name: func(setting) string { return "default" }}
	follow := func(key string, usual, fitting time.Duration) {
		if l.sources[key] == "default" && fitting != usual && fitting > 0 {
			followed.texts[key] = fitting.String()
		}
	}
	raft := consensus.Config{HeartbeatTimeout: l.Cluster.HeartbeatTimeout}.WithDefaults()
	follow("raft.election_timeout", l.Cluster.ElectionTimeout, raft.ElectionTimeout)
	follow(leaseKey, l.Cluster.LeaderLeaseTimeout, raft.LeaderLeaseTimeout)
	s := l.Server
	follow("server.idle_timeout", s.IdleTimeout, max(s.IdleTimeout, l.HTTP.SlowReaderTimeout))
	follow("server.drain_spread", s.DrainSpread, min(s.DrainSpread, s.ShutdownTimeout/5)) // the part between the quorum and the close
	return followed
}

const leaseKey = "raft.leader_lease_timeout"

// leaseNotes warns of a lease that is shorter than two pauses between heartbeats. It also warns of the usual default, which a
// file with all settings has.
func (l *Loaded) leaseNotes() []string {
	if r := l.Cluster; r.LeaderLeaseTimeout < r.HeartbeatTimeout/5*2 {
		return []string{leaseKey + " (" + l.sources[leaseKey] + "): the value is below two fifths of raft.heartbeat_timeout, so a leader " +
			"can step down between two of its heartbeats; remove the setting"}
	}
	return nil
}
