package httpapi

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"mainstem/auth"
	"mainstem/stream"
)

// leaseRenewalInterval is the time between two batches of renewals for rejected appends.
const leaseRenewalInterval = 200 * time.Millisecond

func newLeaseRenewals(s *Server) *renewals {
	return newRenewals(func(ctx context.Context, name stream.Name) error {
		_, err := s.submit(ctx, stream.RenewLease{Name: name})
		return err
	}, leaseRenewalInterval, s.cfg.Log)
}

// parseLease parses Stream-Lease and Stream-Will. It returns nil if both are absent. stream.Decide
// enforces RenewOnly, because only the state in the log shows whether a request starts a lease.
func (c *requestContext) parseLease(name stream.Name) (*stream.LeaseRequest, error) {
	h := c.Request().Header
	seconds, err := optionalHeader(h, headerLease)
	if err != nil {
		return nil, err
	}
	will, err := optionalHeader(h, headerWill)
	if err != nil {
		return nil, err
	}
	lease, err := stream.ParseLeaseRequest(seconds, will)
	if err != nil || lease == nil {
		return nil, err
	}
	mayClose, err := c.mayClose(name)
	lease.RenewOnly = !mayClose
	return lease, err
}

// mayClose reports whether the client may close the stream of the request. An authorisation service
// decides about a POST with Stream-Closed, so that a lease cannot bypass its rules.
func (c *requestContext) mayClose(name stream.Name) (bool, error) {
	if c.principal == nil || !c.principal.RequestOnly() {
		return c.principal == nil || c.principal.Can(auth.Close, name), nil
	}
	closing := c.Request().Clone(c.Request().Context())
	closing.Method, closing.Header[headerClosed] = http.MethodPost, valTrue
	return c.serviceAccepts(closing)
}

func setLeaseHeader(h http.Header, seconds uint64) {
	h[headerLease] = []string{strconv.FormatUint(seconds, 10)}
}

// renewLeaseAfterLimit renews the lease of a stream if a limit of this node has rejected an append.
// Such a request shows that the writer is alive. The renewal does not delay the response.
func (c *requestContext) renewLeaseAfterLimit(rejection error) {
	if c.operation != opAppend || !isLimitError(rejection) {
		return
	}
	name, err := c.streamName()
	if err != nil || c.authorize(needsAppend) != nil { // The limits apply before the permissions.
		return
	}
	if info, ok, err := c.server.database.Info(name); err == nil && ok && info.LeaseSeconds > 0 {
		c.server.leaseRenewals.add(name)
	}
}

// isLimitError reports whether a request was rejected for its size, for the rate of its client, or
// for the memory of this node.
func isLimitError(err error) bool {
	var p *problem
	return errors.As(err, &p) &&
		(p == errTooLarge || p.status == http.StatusTooManyRequests || p.reason == errRequestMemory.reason)
}
