package problem

import (
	"mainstem/cluster/vitals"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// Kind is a row of the table. Clients depend on Status, Reason and Cause, so a released value never changes.
// After a change of the table, run make docs.
type Kind struct {
	Status int    // 0 if the node closes the connection without a response
	Reason string // "" if net/http responds
	Cause  string // tells apart the rows with the same status and reason
	// Setting is the key of the limit, and Fixed the value of a limit that has no setting.
	Setting, Fixed string
	Metric         string        // shows how near the limit is
	Shared         *vitals.Limit // of a limit that can refuse all clients
	Party          vitals.Party  // of another limit: whom the list of the most refused names
	What, Remedy   string        // the two parts of the default detail
	Guide          string        // a link from docs/errors.md

	rejection    stream.Code // of the rules for streams, which have their own details
	subscription subs.Code   // of the rules for subscriptions
	code         string      // replaces the code of Status
	section      section
}

// section is the heading of a table in docs/errors.md.
type section string

const (
	limits         section = "Limits"
	streams        section = "Streams"
	access         section = "Access"
	availability   section = "Availability"
	subscriptions  section = "Subscriptions"
	administration section = "Administration"
)

// table has the rows in the order of this file. It does not change after the start of the program.
var table []*Kind

func (s section) add(k Kind) *Kind {
	k.section = s
	table = append(table, &k)
	return &k
}

// limitOf adds the limits that refuse only one party.
type limitOf vitals.Party

const (
	perClient = limitOf(vitals.Client)
	perFolder = limitOf(vitals.Folder)
	perStream = limitOf(vitals.Stream)
)

func (party limitOf) add(k Kind) *Kind {
	k.Party = vitals.Party(party)
	return limits.add(k)
}

const (
	unwritten = "nothing was written; "
	untouched = "nothing was read or written; "
	elsewhere = "try again later, or use another node"
)

// Limits of the load. Package admit decides about most of them.
var (
	RequestRate = perClient.add(Kind{Status: 429, Reason: "REQUEST_RATE", Setting: "limits.max_client_requests",
		What:   "this client exceeds the limit for requests per second",
		Remedy: untouched + "try again after the time in Retry-After", Guide: "limits.md#rate-limits"})
	ByteRate = perClient.add(Kind{Status: 429, Reason: "BYTE_RATE", Setting: "limits.max_client_bytes",
		What:   "this client exceeds the limit for bytes per second",
		Remedy: untouched + "try again after the time in Retry-After", Guide: "limits.md#rate-limits"})
	LiveReaders = limits.add(Kind{Status: 429, Reason: "TOO_MANY_LIVE_READERS", Cause: "NODE",
		Setting: "limits.max_live_readers", Metric: "mainstem_live_readers", Shared: vitals.LiveReaders,
		What: "this node has reached its limit for live readers", Remedy: elsewhere})
	FolderReaders = limits.add(Kind{Status: 429, Reason: "TOO_MANY_LIVE_READERS", Cause: "FOLDERS",
		Setting: "limits.max_folder_readers", Metric: "mainstem_live_readers", Shared: vitals.FolderReaders,
		What: "this node has reached its limit for readers that follow a folder", Remedy: elsewhere})
	UserReaders = perClient.add(Kind{Status: 429, Reason: "TOO_MANY_LIVE_READERS", Cause: "USER",
		Setting: "limits.max_user_requests", What: "this user has too many live reads on this node",
		Remedy: "close some of them, and try again", Guide: "limits.md#signed-in-users"})
	UserFolderReaders = perClient.add(Kind{Status: 429, Reason: "TOO_MANY_LIVE_READERS", Cause: "USER_FOLDERS",
		Setting: "limits.max_user_requests", What: "this user follows too many folders on this node",
		Remedy: "close some of these live listings, and try again", Guide: "limits.md#signed-in-users"})
	UserRequests = perClient.add(Kind{Status: 429, Reason: "TOO_MANY_REQUESTS", Setting: "limits.max_user_requests",
		What:   "this user has too many unfinished requests on this node",
		Remedy: untouched + "try again when some of them have ended", Guide: "limits.md#signed-in-users"})
	Connections = limits.add(Kind{Status: 503, Reason: "TOO_MANY_CONNECTIONS", Cause: "NODE",
		Setting: "limits.max_connections", Metric: "mainstem_connections", Shared: vitals.Connections,
		What:   "this node has reached its limit for connections",
		Remedy: untouched + "try again, or use another node", Guide: "limits.md#connections"})
	// The status is not 429, because clients and proxies move to another node only after 503.
	ReaderConnections = limits.add(Kind{Status: 503, Reason: "TOO_MANY_CONNECTIONS", Cause: "LIVE_READERS",
		Setting: "limits.max_connections", Metric: "mainstem_connections", Shared: vitals.Connections,
		What:   "this node has reached its connection limit for live readers, and reserves the rest for other requests",
		Remedy: elsewhere, Guide: "limits.md#connections"})
	RequestMemory = limits.add(Kind{Status: 503, Reason: "TOO_MUCH_IN_FLIGHT", Cause: "MEMORY",
		Setting: "limits.max_in_flight_bytes", Metric: "mainstem_in_flight_bytes", Shared: vitals.RequestMemory,
		What:   "this node has reached its memory limit for requests",
		Remedy: unwritten + "try again shortly, or use another node", Guide: "limits.md#memory"})
	StalledBody = limits.add(Kind{Status: 503, Reason: "TOO_MUCH_IN_FLIGHT", Cause: "STALLED",
		Setting: "limits.max_in_flight_bytes", Metric: "mainstem_in_flight_bytes", Shared: vitals.RequestMemory,
		What:   "this node has reached its memory limit for requests, and dropped this one because its body was the slowest to arrive",
		Remedy: unwritten + "try again shortly, or use another node", Guide: "limits.md#memory"})
	Busy = perClient.add(Kind{Status: 503, Reason: "BUSY", Fixed: "20 s without progress",
		What:   "the request waited too long for a CPU, the Raft log or the tier",
		Remedy: "try again shortly, or use another node", Guide: "limits.md#one-rule-for-all-clients"})
	ResponseMemory = limits.add(Kind{Status: 503, Reason: "TOO_MUCH_OUTGOING",
		Setting: "limits.max_outgoing_bytes", Metric: "mainstem_outgoing_bytes", Shared: vitals.ResponseMemory,
		What:   "this node has reached its memory limit for responses that slow readers have not received yet",
		Remedy: "try again shortly, or use another node", Guide: "limits.md#memory"})
)

// Limits of one request.
var (
	BodyTooLarge = perClient.add(Kind{Status: 413, Reason: "BODY_TOO_LARGE", Cause: "BODY", Setting: "limits.max_body_bytes",
		What: "the body is too large", Remedy: unwritten + "split it into several requests"})
	WillTooLarge = perClient.add(Kind{Status: 413, Reason: "BODY_TOO_LARGE", Cause: "WILL", Setting: "limits.max_body_bytes",
		What: "Stream-Will exceeds the size limit for request bodies", Remedy: unwritten + "send a shorter will"})
	ForkTooLarge = perClient.add(Kind{Status: 413, Reason: "BODY_TOO_LARGE", Cause: "FORK", Fixed: "32 MiB",
		What:   "the body and the data before Stream-Fork-Sub-Offset are too large together",
		Remedy: unwritten + "create the fork without a body, and then append"})
	SharedTooLarge = perClient.add(Kind{Status: 413, Reason: "BODY_TOO_LARGE", Cause: "SHARED", Fixed: "1 MiB",
		What: "the body is too large for /v1/appends or /v1/reads", Remedy: unwritten + "split it into several requests",
		Guide: "http-api.md#append-to-many-streams"})
	SubscriptionTooLarge = perClient.add(Kind{Status: 413, Reason: "BODY_TOO_LARGE", Cause: "SUBSCRIPTION", Fixed: "1 MiB, or 4 MiB for a fetch",
		What: "the body is too large for a subscription request", Remedy: unwritten + "split it into several requests"})
	_ = limits.add(Kind{Status: 431, Setting: "limits.max_header_bytes", Metric: "mainstem_connections_closed_total",
		What: "the request line and the headers are too large", Remedy: "send fewer cookies, or a shorter token"})
	NameBytes = perClient.add(Kind{Status: 414, Reason: "NAME_TOO_LONG", Cause: "BYTES", Setting: "limits.max_stream_name_bytes",
		What: "the name of the new stream is too long", Remedy: "use a shorter path"})
	NameSegments = perClient.add(Kind{Status: 414, Reason: "NAME_TOO_LONG", Cause: "SEGMENTS",
		Setting: "limits.max_stream_name_segments",
		What:    "the name of the new stream has too many segments", Remedy: "use a path with fewer slashes"})
	_ = perClient.add(Kind{Status: 414, Reason: "NAME_TOO_LONG", Cause: "FORMAT", Fixed: "1,024 bytes", rejection: stream.NameTooLong,
		What: "the name or prefix exceeds the maximum length of a stream name", Remedy: "use a shorter path"})
	BodyTimeout = perClient.add(Kind{Status: 408, Reason: "BODY_TIMEOUT", Setting: "server.read_body_timeout",
		What: "the body arrived too slowly", Remedy: unwritten + "send the request again", Guide: "limits.md#slow-clients"})
	_ = limits.add(Kind{Setting: "server.read_header_timeout", Metric: "mainstem_connections_closed_total",
		What: "the headers arrived too slowly", Remedy: "send the request again"})
	_ = limits.add(Kind{Setting: "server.idle_timeout", Metric: "mainstem_connections_closed_total",
		What: "the connection was idle for too long", Remedy: "connect again"})
	_ = limits.add(Kind{Setting: "transport.connection.slow_reader_timeout", Metric: "mainstem_slow_readers_disconnected_total",
		What: "the client stopped reading the response", Remedy: "read again from the last offset",
		Guide: "limits.md#slow-clients"})
)

// Limits of what the cluster stores.
var (
	_ = perStream.add(Kind{Status: 413, Reason: "STREAM_FULL", Setting: "limits.max_stream_bytes", rejection: stream.StreamFull,
		What: "the stream has reached its maximum size", Remedy: "continue in a new stream"})
	_ = limits.add(Kind{Status: 413, Reason: "STORE_FULL", Setting: "limits.max_total_bytes", Metric: "mainstem_stored_bytes",
		Shared: vitals.TotalBytes, rejection: stream.StoreFull, subscription: subs.StoreFull,
		What:   "the cluster has reached its maximum size for stream data and metadata",
		Remedy: "delete streams, or raise the limit", Guide: "limits.md#state"})
	_ = limits.add(Kind{Status: 413, Reason: "TOO_MANY_STREAMS", Setting: "limits.max_streams", Metric: "mainstem_stored_streams",
		Shared: vitals.Streams, rejection: stream.TooManyStreams,
		What: "the cluster has reached its maximum number of streams", Remedy: "delete streams, or raise the limit"})
	_ = perClient.add(Kind{Status: 413, Reason: "TOO_MANY_FORKS", Setting: "limits.max_stream_forks", rejection: stream.TooManyForks,
		What: "the source has reached its maximum number of forks", Remedy: "delete forks, or raise the limit"})
	_ = perStream.add(Kind{Status: 413, Reason: "TOO_MANY_PRODUCERS", Setting: "limits.max_stream_producers",
		rejection: stream.TooManyProducers, What: "the stream has reached its maximum number of producers",
		Remedy: "use the Producer-Id of a stopped writer with a higher epoch, or continue in a new stream"})
	_ = perStream.add(Kind{Status: 413, Reason: "TOO_MANY_CHECKPOINTS", Fixed: "16", rejection: stream.TooManyCheckpoints,
		What: "the stream has reached its maximum number of checkpoints", Remedy: "reuse the name of an existing checkpoint, which moves it"})
	_ = perClient.add(Kind{Status: 409, Reason: "FORK_TOO_DEEP", Fixed: "128", rejection: stream.ForkTooDeep,
		What: "the chain of forks is too long", Remedy: "fork an earlier stream of the chain, or copy the data"})
	_ = perStream.add(Kind{Status: 413, Reason: "STREAM_TOO_LONG", Fixed: "the largest offset", rejection: stream.StreamTooLong,
		What: "the stream has reached the largest possible offset", Remedy: "continue in a new stream"})
	QuotaBytes = perFolder.add(Kind{Status: 413, Reason: "QUOTA_EXCEEDED", Cause: "BYTES", Setting: "streams.quotas",
		What: "the folder has no room for these bytes", Guide: "limits.md#quotas",
		Remedy: unwritten + "delete streams or rows in this folder, trim streams, and erase deleted ones that have forks, " +
			"or ask for a larger quota"})
	QuotaStreams = perFolder.add(Kind{Status: 413, Reason: "QUOTA_EXCEEDED", Cause: "STREAMS", Setting: "streams.quotas",
		What: "the folder has no room for another stream", Guide: "limits.md#quotas",
		Remedy: unwritten + "delete streams in this folder, and the forks of deleted ones, or ask for a larger quota"})
	QuotaSubscriptions = perClient.add(Kind{Status: 413, Reason: "QUOTA_EXCEEDED", Cause: "SUBSCRIPTIONS", Setting: "streams.quotas",
		What: "this user's subscriptions would exceed their size limit in a folder with a quota", Guide: "limits.md#quotas",
		Remedy: unwritten + "delete an unused subscription, or remove streams from one; both drop the backlog"})
	QuotaPatterns = perClient.add(Kind{Status: 413, Reason: "QUOTA_EXCEEDED", Cause: "PATTERNS", Fixed: "10 patterns",
		What: "this user has too many subscriptions with a pattern for a folder with a quota", Guide: "limits.md#quotas",
		Remedy: unwritten + "delete an unused subscription with a pattern, which drops its backlog"})
	ClientSubscriptions = perClient.add(Kind{Status: 403, Reason: "TOO_MANY_SUBSCRIPTIONS", Cause: "CLIENT",
		Setting: "limits.max_client_subscriptions",
		What:    "this client has reached its maximum number of subscriptions",
		Remedy:  "delete an unused one, which drops its backlog"})
	_ = perClient.add(Kind{Status: 403, Reason: "TOO_MANY_SUBSCRIPTIONS", Cause: "STREAM",
		Setting: "limits.max_stream_subscriptions", subscription: subs.TooManySubscriptions,
		What:   "a stream or a pattern has reached its maximum number of subscriptions",
		Remedy: "delete an unused one, which drops its backlog"})
	_ = perClient.add(Kind{Status: 413, Reason: "TOO_MANY_BLOCKS", Fixed: "1,000 for a user, 1,000,000 for a backend",
		rejection: stream.TooManyBlocks, What: "this client has blocked its maximum number of folders",
		Remedy: "wait until one of its blocks expires, or omit the block parameter", Guide: "http-api.md#block-a-folder"})
	DiskFull = limits.add(Kind{Status: 507, Reason: "INSUFFICIENT_STORAGE",
		Setting: "storage.disk_hard_free", Metric: "mainstem_disk_watermark",
		What: "a node's disk is full", Guide: "guides/troubleshooting.md#a-disk-is-full",
		Remedy: unwritten + "reads and deletes are still possible; free space on the node that " + wire.StatusPath +
			" shows, or delete streams"})
)

// Requests that are invalid, or that do not suit the state of their stream.
var (
	Malformed = streams.add(Kind{Status: 400, Reason: "MALFORMED", rejection: stream.Malformed,
		What: "a header, a parameter or a name is invalid", Remedy: "correct the part that the detail names"})
	_ = streams.add(Kind{Status: 400, Reason: "INVALID_OFFSET", rejection: stream.InvalidOffset,
		What: "the stream has never returned this offset", Remedy: "read from a Stream-Next-Offset, or from -1, which can repeat messages"})
	_ = streams.add(Kind{Status: 400, Reason: "INVALID_JSON", rejection: stream.InvalidJSON,
		What: "the body is not valid JSON", Remedy: "send one JSON value, or an array of messages"})
	_ = streams.add(Kind{Status: 400, Reason: "EMPTY_BODY", rejection: stream.EmptyBody,
		What: "the append has no data", Remedy: "send data, or Stream-Closed: true"})
	_ = streams.add(Kind{Status: 400, Reason: "EMPTY_ARRAY", rejection: stream.EmptyArray,
		What: "the body is an empty JSON array", Remedy: "send at least one message"})
	_ = streams.add(Kind{Status: 400, Reason: "MISSING_CONTENT_TYPE", rejection: stream.MissingContentType,
		What: "the request has a body without a content type", Remedy: "send the content type of the stream"})
	InvalidGzip = streams.add(Kind{Status: 400, Reason: "INVALID_GZIP",
		What: "the body is not complete and valid gzip", Remedy: unwritten + "compress it with gzip, or omit Content-Encoding"})
	BodyIncomplete = streams.add(Kind{Status: 400, Reason: "BODY_INCOMPLETE",
		What: "the body ended early", Remedy: unwritten + "send the request again"})
	_ = streams.add(Kind{Status: 400, Reason: "FORK_OFFSET_BEYOND_TAIL", rejection: stream.ForkOffsetBeyondTail,
		What: "the source ends before Stream-Fork-Offset", Remedy: "use an offset that the source has returned"})
	_ = streams.add(Kind{Status: 400, Reason: "INVALID_SUB_OFFSET", rejection: stream.InvalidSubOffset,
		What: "Stream-Fork-Sub-Offset is not within the append after the offset", Remedy: "use a smaller sub-offset"})
	_ = streams.add(Kind{Status: 400, Reason: "PRODUCER_EPOCH_NOT_AT_ZERO", rejection: stream.EpochNotAtZero,
		What: "a new epoch does not begin with sequence 0", Remedy: "send Producer-Seq: 0"})
	_ = streams.add(Kind{Status: 400, Reason: "NO_NUMBERS", rejection: stream.NoNumbers,
		What: "compacted streams and their forks have no message indexes", Remedy: "read from an offset, a time or a checkpoint"})
	_ = streams.add(Kind{Status: 400, Reason: "NOT_STATE_CHANGE", rejection: stream.NotStateChange,
		What: "the stream is compacted, and a message is not a State Protocol change", Remedy: "send only changes with a type, a key and headers.operation", Guide: "guides/long-streams.md#compaction"})
	_ = streams.add(Kind{Status: 403, Reason: "PRODUCER_FENCED", rejection: stream.ProducerFenced,
		What: "a producer with a higher epoch has taken over", Remedy: "stop writing"})
	TicketInvalid = streams.add(Kind{Status: 403, Reason: "TICKET_INVALID",
		What: "the ticket is not valid for this stream, folder, producer or cluster", Remedy: untouched + "send an ordinary request for this stream instead",
		Guide: "http-api.md#append-to-many-streams"})
	TicketExpired = streams.add(Kind{Status: 403, Reason: "TICKET_EXPIRED",
		What: "the ticket has expired", Remedy: untouched + "get a new ticket with an ordinary request"})
	StreamNotFound = streams.add(Kind{Status: 404, Reason: "STREAM_NOT_FOUND", rejection: stream.NotFound,
		What: "the stream does not exist", Remedy: "create it with PUT"})
	_ = streams.add(Kind{Status: 404, Reason: "FORK_SOURCE_NOT_FOUND", rejection: stream.ForkSourceNotFound,
		What: "the source does not exist", Remedy: "correct Stream-Forked-From"})
	EraseNotFound = streams.add(Kind{Status: 404, Reason: "ERASE_NOT_FOUND",
		What: "this cluster has no such erase", Remedy: "use the erase_id from the response to a folder deletion with erase=true"})
	NoRoute = streams.add(Kind{Status: 404, Reason: "NO_ROUTE",
		What: "this path does not exist", Remedy: "use a path below the base path"})
	Reserved = streams.add(Kind{Status: 404, Reason: "RESERVED",
		What: "__ds is reserved for subscriptions", Remedy: "use another name for the stream"})
	Method = streams.add(Kind{Status: 405, Reason: "METHOD_NOT_ALLOWED",
		What: "this path does not support the method", Remedy: "use one of the methods in the Allow header"})
	_ = streams.add(Kind{Status: 409, Reason: "STREAM_CLOSED", rejection: stream.Closed,
		What: "the stream is closed", Remedy: "continue in a new stream"})
	_ = streams.add(Kind{Status: 409, Reason: "CONTENT_TYPE_MISMATCH", rejection: stream.ContentTypeMismatch,
		What: "the request's content type differs from the stream's", Remedy: "send the stream's type in Content-Type (with curl, use -H)"})
	_ = streams.add(Kind{Status: 409, Reason: "FORK_CONTENT_TYPE_MISMATCH", rejection: stream.ForkTypeMismatch,
		What: "the fork's content type differs from its source's", Remedy: "omit Content-Type"})
	_ = streams.add(Kind{Status: 409, Reason: "CONFIG_MISMATCH", Cause: "SETTINGS", rejection: stream.ConfigMismatch,
		What: "the stream exists with another configuration", Remedy: "send the configuration that HEAD returns, or use another path"})
	ExistsClosed = streams.add(Kind{Status: 409, Reason: "CONFIG_MISMATCH", Cause: "CLOSED",
		What:   "a stream exists at this path with a different closed status (Stream-Closed): it is closed",
		Remedy: "use another path, or delete the stream first"})
	SequenceConflict = streams.add(Kind{Status: 409, Reason: "SEQUENCE_CONFLICT", rejection: stream.SeqConflict,
		What: "Stream-Seq is not greater than the previous value", Remedy: "read the stream, then decide"})
	// UnexpectedOffset replaces the rejection TailMoved, because 412 is only for the conditional headers of HTTP.
	UnexpectedOffset = streams.add(Kind{Status: 409, Reason: "TAIL_MOVED",
		What:   "the tail of the stream is not the offset in Stream-Expected-Offset",
		Remedy: "read up to Stream-Next-Offset, then try again with this offset"})
	_ = streams.add(Kind{Status: 409, Reason: "PRODUCER_GAP", rejection: stream.ProducerGap,
		What: "Producer-Seq skips one or more appends", Remedy: "continue with the number in Producer-Expected-Seq"})
	_ = streams.add(Kind{Status: 409, Reason: "PATH_SOFT_DELETED", rejection: stream.PathSoftDeleted,
		What:   "the stream was deleted, but its name stays reserved while forks inherit its data",
		Remedy: "use another path, or remove its data from the forks", Guide: "http-api.md#remove-deleted-data-from-forks"})
	FolderBlocked = streams.add(Kind{Status: 409, Reason: "FOLDER_BLOCKED", rejection: stream.FolderBlocked,
		What: "a deletion has blocked the folder for new streams", Guide: "http-api.md#block-a-folder",
		Remedy: unwritten + "give up, or lift a mistaken block with `mainstem stream unblock`"})
	_ = streams.add(Kind{Status: 409, Reason: "FORK_SOURCE_DELETED", rejection: stream.ForkSourceDeleted,
		What: "the source was deleted", Remedy: "fork one of its forks"})
	_ = streams.add(Kind{Status: 409, Reason: "NOT_DELETED", rejection: stream.NotDeleted,
		What: "only a deleted stream's data can be removed from its forks", Remedy: "delete the stream first"})
	_ = streams.add(Kind{Status: 410, Reason: "STREAM_GONE", rejection: stream.Gone,
		What: "the stream was deleted", Remedy: "stop using it"})
	ForeignOffset = streams.add(Kind{Status: 410, Reason: "FOREIGN_OFFSET",
		What: "the offset does not belong to this stream; it may come from another server, another stream, " +
			"or an earlier stream with this name",
		Remedy: "start again from -1, which can repeat messages", Guide: "guides/migrate.md#reset-clients"})
	_ = streams.add(Kind{Status: 410, Reason: "COMPACTED", rejection: stream.Compacted, Guide: "guides/long-streams.md#compaction",
		What: "compaction has removed a delete message after this offset", Remedy: "discard your rows and read from -1"})
	_ = streams.add(Kind{Status: 410, Reason: "TRIMMED", rejection: stream.Trimmed,
		What: "retention or a trim has removed the data at this offset", Remedy: "read from Stream-Earliest-Offset"})
	_ = streams.add(Kind{Status: 410, Reason: "ERASED", rejection: stream.Erased,
		What: "the source of this fork was deleted, and its data at this offset was removed", Remedy: "read from Stream-Earliest-Offset"})
	_ = streams.add(Kind{Status: 412, Reason: "TAIL_MOVED", rejection: stream.TailMoved,
		What:   "the stream does not end at the offset in If-Match, or has changed since that ETag was issued",
		Remedy: "read up to Stream-Next-Offset, then decide"})
	_ = streams.add(Kind{Status: 412, Reason: "CONDITION_FAILED", rejection: stream.ConditionFailed,
		What: "the stream does not satisfy a conditional header", Remedy: "read the stream, then decide"})
	_ = streams.add(Kind{Status: 412, Reason: "STREAM_REPLACED", rejection: stream.Replaced,
		What: "the stream in Stream-Incarnation, or the message with this key, no longer exists", Remedy: "stop using it"})
	ContentEncoding = streams.add(Kind{Status: 415, Reason: "CONTENT_ENCODING",
		What: "this server decodes only the Content-Encoding gzip", Remedy: unwritten + "use gzip, or no encoding"})
)

// Refusals of access. Package auth writes the details of those without a name.
var (
	_ = access.add(Kind{Status: 401, Reason: "NO_CREDENTIALS", Guide: "guides/authentication.md#if-a-request-is-refused",
		What: "the request has no credential", Remedy: "send an API key or a token"})
	_ = access.add(Kind{Status: 401, Reason: "BAD_CREDENTIALS", What: "the credential is invalid", Remedy: "request a new one"})
	_ = access.add(Kind{Status: 401, Reason: "CREDENTIALS_EXPIRED", What: "the credential has expired", Remedy: "request a new one"})

	LacksScope = access.add(Kind{Status: 403, Reason: "NOT_ALLOWED", Cause: "SCOPE",
		What: "the credential lacks the scope for this request", Remedy: "use a credential with the scope that the detail names"})
	LacksPattern = access.add(Kind{Status: 403, Reason: "NOT_ALLOWED", Cause: "PATTERN",
		What: "the credential has the scope, but not for these streams", Remedy: "use a credential whose patterns cover them"})
	OnlyForBackends = access.add(Kind{Status: 403, Reason: "NOT_ALLOWED", Cause: "BACKEND", Guide: "security.md#streams-of-backends",
		What:   "only backends can use this stream",
		Remedy: "use an API key, or add your backend's subject to auth.jwt.backend_subjects"})
	NotGranted = access.add(Kind{Status: 403, Reason: "NOT_ALLOWED", Cause: "SERVICE",
		What: "the authorisation service has not granted a permission that the request needs", Remedy: "check the service's rules for this request"})
	_ = access.add(Kind{Status: 403, Reason: "NOT_ALLOWED", Cause: "LEASE", rejection: stream.LeaseNotAllowed,
		What: "only a client that may close the stream can start, change or end a lease", Remedy: "use a credential with the append scope"})
	CannotShare = access.add(Kind{Status: 403, Reason: "NOT_ALLOWED", Cause: "SHARED",
		What:   "clients of an authorisation service cannot use /v1/appends",
		Remedy: unwritten + "send each append as an ordinary request"})
	CannotUnblock = access.add(Kind{Status: 403, Reason: "NOT_ALLOWED", Cause: "UNBLOCK", Guide: "http-api.md#lift-a-block",
		What:   "only a backend can lift a block, and a JWT cannot lift one on its own folder",
		Remedy: "use an API key with the delete scope for the folder"})
	ForeignOrigin = access.add(Kind{Status: 403, Reason: "FOREIGN_ORIGIN",
		What:   "the request comes from a web page whose origin is not allowed",
		Remedy: "add the origin to http.cors_origins; the console accepts only its own"})
	_ = access.add(Kind{Status: 403, Reason: "UNKNOWN_HOST", Guide: "security.md#host-names",
		What:   "the request's host name is not on the node's list of allowed hosts",
		Remedy: "give the node an API key; on a node with auth.allow_anonymous, add the name to http.allowed_hosts"})
	_ = access.add(Kind{Status: 403, Reason: "NOT_LOCAL", Guide: "security.md#anonymous-access",
		What:   "a proxy forwarded the request from another machine, but the node has no access control",
		Remedy: "give the node an API key"})
	_ = access.add(Kind{Status: 503, Reason: "AUTH_UNAVAILABLE",
		What: "the node could not check the credential", Remedy: "keep the credential, and try again"})
)

// States of the node or of the cluster.
var (
	NoLeader = availability.add(Kind{Status: 503, Reason: "NO_LEADER",
		What:   "no leader responds, or this node has not caught up with it, so this node cannot return the current state",
		Remedy: "try again, or read the local data of this node with Stream-Read-Consistency: local"})
	NotWritten = availability.add(Kind{Status: 503, Reason: "NOT_WRITTEN",
		What: "the cluster cannot write now", Remedy: unwritten + "try again"})
	OutcomeUnknown = availability.add(Kind{Status: 503, Reason: "OUTCOME_UNKNOWN", rejection: stream.OutcomeUnknown,
		What:   "outcome unknown: the request was sent, but no leader has confirmed it in time",
		Remedy: "read the stream before you retry, or use producer headers, which make retries safe",
		Guide:  "concepts.md#safe-retries"})
	Starting = availability.add(Kind{Status: 503, Reason: "STARTING", What: "this node is starting", Remedy: untouched + elsewhere})
	Draining = availability.add(Kind{Status: 503, Reason: "DRAINING",
		What: "this node is shutting down, and the awaited stream does not exist yet", Remedy: "try again"})
	Damaged = availability.add(Kind{Status: 503, Reason: "REPLICA_DAMAGED",
		What:   "this node's database is damaged and cannot be read until it has been replaced",
		Remedy: "writes are still possible; use another node for reads"})
	UpgradeUnfinished = availability.add(Kind{Status: 503, Reason: "UPGRADE_UNFINISHED", Cause: "OLD_NODE",
		What:   "a node of the cluster has an older version that does not support this request, or cluster.max_feature_level holds it back",
		Remedy: unwritten + "try again when all nodes are upgraded and none has this setting; " + wire.StatusPath + " shows the feature level of each node"})
	AwaitsNumbers = availability.add(Kind{Status: 503, Reason: "UPGRADE_UNFINISHED", Cause: "NUMBERS",
		What:   "this stream has no message indexes yet; the cluster assigns them once all nodes are upgraded",
		Remedy: "try again later, or read from an offset or a time"})
	TierUnavailable = availability.add(Kind{Status: 503, Reason: "TIER_UNAVAILABLE",
		What: "this node cannot use the object store now", Remedy: "try again"})
	_ = availability.add(Kind{Status: 503, Reason: "TIER_DAMAGED",
		What: "the object with the archived data is damaged or missing", Remedy: "restore the object that is named in the node's log"})
	TierNotConfigured = availability.add(Kind{Status: 503, Reason: "TIER_NOT_CONFIGURED",
		What: "the data is archived, and this node has no tier.url", Remedy: "set tier.url, or use another node"})
	Compacting = availability.add(Kind{Status: 503, Reason: "COMPACTING",
		What: "the data was compacted during the read", Remedy: "try again"})
	DeleteUnfinished = availability.add(Kind{Status: 503, Reason: "DELETE_UNFINISHED",
		What: "the cluster stopped responding, so possibly only some of the streams were deleted", Remedy: "repeat the request"})
	_ = availability.add(Kind{Status: 503, Reason: "ERASE_UNFINISHED", rejection: stream.EraseUnfinished,
		What:   "the deleted stream's data was removed, but the cluster is still removing its copies from forks with a sub-offset",
		Remedy: "repeat the request to wait until it has finished"})
	_ = availability.add(Kind{Status: 503, Reason: "NEEDS_BYTES", rejection: stream.NeedsBytes,
		What: "the source of a fork with a sub-offset was replaced several times during the request", Remedy: "try again"})
	SigningKeys = availability.add(Kind{Status: 503, Reason: "SIGNING_KEYS",
		What: "this node cannot use the webhook signing keys now", Remedy: elsewhere})
	Cancelled = availability.add(Kind{Status: 503, Reason: "CANCELLED",
		What: "the client cancelled the request", Remedy: "a write can still take effect"})
	Internal = availability.add(Kind{Status: 500, Reason: "INTERNAL",
		What: "an internal error occurred", Remedy: "see this node's log for details"})
)

// Rejections of the rules for subscriptions.
var (
	_ = subscriptions.add(Kind{Status: 400, Reason: "INVALID_REQUEST", subscription: subs.InvalidRequest,
		What: "the body or the path is invalid", Remedy: "correct the part that the detail names"})
	_ = subscriptions.add(Kind{Status: 400, Reason: "WEBHOOK_URL_REJECTED", subscription: subs.WebhookURLRejected,
		What: "the node may not send requests to this URL", Remedy: "use another URL, or ask the operator to allow it"})
	_ = subscriptions.add(Kind{Status: 401, Reason: "TOKEN_INVALID", subscription: subs.TokenInvalid,
		What: "the token does not belong to this subscription", Remedy: "use the token of the wake or the claim"})
	_ = subscriptions.add(Kind{Status: 401, Reason: "TOKEN_EXPIRED", subscription: subs.TokenExpired,
		What: "the token has expired", Remedy: "wait for the next wake, or claim again"})
	_ = subscriptions.add(Kind{Status: 404, Reason: "SUBSCRIPTION_NOT_FOUND", subscription: subs.SubscriptionNotFound,
		What: "the subscription does not exist", Remedy: "create it with PUT"})
	_ = subscriptions.add(Kind{Status: 409, Reason: "SUBSCRIPTION_ALREADY_EXISTS", subscription: subs.SubscriptionAlreadyExists,
		What: "the subscription exists with another configuration", Guide: "http-api.md#pause-or-change-a-subscription",
		Remedy: "send its configuration, or change it in place; a new subscription would skip or repeat messages"})
	_ = subscriptions.add(Kind{Status: 409, Reason: "CONFIRMATION_REQUIRED", subscription: subs.ConfirmationRequired,
		What:   "the new patterns would drop cursors, with their backlog and timers",
		Remedy: "correct the list, or accept the loss with drop_cursors", Guide: "http-api.md#pause-or-change-a-subscription"})
	_ = subscriptions.add(Kind{Status: 409, Reason: "FENCED", subscription: subs.Fenced,
		What:   "the wake has ended, or a later fetch has replaced this one",
		Remedy: "stop processing it, and wait for the next wake or response"})
	_ = subscriptions.add(Kind{Status: 409, Reason: "ALREADY_CLAIMED", subscription: subs.AlreadyClaimed,
		What: "another worker has claimed the subscription", Remedy: "wait until its lease ends"})
	_ = subscriptions.add(Kind{Status: 409, Reason: "NO_PENDING_WORK", subscription: subs.NoPendingWork,
		What: "none of the subscription's streams has unacknowledged data", Remedy: "wait for the next wake"})
	_ = subscriptions.add(Kind{Status: 409, Reason: "INVALID_OFFSET", subscription: subs.InvalidOffset,
		What: "an offset is not valid for its stream", Remedy: "use a Stream-Next-Offset that the stream has returned"})
)

// Refusals of the endpoints for operators.
var (
	// Refused also stands for a rejection that only a node with a newer version knows.
	Refused = administration.add(Kind{Status: 409, Reason: "REFUSED",
		What: "the cluster rejected this membership or leadership change", Remedy: "follow the advice in the detail"})
	BackupRunning = administration.add(Kind{Status: 409, Reason: "BACKUP_RUNNING",
		What: "another client is downloading a backup from this node", Remedy: elsewhere})
	BaseMismatch = administration.add(Kind{Status: 409, Reason: wire.ReasonBaseMismatch,
		What: "the node cannot continue from the base of an incremental backup", Remedy: "create a full backup"})
	_ = administration.add(Kind{Status: 409, Reason: "TIER_REFUSED", rejection: stream.TierRefused,
		What: "an internal command does not match the state of the tier", Remedy: "no action is needed, because the leader retries it"})
	NotReady = administration.add(Kind{Status: 503, Reason: "NOT_READY",
		What: "one of this node's health checks is failing, or its replica is still empty", Remedy: elsewhere})
	ClusterNotHealthy = administration.add(Kind{Status: 503, Reason: "CLUSTER_NOT_HEALTHY",
		What: "a cluster-wide health check is failing", Remedy: "run mainstem doctor"})
	Stopping = administration.add(Kind{Status: 503, Reason: "STOPPING", What: "this node is stopping", Remedy: "use another node"})

	MemberUnreachable = administration.add(Kind{Status: 503, Reason: "MEMBER_UNREACHABLE", Guide: "http-api.md#administration",
		What: "the node could not get a response from another member", Remedy: "try again, or ask that member"})
	TierBusy = administration.add(Kind{Status: 503, Reason: "TIER_BUSY",
		What: "this node already runs such a request", Remedy: "wait, or use another node"})
	NotChanged = administration.add(Kind{Status: 503, Reason: "NOT_CHANGED", What: "the change is not confirmed", Remedy: "try again"})
	NotSaved   = administration.add(Kind{Status: 503, Reason: "NOT_SAVED",
		What: "the cluster has not confirmed that it recorded the backup", Remedy: "try again"})
	Checksum = administration.add(Kind{Status: 503, Reason: "CHECKSUM",
		What: "the node cannot read its database for a checksum", Remedy: "see the node's log"})
	Unreadable = administration.add(Kind{Status: 503, Reason: "UNREADABLE",
		What: "the node cannot read its database for a backup", Remedy: "use another node"})
)
