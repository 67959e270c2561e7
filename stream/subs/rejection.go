package subs

import "strconv"

// Code identifies the rule that rejected a request. Codes are stored and sent between nodes: only
// add codes at the end.
type Code uint8

const (
	_ Code = iota
	InvalidRequest
	SubscriptionNotFound
	SubscriptionAlreadyExists
	WebhookURLRejected
	TokenInvalid
	TokenExpired
	Fenced
	AlreadyClaimed
	NoPendingWork
	InvalidOffset
	TooManySubscriptions
	StoreFull
	ConfirmationRequired
	codeEnd
)

var codeNames = [codeEnd]string{
	InvalidRequest:            "INVALID_REQUEST",
	SubscriptionNotFound:      "SUBSCRIPTION_NOT_FOUND",
	SubscriptionAlreadyExists: "SUBSCRIPTION_ALREADY_EXISTS",
	WebhookURLRejected:        "WEBHOOK_URL_REJECTED",
	TokenInvalid:              "TOKEN_INVALID",
	TokenExpired:              "TOKEN_EXPIRED",
	Fenced:                    "FENCED",
	AlreadyClaimed:            "ALREADY_CLAIMED",
	NoPendingWork:             "NO_PENDING_WORK",
	InvalidOffset:             "INVALID_OFFSET",
	TooManySubscriptions:      "TOO_MANY_SUBSCRIPTIONS",
	StoreFull:                 "STORE_FULL",
	ConfirmationRequired:      "CONFIRMATION_REQUIRED",
}

var defaultMessages = [codeEnd]string{
	InvalidRequest:       "the request is malformed",
	SubscriptionNotFound: "the subscription does not exist; create it with PUT",
	SubscriptionAlreadyExists: "a subscription with this ID and a different configuration exists; " +
		"send the configuration that GET returns; a new subscription has none of its cursors, so it would skip or repeat messages",
	WebhookURLRejected: "the webhook URL is not allowed",
	TokenInvalid: "the bearer token does not belong to this subscription; " +
		"use the token of the wake or the claim",
	TokenExpired: "the bearer token has expired; wait for the next wake, or claim again",
	Fenced: "the wake has ended, because its generation or wake ID is not the current one; " +
		"stop processing it and wait for the next wake",
	AlreadyClaimed:       "another worker has claimed the subscription; wait until its lease ends",
	NoPendingWork:        "no linked stream has data after its cursor; wait for the next wake",
	InvalidOffset:        "an acknowledged offset is not valid for its stream",
	TooManySubscriptions: "there are too many subscriptions; delete an unused one, which drops its backlog",
	StoreFull: "the streams and subscriptions together have reached their maximum size (limits.max_total_bytes); " +
		"delete some, or ask the operator to raise the limit",
	ConfirmationRequired: "the change would drop cursors; correct it, or confirm the loss",
}

// String returns the code in responses, for example INVALID_REQUEST.
func (c Code) String() string {
	if c > 0 && c < codeEnd {
		return codeNames[c]
	}
	return "REJECTED_" + strconv.Itoa(int(c))
}

// Rejection is the result of a command that the rules do not allow. It is a regular result, not a
// failure.
type Rejection struct {
	Code       Code
	Detail     string `json:",omitempty"` // message for the client; "" selects the default message of Code
	Holder     string `json:",omitempty"` // the worker that holds the claim (AlreadyClaimed)
	Generation uint64 `json:",omitempty"` // the current generation (Fenced, AlreadyClaimed)
}

// Error returns what was rejected, why, and how to correct the request.
func (r *Rejection) Error() string {
	switch {
	case r.Detail != "":
		return r.Detail
	case r.Code > 0 && r.Code < codeEnd:
		return defaultMessages[r.Code]
	}
	return "rejected: " + r.Code.String()
}

// Is reports whether target is a Rejection with the same code, so that callers can use errors.Is.
func (r *Rejection) Is(target error) bool {
	t, ok := target.(*Rejection)
	return ok && t.Code == r.Code
}

func invalid(detail string) *Rejection { return &Rejection{Code: InvalidRequest, Detail: detail} }
