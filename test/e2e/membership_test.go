package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/writers"
)

const (
	voterTimeout   = 30 * time.Second
	removalTimeout = 20 * time.Second
)

// TestAddAndRemoveMembers adds two members to a cluster and removes them under load, with the
// commands for operators. No append can fail. A removed node cannot start with its old data.
func TestAddAndRemoveMembers(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3)
	l := writers.StartPlain(t, c.URLs())
	l.WaitAcks(appendsPerStep)
	dir := harness.Dir(t)
	var added []*harness.Node
	for _, id := range []string{"n4", "n5"} {
		n := harness.NewNode(t, dir, id)
		n.Join = []string{c.Nodes[1].GossipAddr}
		n.Start()
		n.WaitReady()
		added = append(added, n)
		waitForVoter(t, c.Nodes[0], id)
		l.WaitAcks(appendsPerStep)
	}
	five := members(t, c.Nodes[0])
	runCluster(t, c.Nodes[0], "transfer-leader", "n5") // the test then removes the leader
	for _, id := range []string{"n5", "n4"} {
		runCluster(t, c.Nodes[2], "remove", id)
		l.WaitAcks(appendsPerStep)
	}
	if got := members(t, c.Nodes[0]); len(five) != 5 || len(got) != 3 {
		t.Fatalf("got members %v and then %v, want 5 and then 3", five, got)
	}
	for _, n := range added {
		n.Exit(removalTimeout)
		n.Start()
		if code := n.Exit(exitTimeout); code != 1 || !strings.Contains(n.Log(), "was removed from cluster") {
			t.Errorf("%s started with its old data: exit code %d\n%s", n.ID, code, n.Log())
		}
	}
	l.Finish()
	l.Check(c)
	t.Logf("members: first %v, then %v; longest time without an acknowledgement %v", five, members(t, c.Nodes[0]),
		l.Gap.Longest())

	// Without its old data, it can join as a new member.
	n := added[0]
	wipe(t, n)
	n.Start()
	n.WaitReady()
	waitForVoter(t, c.Nodes[0], n.ID)
}

func TestRemovalThatBreaksQuorumIsRejected(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3)
	c.Followers()[0].Kill()
	leader := c.Leader()
	other := c.Followers()[0]
	if !other.Running() {
		other = c.Followers()[1]
	}
	mustFail(t, "are reachable and up to date, and a quorum needs", "cluster", "--url", leader.URL(), "remove", other.ID)
	if got := members(t, leader); len(got) != 3 {
		t.Fatalf("got members %v, want 3", got)
	}
}

// TestWipedNodeReturnsAsNonVoter deletes the data of a node. The node must return as a non-voter
// and vote only after it has caught up.
func TestWipedNodeReturnsAsNonVoter(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c := harness.StartCluster(t, 3)
	l := writers.StartPlain(t, c.URLs()[:2])
	l.WaitAcks(appendsPerStep)
	n := c.Nodes[2]
	n.Kill()
	wipe(t, n)
	time.Sleep(failureDetectionTime) // the others must notice that the node is away
	n.Start()
	nonVoter := false
	harness.Eventually(t, voterTimeout, "the wiped node votes again", func() error {
		s, err := c.Nodes[0].Status()
		if err != nil {
			return err
		}
		at := slices.IndexFunc(s.Members, func(m harness.Member) bool { return m.ID == n.ID })
		if at < 0 || !s.Members[at].Voter {
			nonVoter = true
		}
		if at < 0 || !s.Members[at].Voter || !nonVoter {
			return fmt.Errorf("got members %+v", s.Members)
		}
		return nil
	})
	n.WaitReady()
	l.WaitAcks(appendsPerStep)
	l.Finish()
	l.Check(c)
}

// TestDamagedStableStorePreventsStart removes or damages the file with the term and the vote of a
// node. The node could otherwise vote twice in a term, so it must not start.
func TestDamagedStableStorePreventsStart(t *testing.T) {
	harness.Require(t)
	t.Parallel()
	damages := map[string]func(dir string) error{
		"lost":      os.RemoveAll,
		"emptied":   func(dir string) error { return os.Truncate(filepath.Join(dir, stableFile), 0) },
		"corrupted": func(dir string) error { return overwrite(filepath.Join(dir, stableFile)) },
	}
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t, harness.Waiting)
			c := harness.StartCluster(t, 3)
			n := c.Followers()[0]
			n.Kill()
			if err := damage(filepath.Join(n.Dir, stableDir)); err != nil {
				t.Fatal(err)
			}
			n.Start()
			if code := n.Exit(exitTimeout); code != 1 {
				t.Fatalf("exit code %d, want 1\n%s", code, n.Log())
			}
			if log := n.Log(); !strings.Contains(log, "mainstem recover resync") {
				t.Fatalf("the error does not contain the command:\n%s", log)
			}
			time.Sleep(failureDetectionTime)
			wipe(t, n)
			n.Start()
			n.WaitReady()
		})
	}
}

// Directory and file in which a node stores its term and vote.
const (
	stableDir  = "stable"
	stableFile = "raft.db"
)

func overwrite(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return errors.Join(err, f.Close())
	}
	junk := []byte(strings.Repeat("\xa5", 512))
	for at := int64(0); at+512 <= info.Size(); at += 1024 {
		if _, err := f.WriteAt(junk, at); err != nil {
			return errors.Join(err, f.Close())
		}
	}
	return f.Close()
}

func wipe(t *testing.T, n *harness.Node) {
	t.Helper()
	if err := os.RemoveAll(n.Dir); err != nil {
		t.Fatal(err)
	}
}

func waitForVoter(t *testing.T, at *harness.Node, id string) {
	t.Helper()
	harness.Eventually(t, voterTimeout, id+" votes", func() error {
		s, err := at.Status()
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(s.Members, func(m harness.Member) bool { return m.ID == id && m.Voter }) {
			return fmt.Errorf("got members %+v", s.Members)
		}
		return nil
	})
}

func members(t *testing.T, at *harness.Node) []string {
	t.Helper()
	s, err := at.Status()
	if err != nil {
		t.Fatal(err)
	}
	var ids []string
	for _, m := range s.Members {
		ids = append(ids, m.ID)
	}
	slices.Sort(ids)
	return ids
}
