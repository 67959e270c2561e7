package chaos

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	damageRounds = 6
	flipsMax     = 8
	flipTries    = 200 // attempts to find a byte that is not 0; preallocated files contain many zeros
	truncated    = 2   // of 5 damaged files
	damagedMin   = 300 * time.Millisecond
	damagedMax   = 1500 * time.Millisecond
	startWithin  = 30 * time.Second
	lockFile     = "lock" // has no content
)

// TestDamagedAndOldDisksLoseNothing damages the files of a node while it is stopped and while it
// runs, and restores old versions of its data directory. The node must detect the damage, or the
// damage must have no effect. If the node refuses to start, the test removes its data, as an
// operator would. Clients must not notice any of this.
func TestDamagedAndOldDisksLoseNothing(t *testing.T) {
	tiers.Require(t, tiers.Release)
	p := require(t)
	cluster := newCluster(t)
	cluster.Start()
	cluster.WaitReady()
	s := newSuite(t, p, cluster)
	actions := []func(*suite){
		(*suite).damageStopped, (*suite).damageRunning, (*suite).damageStopped, (*suite).damageRunning,
		(*suite).oldDisk, (*suite).oldDiskAndNoLeader,
	}
	s.outcomes = map[string]int{}
	defer func() { t.Logf("%s", counts(s.outcomes)) }()
	for n := range p.pick(1, damageRounds) {
		s.round(n, func(c *clients) {
			for _, i := range p.rand.Perm(len(actions))[:p.pick(3, len(actions))] {
				time.Sleep(p.between(0, loadBetween))
				actions[i](s)
				c.waitAcks(acksBetween)
			}
		})
	}
}

// damageStopped damages a file of a stopped node.
func (s *suite) damageStopped() {
	s.t.Helper()
	n := s.any(1)[0]
	defer s.away(n)()
	n.Kill()
	what := s.damage(n)
	n.Start()
	s.awaitDamaged(n, what)
}

// damageRunning damages a file of a running node and restarts the node later. The process may exit
// by itself.
func (s *suite) damageRunning() {
	s.t.Helper()
	n := s.any(1)[0]
	defer s.away(n)()
	what := s.damage(n)
	time.Sleep(s.plan.between(damagedMin, damagedMax))
	if n.Running() {
		if _, err := n.Checksum(); n.Running() && err != nil {
			s.countDamage("found by a running node")
		}
	} else {
		s.countDamage("ended a running node")
	}
	n.End()
	n.Start()
	s.awaitDamaged(n, what)
}

// awaitDamaged waits until a node with a damaged file is ready or has exited. If the node has found
// the damage, the test removes its data and starts it again.
func (s *suite) awaitDamaged(n *harness.Node, what string) {
	s.t.Helper()
	ready := false
	harness.Eventually(s.t, startWithin, fmt.Sprintf("%s is ready or exits after this damage: %s", n.ID, what),
		func() error {
			ready = n.Running() && n.Ready() == nil
			if ready || !n.Running() {
				return nil
			}
			return errors.New("it runs and is not ready")
		})
	if ready {
		if _, err := n.Checksum(); err == nil {
			s.countDamage("without effect")
			return // The end of the round compares the databases of all nodes.
		}
		s.countDamage("found by reading")
		n.End()
	} else {
		s.countDamage("found at start")
		if log := n.Log(); !strings.Contains(log, "corrupt") && !strings.Contains(log, "damage") {
			s.t.Fatalf("%s exited after this damage, and its log does not report it: %s\n%s", n.ID, what, log)
		}
	}
	if err := os.RemoveAll(n.Dir); err != nil {
		s.t.Fatal(err)
	}
	n.Start()
	n.WaitReady()
	s.waitVoters()
}

// countDamage counts the effects of damage.
func (s *suite) countDamage(what string) { s.outcomes["damage "+what]++ }

// waitVoters waits until all nodes are voters. A node without data becomes one when it has caught
// up. Until then, the cluster tolerates no other failure.
func (s *suite) waitVoters() {
	s.t.Helper()
	harness.Eventually(s.t, recoverWithin, "all nodes are voters", func() error {
		status, err := s.cluster.Leader().Status()
		if err != nil {
			return err
		}
		for _, m := range status.Members {
			if !m.Voter {
				return fmt.Errorf("%s is not a voter", m.ID)
			}
		}
		if len(status.Members) != len(s.cluster.Nodes) {
			return fmt.Errorf("%d members of %d", len(status.Members), len(s.cluster.Nodes))
		}
		return nil
	})
}

