package node_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/consensus"
	"mainstem/node"
)

// open starts a node in memory and waits until it is ready.
func open(t *testing.T, prepare ...func(*node.Storage)) *node.Node {
	t.Helper()
	return openWith(t, node.Config{}, prepare...)
}

// openWith is open with other settings.
func openWith(t *testing.T, cfg node.Config, prepare ...func(*node.Storage)) *node.Node {
	t.Helper()
	const timeout = 50 * time.Millisecond
	cfg.ID, cfg.RaftLog.SegmentBytes = "a", 4<<20
	cfg.Cluster.Config = consensus.Config{HeartbeatTimeout: timeout, ElectionTimeout: timeout, LeaderLeaseTimeout: timeout,
		PackAboveRate: cfg.Cluster.PackAboveRate}
	data, err := node.OpenStorage(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := data.Close(); err != nil {
			t.Error(err)
		}
	})
	for _, p := range prepare {
		p(data)
	}
	n, err := node.Open(data)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	for end := time.Now().Add(30 * time.Second); failed(n) != nil; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal(failed(n))
		}
	}
	return n
}

// failed returns the error of the first failed check.
func failed(n *node.Node) error {
	for _, check := range n.Checks() {
		if check.Err != nil {
			return check.Err
		}
	}
	return nil
}

func TestDrainFailsReadinessAtOnce(t *testing.T) {
	n := open(t)
	n.Drain(context.Background(), 0, 0)
	var err *cluster.CheckError
	if !errors.As(failed(n), &err) || err.Reason != "DRAINING" {
		t.Errorf("got %v, want an error with the reason DRAINING", failed(n))
	}
}

func TestNodeNeedsAnID(t *testing.T) {
	if _, err := node.OpenStorage(node.Config{}); err == nil {
		t.Error("got no error without an ID")
	}
}
