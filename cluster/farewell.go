package cluster

import (
	"context"
	"errors"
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
				return n.call(ctx, r.NodeID, methodFarewell, body) // An older member refuses it.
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

// explainAbsence says why a member is unreachable, and what to do. Both texts are "" before the first attempt.
func (t *reportTable) explainAbsence(id string) (cause, fix string) {
	t.mu.Lock()
	last, err := t.last[id], t.failures[id]
	t.mu.Unlock()
	isRunning := errors.As(err, new(*peer.HandshakeError)) || peer.IsTokenRefusal(err) || netfault.IsOfTLS(err)
	switch {
	case last.farewell != "" && !isRunning:
		return "its process has ended because its storage failed: " + last.farewell,
			"repair its disk or its data directory, and start it: docs/runbooks/Machine.md"
	case err == nil:
		return "", ""
	}
	why := explainContact(err)
	if last.Draining && !isRunning {
		return "it was stopped, and " + why.Cause, "start the node; if it runs, check its addresses and the network"
	}
	return why.Cause, why.Remedy
}