// damage flips bits in a random file of a node or truncates the file. It returns a description.
func (s *suite) damage(n *harness.Node) string {
	s.t.Helper()
	byStore := map[string][]string{}
	err := filepath.WalkDir(n.Dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			if errors.Is(err, os.ErrNotExist) { // The running process has removed it.
				return nil
			}
			return err
		}
		if info, err := d.Info(); err != nil || !info.Mode().IsRegular() || info.Size() == 0 ||
			d.Name() == lockFile || d.Name() == harness.AdminTokenFile {
			return nil
		}
		rel, err := filepath.Rel(n.Dir, path)
		store, _, _ := strings.Cut(rel, string(filepath.Separator))
		byStore[store] = append(byStore[store], path)
		return err
	})
	if err != nil || len(byStore) == 0 {
		s.t.Fatalf("list files of %s: %d stores, %v", n.ID, len(byStore), err)
	}
	for range flipTries {
		stores := sortedKeys(byStore)
		store := stores[s.plan.rand.IntN(len(stores))]
		path := byStore[store][s.plan.rand.IntN(len(byStore[store]))]
		what, err := s.damageFile(path)
		if errors.Is(err, os.ErrNotExist) {
			continue // The process has removed the file.
		}
		if err != nil {
			s.t.Fatal(err)
		}
		rel, _ := filepath.Rel(n.Dir, path)
		s.fault("damage: " + store)
		s.t.Logf("%s: %s %s", n.ID, rel, what)
		return rel + " " + what
	}
	s.t.Fatalf("all files of %s disappeared before they could be damaged", n.ID)
	return ""
}

func (s *suite) damageFile(path string) (what string, err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return "", err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", err
	}
	size := info.Size()
	if s.plan.rand.IntN(5) < truncated {
		end := s.plan.rand.Int64N(size)
		return fmt.Sprintf("truncated from %d to %d bytes", size, end), f.Truncate(end)
	}
	flips, at := 1+s.plan.rand.IntN(flipsMax), int64(0)
	for range flips {
		var one [1]byte
		for range flipTries {
			at = s.plan.rand.Int64N(size)
			if _, err := f.ReadAt(one[:], at); err != nil {
				return "", err
			}
			if one[0] != 0 {
				break
			}
		}
		one[0] ^= 1 << s.plan.rand.IntN(8)
		if _, err := f.WriteAt(one[:], at); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("%d bits flipped, the last one in byte %d of %d", flips, at, size), nil
}

// oldDisk replaces the data directory of a node with an older version, like an operator who
// restores a backup of the machine. The node has lost log entries that it had acknowledged, and
// possibly a vote.
func (s *suite) oldDisk() {
	s.t.Helper()
	n := s.any(1)[0]
	s.fault("old disk restored")
	defer s.away(n)()
	s.restoreOld(n)
	n.Start()
	n.WaitReady()
}

// oldDiskAndNoLeader is oldDisk, but the leader fails when the node starts again. The third node
// has everything that was acknowledged in between, because its acknowledgement was necessary for a
// quorum.
func (s *suite) oldDiskAndNoLeader() {
	s.t.Helper()
	n := s.any(1)[0]
	s.fault("old disk restored, leader killed")
	defer s.away(s.cluster.Nodes...)()
	s.restoreOld(n)
	leader := s.cluster.Leader()
	n.Start()
	time.Sleep(s.plan.between(0, loadBetween))
	leader.Kill()
	n.WaitReady()
	leader.Start()
	leader.WaitReady()
}

// restoreOld stops a node and replaces its data directory with an older version.
func (s *suite) restoreOld(n *harness.Node) {
	s.t.Helper()
	old := n.Dir + ".old"
	n.Kill()
	if err := os.CopyFS(old, os.DirFS(n.Dir)); err != nil {
		s.t.Fatal(fmt.Errorf("copy the directory of %s: %w", n.ID, err))
	}
	n.Start()
	n.WaitReady()
	s.open.waitAcks(acksBetween)
	n.Kill()
	s.open.waitAcks(acksBetween)
	if err := errors.Join(os.RemoveAll(n.Dir), os.Rename(old, n.Dir)); err != nil {
		s.t.Fatal(fmt.Errorf("restore the old directory of %s: %w", n.ID, err))
	}
}
