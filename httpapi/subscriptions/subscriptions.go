package subscriptions

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"strings"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/body"
	"mainstem/httpapi/header"
	"mainstem/httpapi/live"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/replica"
	"mainstem/httpapi/request"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// Database reads the subscriptions in the local database, which may be behind the leader.
type Database interface {
	Subscription(id subs.ID) (*subs.Subscription, bool)
	EachSubscription(fn func(*subs.Subscription) bool)
	// Links returns the linked streams of a subscription. If there are more than limit, it returns
	// only those with pending data.
	Links(number uint64, limit int) ([]subs.LinkInfo, error)
	// Link returns one linked stream. ok is false if there is no such link.
	Link(number uint64, name stream.Name) (link subs.LinkInfo, ok bool, err error)
	// EachLinked visits the streams of a subscription until visit returns false.
	EachLinked(number uint64, visit func(stream.Name) bool) error
	// EachNamed is EachLinked for the explicit links. A subscription with a pattern needs a complete subs.NameIndex.
	EachNamed(s *subs.Subscription, visit func(stream.Name) bool) error
	// LinksIn returns the first limit linked streams whose names have a prefix.
	LinksIn(number uint64, prefix string, limit int) ([]subs.LinkInfo, error)
	// CountLinks counts up to limit linked streams whose names have a prefix.
	CountLinks(number uint64, prefix string, limit int) (int, error)
	// EachLinkOf visits the subscriptions of a stream until visit returns false.
	EachLinkOf(name stream.Name, visit func(*subs.Subscription, subs.Link) bool) error
	// IsUpdating reports whether a subs.Pass of a stream is running.
	IsUpdating(name stream.Name) bool
}

// Webhooks signs and verifies for subscriptions. *deliver.Deliverer implements it.
type Webhooks interface {
	CheckURL(raw string) *subs.Rejection
	NewWakeID() string
	// CheckSigningKey returns an error if NewToken cannot succeed now.
	CheckSigningKey(ctx context.Context) error
	// NewToken returns the bearer token for one generation of a subscription.
	NewToken(ctx context.Context, number, generation uint64) (token string, err error)
	// VerifyToken returns the generation of a token. The error is a *subs.Rejection if the token
	// does not belong to the subscription.
	VerifyToken(ctx context.Context, token string, number uint64) (generation uint64, err error)
	// JWKS returns the public keys (§6.5).
	JWKS(ctx context.Context) (body []byte, err error)
	ActiveKeyID(ctx context.Context) (id string, err error)
}

// subscriptionBodyMax limits the body of a request to the subscription API.
const subscriptionBodyMax = 1 << 20

// bodyValuesMax has room for the longest list, with all members of each element.
const bodyValuesMax = 10 * subs.StreamsMax

// API has the handlers. httpapi.Config describes its exported fields, which do not change after the first request.
//
// A request has a body of at most subscriptionBodyMax, or fetchBodyMax. The bounds of the responses are:
//
//	jwks.json      the signing keys
//	subscriptions  listedSubscriptionsMax entries, after a pass over the subscriptions in memory and the workers of busy ones
//	PUT, GET       shownStreamsMax streams, shownWorkersMax workers, and three times stuckMax stuck or deferred streams
//	fetch          subs.StreamsMax streams, and subs.FetchBytesMax of messages
//	claim          claimedStreamsMax streams
//	ack, callback  claimedStreamsMax streams
//	all others     a constant size
//
// A response with streams reads twice as many links at most. Only a subscription without a complete subs.Queue needs a pass
// over all its links. The check of permissions reads the names of the explicit links.
type API struct {
	Replica        *replica.Replica
	Subscriptions  Database // nil if subscriptions are disabled
	Groups         Groups   // nil without fetch
	Readers        *live.Readers
	Webhooks       Webhooks
	DeliveryErrors func(context.Context) map[uint64]string

	Base      string   // the base path and a slash
	Aliases   []string // each with a final slash
	PublicURL string
	Quota     subs.Quota // of a client without the permission admin

	growing growingUsers
	queues  fetchQueues
	sent    sentBounds
}

var errNoRoute = problem.NoRoute.Text("this path does not exist; use __ds/subscriptions/ID, a path below it, or __ds/jwks.json")

