package problem

import (
	"cmp"
	"encoding/json"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ContentType is the media type of problem details.
const ContentType = "application/problem+json"

// Details is the body of an error response.
type Details struct {
	Status int
	Code   string // the category on which client libraries match; "" omits the member
	Reason string // the exact cause
	Detail string
	More   []Member
}

// Member is a member of a JSON object.
type Member struct {
	Name  string
	Value any
}

// Instance returns the member that names the request.
func Instance(r *http.Request) Member { return Member{"instance", r.URL.EscapedPath()} }

// JSON returns the body with the members in the order of the RFC, as the routes of the protocol send it.
func (d Details) JSON() []byte { return encode(d.members()) }

// SortedJSON returns the body with the members in alphabetical order, as all other routes send it.
func (d Details) SortedJSON() []byte {
	members := d.members()
	slices.SortFunc(members, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	return encode(members)
}

// Write writes the response.
func (d Details) Write(w http.ResponseWriter) {
	h := w.Header()
	h.Set("Content-Type", ContentType)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(d.Status)
	_, _ = w.Write(append(d.SortedJSON(), '\n')) // an error means that the client has disconnected
}

func (d Details) members() []Member {
	members := []Member{{"type", "about:blank"}, {"title", http.StatusText(d.Status)}, {"status", d.Status}}
	if d.Code != "" {
		members = append(members, Member{"code", d.Code})
	}
	return append(append(members, Member{"reason", d.Reason}, Member{"detail", d.Detail}), d.More...)
}

// Details returns the body of the response.
func (e *Error) Details(more ...Member) Details {
	k := e.Kind
	d := Details{Status: k.Status, Code: k.Code(), Reason: k.Reason, Detail: e.Detail}
	if k == SequenceConflict {
		// Go clients expect different codes here, and use the status if there is none. The PHP client
		// searches the body for these two words.
		d.Code, d.Detail = "", "sequence conflict: "+d.Detail
	}
	if k.Cause != "" {
		d.More = append(d.More, Member{"cause", k.Cause})
	}
	if setting := e.Setting(); setting != "" {
		d.More = append(d.More, Member{"setting", setting})
	}
	if !e.BlockedUntil.IsZero() {
		d.More = append(d.More, Member{"blocked_until", e.BlockedUntil.Format(time.RFC3339Nano)})
	}
	d.More = append(d.More, more...)
	return d
}

// SetRetryAfter sets the header Retry-After if the client should try again.
func (e *Error) SetRetryAfter(h http.Header) {
	wait := e.RetryAfter
	switch status := e.Kind.Status; {
	case wait > 0:
	case status == http.StatusServiceUnavailable, status == http.StatusTooManyRequests:
		wait = time.Second
	case status == http.StatusInsufficientStorage: // A full disk lasts for minutes.
		wait = 5 * time.Second
	default:
		return
	}
	h.Set("Retry-After", strconv.Itoa(int(math.Ceil(wait.Seconds()))))
}

// Write responds with a refusal, or as ForEventSource does. It is for the routes outside the protocol.
func Write(w http.ResponseWriter, r *http.Request, refusal error) {
	e := cmp.Or(Of(refusal), Internal.Wrap(refusal))
	e.SetRetryAfter(w.Header())
	if body := ForEventSource(w.Header(), r, e.Kind.Status); body != nil {
		_, _ = w.Write(body) // an error means that the client has disconnected
		return
	}
	e.Details(Instance(r)).Write(w)
}

// BadRequest writes a response with status 400.
func BadRequest(w http.ResponseWriter, r *http.Request, detail string) {
	Write(w, r, Malformed.Text(detail))
}

func encode(members []Member) []byte {
	var b []byte
	before := `{"`
	for _, m := range members {
		value, err := json.Marshal(m.Value)
		if err != nil { // Strings, numbers and structs of them can always be encoded.
			panic(err)
		}
		b = append(append(b, before+m.Name+`":`...), value...)
		before = `,"`
	}
	return append(b, '}')
}
