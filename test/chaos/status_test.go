package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	outageMax   = 10 * time.Second // without an acknowledgement, after which no status may say that writes are accepted
	statusPause = 250 * time.Millisecond

	transferTries = 12
	hungBefore    = 500 * time.Millisecond // in which the follower misses entries
	quorumLost    = time.Second
)

// watchStatus fails the test if a node says that it accepts writes, although all writes have failed for outageMax. The outage
// can end at any moment, and a busy machine can delay the writers. So it counts only if the node then also fails a new write,
// and there is still no acknowledgement.
func (c *clients) watchStatus(n *harness.Node, client *harness.Client) {
	acked, since := c.acked.Load(), time.Now()
	for ; !c.stopped(); c.pause(statusPause) {
		if now := c.acked.Load(); now != acked {
			acked, since = now, time.Now()
		}
		outage := time.Since(since)
		if outage < outageMax {
			continue
		}
		s, err := summaryOf(n)
		if err != nil || !s.AcceptsWrites {
			continue
		}
		a, err := client.Create(fmt.Sprintf("status/%s-%d", n.ID, c.history.now()), nil, "x")
		if err == nil && a.Status >= http.StatusInternalServerError && c.acked.Load() == acked {
			c.t.Errorf("after %v in which all writes have failed, the status of %s says %q; the next write got %s",
				outage.Round(time.Second), n.ID, s.Text, a)
			return
		}
	}
}

type summary struct {
	AcceptsWrites bool `json:"accepts_writes"`
	Text          string
}

func summaryOf(n *harness.Node) (summary, error) {
	var status struct{ Summary summary }
	a, err := n.Operate(http.MethodGet, "/v1/cluster/status")
	if err == nil && a.Status != http.StatusOK {
		err = errors.New(a.String())
	}
	if err == nil {
		err = json.Unmarshal(a.Body, &status)
	}
	return status.Summary, err
}

// TestFailedTransfersAndOutagesLoseNothing repeats a transfer of the leadership to a follower whose disk hangs. It also stops
// all writes until each node reports it.
func TestFailedTransfersAndOutagesLoseNothing(t *testing.T) {
	tiers.Require(t, tiers.Release)
	p := require(t)
	rig := newPowerRig(t, p, 3, diskMegabytes)
	rig.suite.round(0, func(c *clients) {
		for range p.pick(2, transferTries) {
			rig.transferToHung()
			c.waitAcks(acksBetween)
			rig.suite.cluster.WaitReady()
		}
		rig.hangUntilReported("hung disks of both followers", rig.suite.cluster.Followers())
		c.waitAcks(acksBetween)
		if p.all {
			rig.hangUntilReported("hung disks of all nodes", rig.suite.cluster.Nodes)
		}
	})
}

// transferToHung lets two transfers fail, ends the leadership, and gives it back to the same node.
func (r *powerRig) transferToHung() {
	s := r.suite
	s.t.Helper()
	s.fault("repeated transfer to a hung follower")
	defer s.away()()
	leader := s.cluster.Leader()
	others := slices.DeleteFunc(slices.Clone(s.cluster.Nodes), func(n *harness.Node) bool { return n == leader })
	thaw := r.freezeDisks(others[:1])
	time.Sleep(hungBefore)
	for range 2 {
		_ = transferLeader(leader, others[0]) // It fails.
	}
	for _, n := range others {
		n.Pause()
	}
	time.Sleep(quorumLost)
	for _, n := range others {
		n.Resume()
	}
	thaw()
	harness.Eventually(s.t, recoverWithin, "the first leader leads again", func() error {
		if st, err := leader.Status(); err == nil && st.Leader == leader.ID {
			return nil
		}
		return transferLeader(leader, leader)
	})
}

func transferLeader(through, to *harness.Node) error {
	token, err := os.ReadFile(filepath.Join(through.Dir, harness.AdminTokenFile))
	if err != nil {
		return err
	}
	client := through.Client()
	defer client.CloseIdle()
	h := harness.Headers("Authorization", "Bearer "+strings.TrimSpace(string(token)), "Content-Type", "application/json")
	a, err := client.Do(context.Background(), http.MethodPost, "/v1/cluster/transfer-leader", h, strings.NewReader(`{"to":"`+to.ID+`"}`))
	if err == nil && a.Status >= http.StatusMultipleChoices {
		err = errors.New(a.String())
	}
	return err
}

// hangUntilReported blocks disks until no node says that it accepts writes.
func (r *powerRig) hangUntilReported(kind string, nodes []*harness.Node) {
	s := r.suite
	s.t.Helper()
	s.fault(kind)
	defer s.away()()
	defer r.freezeDisks(nodes)()
	for _, n := range s.cluster.Nodes {
		harness.Eventually(s.t, recoverWithin, n.ID+" reports the outage", func() error {
			got, err := summaryOf(n)
			if err == nil && got.AcceptsWrites {
				return errors.New(got.Text)
			}
			return err
		})
	}
	if s.plan.all {
		time.Sleep(2 * outageMax) // for watchStatus and its write
	}
}

func (r *powerRig) freezeDisks(nodes []*harness.Node) (thaw func()) {
	each := func(change func(*harness.Disk) error) {
		for _, n := range nodes {
			if err := change(r.disks[n]); err != nil {
				r.suite.t.Error(err)
			}
		}
	}
	each((*harness.Disk).Freeze)
	return func() { each((*harness.Disk).Thaw) }
}
