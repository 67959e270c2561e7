package chaos

import (
	"fmt"
	"os"
	"strconv"
	"syscall"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	hungMin        = 800 * time.Millisecond // longer than an election
	hungMax        = 5 * time.Second        // shorter than the timeout of an append
	slowMin        = 1 * time.Second
	slowMax        = 3 * time.Second
	slowSync       = 40 * time.Millisecond
	slowDiskRounds = 5
	tracerTimeout  = 10 * time.Second
)

// TestSlowAndHungDisksLoseNothing makes the disk of one node hang or slows down its fsyncs. Appends
// must continue with a slow follower. If the disk of the leader hangs, appends must continue at the
// latest when the disk works again.
func TestSlowAndHungDisksLoseNothing(t *testing.T) {
	tiers.Require(t, tiers.Release)
	p := require(t)
	harness.NeedLinux(t)
	harness.Need(t, "strace")
	rig := newPowerRig(t, p, 3, diskMegabytes)
	actions := []func(*powerRig){(*powerRig).hangLeader, (*powerRig).hangFollower, (*powerRig).slowLeader,
		(*powerRig).slowFollower}
	for n := range p.pick(1, slowDiskRounds) {
		rig.suite.round(n, func(c *clients) {
			for _, i := range p.rand.Perm(len(actions)) {
				time.Sleep(p.between(0, loadBetween))
				actions[i](rig)
				c.waitAcks(acksBetween)
			}
		})
	}
}

func (r *powerRig) hangLeader() { r.hang("hung disk of the leader", r.suite.cluster.Leader()) }

func (r *powerRig) hangFollower() {
	r.hang("hung disk of a follower", r.suite.follower())
}

// follower returns a random follower.
func (s *suite) follower() *harness.Node {
	s.t.Helper()
	followers := s.cluster.Followers()
	return followers[s.plan.rand.IntN(len(followers))]
}

// hang blocks all writes to a disk for some time.
func (r *powerRig) hang(kind string, n *harness.Node) {
	s := r.suite
	s.t.Helper()
	s.fault(kind)
	defer s.away(n)()
	if err := r.disks[n].Freeze(); err != nil {
		s.t.Fatal(err)
	}
	time.Sleep(s.plan.between(hungMin, hungMax))
	if err := r.disks[n].Thaw(); err != nil {
		s.t.Fatal(err)
	}
	n.WaitReady()
}

func (r *powerRig) slowLeader() { r.slow("slow disk of the leader", r.suite.cluster.Leader()) }

func (r *powerRig) slowFollower() { r.slow("slow disk of a follower", r.suite.follower()) }

// slow delays each fsync of a node for some time.
func (r *powerRig) slow(kind string, n *harness.Node) {
	s := r.suite
	s.t.Helper()
	s.fault(kind)
	defer s.away(n)()
	restore := s.delayFsyncs(n, slowSync)
	time.Sleep(s.plan.between(slowMin, slowMax))
	restore()
	n.WaitReady()
}

// delayFsyncs delays each fsync of a node until restore is called.
func (s *suite) delayFsyncs(n *harness.Node, delay time.Duration) (restore func()) {
	s.t.Helper()
	tracer, err := harness.StartProcess(n.LogPath, nil, "strace", "-f", "-qqq", "-e", "signal=none", "-e",
		"trace=fsync,fdatasync",
		"-e", fmt.Sprintf("inject=fsync,fdatasync:delay_exit=%d", delay.Microseconds()), "-o", os.DevNull, "-p",
		strconv.Itoa(n.Pid()))
	if err != nil {
		s.t.Fatal(err)
	}
	return func() {
		s.t.Helper()
		if err := tracer.Signal(syscall.SIGTERM); err != nil {
			s.t.Fatal(fmt.Errorf("stop tracing %s: %w", n.ID, err))
		}
		if _, err := tracer.Wait(harness.Limit(tracerTimeout)); err != nil {
			s.t.Fatal(err)
		}
	}
}
