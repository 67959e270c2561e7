package doctor

import (
	"errors"
	"slices"
	"time"

	"mainstem/cluster"
	"mainstem/internal/conditions"
	"mainstem/internal/diskspace"
)

// fixture is the input from a healthy cluster with the voters a, b and c. Tests change it.
type fixture struct {
	at          time.Time
	members     []*Member
	directories []Directory
}

func newFixture() *fixture {
	f := &fixture{at: time.Unix(1_800_000_000, 0)}
	for _, id := range []string{"a", "b", "c"} {
		status := cluster.Status{NodeID: id, ClusterID: "one", Leader: "a", Term: 3, FailureTolerance: 1,
			Conditions: []conditions.Condition{}}
		for _, other := range []string{"a", "b", "c"} {
			status.Members = append(status.Members, cluster.Member{
				NodeID: other, Voter: true, Leader: other == "a", Reachable: true, Version: "1.0",
				HTTPAddr: other + ":4437", LastBackup: f.at.Add(-time.Hour),
				Disk: cluster.Disk{Level: diskspace.OK, FreeBytes: 50, TotalBytes: 100},
			})
		}
		f.members = append(f.members, &Member{
			ID: id, URL: "http://" + id + ":4437", Status: status,
			Settings: map[string]string{
				"cluster.bootstrap_expect": "3", "cluster.tls.mode": "required",
				"cluster.peer_address": "10.0.0.1:4438", "cluster.gossip_address": "10.0.0.1:4439",
				"cluster.join_token_file": "join-token", "server.bind_address": "10.0.0.1:4437",
				"transport.mode": "tls", "auth.api_keys_path": "keys.toml",
			},
		})
	}
	return f
}

// report adds a condition of one node to the status of all.
func (f *fixture) report(id string, k *conditions.Kind, fault conditions.Fault) {
	for _, m := range f.members {
		m.Status.Conditions = append(m.Status.Conditions, k.Condition(id, fault, f.at))
	}
}

func (f *fixture) member(id string) *Member {
	return f.members[slices.Index([]string{"a", "b", "c"}, id)]
}

// memberIn returns what the status of one member has about another one.
func (f *fixture) memberIn(id, other string) *cluster.Member {
	return &f.member(id).Status.Members[slices.Index([]string{"a", "b", "c"}, other)]
}

// stop stops a node and updates the status of the others.
func (f *fixture) stop(id string) {
	for _, m := range f.members {
		for i := range m.Status.Members {
			if m.Status.Members[i].NodeID == id {
				m.Status.Members[i].Reachable = false
			}
		}
		m.Status.FailureTolerance = 0
	}
	f.member(id).Status, f.member(id).Err = cluster.Status{}, errors.New("connection refused")
}

func (f *fixture) examination() Examination {
	x := Examination{At: f.at, Directories: f.directories, TokenVariable: "TOKEN"}
	for _, m := range f.members {
		x.Members = append(x.Members, *m)
	}
	return x
}