// ServeOnly returns a handler that serves only one action. The permissions of its route do not
// apply to other actions.
func (a *API) ServeOnly(action string) request.Handler {
	return func(c *request.Context) error {
		if !strings.HasSuffix(c.Request().URL.EscapedPath(), "/"+action) {
			return errNoRoute
		}
		return a.Serve(c)
	}
}

// Serve serves all requests to the subscription API.
func (a *API) Serve(c *request.Context) error {
	if err := c.RefusePrecondition(); err != nil {
		return err
	}
	if a.Subscriptions == nil || a.Webhooks == nil {
		return problem.Reserved
	}
	switch a.pathOf(c.Request()) {
	case "jwks.json":
		return allowMethod(c, http.MethodGet, a.showKeys)
	case "subscriptions":
		return allowMethod(c, http.MethodGet, a.list)
	}
	id, action, err := a.parsePath(c.Request())
	if err != nil {
		return err
	}
	post := func(h func(*request.Context, subs.ID) error) error {
		return allowMethod(c, http.MethodPost, func(c *request.Context) error { return h(c, id) })
	}
	switch action {
	case "":
		switch c.Request().Method {
		case http.MethodPut:
			return a.create(c, id)
		case http.MethodGet:
			return a.show(c, id)
		case http.MethodDelete:
			return a.delete(c, id)
		}
		return methodNotAllowed(c, "GET, PUT, DELETE")
	case "streams":
		return post(a.addStreams)
	case "patterns":
		return post(a.setPatterns)
	case "callback":
		return post(a.callback)
	case "fetch":
		return post(a.fetch)
	case "claim":
		return post(a.claim)
	case "ack":
		return post(a.ack)
	case "wake":
		return post(a.wake)
	case "rewind":
		return post(a.rewind)
	case "skip":
		return post(a.skip)
	case "webhook":
		return post(a.setWebhook)
	case "pause", "resume":
		return post(func(c *request.Context, id subs.ID) error { return a.setPaused(c, id, action == "pause") })
	case "lease":
		return post(a.setLease)
	case "release":
		return post(a.release)
	}
	if path, ok := strings.CutPrefix(action, "streams/"); ok && path != "" {
		return allowMethod(c, http.MethodDelete, func(c *request.Context) error { return a.removeStream(c, id, path) })
	}
	return errNoRoute
}

// links is Database.Links for a few requests at a time, because one result can have 10 MB.
func (a *API) links(c *request.Context, number uint64, limit int) ([]subs.LinkInfo, error) {
	return admit.Do(c.Ctx(), &c.Permit, admit.Scan, func() ([]subs.LinkInfo, error) { return a.Subscriptions.Links(number, limit) })
}

// pathOf returns the path below __ds.
func (a *API) pathOf(r *http.Request) string {
	return strings.TrimPrefix(r.URL.EscapedPath(), a.Base+request.ReservedName+"/")
}

// parsePath returns the ID of the subscription in a path and the rest of the path.
func (a *API) parsePath(r *http.Request) (id subs.ID, action string, err error) {
	rest, ok := strings.CutPrefix(a.pathOf(r), "subscriptions/")
	if !ok {
		return "", "", errNoRoute
	}
	escaped, action, _ := strings.Cut(rest, "/")
	text, err := url.PathUnescape(escaped)
	if err != nil {
		return "", "", invalidRequest("the subscription ID has an invalid escape sequence; write a percent sign as %25")
	}
	id, rejection := subs.ParseID(text)
	if rejection != nil {
		return "", "", rejection
	}
	return id, action, nil
}

func allowMethod(c *request.Context, method string, h request.Handler) error {
	if c.Request().Method != method {
		return methodNotAllowed(c, method)
	}
	return h(c)
}

func methodNotAllowed(c *request.Context, allowed string) error {
	c.Response().Header()[header.Allow] = []string{allowed}
	return problem.Method
}

func invalidRequest(detail string) error {
	return &subs.Rejection{Code: subs.InvalidRequest, Detail: detail}
}

// parseJSON parses the body of a request, and refuses unknown members.
func parseJSON(c *request.Context, into any) error {
	return parseWith(body.DecodeKnownFields, c, into)
}

// parseWorkerJSON ignores unknown members, because the protocol's workers can send back those of a wake. A misspelt member
// of a claim or an acknowledgement loses nothing: the request fails, or the data stays pending.
func parseWorkerJSON(c *request.Context, into any) error { return parseWith(json.Unmarshal, c, into) }

