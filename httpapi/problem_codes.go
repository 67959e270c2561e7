package httpapi

import (
	"net/http"

	"mainstem/stream"
	"mainstem/stream/subs"
)

// Values of the member code of an error response. Client libraries depend on them. The member
// reason is more specific.
const (
	codeBadRequest   = "BAD_REQUEST"
	codeNotFound     = "NOT_FOUND"
	codeConflict     = "CONFLICT"
	codeGone         = "GONE"
	codeForbidden    = "FORBIDDEN"
	codeUnauthorized = "UNAUTHORIZED"
	codeTooLarge     = "PAYLOAD_TOO_LARGE"
	codeRateLimited  = "RATE_LIMITED"
	codeUnavailable  = "UNAVAILABLE"
	codeInternal     = "INTERNAL"
)

// reasonUnknown means that a write may have happened or not.
const reasonUnknown = "OUTCOME_UNKNOWN"

// reasonNotWritten means that the log did not accept a command.
const reasonNotWritten = "NOT_WRITTEN"

// reasonUpgradeUnfinished means that a member does not support a request yet.
const reasonUpgradeUnfinished = "UPGRADE_UNFINISHED"

// problemType classifies an error response.
type problemType struct {
	status       int
	code, reason string
}

// rejectionTypes maps the rejections of the protocol rules to responses.
var rejectionTypes = [...]problemType{
	stream.Malformed:            {http.StatusBadRequest, codeBadRequest, "MALFORMED"},
	stream.NameTooLong:          {http.StatusRequestURITooLong, codeBadRequest, "NAME_TOO_LONG"},
	stream.InvalidOffset:        {http.StatusBadRequest, codeBadRequest, "INVALID_OFFSET"},
	stream.InvalidJSON:          {http.StatusBadRequest, codeBadRequest, "INVALID_JSON"},
	stream.EmptyBody:            {http.StatusBadRequest, codeBadRequest, "EMPTY_BODY"},
	stream.EmptyArray:           {http.StatusBadRequest, codeBadRequest, "EMPTY_ARRAY"},
	stream.MissingContentType:   {http.StatusBadRequest, codeBadRequest, "MISSING_CONTENT_TYPE"},
	stream.NotFound:             {http.StatusNotFound, codeNotFound, "STREAM_NOT_FOUND"},
	stream.Gone:                 {http.StatusGone, codeGone, "STREAM_GONE"},
	stream.ConfigMismatch:       {http.StatusConflict, codeConflict, "CONFIG_MISMATCH"},
	stream.PathSoftDeleted:      {http.StatusConflict, codeConflict, "PATH_SOFT_DELETED"},
	stream.ContentTypeMismatch:  {http.StatusConflict, codeConflict, "CONTENT_TYPE_MISMATCH"},
	stream.SeqConflict:          {http.StatusConflict, codeConflict, "SEQUENCE_CONFLICT"},
	stream.Closed:               {http.StatusConflict, codeConflict, "STREAM_CLOSED"},
	stream.ProducerFenced:       {http.StatusForbidden, codeForbidden, "PRODUCER_FENCED"},
	stream.EpochNotAtZero:       {http.StatusBadRequest, codeBadRequest, "PRODUCER_EPOCH_NOT_AT_ZERO"},
	stream.ProducerGap:          {http.StatusConflict, codeConflict, "PRODUCER_GAP"},
	stream.ForkSourceNotFound:   {http.StatusNotFound, codeNotFound, "FORK_SOURCE_NOT_FOUND"},
	stream.ForkSourceDeleted:    {http.StatusConflict, codeConflict, "FORK_SOURCE_DELETED"},
	stream.ForkTypeMismatch:     {http.StatusConflict, codeConflict, "FORK_CONTENT_TYPE_MISMATCH"},
	stream.ForkOffsetBeyondTail: {http.StatusBadRequest, codeBadRequest, "FORK_OFFSET_BEYOND_TAIL"},
	stream.InvalidSubOffset:     {http.StatusBadRequest, codeBadRequest, "INVALID_SUB_OFFSET"},
	stream.StreamTooLong:        {http.StatusRequestEntityTooLarge, codeTooLarge, "STREAM_TOO_LONG"},
	stream.TailMoved:            {http.StatusPreconditionFailed, codeConflict, "TAIL_MOVED"},
	stream.ConditionFailed:      {http.StatusPreconditionFailed, codeConflict, "CONDITION_FAILED"},
	stream.Replaced:             {http.StatusPreconditionFailed, codeConflict, "STREAM_REPLACED"},
	stream.Trimmed:              {http.StatusGone, codeGone, "TRIMMED"},
	stream.Erased:               {http.StatusGone, codeGone, "ERASED"},
	stream.Compacted:            {http.StatusGone, codeGone, "COMPACTED"},
	stream.NotStateChange:       {http.StatusBadRequest, codeBadRequest, "NOT_STATE_CHANGE"},
	stream.NotDeleted:           {http.StatusConflict, codeConflict, "NOT_DELETED"},
	stream.StreamFull:           {http.StatusRequestEntityTooLarge, codeTooLarge, "STREAM_FULL"},
	stream.StoreFull:            {http.StatusRequestEntityTooLarge, codeTooLarge, "STORE_FULL"},
	stream.TooManyStreams:       {http.StatusRequestEntityTooLarge, codeTooLarge, "TOO_MANY_STREAMS"},
	stream.TooManyForks:         {http.StatusRequestEntityTooLarge, codeTooLarge, "TOO_MANY_FORKS"},
	stream.TooManyProducers:     {http.StatusRequestEntityTooLarge, codeTooLarge, "TOO_MANY_PRODUCERS"},
	stream.TooManyCheckpoints:   {http.StatusRequestEntityTooLarge, codeTooLarge, "TOO_MANY_CHECKPOINTS"},
	stream.NoNumbers:            {http.StatusBadRequest, codeBadRequest, "NO_NUMBERS"},
	stream.ForkTooDeep:          {http.StatusConflict, codeConflict, "FORK_TOO_DEEP"},
	stream.LeaseNotAllowed:      {http.StatusForbidden, codeForbidden, "NOT_ALLOWED"},
	stream.EraseUnfinished:      {http.StatusServiceUnavailable, codeUnavailable, "ERASE_UNFINISHED"},
	stream.NeedsBytes:           {http.StatusServiceUnavailable, codeUnavailable, "NEEDS_BYTES"},
	stream.TierRefused:          {http.StatusConflict, codeConflict, "TIER_REFUSED"},
	stream.OutcomeUnknown:       {http.StatusServiceUnavailable, codeUnavailable, reasonUnknown},
}

