package sim

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/consensus"
	"mainstem/storage"
	"mainstem/test/tiers"
)

var errInterrupted = errors.New("sim: the step is interrupted")

// tightDisk has room for a snapshot only without the old data.
type tightDisk struct {
	isTooSmall  atomic.Bool  // The snapshot does not fit at all.
	isOccupied  atomic.Bool  // The discarded files do not leave the disk.
	stopsMidway atomic.Bool  // Discard ends after its durable step.
	failures    atomic.Int64 // of the next restores
}

type tightReplica struct {
	consensus.Replica
	disk *tightDisk
	node *Node
}

func (r tightReplica) Room(bool) int64 {
	if r.Awaited() == 0 || r.disk.isOccupied.Load() {
		return 0
	}
	return math.MaxInt64
}

func (r tightReplica) DiskBytes() int64 {
	if r.disk.isTooSmall.Load() {
		return 1
	}
	return 1 << 40
}

func (r tightReplica) Discard(standIn consensus.SnapshotMeta, awaited uint64) error {
	if r.disk.stopsMidway.Load() {
		return errors.Join(errInterrupted, r.node.Stores.Snapshots.(*storage.Snapshots).Discard(standIn, awaited))
	}
	return r.Replica.Discard(standIn, awaited)
}

// tightReturn is a cluster in which one voter is down. The log of the leader lacks entries that this voter needs. The third
// voter still has its whole log.
type tightReturn struct {
	*Cluster
	t                   *testing.T
	disk                tightDisk
	leader, third, away string
	lastIndex           uint64 // that the absent voter has acknowledged
	content             string // of the stream s
}

func startTightReturn(t *testing.T, dir string) *tightReturn {
	a := &tightReturn{t: t}
	a.Cluster = New(t, Options{Dir: dir,
		Replica: func(n *Node, r consensus.Replica) consensus.Replica { return tightReplica{r, &a.disk, n} },
		Machine: func(_ *Node, m cluster.Machine) cluster.Machine { return failingMachine{m, &a.disk.failures} },
	})
	leader := a.WaitLeader()
	a.leader, a.third, a.away = leader.ID, a.Others(leader.ID)[0], a.Others(leader.ID)[1]
	request(t, leader, "PUT", "s", text, "", 201)
	a.append(leader)
	a.WaitEqual()
	a.Node(a.away).Cluster.RequestSnapshot()
	time.Sleep(2 * time.Second)
	a.append(leader)
	a.WaitEqual()
	a.lastIndex = a.status(a.away).LastIndex
	a.Crash(a.away)
	time.Sleep(time.Second) // The request that the leader repeats from now on has no entries.
	a.append(leader)
	a.append(leader)
	log, end := leader.Stores.Log.(slowLog), a.lastIndex+1 // Only the files of the leader end here.
	for isEnded := false; !isEnded; a.append(leader) {
		end, isEnded = log.EndSegment(a.lastIndex + 1)
	}
	if err := leader.Cluster.Group().DropLog(t.Context(), end); err != nil {
		t.Fatal(err)
	}
	return a
}

func (a *tightReturn) append(n *Node) {
	a.t.Helper()
	data := fmt.Sprintf("%d;", len(a.content))
	request(a.t, n, "POST", "s", text, data, 204)
	a.content += data
}

func (a *tightReturn) status(id string) cluster.Status {
	return a.Node(id).Cluster.Status(a.t.Context())
}

func (a *tightReturn) waitFor(what string, condition func() bool) {
	a.t.Helper()
	if !a.Eventually(condition) {
		a.t.Fatalf("%s: it does not happen; the status is %+v", what, a.status(a.away))
	}
}

// startUntilDiscarded starts the absent voter, and waits until it has stored its stand-in.
func (a *tightReturn) startUntilDiscarded() {
	a.t.Helper()
	n := a.Start(a.away)
	a.waitFor("discard", func() bool { return n.Cluster.Group().Status().Awaited > 0 })
	time.Sleep(time.Second)
}

func (a *tightReturn) restart() {
	a.Crash(a.away)
	a.Start(a.away)
}

