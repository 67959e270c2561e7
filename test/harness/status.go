package harness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	checksumPath = "/v1/cluster/checksum"
	// checksumTimeout is long, because a node reads its whole database, and a test can have several GiB on each.
	checksumTimeout = 3 * time.Minute
)

// Status is a part of the response of GET /v1/cluster/status.
type Status struct {
	NodeID    string   `json:"node_id"`
	ClusterID string   `json:"cluster_id"`
	Leader    string   `json:"leader"`
	Term      uint64   `json:"term"`
	Members   []Member `json:"members"`
}

// Member is a member of the cluster.
type Member struct {
	ID    string `json:"node_id"`
	Voter bool   `json:"voter"`
}

// Sum is the response of GET /v1/cluster/checksum.
type Sum struct {
	Applied uint64 `json:"applied"`
	Sum     string `json:"sum"`
	Keys    uint64 `json:"keys"`
	Bytes   uint64 `json:"bytes"`
}

// Status requests the status of the cluster from the node.
func (n *Node) Status() (Status, error) {
	var s Status
	err := n.getJSON("/v1/cluster/status", &s)
	return s, err
}

// Checksum requests the checksum of the database of the node.
func (n *Node) Checksum() (Sum, error) {
	var s Sum
	err := n.getJSON(checksumPath, &s)
	if err == nil && s.Sum == "" {
		err = errors.New("the response has no checksum")
	}
	return s, err
}

func (n *Node) getJSON(path string, into any) error {
	a, err := n.Operate(http.MethodGet, path)
	switch {
	case err != nil:
		return err
	case a.Status != 200:
		return fmt.Errorf("GET %s at %s: %s", path, n.ID, a)
	}
	if err := json.Unmarshal(a.Body, into); err != nil {
		return fmt.Errorf("GET %s at %s: %w in %s", path, n.ID, err, a.Body)
	}
	return nil
}

// AdminTokenFile is the name of the file with the admin token in the data directory.
const AdminTokenFile = "admin-token"

// Operate sends a request with the admin token. It uses a new connection for each request, because
// the process may have been restarted.
func (n *Node) Operate(method, path string) (Answer, error) {
	c := n.Client()
	defer c.CloseIdle()
	h := http.Header{}
	token, err := os.ReadFile(filepath.Join(n.Dir, AdminTokenFile))
	if err == nil { // The file is missing until the node has started.
		h.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	}
	timeout := requestTimeout
	if path == checksumPath {
		timeout = checksumTimeout
	}
	return c.doWithin(context.Background(), timeout, method, path, h, nil)
}

// Ready returns nil if the node is ready.
func (n *Node) Ready() error {
	if !n.Running() {
		return fmt.Errorf("node %s has ended", n.ID)
	}
	a, err := n.Operate(http.MethodGet, "/readyz")
	switch {
	case err != nil:
		return err
	case a.Status != 200:
		return fmt.Errorf("GET /readyz at %s: %s", n.ID, a)
	}
	return nil
}

// WaitReady waits until the node is ready.
func (n *Node) WaitReady() {
	n.t.Helper()
	n.WaitReadyWithin(readyWithin)
}

// WaitReadyWithin is WaitReady with a time limit.
func (n *Node) WaitReadyWithin(d time.Duration) {
	n.t.Helper()
	Eventually(n.t, d, "node "+n.ID+" ready", func() error {
		if !n.Running() {
			n.t.Fatalf("node %s ended before it was ready", n.ID)
		}
		return n.Ready()
	})
}
