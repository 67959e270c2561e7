package live

import (
	"context"
	"errors"
	"slices"

	"mainstem/httpapi/problem"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// end is the reason why a live read has ended. Steps and checks return it as their error.
type end uint8

// docs/http-api.md explains the reasons to operators. The comments name who decides.
const (
	// reader.check, before each step:
	timeout           end = iota // LongPollTimeout or SSEReconnectInterval has passed.
	credentialExpired            // The credential has expired before that.
	credentialRevoked
	gateClosed // The node was restored beside another cluster.
	noLeader   // The node may miss new data. A long-poll also ends so if it cannot confirm its result.
	draining   // The node stops.
	damaged    // The database of the node is damaged.
	displaced  // The node has no free place, and the client of this reader had the most.

	// A step:
	answered      // A long-poll has data, a folder was asked only for its header, or all parts have ended.
	streamClosed  // The client has all data of a closed stream.
	binaryCreated // An SSE client has waited for a stream that needs base64, which only a new response can announce.

	// endOf, for the error of a read or a write:
	streamGone      // The stream was deleted, has expired, or was replaced.
	dataRemoved     // Retention, compaction or an erase has removed data that the client lacks.
	tierUnavailable // Archived data cannot be loaded.
	noMemory        // The next event has found no memory, or another request has needed that of this one.
	slowClient      // The client has received nothing for SlowReaderTimeout.
	clientLeft
	failed // The log has the error.

	endCount
)

var endNames = [endCount]string{
	timeout: "timeout", credentialExpired: "credential_expired", credentialRevoked: "credential_revoked",
	gateClosed: "not_ready", noLeader: "no_leader", draining: "draining", damaged: "replica_damaged",
	displaced: "displaced", answered: "answered", streamClosed: "stream_closed", binaryCreated: "binary_stream_created",
	streamGone: "stream_gone", dataRemoved: "data_removed", tierUnavailable: "tier_unavailable", noMemory: "no_memory",
	slowClient: "slow_client", clientLeft: "client_left", failed: "failed",
}

func (e end) Error() string { return "the live read has ended: " + endNames[e] }

// endOf returns the reason for the error that has ended a live read. ctx ends when the client has left.
func endOf(ctx context.Context, err error) end {
	if e, ok := err.(end); ok {
		return e
	}
	rejection, isRejection := err.(*stream.Rejection)
	_, isLoadError := errors.AsType[*stream.LoadError](err)
	switch {
	case isRejection && slices.Contains([]stream.Code{stream.Trimmed, stream.Erased, stream.Compacted}, rejection.Code):
		return dataRemoved
	case isRejection:
		return streamGone
	case errors.Is(err, problem.ResponseMemory), errors.Is(err, problem.Busy):
		return noMemory
	case errors.Is(err, request.ErrSlowClient):
		return slowClient
	case errors.Is(err, request.ErrDisconnected), ctx.Err() != nil:
		return clientLeft
	case errors.Is(err, problem.Damaged):
		return damaged
	case errors.Is(err, problem.NoLeader):
		return noLeader
	case isLoadError:
		return tierUnavailable
	}
	return failed
}

// isCleanEnd reports whether a connection may still send the rest of its last event.
func (e end) isCleanEnd() bool {
	return e != noMemory && e != slowClient && e != clientLeft && e != failed
}
