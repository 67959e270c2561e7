package peer

import (
	"context"
	"errors"
	"os"
	"time"
)

const (
	// largeBytes exceeds a jumbo frame, and fits into the first window of TCP.
	largeBytes = 10_000
	// largeTimeout is the least time for which LosesLargePackets waits, before and after it checks a small exchange.
	largeTimeout = time.Second
)

// ErrTLSTimeout means that a node has accepted a connection, but that the TLS handshake has not ended in time.
var ErrTLSTimeout = errors.New("the TLS handshake has timed out")

// TakeUnanswered reports whether a request to a node got no response since the last call of this method.
func (e *Endpoint) TakeUnanswered(id string) bool {
	e.pool.mu.Lock()
	defer e.pool.mu.Unlock()
	slots := e.pool.nodes[id]
	if slots == nil {
		return false
	}
	found := false
	for _, s := range slots {
		found = s.unanswered.Swap(false) || found
	}
	return found
}

// LosesLargePackets reports whether a node responds to small messages, but not to a large request on a new connection.
// The method should return its body. A refusal also counts as a response.
//
// A pause of one of the two processes must not look like this. The request therefore stays open during a later handshake,
// and for some time after it.
func (e *Endpoint) LosesLargePackets(ctx context.Context, to Target, method byte) bool {
	c, err := e.Dial(ctx, KindRPC, to)
	if err != nil {
		return false
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	timeout := max(largeTimeout, e.cfg.DialTimeout)
	c.SetWriteDeadline(time.Now().Add(timeout))
	if writeFrame(c, frame{id: 1, code: method, body: make([]byte, largeBytes)}) != nil {
		return false
	}
	isSilent := func() bool {
		c.SetReadDeadline(time.Now().Add(timeout))
		_, err := c.Read(make([]byte, 1)) // It returns nothing before the whole response has passed its checksum.
		return errors.Is(err, os.ErrDeadlineExceeded)
	}
	if !isSilent() {
		return false
	}
	small, err := e.Dial(ctx, KindRPC, to)
	if err != nil {
		return false
	}
	small.Close()
	return isSilent()
}
