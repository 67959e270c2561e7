package httpapi

import (
	"context"
	"errors"
	"time"

	"mainstem/auth"
	"mainstem/stream"
)

// This file has the requests for a missing stream whose rule has CreateOnAppend or WaitForCreation.
//
// A reader that waits has the empty stream.Chunk as its position. Its offset is zero, which is the start of
// every stream and which no existing stream returns. The usual code for long-polls and SSE then applies,
// with its limits, timeouts and checks of the credential.

const (
	// catchUpWaitMax is how long a read without the parameter live waits for the creation. The official
	// clients begin each live read with such a request, and take the content type from its response.
	catchUpWaitMax = 10 * time.Second
	// A producer with several requests in flight can deliver a later one first. An append with a sequence
	// number up to overtakingSeqMax therefore waits for the first one, for at most overtakingWait.
	overtakingSeqMax = 64
	overtakingWait   = 2 * time.Second
)

var errWaitEnded = unavailable("DRAINING", "this node stops, and the stream does not exist yet; try again", nil)

func isNotFound(err error) bool {
	return err != nil && errors.Is(err, &stream.Rejection{Code: stream.NotFound})
}

// submitByRule proposes an append, which creates its stream if the rule and the permissions allow that.
// Only an append to a missing stream carries the rule. The others need neither its bytes and its feature
// level, nor a second decision of an authorisation service.
func (a *appendRequest) submitByRule() (stream.Outcome, error) {
	r, err := a.ruleFor(a.cmd.Name)
	switch {
	case err != nil:
		return stream.Outcome{}, err
	case !r.createOnAppend || a.Request().Header.Get(headerIfMatch) == "*":
		return a.submit(a.cmd)
	case !a.cmd.CanBeFirst():
		return a.submitLater()
	}
	info, exists, err := a.server.database.Info(a.cmd.Name)
	if exists && !info.SoftDeleted || err != nil {
		if out, err := a.submit(a.cmd); !isNotFound(err) {
			return out, err
		}
	}
	refusal := a.checkCreation()
	if refusal == nil {
		defaults := r.defaults
		a.cmd.Create = &defaults
	}
	out, err := a.submit(a.cmd) // also after a refusal, because this replica may only be behind
	if isNotFound(err) && refusal != nil {
		return out, refusal
	}
	return out, err
}

// checkCreation returns an error if the client cannot create the stream of an append.
func (a *appendRequest) checkCreation() error {
	if err := a.checkServiceAcceptsPut("this missing stream"); err != nil {
		return err
	}
	if a.principal != nil && !a.principal.Can(auth.Create, a.name) {
		return a.notAllowed(requirement{action: auth.Create, target: "this missing stream"})
	}
	return a.server.checkNewName(a.name)
}

// submitLater proposes an append that cannot create its stream.
func (a *appendRequest) submitLater() (stream.Outcome, error) {
	out, err := a.submit(a.cmd)
	if p := a.cmd.Producer; isNotFound(err) && p != nil && p.Seq > 0 && p.Seq <= overtakingSeqMax {
		ctx, cancel := context.WithTimeout(a.Request().Context(), overtakingWait)
		defer cancel()
		if a.server.awaitStream(ctx, a.cmd.Name) {
			return a.submit(a.cmd)
		}
	}
	if isNotFound(err) {
		err = &stream.Rejection{Code: stream.NotFound, Detail: "the stream does not exist or has expired; only an " +
			"append with data, with Producer-Seq 0 or none, and without Stream-Incarnation or an offset to match creates it"}
	}
	return out, err
}

// awaitStream reports whether the local replica has a stream before ctx ends.
func (s *Server) awaitStream(ctx context.Context, name stream.Name) bool {
	read, stop := s.database.Watch(name)
	defer stop()
	for {
		changed, err := nextChange(read)
		if !isNotFound(err) {
			return err == nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// readMissing continues a read whose stream does not exist. It returns the empty chunk for a live read that
// must wait. Any other read waits here. A client with an offset has seen the stream, and does not wait.
func (r *readRequest) readMissing(notFound error) (stream.Chunk, error) {
	rule, err := r.ruleFor(r.query.name)
	if err != nil {
		return stream.Chunk{}, err
	}
	if at, _ := r.query.from.Offset(); !rule.waitForCreation || !at.IsZero() || !r.query.hasOffset {
		return stream.Chunk{}, notFound
	}
	r.session.current = false // The log can have expired a stream that this replica still has.
	if err := r.session.waitUntilCurrent(r.Request().Context()); err != nil {
		return stream.Chunk{}, err
	}
	if r.query.mode != catchUp {
		return stream.Chunk{}, nil
	}
	chunk, err := r.waitForChunk(stream.Chunk{})
	switch {
	case err != nil || !chunk.Next.IsZero():
		return chunk, err
	case r.server.isDraining():
		return chunk, errWaitEnded
	}
	return chunk, notFound
}

// positionAt returns the From for the next read of a live reader.
func positionAt(at stream.Offset) stream.From {
	if at.IsZero() {
		return stream.From{}
	}
	return stream.FromOffset(at)
}

// unlessAwaited returns nil for the error of a reader at an offset who still waits for the creation.
func unlessAwaited(at stream.Offset, err error) error {
	if at.IsZero() && isNotFound(err) {
		return nil
	}
	return err
}
