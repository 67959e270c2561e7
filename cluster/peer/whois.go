package peer

import (
	"context"
	"errors"
	"fmt"
)

// WhoIs returns the node at a peer address and its cluster. It is for tools, which use it before
// they treat a node as lost. Both results are "" if a node responds but does not accept the caller.
// The caller then needs the join token of the cluster.
func WhoIs(ctx context.Context, network Network, addr, caller string, keys JoinKeys) (nodeID, clusterID string, err error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c, err := network.Dial(ctx, addr)
	if err != nil {
		return "", "", fmt.Errorf("dial %s: %w", addr, err)
	}
	defer c.Close()
	w, err := introduce(c, Hello{Kind: KindAdmission, From: caller}, keys)
	if err != nil && !errors.As(err, new(*HandshakeError)) && !errors.Is(err, ErrOtherJoinToken) {
		return "", "", fmt.Errorf("handshake with the node at %s: %w", addr, err)
	}
	return w.From, w.ClusterID, nil
}
