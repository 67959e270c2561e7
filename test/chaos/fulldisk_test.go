package chaos

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	smallMegabytes = 512
	fullWithin     = 20 * time.Second
	appendBytes    = 256 << 10 // of an append to a full disk
)

// TestFullDiskLosesNothing fills the disk of one node, and then of all nodes, and frees the space
// again. Either the cluster rejects appends while the node runs, or the node exits, because the
// disk was full before it could react. It must log the reason, and the other nodes must continue.
// With free space, all nodes must recover.
func TestFullDiskLosesNothing(t *testing.T) {
	tiers.Require(t, tiers.Release)
	p := require(t)
	rig := newPowerRig(t, p, 3, smallMegabytes)
	for n := range p.pick(1, 3) {
		rig.suite.round(n, func(c *clients) {
			rig.fill(c, 1)
			c.waitAcks(acksBetween)
			rig.fill(c, 3)
		})
	}
}

// fill fills the disks of some nodes until there is an effect, frees them, and starts the nodes
// that have exited.
func (r *powerRig) fill(c *clients, nodes int) {
	s := r.suite
	s.t.Helper()
	s.fault(fmt.Sprintf("full disk of %d", nodes))
	affected := s.any(nodes)
	for _, n := range affected {
		r.disks[n].Fill()
	}
	responses, rejected := r.appendToFull(c, affected)
	s.t.Logf("disks of %d nodes full: %s", nodes, responses)
	switch {
	case rejected:
		s.fault("data rejected for a full disk")
	case nodes == 1 && !affected[0].Running():
		c.waitAcks(acksBetween) // The other nodes must continue.
	case nodes == 1:
		s.t.Fatalf("%s runs with a full disk, and the cluster accepts appends: %s", affected[0].ID, responses)
	}
	for _, n := range affected {
		r.disks[n].Free()
	}
	// A node can still exit because of an earlier write.
	harness.Eventually(s.t, recoverWithin, "ready with space again", func() error {
		var waiting error
		for _, n := range affected {
			if !n.Running() {
				s.restartFull(n)
			}
			if err := n.Ready(); err != nil {
				waiting = err
			}
		}
		return waiting
	})
}

// restartFull starts a node that has exited because of its full disk. The log must have the reason.
func (s *suite) restartFull(n *harness.Node) {
	s.t.Helper()
	if !strings.Contains(n.Log(), "no space left on device") {
		s.t.Fatalf("%s exited with a full disk, and its log does not report it:\n%s", n.ID, n.Log())
	}
	s.fault("exit of a node with a full disk")
	n.Start()
}

// appendToFull sends large appends until a node has exited or the cluster rejects them. It returns
// a description of the responses, and whether the cluster has rejected an append.
func (r *powerRig) appendToFull(c *clients, affected []*harness.Node) (responses string, rejected bool) {
	results, exited := map[string]int{}, 0
	name := fmt.Sprintf("full-%d", c.history.now())
	body := strings.Repeat("z", appendBytes)
	h := harness.Headers("Content-Type", "application/octet-stream")
	for end, i := time.Now().Add(fullWithin), 0; time.Now().Before(end); i++ {
		client := c.nodes[i%len(c.nodes)].client
		a, err := client.Create(name, h, "")
		if err == nil && a.Status < 300 {
			a, err = client.Append(name, h, body)
		}
		result, _ := outcomeOf(a, err)
		results[fmt.Sprintf("%s %d %s", result, a.Status, reason(a))]++
		exited = 0
		for _, n := range affected {
			if !n.Running() {
				exited++
			}
		}
		rejected = a.Status == http.StatusInsufficientStorage
		if rejected || exited == len(affected) || exited >= 2 && result != resultOK {
			break
		}
	}
	return fmt.Sprintf("%d of %d nodes exited; responses to appends: %s", exited, len(affected), counts(results)), rejected
}