func parseWith(decode func(text []byte, into any) error, c *request.Context, into any) error {
	text, err := readJSON(c, subscriptionBodyMax)
	if err != nil {
		return err
	}
	if err := decode(text, into); err != nil {
		return invalidJSON(err)
	}
	return nil
}

func readJSON(c *request.Context, bytesMax int) ([]byte, error) {
	text, err := readBody(c, bytesMax)
	switch {
	case err == nil && len(text) == 0:
		return nil, invalidRequest("the body is empty; send a JSON object")
	case body.HasMoreValues(text, bodyValuesMax):
		return nil, invalidRequest("the body has too many values; send at most 1000 acks or streams")
	}
	return text, err
}

func readBody(c *request.Context, bytesMax int) ([]byte, error) {
	if c.Request().ContentLength > int64(bytesMax) {
		return nil, problem.SubscriptionTooLarge
	}
	body, err := c.ReadBody()
	switch {
	case err != nil:
		return nil, err
	case len(body) > bytesMax:
		return nil, problem.SubscriptionTooLarge
	}
	return body, nil
}

func invalidJSON(err error) error {
	cause := fmt.Sprintf("%.200s", err.Error())                        // It can quote the name of a member.
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok { // Its text names Go types.
		cause = "expected " + jsonTypeOf(wrong.Type)
		if wrong.Field != "" {
			cause = wrong.Field + " has an invalid value; " + cause
		}
	}
	return invalidRequest("the body is not a valid JSON object for this request: " + cause)
}

// jsonTypeOf describes the JSON values that a field of a request accepts.
func jsonTypeOf(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Pointer:
		return jsonTypeOf(t.Elem())
	case reflect.Bool:
		return "true or false"
	case reflect.String:
		return "a string"
	case reflect.Int, reflect.Int64:
		return "a whole number"
	case reflect.Uint32:
		return "a whole number from 0 to 4294967295"
	case reflect.Uint64:
		return "a non-negative whole number"
	case reflect.Slice:
		return "an array"
	default:
		return "an object"
	}
}

// submitInBulk is submit for a command that changes the links of a subscription.
func (a *API) submitInBulk(c *request.Context, cmd subs.Command) (subs.Outcome, error) {
	return request.InBulk(c, func(ctx context.Context) (subs.Outcome, error) { return a.submit(ctx, cmd) })
}

// submit proposes a command about subscriptions and returns its outcome. The error is a
// *subs.Rejection if the rules rejected the command.
func (a *API) submit(ctx context.Context, cmd subs.Command) (subs.Outcome, error) {
	out, err := a.Replica.Submit(ctx, subs.Wrap(cmd))
	if err != nil {
		return subs.Outcome{}, err
	}
	result, rejection, err := subs.Unwrap(stream.Result{Outcome: out})
	if err == nil && rejection != nil {
		err = rejection
	}
	return result, err
}

// find returns the current state of a subscription. The error is a *subs.Rejection if there is none
// with this ID.
func (a *API) find(ctx context.Context, id subs.ID) (*subs.Subscription, error) {
	if err := a.Replica.WaitUntilCurrent(ctx); err != nil {
		return nil, err
	}
	return a.findLocal(id)
}

func (a *API) findLocal(id subs.ID) (*subs.Subscription, error) {
	sub, ok := a.Subscriptions.Subscription(id)
	if !ok {
		return nil, &subs.Rejection{Code: subs.SubscriptionNotFound}
	}
	return sub, nil
}

// signingKeyError returns the response for an error of Webhooks.
func signingKeyError(err error) error {
	if err == nil || problem.Of(err) != nil {
		return err
	}
	refusal := problem.SigningKeys.With(problem.SigningKeys.What + ": " + err.Error())
	refusal.Err = err
	return refusal
}

var (
	valKeySet      = []string{"application/jwk-set+json"}
	valKeySetCache = []string{"public, max-age=300"}
)

// showKeys responds to GET of jwks.json (§6.5).
func (a *API) showKeys(c *request.Context) error {
	body, err := a.Webhooks.JWKS(c.Ctx())
	if err != nil {
		return signingKeyError(err)
	}
	h := c.Response().Header()
	h[header.ContentType] = valKeySet
	h[header.CacheControl] = valKeySetCache
	c.WriteBytes(http.StatusOK, body)
	return nil
}
