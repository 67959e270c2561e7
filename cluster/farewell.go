package cluster

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"mainstem/cluster/peer"
	"mainstem/internal/conditions"
	"mainstem/internal/netfault"
)

// farewellTimeout limits the time for which a failed node delays its end, and so the next election.
const farewellTimeout = 200 * time.Millisecond

// farewellLife is the time for which a report does not yet show that the member has started again.
const farewellLife = time.Second

// farewell is the last message of a node whose storage has failed. The node cannot show this condition itself.
type farewell struct {
	NodeID string `json:"node_id"`
	Cause  string `json:"cause"`
}

// AnnounceFailure tells the other members why this process is about to end. The cause must contain no secret. The call
// returns within farewellTimeout, whichever locks the failed part holds.
func (n *Node) AnnounceFailure(cause string) {
	ctx, cancel := context.WithTimeout(context.Background(), farewellTimeout)
	defer cancel()
	reports := n.reports.allRecent()
	sent := make(chan struct{}, len(reports))
	for _, r := range reports {
		go func() { // The end of the process ends it.
			_, _ = peer.CallJSON[struct{}](farewell{n.cfg.NodeID, cause}, func(body []byte) ([]byte, error) {
				return n.call(ctx, r.NodeID, methodFarewell, body)
			})
			sent <- struct{}{}
		}()
	}
	for range reports {
		select {
		case <-sent:
		case <-ctx.Done():
		}
	}
}

func (n requests) serveFarewell(f farewell) (struct{}, error) {
	n.reports.setFarewell(f.NodeID, conditions.OneLine(f.Cause))
	return struct{}{}, nil
}

// readItsLog is the remedy for a node that cannot tell the members why it does not start.
const readItsLog = "if it ends again, the last lines of its log name the cause (`journalctl -u mainstem -n 20`, `docker logs` or " +
	"`kubectl logs --previous`), and `mainstem config check` tests its settings and certificates"

// isRefusal reports whether the error of a contact shows that a process runs at the address of a member, and refuses this node.
func isRefusal(err error) bool {
	return failedStartOf(err) == "" && (errors.As(err, new(*peer.HandshakeError)) || peer.IsTokenRefusal(err) || netfault.IsOfTLS(err))
}

// explainAbsence says why a member is unreachable, and what to do. Both texts are "" before the first attempt. mayRun is true if
// the cause is no sign that the member has stopped.
func (t *reportTable) explainAbsence(id string) (cause, fix string, mayRun bool) {
	t.mu.Lock()
	last, err := t.last[id], t.failures[id]
	t.mu.Unlock()
	refuses := isRefusal(err)
	if by, ok := errors.AsType[*peer.HandshakeError](err); ok && by.NodeID != "" && by.NodeID != id {
		refuses = false // Another node has taken over the address.
	}
	switch {
	case failedStartOf(err) != "":
		return conditions.OneLine(failedStartOf(err)),
			"remove this cause, and start the node; its log has the whole message: docs/runbooks/MemberDown.md", false
	case last.farewell != "" && !refuses:
		return "its process has ended because its storage failed: " + last.farewell,
			"repair its disk or its data directory, and start it; if files are lost or damaged, first run " +
				"`mainstem recover resync` on its data directory: docs/runbooks/Machine.md", false
	case err == nil:
		return "", "", false
	}
	why := explainContact(err)
	lookup, isOfLookup := errors.AsType[*net.DNSError](err)
	// A stopped container can have these errors too: its name fails, or a proxy closes its connections.
	isAmbiguous := isOfLookup && !lookup.IsNotFound || errors.Is(err, peer.ErrNoTLS)
	switch {
	case refuses, isAmbiguous && !last.Draining:
		return why.Cause, why.Remedy, true
	case last.Draining:
		return "it was stopped, and " + why.Cause,
			"start the node; " + readItsLog + "; if it runs, check its addresses and the network", false
	case errors.Is(err, syscall.ECONNREFUSED):
		return why.Cause, "start the process; " + readItsLog + "; if it runs, check its address and the firewall", false
	}
	return why.Cause, why.Remedy, false
}