// wantReturned checks that the voter catches up, and has its data on the disk.
func (a *tightReturn) wantReturned() {
	a.t.Helper()
	for range 2 {
		a.WaitReady()
		a.append(a.Node(a.away))
		if got := request(a.t, a.Node(a.away), "GET", "s?offset=-1", nil, "", 200).Body; got != a.content {
			a.t.Fatalf("got %q, want %q", got, a.content)
		}
		a.restart()
	}
	a.WaitReady()
	a.WaitEqual()
	if a.restored.Load() == 0 {
		a.t.Fatal("the voter has needed no snapshot")
	}
}

func TestAVoterWithoutRoomReturnsAfterACrashAtEachStep(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for name, interrupt := range map[string]func(*tightReturn){
		"no crash": func(a *tightReturn) { a.Start(a.away) },
		"after the stand-in": func(a *tightReturn) {
			a.disk.stopsMidway.Store(true)
			a.disk.isOccupied.Store(true)
			a.startUntilDiscarded()
			a.restart()
		},
		"without a database and a log": func(a *tightReturn) {
			a.disk.isOccupied.Store(true)
			a.startUntilDiscarded()
			a.restart()
		},
		"before the restore": func(a *tightReturn) {
			a.disk.failures.Store(1 << 20)
			a.Start(a.away)
			a.waitFor("restore", func() bool { return a.disk.failures.Load() < 1<<20 })
			a.Crash(a.away)
			a.disk.failures.Store(0)
			a.Start(a.away)
		},
		"a failed restore without a crash": func(a *tightReturn) {
			a.disk.failures.Store(2)
			a.Start(a.away)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, dir string) {
				a := startTightReturn(t, dir)
				interrupt(a)
				a.disk.stopsMidway.Store(false)
				a.disk.isOccupied.Store(false)
				a.wantReturned()
			})
		})
	}
}

// Raft compares the logs of candidates with the last entry of the voter.
func TestAVoterWithoutItsDatabaseKeepsItsLastEntryAndServesNoReads(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		a := startTightReturn(t, dir)
		term := a.status(a.leader).Term
		a.disk.isOccupied.Store(true)
		a.startUntilDiscarded()
		for range 2 {
			n := a.Node(a.away)
			snapshots, err := n.Stores.Snapshots.List()
			logEnd, _ := n.Stores.Log.LastIndex()
			if err != nil || len(snapshots) != 1 || snapshots[0].Index != a.lastIndex || snapshots[0].Term != term || logEnd != 0 {
				t.Fatalf("got the snapshots %+v, %v, and a log up to %d; want only entry %d of term %d", snapshots, err, logEnd,
					a.lastIndex, term)
			}
			if st := a.status(a.away); st.LastIndex != a.lastIndex || st.Term != term || len(st.Members) != 3 {
				t.Fatalf("got the status %+v, want the last entry %d", st, a.lastIndex)
			}
			request(t, n, "GET", "s?offset=-1", Headers{"Stream-Read-Consistency": "local"}, "", 503)
			if _, err := n.Metrics.Gather(); err != nil {
				t.Fatal(err)
			}
			if st := a.status(a.leader); st.FailureTolerance != 0 || !st.Summary.AcceptsWrites {
				t.Fatalf("the status of the leader is %+v", st)
			}
			a.restart()
			time.Sleep(5 * time.Second)
		}
	})
}

// The next leader needs the vote of the voter. It has all entries in its log, so Raft alone would send no snapshot.
func TestAVoterWithoutItsDatabaseReturnsThroughAnotherLeader(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for _, isMidway := range []bool{false, true} {
		inBubble(t, func(t *testing.T, dir string) {
			a := startTightReturn(t, dir)
			a.disk.isOccupied.Store(true)
			a.disk.stopsMidway.Store(isMidway)
			a.startUntilDiscarded()
			a.Crash(a.leader)
			if !isMidway { // A restart would complete the discard.
				a.restart()
			}
			if next := a.WaitLeader(); next.ID != a.third {
				t.Fatalf("%s is the leader without a database", next.ID)
			}
			time.Sleep(10 * time.Second)
			if st := a.status(a.away); st.LastIndex != a.lastIndex {
				t.Fatalf("without a database, the voter has accepted the entries up to %d", st.LastIndex)
			}
			a.disk.stopsMidway.Store(false)
			a.disk.isOccupied.Store(false)
			a.WaitReady()
			a.Start(a.leader)
			a.wantReturned()
		})
	}
}

