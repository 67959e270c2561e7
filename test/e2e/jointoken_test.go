package e2e

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
	"mainstem/test/writers"
)

// newClusterWithToken returns three nodes with the same join token.
func newClusterWithToken(t *testing.T) (c *harness.Cluster, token string) {
	t.Helper()
	token = harness.JoinTokenIn(t, harness.Dir(t))
	return harness.NewCluster(t, 3, "--join-token-file", token), token
}

// TestNodeWithoutJoinTokenIsRejected starts nodes that want to join a cluster: without a join
// token, with another one and with the right one.
func TestNodeWithoutJoinTokenIsRejected(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c, token := newClusterWithToken(t)
	c.Start()
	c.WaitReady()
	checkWrites(t, c.Nodes)
	dir := harness.Dir(t)
	for name, args := range map[string][]string{
		"without": nil,
		"another": {"--join-token-file", harness.JoinTokenIn(t, dir)},
		"same":    {"--join-token-file", token},
	} {
		n := harness.NewNode(t, dir, name)
		n.Join, n.Args = c.Nodes[0].Join, append(args, "--submit-timeout=1s")
		n.Start()
		if name == "same" {
			n.WaitReady()
			continue
		}
		time.Sleep(observationTime)
		if a, err := n.Client().Create("x", harness.Headers("Content-Type", text), "x"); err == nil && a.Status < 400 {
			t.Errorf("%s: the node accepted a write: %s", name, a)
		}
		s, err := c.Nodes[0].Status()
		if err != nil || slices.ContainsFunc(s.Members, func(m harness.Member) bool { return m.ID == name }) {
			t.Errorf("%s: got %+v, %v, want no such member", name, s, err)
		}
		n.End()
	}
	checkWrites(t, c.Nodes)
}

// TestReplaceJoinToken replaces the join token under load with the steps in
// docs/guides/tls.md.
func TestReplaceJoinToken(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	c, shared := newClusterWithToken(t)
	next := harness.JoinTokenIn(t, harness.Dir(t))
	read := func(path string) string {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(content)
	}
	before, after := read(shared), read(next)
	files := map[*harness.Node]string{}
	write := func(n *harness.Node, tokens string) {
		if err := os.WriteFile(files[n], []byte(tokens), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range c.Nodes { // each node has its own file, as on different machines
		files[n] = filepath.Join(filepath.Dir(n.LogPath), n.ID+"-token")
		n.Args = []string{"--join-token-file", files[n]}
		write(n, before)
	}
	c.Start()
	c.WaitReady()
	l := writers.StartPlain(t, c.URLs())
	for step, tokens := range []string{before + after, after + before, after} {
		for _, n := range c.Nodes {
			write(n, tokens)
			harness.Eventually(t, reloadTimeout, "the changed file of "+n.ID, func() error {
				if got := strings.Count(read(n.LogPath), "join tokens reloaded"); got != step+1 {
					return fmt.Errorf("the node reloaded it %d times", got)
				}
				return nil
			})
			l.WaitAcks(appendsPerStep)
		}
		leader := c.Leader() // so that the nodes connect again
		leader.Stop()
		leader.Start()
		leader.WaitReady()
		l.WaitAcks(appendsPerStep)
		for _, n := range c.Nodes {
			waitForGossip(t, n, len(c.Nodes))
		}
	}
	for _, n := range c.Nodes {
		if checkLog(n, "gossip of another node cannot be read") == nil {
			t.Errorf("%s could not decrypt gossip during the change", n.ID)
		}
	}
	l.Finish()
	l.Check(c)
}

// waitForGossip waits until a node has found a number of nodes with gossip, including itself.
func waitForGossip(t *testing.T, n *harness.Node, nodes int) {
	t.Helper()
	harness.Eventually(t, reloadTimeout, "gossip of "+n.ID, func() error {
		a, err := n.Client().Get("/metrics", nil)
		if err == nil && !bytes.Contains(a.Body, fmt.Appendf(nil, "mainstem_gossip_members %d\n", nodes)) {
			err = fmt.Errorf("the node has not found %d nodes", nodes)
		}
		return err
	})
}

// TestForgedGossip sends gossip messages with wrong peer addresses to each node. With a join token,
// nodes cannot read them. Without one, they must ignore the wrong addresses.
func TestForgedGossip(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	encrypted, _ := newClusterWithToken(t)
	for name, c := range map[string]*harness.Cluster{"with a join token": encrypted, "without": harness.NewCluster(t, 3)} {
		t.Run(name, func(t *testing.T) {
			c.Start()
			c.WaitReady()
			status, err := c.Nodes[0].Status()
			if err != nil {
				t.Fatal(err)
			}
			for _, victim := range c.Nodes {
				for _, to := range c.Nodes {
					if to != victim {
						sendForgedAlive(t, to.GossipAddr, victim, status.ClusterID, harness.FreeAddr(t))
					}
				}
			}
			time.Sleep(observationTime)
			checkWrites(t, c.Nodes)
			for _, n := range c.Nodes {
				n.Stop()
				n.Start()
				n.WaitReady()
			}
			checkWrites(t, c.Nodes)
		})
	}
}

// sendForgedAlive sends the message with which memberlist announces a node, but with a wrong peer
// address.
func sendForgedAlive(t *testing.T, to string, about *harness.Node, clusterID, peerAddr string) {
	t.Helper()
	meta, err := json.Marshal(map[string]string{"i": about.ID, "c": clusterID, "p": peerAddr})
	if err != nil {
		t.Fatal(err)
	}
	at := netip.MustParseAddrPort(about.GossipAddr)
	const messageAlive, mapOfSix, uint16Value, uint32Value, raw16 = 4, 0x86, 0xcd, 0xce, 0xda
	b := []byte{messageAlive, mapOfSix}
	raw := func(v []byte) {
		b = append(binary.BigEndian.AppendUint16(append(b, raw16), uint16(len(v))), v...)
	}
	raw([]byte("Incarnation"))
	b = binary.BigEndian.AppendUint32(append(b, uint32Value), math.MaxUint32) // the node cannot send a newer message
	raw([]byte("Node"))
	raw([]byte(about.ID))
	raw([]byte("Addr"))
	raw(at.Addr().AsSlice())
	raw([]byte("Port"))
	b = binary.BigEndian.AppendUint16(append(b, uint16Value), at.Port())
	raw([]byte("Meta"))
	raw(meta)
	raw([]byte("Vsn"))
	raw([]byte{1, 5, 2, 0, 0, 0})
	c, err := net.Dial("udp", to)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Write(b); err != nil {
		t.Fatal(err)
	}
}
