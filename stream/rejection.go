package stream

import "strconv"

// Code identifies the rule that rejected a request. Codes are sent between nodes and stored with
// results: only add codes at the end.
type Code uint8

const (
	_ Code = iota
	Malformed
	NameTooLong
	InvalidOffset
	InvalidJSON
	EmptyBody
	EmptyArray
	MissingContentType
	NotFound
	Gone            // the stream is soft-deleted, or the offset belongs to an older incarnation
	ConfigMismatch  // the stream exists with a different configuration
	PathSoftDeleted // the path belongs to a soft-deleted stream
	ContentTypeMismatch
	SeqConflict
	Closed
	ProducerFenced
	EpochNotAtZero
	ProducerGap
	ForkSourceNotFound
	ForkSourceDeleted
	ForkTypeMismatch
	ForkOffsetBeyondTail
	InvalidSubOffset
	StreamTooLong
	OutcomeUnknown     // the batch may have been applied before, and its result is no longer stored
	TailMoved          // the tail is not the offset in If-Match
	Trimmed            // the data after the offset was removed by retention or a trim
	StreamFull         // see Limits
	StoreFull          // see Limits
	Erased             // the data after the offset was erased from the source of a fork
	NotDeleted         // Erase of a stream that is not deleted
	ForkTooDeep        // see ForkSourcesMax
	LeaseNotAllowed    // see LeaseRequest.RenewOnly
	NotStateChange     // a compacted stream accepts only changes of the State Protocol
	Compacted          // a delete message after the offset was removed
	NeedsBytes         // the command must carry the Expected bytes after Next; see LoadedBytes
	TierRefused        // a TierCommand does not match the state of the tier
	TooManyStreams     // see CountLimits
	TooManyForks       // see CountLimits
	TooManyProducers   // see CountLimits
	EraseUnfinished    // copies of the erased data remain; see ContinueErase
	TooManyCheckpoints // see checkpointsMax
	NoNumbers          // see State.Unnumbered
	ConditionFailed    // see Precondition
	Replaced           // the stream is not the one in Precondition.Incarnation
	FolderBlocked      // see BlockFolder and Rejection.BlockOf
	TooManyBlocks      // see BlockFolder.BlocksMax
	codeEnd
)

