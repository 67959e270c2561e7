package doctor

import (
	"testing"

	"mainstem/internal/diskspace"
)

func TestProblemsOfAReadReplicaAreWarnings(t *testing.T) {
	for name, change := range map[string]func(f *fixture, id string){
		"disk space":       func(f *fixture, id string) { f.memberIn(id, "c").Disk.Level = diskspace.Full },
		"damage":           func(f *fixture, id string) { f.memberIn(id, "c").Damage = "a wrong checksum" },
		"peer connections": func(f *fixture, id string) { f.memberIn(id, "c").Reachable = id == "c" },
		"leader":           func(f *fixture, _ string) { f.member("c").Status.Leader = "" },
	} {
		for replica, want := range map[bool]Level{false: Critical, true: Warning} {
			f := newFixture()
			for _, id := range []string{"a", "b", "c"} {
				f.memberIn(id, "c").Voter, f.memberIn(id, "c").ReadReplica = !replica, replica
				change(f, id)
			}
			var results []result
			for _, c := range append(clusterChecks(), memberChecks()...) {
				if c.name == name {
					results = c.run(f.examination())
				}
			}
			if len(results) == 0 || results[0].level != want {
				t.Errorf("%s, read replica %v: got %v, want %s", name, replica, results, want)
			}
		}
	}
}
