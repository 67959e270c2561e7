package gossip_test

import (
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/cluster/gossip"
	"mainstem/test/harness"
)

func TestAProbeNamesTheProtocolThatFails(t *testing.T) {
	t.Parallel()
	a, b := startGossip(t, "a", "k"), startGossip(t, "b", "k")
	onlyTCP, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer onlyTCP.Close()
	for addr, want := range map[string]string{b.Addr(): "", onlyTCP.Addr().String(): "TCP works, but UDP is blocked"} {
		for start := time.Now(); ; { // Under load, a probe can time out.
			err := a.Probe(t.Context(), "b", addr)
			if want == "" && err == nil || want != "" && err != nil && strings.HasPrefix(err.Error(), want) {
				break
			}
			if time.Since(start) > time.Minute {
				t.Fatalf("%s: got %v, want %q", addr, err, want)
			}
		}
	}
}

func TestAnEmptyNodeDoesNotAnswerForAStoppedCluster(t *testing.T) {
	t.Parallel()
	old, empty, restored := startGossip(t, "old", "k"), startGossip(t, "empty", "k"), startGossip(t, "restored", "k")
	old.me.ClusterID, restored.me.ClusterID = "A", "B"
	if err := errors.Join(old.Start(old.me, nil), empty.Start(empty.me, []string{old.Addr()}), restored.Start(restored.me, nil)); err != nil {
		t.Fatal(err)
	}
	await := func(what string, holds func() bool) {
		harness.Eventually(t, time.Minute, what, func() error {
			if !holds() {
				return errors.New("not yet")
			}
			return nil
		})
	}
	knowsOld := func() bool {
		return slices.ContainsFunc(empty.Nodes(), func(n gossip.Node) bool { return n.NodeID == "old" })
	}
	await("the join", knowsOld)
	await("the old cluster's answer", func() bool { return restored.OtherClusterAt(t.Context(), old.Addr()) == "A" })
	if err := old.Close(); err != nil {
		t.Fatal(err)
	}
	await("the old node's departure", func() bool { return !knowsOld() })
	if got := restored.OtherClusterAt(t.Context(), empty.Addr()); got != "" {
		t.Errorf("got the cluster %q at the empty node", got)
	}
}

func TestASeedWithAnotherJoinTokenIsNamed(t *testing.T) {
	t.Parallel()
	a, b := startGossip(t, "a", "k"), startGossip(t, "b", "o")
	if err := a.Start(a.me, []string{b.Addr()}); err != nil {
		t.Fatal(err)
	}
	for start := time.Now(); !strings.Contains(strings.Join(a.SeedFailures(), ""), b.Addr()+": its join token differs"); {
		if time.Sleep(10 * time.Millisecond); time.Since(start) > time.Minute {
			t.Fatalf("got %q", a.SeedFailures())
		}
	}
}
