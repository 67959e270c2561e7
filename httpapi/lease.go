package httpapi

import (
	"cmp"
	"context"

	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// parseLease parses Stream-Lease and Stream-Will. It returns nil if both are absent. stream.Decide
// enforces RenewOnly, because only the state in the log shows whether a request starts a lease.
func (s *Server) parseLease(c *request.Context, name stream.Name) (*stream.LeaseRequest, error) {
	h := c.Fields()
	seconds, err := h.Optional(header.LeaseField)
	if err != nil {
		return nil, err
	}
	will, err := h.Optional(header.WillField)
	if err != nil {
		return nil, err
	}
	lease, err := stream.ParseLeaseRequest(seconds, will)
	if err != nil || lease == nil {
		return nil, err
	}
	if int64(len(lease.Will)) > s.cfg.BodyBytesMax {
		return nil, problem.WillTooLarge
	}
	mayClose, err := c.MayClose(name)
	lease.RenewOnly = !mayClose
	return lease, err
}

// effectiveLease returns the duration of the lease that a stream has after a successful request. A repeated request does not
// change the lease, so the duration comes from the database. The result is nil if the request has no lease, or if that read
// fails, because the request itself has succeeded.
func (s *Server) effectiveLease(ctx context.Context, name stream.Name, requested *stream.LeaseRequest, closed, repeated bool) *uint64 {
	switch {
	case requested == nil:
		return nil
	case closed:
		return new(uint64)
	case !repeated:
		return &requested.Seconds
	case s.replica.WaitUntilCurrent(ctx) != nil:
		return nil
	}
	info, _, err := s.replica.Info(name)
	if err != nil {
		return nil
	}
	return new(info.LeaseSeconds)
}

// keepLease renews the lease of a stream for an append that is slow, or that a limit has refused. Such a request shows
// that the writer is alive.
func (s *Server) keepLease(c *request.Context) {
	name, nameErr := c.StreamName()
	incarnation, incarnationErr := parseIncarnation(c.Fields())
	producer, producerErr := parseProducer(c.Fields())
	if cmp.Or(nameErr, incarnationErr, producerErr) == nil {
		s.replica.KeepLease(name, incarnation, producer)
	}
}
