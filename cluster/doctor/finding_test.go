package doctor

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"mainstem/internal/diskspace"
)

func TestHealthyClusterHasNoProblems(t *testing.T) {
	findings := newFixture().examination().Findings()
	if MaxLevel(findings) != OK || len(findings) < 15 {
		t.Fatalf("got %d findings, want 15 or more with the level ok: %+v", len(findings), findings)
	}
}

// problem is a change of a healthy cluster.
type problem struct {
	change func(*fixture)
	want   []string // level, check and a part of the message of each finding that is not ok
}

func TestChecksFindProblems(t *testing.T) {
	for name, p := range joinProblems(availabilityProblems(), agreementProblems(), nodeProblems(), directoryProblems(),
		conditionProblems(), accessProblems(), limitProblems()) {
		t.Run(name, func(t *testing.T) {
			f := newFixture()
			p.change(f)
			var got []Finding
			for _, finding := range f.examination().Findings() {
				if finding.Level == OK || finding.Level == Unknown {
					continue
				}
				if got = append(got, finding); finding.Risk == "" || finding.Fix == "" {
					t.Errorf("%+v has no risk or no fix", finding)
				}
			}
			if len(got) != len(p.want) {
				t.Fatalf("got %+v, want %q", got, p.want)
			}
			for i, want := range p.want {
				level, rest, _ := strings.Cut(want, " ")
				message, isCheck := strings.CutPrefix(rest, got[i].Check+": ")
				if string(got[i].Level) != level || !isCheck || !strings.Contains(got[i].Message, message) {
					t.Errorf("got %+v, want %q", got[i], want)
				}
			}
		})
	}
}

func joinProblems(groups ...map[string]problem) map[string]problem {
	all := map[string]problem{}
	for _, group := range groups {
		for name, p := range group {
			all[name] = p
		}
	}
	return all
}

func availabilityProblems() map[string]problem {
	return map[string]problem{
		"a voter is down": {func(f *fixture) { f.stop("c") },
			[]string{"critical availability: c does not respond: connection refused",
				"critical failure tolerance: 0 more of 3 voters"}},
		"a member denies access": {func(f *fixture) {
			f.stop("c")
			f.member("c").Obstacle = Denied
		}, []string{"critical failure tolerance: 0 more of 3 voters",
			"warning availability: c denied access to its status"}},
		"a non-voter is down": {func(f *fixture) {
			f.stop("c")
			f.memberIn("a", "c").Voter, f.memberIn("b", "c").Voter = false, false
		}, []string{"warning availability: c does not respond", "warning failure tolerance: 2 voters tolerate no more"}},
		"a connection is broken": {func(f *fixture) { f.memberIn("b", "c").Reachable = false },
			[]string{"critical peer connections: b cannot reach c"}},
		"no leader": {func(f *fixture) { f.member("b").Status.Leader = "" }, []string{"critical leader: b has no leader"}},
		"two clusters": {func(f *fixture) { f.member("b").Status.ClusterID = "two" },
			[]string{"critical leader: different clusters: one on a, c; two on b"}},
	}
}

// agreementProblems are differences between the nodes.
func agreementProblems() map[string]problem {
	return map[string]problem{
		"other join token": {func(f *fixture) {
			f.memberIn("a", "c").OtherJoinToken, f.memberIn("c", "a").OtherJoinToken = true, true
			f.memberIn("c", "b").OtherJoinToken = true
		}, []string{"critical join tokens: in common: a and c, b and c"}},
		"bootstrap-expect": {func(f *fixture) { f.member("c").Settings["cluster.bootstrap_expect"] = "1" },
			[]string{"warning bootstrap-expect: 1 on c; 3 on a, b"}},
		"version": {func(f *fixture) {
			for _, id := range []string{"a", "b", "c"} {
				f.memberIn(id, "b").Version = "1.1"
			}
		}, []string{"warning versions: 1.0 on a, c; 1.1 on b"}},
		"lag": {func(f *fixture) { f.memberIn("a", "b").Lag = 5000 }, []string{"warning lag: b has not applied 5000"}},
		"no backup": {func(f *fixture) {
			for _, m := range f.members {
				for i := range m.Status.Members {
					m.Status.Members[i].LastBackup = time.Time{}
				}
			}
		}, []string{"warning backup: there is no backup"}},
		"old backup": {func(f *fixture) { f.at = f.at.Add(48 * time.Hour) }, []string{"warning backup: is 49h0m0s old"}},
	}
}

func nodeProblems() map[string]problem {
	return map[string]problem{
		"settings": {func(f *fixture) { f.member("a").Settings, f.member("a").SettingsErr = nil, errors.New("403") },
			[]string{"warning settings: the settings of a could not be read: 403"}},
		"low disk space": {func(f *fixture) { f.memberIn("b", "b").Disk.Level = diskspace.Low },
			[]string{"warning disk space: disk space of b: low, 50 B free"}},
		"full disk": {func(f *fixture) { f.memberIn("b", "b").Disk.Level = diskspace.Full },
			[]string{"critical disk space: disk space of b: full"}},
		"damaged database": {func(f *fixture) { f.memberIn("b", "b").Damage = "bad checksum" },
			[]string{"critical damage: database of b is damaged: bad checksum"}},
	}
}

func directoryProblems() map[string]problem {
	slow := hdrhistogram.New(1, FsyncMax.Microseconds(), 3)
	_ = slow.RecordValue(300_000)
	return map[string]problem{
		"data directories": {func(f *fixture) {
			f.directories = []Directory{
				{Path: "/x", Err: errors.New("no such directory")},
				{Path: "/y", Free: 2, Total: 100, Fsync: slow, Damage: errors.New("marked as damaged")},
				{Path: "/z", Free: 5, Total: 100, Quarantines: []string{"quarantine-1"}},
			}
		}, []string{
			"critical data directory: /x could not be examined", "critical data directory: /y: marked as damaged",
			"critical data directory: /y: 2% of", "critical data directory: too slow",
			"warning data directory: no erase reaches the old data in quarantine-1",
		}},
	}
}

func TestFixesNameAdminToken(t *testing.T) {
	f := newFixture()
	f.stop("c")
	f.member("c").Obstacle = Denied
	f.member("b").Settings, f.member("b").SettingsErr = nil, errors.New("403")
	named := 0
	for _, finding := range f.examination().Findings() {
		if strings.Contains(finding.Fix, "set TOKEN") {
			named++
		}
	}
	if want := 2 + len(exposureChecks()); named < want {
		t.Fatalf("got %d fixes that name the variable of the admin token, want %d or more", named, want)
	}
}

func TestUnreachableClusterIsCritical(t *testing.T) {
	x := Examination{At: time.Now(), Members: []Member{{URL: "http://x", Err: errors.New("refused")}}}
	if findings := x.Findings(); MaxLevel(findings) != Critical || findings[0].Check != "availability" {
		t.Fatalf("got %+v", findings)
	}
}
