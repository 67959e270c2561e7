package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"mainstem/cluster/peer"
	"mainstem/internal/tasks"
)

// failedStartPrefix begins the reason with which a node that cannot start refuses a member.
const failedStartPrefix = "its last start failed: "

// failedStartTime is a little longer than the time between two reports, so that each member connects once.
const failedStartTime = 1200 * time.Millisecond

// AnnounceFailedStart is the farewell of a node that has not opened its data, and so does not know the addresses of the members.
// They try to reach it each second, so it refuses them with the cause for failedStartTime, or until ctx ends. They authenticate
// as usual. The cause must contain no secret. Of cfg, only NodeID, JoinKeys and Join are used.
func AnnounceFailedStart(ctx context.Context, cfg Config, network peer.Network, cause string) {
	failed := failedStart{nodeID: cfg.NodeID, seeds: cfg.Join, cause: cause}
	port, err := peer.Listen(peer.Config{NodeID: cfg.NodeID, Network: network, JoinKeys: cfg.JoinKeys,
		Membership: failed, Handler: failed, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		return // The log of the node has the cause.
	}
	defer port.Close()
	port.Serve()
	_ = tasks.Sleep(ctx, failedStartTime)
}

// failedStart implements peer.Membership and peer.Handler. It refuses all callers.
type failedStart struct {
	nodeID, cause string
	seeds         []string
}

func (failedStart) ClusterID() string             { return "" }
func (failedStart) RefusedBy(_, _ string)         {}
func (failedStart) ServeRaw(c net.Conn, _ string) { c.Close() }

// AddrsOf returns the join addresses, whose hosts are the only ones that this node knows.
func (f failedStart) AddrsOf(string) []string { return f.seeds }

func (failedStart) Serve(context.Context, peer.Request) ([]byte, error) {
	return nil, peer.Refuse("this node has not started")
}

func (f failedStart) CheckCaller(h peer.Hello) string {
	if h.To != f.nodeID || h.ClusterID == "" {
		return fmt.Sprintf("this is node %q, which has not started", f.nodeID)
	}
	return fmt.Sprintf("%s%.600s", failedStartPrefix, f.cause) // A handshake has 4 kB.
}

// failedStartOf returns what a member has said about its failed start, or "" for another error.
func failedStartOf(err error) string {
	if refused, ok := errors.AsType[*peer.HandshakeError](err); ok && strings.HasPrefix(refused.Reason, failedStartPrefix) {
		return refused.Reason
	}
	return ""
}
