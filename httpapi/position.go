package httpapi

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"time"

	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/replica"
	"mainstem/stream"
)

// Limits of a page.
const (
	pageMessagesDefault = 100
	// pageAppendsMax limits the parameter limit for view=appends. The response has less than 200 KB.
	pageAppendsMax = 1000
)

// pageParameters are the parameters of a page. limit and view have a meaning only together with before, so
// they are checked only then.
type pageParameters struct {
	before      parameter
	limit, view []string
}

// parsePage completes the query of a page.
func (q *readQuery) parsePage(p pageParameters, offset parameter) (err error) {
	if offset.isSet || q.Mode != replica.CatchUp {
		return problem.Invalid("the parameter before", "excludes offset and live",
			"read a page with before=now&limit=50, and then read live from its Stream-Next-Offset")
	}
	var limit, view parameter
	for _, value := range p.limit {
		err = cmp.Or(err, limit.set("limit", value))
	}
	for _, value := range p.view {
		err = cmp.Or(err, view.set("view", value))
	}
	ok := true
	if q.PageMessages, q.describes = pageMessagesDefault, view.isSet; limit.isSet {
		q.PageMessages, ok = stream.ParseInteger(limit.value)
	}
	switch {
	case err != nil:
		return err
	case !ok || q.PageMessages == 0:
		return problem.Invalid("the parameter limit", "is not a number of messages", "use a whole number from 1, for example limit=50")
	case view.isSet && view.value != "appends":
		return problem.Invalid("the parameter view", "is invalid", "use view=appends, or omit it")
	case view.isSet && q.PageMessages > pageAppendsMax:
		return problem.Invalid("the parameter limit", "is too large for view=appends", "use at most 1000")
	}
	return q.parseFrom(p.before.value)
}

// parseFrom parses the value of offset or before.
func (q *readQuery) parseFrom(value string) (err error) {
	if q.position, err = stream.ParsePosition(value); q.position != nil || err != nil {
		return err
	}
	if q.From, err = stream.ParseFrom(value); err != nil && hexadecimalOffset.MatchString(value) {
		return problem.ForeignOffset
	}
	return err
}

func (q *readQuery) isPage() bool { return q.PageMessages > 0 }

// isRelative reports whether the same URL can select other data later.
func (q *readQuery) isRelative() bool { return q.From.Now() || q.position != nil }

// resolvePosition sets the start of the read to the offset of its position.
func (r *readRequest) resolvePosition() error {
	position := *r.query.position
	switch {
	case position.Kind == stream.KeyPosition && position.Stream != r.query.Name:
		return problem.Invalid("the position", "has the key of another stream", "pass the stream and the key exactly as the handler received them")
	case position.Kind == stream.IndexPosition && r.condition != nil:
		position.Incarnation = r.condition.Incarnation
	}
	offset, err := r.session.Resolve(r.Ctx(), r.query.Name, position)
	if replica.IsNotFound(err) && r.waitsAtStart() {
		return nil // From is still the start.
	}
	r.query.From = stream.FromOffset(offset)
	return err
}

// needsRedirect reports whether a read from a position is redirected to its offset, whose response a shared cache can
// serve. No such cache keeps a private response. A page from another origin gets no redirect either: Chromium keeps the
// connection of a redirect until the preflight for its target has ended, so six redirects leave none for the preflights.
func (r *readRequest) needsRedirect() bool {
	return !r.isPrivate() && len(r.Request().Header[header.Origin]) == 0
}

func (r *readRequest) redirectToOffset() {
	target := "-1"
	if offset, isNamed := r.query.From.Offset(); isNamed {
		target = offset.String()
	}
	key := "offset"
	if r.query.isPage() {
		key = "before"
	}
	// A reference without a path keeps the alias, and each prefix that a proxy has removed.
	h := r.Response().Header()
	h[header.Location] = []string{"?" + replaceParameter(r.Request().URL.RawQuery, key, target)}
	h[header.CacheControl], h[header.ContentLength] = header.NoStore, header.Zero
	r.Response().WriteHeader(http.StatusTemporaryRedirect)
}

// waitsAtStart reports whether a read from a position waits for the creation of its stream. Each position
// except a key or a later number is the start of a stream without data.
func (r *readRequest) waitsAtStart() bool {
	waits, _ := r.waitsForCreation() // An invalid header selects no rule.
	p := r.query.position
	return waits && !r.query.isPage() && p.Kind != stream.KeyPosition && (p.Kind != stream.IndexPosition || p.Number == 0)
}

// replaceParameter replaces the value of one parameter. All others keep their order and their escapes.
func replaceParameter(query, key, value string) string {
	pairs := strings.Split(query, "&")
	for i, pair := range pairs {
		escaped, _, _ := strings.Cut(pair, "=")
		if name, err := url.QueryUnescape(escaped); err == nil && name == key {
			pairs[i] = key + "=" + value
		}
	}
	return strings.Join(pairs, "&")
}

// appendView is an element of the response to view=appends.
type appendView struct {
	Offset     string `json:"offset"`
	NextOffset string `json:"nextOffset"`
	Index      uint64 `json:"index"`
	Messages   uint64 `json:"messages"`
	Bytes      uint64 `json:"bytes"`
	Time       string `json:"time"`
}

// describePage responds with the appends of a page, without their data. Like HEAD, it renews no TTL.
func (r *readRequest) describePage() error {
	appends, err := r.session.PageAppends(r.Ctx(), &r.query.Query, r.condition)
	if err != nil {
		return err
	}
	views := make([]appendView, len(appends))
	for i, a := range appends {
		views[i] = appendView{a.From.String(), a.Next.String(), a.Index.Number(), a.Messages, a.Next.Pos - a.From.Pos,
			time.UnixMilli(int64(a.At)).UTC().Format("2006-01-02T15:04:05.000Z07:00")}
	}
	body, err := json.Marshal(views)
	if err != nil {
		return err
	}
	chunk := stream.Chunk{Body: [][]byte{body}} // without a content type, so that it is sent as it is
	if !r.Permit.ResponseMemory.HoldChunk(&chunk) {
		return problem.ResponseMemory
	}
	h := r.Response().Header()
	h[header.ContentType], h[header.CacheControl] = header.JSON, header.NoStore
	r.writeChunkBody(&chunk)
	return nil
}