var defaultMessages = [codeEnd]string{
	Malformed:   "the request is malformed",
	NameTooLong: "the stream name is too long",
	InvalidOffset: "this stream did not return this offset; " +
		"read from a Stream-Next-Offset, or from -1, which can repeat messages",
	InvalidJSON: "the body is not valid JSON; the content type of the stream is application/json",
	EmptyBody:   "the body is empty; send data, or Stream-Closed: true to close the stream",
	EmptyArray:  "the body is an empty JSON array; send at least one element",
	MissingContentType: "the request has a body but no Content-Type; " +
		"send the content type of the stream",
	NotFound: "the stream does not exist; create it with PUT",
	Gone:     "the stream was deleted, but forks of it exist; PUT can use its name again after an erase",
	ConfigMismatch: "a stream with a different configuration exists at this path; " +
		"compare the content type, TTL, closed status and fork headers, or use another path",
	PathSoftDeleted: "a deleted stream at this path is kept for its forks; " +
		"use another path, delete the forks first, or erase the data with Stream-Erase",
	ContentTypeMismatch: "the Content-Type differs from the content type of the stream, " +
		"which HEAD returns",
	SeqConflict: "Stream-Seq is not greater than the last accepted value; " +
		"another writer may have appended since",
	Closed: "the stream is closed and accepts no more appends",
	ProducerFenced: "the producer epoch is lower than the current one: another instance has " +
		"replaced this producer; to continue here, use a higher epoch and sequence 0, which stops that instance; " +
		"read the stream first, because a message that you send again is then stored again",
	EpochNotAtZero:     "a new producer epoch must begin with sequence 0",
	ProducerGap:        "the producer sequence has a gap; send the expected sequence first",
	ForkSourceNotFound: "the stream in Stream-Forked-From does not exist",
	ForkSourceDeleted:  "the stream in Stream-Forked-From was deleted and cannot be forked",
	ForkTypeMismatch: "the Content-Type differs from the content type of the source; " +
		"omit it to inherit the type",
	ForkOffsetBeyondTail: "Stream-Fork-Offset is beyond the tail of the source",
	InvalidSubOffset: "Stream-Fork-Sub-Offset is beyond the end of the append " +
		"that follows Stream-Fork-Offset",
	OutcomeUnknown: "outcome unknown: the request may or may not have been executed; " +
		"read the stream before you repeat it",
	TailMoved: "the tail of the stream is not the offset in If-Match; " +
		"read up to Stream-Next-Offset, then try again with this offset",
	ConditionFailed: "the stream exists and matches If-None-Match; nothing was written; " +
		"use another path, or omit the header",
	Replaced: "the stream in Stream-Incarnation was deleted or has expired; nothing was written; " +
		"a stream with the same name belongs to another writer",
	Trimmed: "the data after this offset was removed; " +
		"read from Stream-Earliest-Offset, the earliest retained offset, or from -1",
	StreamFull: "the stream has reached the maximum size of a stream (limits.max_stream_bytes); " +
		"continue in a new stream",
	StoreFull: "the streams together have reached their maximum size (limits.max_total_bytes); " +
		"delete streams, or ask the operator to raise the limit",
	TooManyStreams: "the cluster has reached its maximum number of streams (limits.max_streams); " +
		"delete streams, or ask the operator to raise the limit",
	TooManyForks: "the source has reached the maximum number of forks of a stream (limits.max_stream_forks); " +
		"delete forks, or ask the operator to raise the limit",
	TooManyProducers: "the stream has reached the maximum number of producers (limits.max_stream_producers); " +
		"use the Producer-Id of a stopped writer with a higher epoch, or continue in a new stream",
	Erased: "the data after this offset was erased from the source of this fork; " +
		"read from Stream-Earliest-Offset, the earliest retained offset",
	NotDeleted: "the stream was not deleted; " +
		"delete it first, then erase the data that is kept for its forks",
	ForkTooDeep: "the source is at the end of a chain of 128 forks; " +
		"fork a stream earlier in the chain, or copy the data into a new stream",
	LeaseNotAllowed: "only a client that may close the stream can start, change or end a lease; " +
		"use a credential with the scope append, or repeat the Stream-Lease that HEAD returns",
	NotStateChange: "a stream with Stream-Compact accepts only changes of the State Protocol, such as " +
		`{"type":"user","key":"1","value":{},"headers":{"operation":"insert"}}`,
	Compacted:  "compaction has removed a delete message after this offset; discard your rows and read from -1",
	NeedsBytes: "the source of the fork changed while its data was loaded; nothing was written; try again",
	EraseUnfinished: "the data was erased, but some forks still have a copy of it; the cluster removes these copies; " +
		"repeat the request to wait for the end",
	TooManyCheckpoints: "the stream has 16 checkpoints; nothing was written; " +
		"use one of their names in Stream-Checkpoint, which moves this checkpoint",
	NoNumbers: "the messages of a compacted stream and its forks have no numbers, because compaction removes some; " +
		"read from -1, an offset, a time or a checkpoint",
	FolderBlocked: "a deletion has blocked the folder for new streams; nothing was written",
	TooManyBlocks: "this client has blocked its maximum number of folders; this request has deleted nothing; " +
		"wait until one of its blocks ends, or omit the parameter block",
	TierRefused: "the upload belongs to an earlier epoch; the leader uploads the data again",
	StreamTooLong: "the stream has reached the largest position that an offset can represent; " +
		"continue in a new stream",
}

// Rejection is the result of a command that the rules of the protocol do not allow. It is a regular
// result, not a failure: it is replicated and returned like an Outcome.
type Rejection struct {
	Code               Code
	Detail             string // message for the client; "" selects the default message of Code
	Next               Offset // tail (Closed, TailMoved) or earliest retained offset (Trimmed, Erased)
	Epoch              uint64 // current epoch of the producer (ProducerFenced, EpochNotAtZero)
	Expected, Received uint64 // sequence numbers (ProducerGap); see also BlockOf
}

// Error returns what was rejected, why, and how to correct the request.
func (r *Rejection) Error() string {
	switch {
	case r.Detail != "":
		return r.Detail
	case r.Code == ProducerGap:
		return defaultMessages[r.Code] + " (expected " + strconv.FormatUint(r.Expected, 10) +
			", received " + strconv.FormatUint(r.Received, 10) + ")"
	case r.Code < codeEnd:
		return defaultMessages[r.Code]
	}
	return "rejected with code " + strconv.Itoa(int(r.Code))
}

// Is reports whether target is a Rejection with the same code, so that callers can use errors.Is.
func (r *Rejection) Is(target error) bool {
	t, ok := target.(*Rejection)
	return ok && t.Code == r.Code
}

// malformed returns a rejection of a value, with the reason and a correction.
func malformed(value, reason, correction string) *Rejection {
	return &Rejection{Code: Malformed, Detail: value + " " + reason + "; " + correction}
}