// rejectionType returns 409 for an unknown code, which may come from a node with a newer version.
func rejectionType(code stream.Code) problemType {
	if int(code) < len(rejectionTypes) && rejectionTypes[code].status != 0 {
		return rejectionTypes[code]
	}
	return problemType{http.StatusConflict, codeConflict, "REFUSED"}
}

// subscriptionRejectionTypes maps the rejections of the rules for subscriptions to responses. The
// reason is the name of the code.
var subscriptionRejectionTypes = map[subs.Code]problemType{
	subs.InvalidRequest:            {status: http.StatusBadRequest, code: codeBadRequest},
	subs.SubscriptionNotFound:      {status: http.StatusNotFound, code: codeNotFound},
	subs.SubscriptionAlreadyExists: {status: http.StatusConflict, code: codeConflict},
	subs.WebhookURLRejected:        {status: http.StatusBadRequest, code: codeBadRequest},
	subs.TokenInvalid:              {status: http.StatusUnauthorized, code: codeUnauthorized},
	subs.TokenExpired:              {status: http.StatusUnauthorized, code: codeUnauthorized},
	subs.Fenced:                    {status: http.StatusConflict, code: codeConflict},
	subs.AlreadyClaimed:            {status: http.StatusConflict, code: codeConflict},
	subs.NoPendingWork:             {status: http.StatusConflict, code: codeConflict},
	subs.InvalidOffset:             {status: http.StatusConflict, code: codeConflict},
	subs.TooManySubscriptions:      {status: http.StatusForbidden, code: codeForbidden},
	subs.StoreFull:                 {status: http.StatusRequestEntityTooLarge, code: codeTooLarge},
}

// subscriptionRejectionType returns 409 for an unknown code, like rejectionType.
func subscriptionRejectionType(code subs.Code) problemType {
	t, ok := subscriptionRejectionTypes[code]
	if !ok {
		t = problemType{status: http.StatusConflict, code: codeConflict}
	}
	t.reason = code.String()
	return t
}