// After a restart, a leader takes no snapshot before its first commit, for which it needs the voter without a database.
func TestAVoterWithoutItsDatabaseReturnsThroughARestartedLeader(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for name, beforeTheLoss := range map[string]func(*tightReturn){
		"that has seen the discard": func(a *tightReturn) {
			a.startUntilDiscarded()
			time.Sleep(5 * time.Second)
			a.Crash(a.third)
		},
		"that has an older snapshot": func(a *tightReturn) {
			for _, id := range []string{a.third, a.leader} {
				a.append(a.Node(a.leader))
				time.Sleep(time.Second)
				if err := a.Node(id).Cluster.Group().DropLog(a.t.Context(), 1); err != nil {
					a.t.Fatal(err)
				}
			}
			a.Crash(a.third)
			a.startUntilDiscarded()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, dir string) {
				a := startTightReturn(t, dir)
				a.disk.isOccupied.Store(true)
				beforeTheLoss(a)
				a.Crash(a.leader)
				a.Start(a.third)
				time.Sleep(10 * time.Second) // The voter gives up the snapshot that the old leader has sent.
				a.disk.isOccupied.Store(false)
				a.WaitReady()
				a.Start(a.leader)
				a.wantReturned()
			})
		})
	}
}

func TestAVoterKeepsItsDatabaseIfTheSnapshotCannotFit(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		a := startTightReturn(t, dir)
		a.disk.isTooSmall.Store(true)
		n := a.Start(a.away)
		for range 5 {
			time.Sleep(2 * time.Second)
			a.append(a.Node(a.third))
		}
		request(t, n, "GET", "s?offset=-1", Headers{"Stream-Read-Consistency": "local"}, "", 200)
		if st := a.status(a.third); st.FailureTolerance != 0 || !strings.Contains(fmt.Sprint(st.Summary.Problems), "has no room") {
			t.Fatalf("got the summary %+v", st.Summary)
		}
		a.disk.isTooSmall.Store(false)
		a.wantReturned()
	})
}

func TestAnEraseKeepsTheLogDuringAReboot(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir})
		n := c.WaitLeader()
		away := c.Others(n.ID)[0]
		request(t, n, "PUT", "users/4/a", text, "password", 201)
		c.WaitEqual()
		c.Crash(away)
		eraseFolder(t, n)
		time.Sleep(80 * time.Second)
		c.Start(away)
		if !c.Eventually(func() bool { status, _ := lastErase(t, n); return status.Complete }) || c.restored.Load() != 0 {
			t.Fatalf("the erase is not complete, or the voter has needed a snapshot (%d)", c.restored.Load())
		}
	})
}

func TestRoutineReclamationKeepsTheLogForAnAbsentMember(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for name, isReplica := range map[string]bool{"voter": false, "read replica": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, dir string) {
				var data consensus.Replica
				c := New(t, Options{Dir: dir,
					Replica: func(n *Node, r consensus.Replica) consensus.Replica {
						if n.ID == "n1" {
							data = r
						}
						return r
					},
				})
				n := c.WaitLeader()
				c.opts.Cluster = func(cfg *cluster.Config) { cfg.ReadReplica = isReplica }
				c.Add("away")
				c.WaitReady()
				time.Sleep(5 * time.Second)
				c.Crash("away")
				putChats(t, n, "chats", 24)
				for i := range 20 {
					request(t, n, "DELETE", fmt.Sprint("chats/", i), nil, "", 204)
				}
				time.Sleep(84 * time.Second)
				if snapshots, _ := n.Stores.Snapshots.List(); len(snapshots) == 0 {
					t.Fatal("the leader has reclaimed nothing")
				}
				if got := data.DataBytes() / chatBytes; got != 4 {
					t.Errorf("a copy counts as %d chats, want the remaining 4", got)
				}
				c.Start("away")
				c.WaitReady()
				c.WaitEqual()
				if got := c.restored.Load(); got != 0 {
					t.Fatalf("the member has needed %d snapshots", got)
				}
			})
		})
	}
}
