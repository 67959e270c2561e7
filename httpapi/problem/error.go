package problem

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"mainstem/auth"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// Error is the refusal of one request. errors.Is finds its Kind. A Kind alone is an error too.
type Error struct {
	Kind         *Kind
	Detail       string
	OwnSetting   string        // the field of a key or grant that replaces Kind.Setting; "" if none
	RetryAfter   time.Duration // 0 for the default of the status
	Folder       string        // whose quota is exceeded; "" if none
	BlockedUntil time.Time     // the end of the block that has refused a creation; zero if none
	Err          error         // for the log; may be nil
}

func (e *Error) Error() string        { return e.Detail }
func (e *Error) Unwrap() error        { return e.Err }
func (e *Error) Is(target error) bool { return target == error(e.Kind) }

// Setting names the place where an operator can change the limit. It returns "" if there is none.
func (e *Error) Setting() string { return cmp.Or(e.OwnSetting, e.Kind.Setting) }

// Error returns the default detail.
func (k *Kind) Error() string { return k.detail(k.What) }

// With returns an error that describes the case more exactly. The limit and the remedy of the row follow what.
func (k *Kind) With(what string) *Error { return &Error{Kind: k, Detail: k.detail(what)} }

// Text returns an error with a complete detail, for a case that has its own remedy.
func (k *Kind) Text(detail string) *Error { return &Error{Kind: k, Detail: detail} }

// Wrap returns an error with the default detail. err appears only in the log.
func (k *Kind) Wrap(err error) *Error { return &Error{Kind: k, Detail: k.Error(), Err: err} }

// After returns an error that lets the client try again after d.
func (k *Kind) After(d time.Duration) *Error {
	return &Error{Kind: k, Detail: k.Error(), RetryAfter: d}
}

func (k *Kind) detail(what string) string {
	switch {
	case k.Setting != "":
		what += " (" + k.Setting + ")"
	case k.Fixed != "":
		what += " (at most " + k.Fixed + ")"
	}
	return what + "; " + k.Remedy
}

// IsLimit reports whether a limit causes the refusal.
func (k *Kind) IsLimit() bool { return k.section == limits }

var codes = map[int]string{
	http.StatusUnauthorized: "UNAUTHORIZED", http.StatusForbidden: "FORBIDDEN", http.StatusNotFound: "NOT_FOUND",
	http.StatusConflict: "CONFLICT", http.StatusPreconditionFailed: "CONFLICT", http.StatusGone: "GONE",
	http.StatusRequestEntityTooLarge: "PAYLOAD_TOO_LARGE", http.StatusTooManyRequests: "RATE_LIMITED",
	http.StatusInternalServerError: "INTERNAL", http.StatusServiceUnavailable: "UNAVAILABLE",
	http.StatusInsufficientStorage: "UNAVAILABLE",
}

// Code returns the category on which the client libraries of the protocol match.
func (k *Kind) Code() string { return cmp.Or(k.code, codes[k.Status], "BAD_REQUEST") }

// All returns the rows of the table. The caller must not change them.
func All() []*Kind { return slices.Clip(table) }

// TooLarge returns the error of a body that exceeds limits.max_body_bytes.
func TooLarge(limit int64) *Error {
	return BodyTooLarge.With(fmt.Sprintf("the body is larger than the limit of %d bytes", limit))
}

// Blocked returns the error of a creation in a blocked folder.
func Blocked(folder string, until time.Time) *Error {
	e := FolderBlocked.With("a deletion has blocked the folder " + folder + " for new streams until " + until.Format(time.RFC3339Nano))
	e.BlockedUntil = until
	return e
}

// Invalid returns the error for an invalid part of a request, for example "Stream-Seq", "is empty", "send a value".
func Invalid(part, fault, remedy string) error {
	return &stream.Rejection{Code: stream.Malformed, Detail: part + " " + fault + "; " + remedy}
}

// Of returns the refusal that an error stands for, or nil if it stands for none. The outermost refusal in the
// chain of err decides.
func Of(err error) *Error {
	for ; err != nil; err = errors.Unwrap(err) {
		switch e := err.(type) {
		case *Error:
			return e
		case *Kind:
			return e.Wrap(nil)
		case *stream.Rejection:
			if e.Code == stream.Gone && !e.Next.IsZero() { // The stream exists.
				return ForeignOffset.Wrap(nil)
			}
			return &Error{Kind: ofRejection(e.Code), Detail: e.Error()}
		case *subs.Rejection:
			return &Error{Kind: ofSubscription(e.Code), Detail: e.Error()}
		case *stream.LoadError:
			return &Error{Kind: Named(http.StatusServiceUnavailable, e.Reason), Detail: e.Detail, Err: e}
		case *auth.Rejection:
			return &Error{Kind: ofAuth(e), Detail: e.Detail, Err: e.Cause}
		}
	}
	return nil
}

// KindOf returns the row of an error, or nil if it is no refusal.
func KindOf(err error) *Kind {
	if e := Of(err); e != nil {
		return e.Kind
	}
	return nil
}

// Named returns the row for a reason that a package below this one has chosen. A program that embeds a node can have
// reasons of its own, which get a row outside the table.
func Named(status int, reason string) *Kind {
	return find(func(k *Kind) bool { return k.Status == status && k.Reason == reason && k.Cause == "" },
		&Kind{Status: status, Reason: reason})
}

func ofRejection(code stream.Code) *Kind {
	return find(func(k *Kind) bool { return k.rejection == code && code != 0 }, Refused)
}

func ofSubscription(code subs.Code) *Kind {
	return find(func(k *Kind) bool { return k.subscription == code && code != 0 },
		&Kind{Status: http.StatusConflict, Reason: code.String()})
}

func ofAuth(r *auth.Rejection) *Kind {
	switch r.Status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusServiceUnavailable:
		return Named(r.Status, r.Reason)
	}
	return &Kind{Status: r.Status, Reason: r.Reason, code: codes[http.StatusUnauthorized]}
}

func find(matches func(*Kind) bool, otherwise *Kind) *Kind {
	if i := slices.IndexFunc(table, matches); i >= 0 {
		return table[i]
	}
	return otherwise
}
