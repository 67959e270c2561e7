package subscriptions

import (
	"context"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/request"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// subscriptionRequest is the body of a PUT (§6.2).
type subscriptionRequest struct {
	Type    string   `json:"type"`
	Pattern string   `json:"pattern"`
	Streams []string `json:"streams"`
	Webhook *struct {
		URL string `json:"url"`
	} `json:"webhook"`
	WakeStream  string `json:"wake_stream"`
	LeaseTTL    *int64 `json:"lease_ttl_ms"`
	Description string `json:"description"`

	// Extensions of the protocol.
	WakeOn      []string `json:"wake_on"`
	MinInterval int64    `json:"min_interval_ms"`
	From        string   `json:"from"`
	patternList
}

// creation is a parsed subscriptionRequest.
type creation struct {
	subs.Config
	fromStart bool
}

// create responds to PUT (§6.2). It links existing streams in several commands, because each
// command links a limited number, and responds after the last one. A link at the start does not
// depend on its time, so such a request need not wait for all.
func (a *API) create(c *request.Context, id subs.ID) error {
	q, err := a.creationOf(c)
	if err != nil {
		return err
	}
	view, err := parseView(c)
	if err != nil {
		return err
	}
	ctx, config, steps := c.Ctx(), &q.Config, math.MaxInt
	if q.fromStart {
		steps = awaitedStepsMax
	}
	if err := a.checkRoomForWake(c, config); err != nil {
		if _, missing := a.find(ctx, id); missing != nil { // A repeated request gets its usual result.
			return err
		}
	}
	owner, quota := a.quotaOf(c)
	cmd := subs.Create{ID: id, Config: *config, BaseURL: a.publicBase(c.Request()), Owner: owner, Quota: quota, FromStart: q.fromStart}
	done, err := a.admitGrowth(c, id, config, config.Streams)
	if err != nil {
		return err
	}
	defer done()
	out, err := a.submitInBulk(c, cmd)
	if err != nil {
		return a.explainOtherPatterns(c, &cmd, a.explainTooMany(c, &cmd, err))
	}
	if err := a.continueSteps(c, out, steps); err != nil {
		return err
	}
	sub, err := a.find(ctx, id)
	if err != nil {
		return err
	}
	status := http.StatusOK
	if out.Created {
		status = http.StatusCreated
	}
	return a.writeSubscription(c, status, sub, view)
}

func (a *API) parseConfig(q *subscriptionRequest) (config subs.Config, err error) {
	var rejection *subs.Rejection
	if config.Kind, rejection = subs.ParseKind(q.Type); rejection != nil {
		return config, rejection
	}
	if q.Pattern != "" {
		q.Patterns = append(q.Patterns, q.Pattern)
	}
	patterns, err := q.parse()
	if err != nil {
		return config, err
	}
	config.SetPatterns(patterns)
	config.Description = q.Description
	if config.Streams, err = parseStreamPaths(q.Streams); err != nil {
		return config, err
	}
	if q.Webhook != nil {
		config.URL = q.Webhook.URL
	}
	if q.WakeStream != "" && config.Kind == subs.PullWake {
		if config.WakeStream, rejection = subs.ParsePath(q.WakeStream); rejection != nil {
			return config, rejection
		}
	}
	if q.LeaseTTL != nil {
		if config.LeaseTTL, err = parseLeaseTTL(*q.LeaseTTL); err != nil {
			return config, err
		}
	}
	if config.WakeOn, rejection = subs.ParseWakeOn(q.WakeOn); rejection != nil {
		return config, rejection
	}
	if q.MinInterval < 0 || q.MinInterval > subs.MinIntervalMax.Milliseconds() {
		return config, invalidRequest("min_interval_ms is out of range; use a whole number from 0 to 86400000")
	}
	config.MinInterval = time.Duration(q.MinInterval) * time.Millisecond
	if rejection := config.Normalise(); rejection != nil {
		return config, rejection
	}
	if config.Kind == subs.Webhook {
		if rejection := a.Webhooks.CheckURL(config.URL); rejection != nil {
			return config, rejection
		}
	}
	return config, nil
}

func parseLeaseTTL(ms int64) (time.Duration, error) {
	if ms < subs.LeaseTTLMin.Milliseconds() || ms > subs.LeaseTTLMax.Milliseconds() {
		return 0, invalidRequest("lease_ttl_ms is out of range; use a whole number from 1000 to 600000")
	}
	return time.Duration(ms) * time.Millisecond, nil
}

func parseStreamPaths(paths []string) (names []stream.Name, err error) {
	if len(paths) > subs.StreamsMax {
		return nil, invalidRequest("there are more than 1000 streams; send them in several requests")
	}
	for _, path := range paths {
		name, rejection := subs.ParsePath(path)
		if rejection != nil {
			return nil, rejection
		}
		names = append(names, name)
	}
	return names, nil
}

// publicBase returns the URL of the base path for clients and receivers of webhooks: with
// PublicURL, or as the client has sent it.
func (a *API) publicBase(r *http.Request) string {
	basePath := strings.TrimSuffix(a.Base, "/")
	if a.PublicURL != "" {
		return strings.TrimRight(a.PublicURL, "/") + basePath
	}
	own := request.URL(r)
	for _, prefix := range append([]string{a.Base}, a.Aliases...) {
		if before, _, ok := strings.Cut(own, prefix+request.ReservedName+"/"); ok {
			return before + strings.TrimSuffix(prefix, "/")
		}
	}
	return basePath
}

// listedSubscriptionsMax limits one page of the listing.
const listedSubscriptionsMax = 1000

// subscriptionBody describes a subscription (§6.3). Members without a value are null.
type subscriptionBody struct {
	ID             subs.ID      `json:"id"`
	SubscriptionID subs.ID      `json:"subscription_id"`
	Type           string       `json:"type"`
	Pattern        *string      `json:"pattern"`
	Streams        []linkBody   `json:"streams"`
	Webhook        *webhookBody `json:"webhook"`
	WakeStream     *stream.Name `json:"wake_stream"`
	LeaseTTL       int64        `json:"lease_ttl_ms"`
	CreatedAt      string       `json:"created_at"`
	Status         string       `json:"status"`
	Description    *string      `json:"description"`
	patternList
	wakeOptions
	LastError      string        `json:"last_error,omitempty"`
	StreamsOmitted bool          `json:"streams_omitted,omitempty"`
	Progress       *progressBody `json:"progress,omitempty"`
	groupBody
	healthBody
}

// wakeOptions are extensions of the protocol. Their defaults are omitted.
type wakeOptions struct {
	WakeOn      []string `json:"wake_on,omitempty"`
	MinInterval int64    `json:"min_interval_ms,omitempty"`
}

func wakeOptionsOf(s *subs.Subscription) wakeOptions {
	o := wakeOptions{MinInterval: s.Config.MinInterval.Milliseconds()}
	if s.Config.WakeOn != subs.OnAppend {
		o.WakeOn = s.Config.WakeOn.Events()
	}
	return o
}

type linkBody struct {
	Path        stream.Name `json:"path"`
	LinkType    string      `json:"link_type"`
	AckedOffset string      `json:"acked_offset"`
	lagBody
}

type webhookBody struct {
	URL     string      `json:"url"`
	Signing signingBody `json:"signing"`
}

type signingBody struct {
	Alg     string `json:"alg"`
	Kid     string `json:"kid"`
	JWKSURL string `json:"jwks_url"`
}

// show responds to GET (§6.3).
func (a *API) show(c *request.Context, id subs.ID) error {
	view, err := parseView(c)
	if err != nil {
		return err
	}
	if err := c.WaitAsRequested(); err != nil {
		return err
	}
	sub, err := a.findLocal(id)
	if err != nil {
		return err
	}
	return a.writeSubscription(c, http.StatusOK, sub, view)
}

func (a *API) writeSubscription(c *request.Context, status int, sub *subs.Subscription, view view) error {
	body, err := a.describe(c, sub, view)
	if err != nil {
		return err
	}
	return c.WriteJSON(status, body)
}

// deliveryErrors returns the last errors of webhooks by the number of the subscription, if they are known.
func (a *API) deliveryErrors(ctx context.Context) map[uint64]string {
	if load := a.DeliveryErrors; load != nil {
		return load(ctx)
	}
	return nil
}

func (a *API) describe(c *request.Context, sub *subs.Subscription, view view) (*subscriptionBody, error) {
	b := &subscriptionBody{
		ID: sub.ID, SubscriptionID: sub.ID, Type: sub.Config.Kind.String(), Status: sub.Status(),
		Pattern: nullIfEmpty(sub.Config.Pattern), WakeStream: nullIfEmpty(sub.Config.WakeStream),
		Description: nullIfEmpty(sub.Config.Description),
		LeaseTTL:    sub.Config.LeaseTTL.Milliseconds(),
		CreatedAt:   time.UnixMilli(int64(sub.CreatedAt)).UTC().Format("2006-01-02T15:04:05.000Z"),
		patternList: patternListOf(sub), wakeOptions: wakeOptionsOf(sub), Progress: progressOf(sub),
	}
	if sub.Failed {
		b.LastError = sub.FailureReason(a.deliveryErrors(c.Ctx())[sub.Number])
	}
	_, err := admit.Do(c.Ctx(), &c.Permit, admit.Scan, func() (_ any, err error) {
		if b.Streams, b.StreamsOmitted, err = a.describeLinks(c, sub, view); err != nil {
			return nil, err
		}
		if b.healthBody, err = a.describeHealth(sub, b.LastError); err != nil {
			return nil, err
		}
		b.groupBody, err = a.describeGroup(c, sub, view.folder)
		return nil, err
	})
	if err != nil {
		return nil, err
	}
	if b.StreamsOmitted || view.folder != "" { // The client cannot count them.
		b.Pending = sub.Pending
	}
	if sub.Config.Kind == subs.Webhook {
		kid, err := a.Webhooks.ActiveKeyID(c.Ctx())
		if err != nil {
			return nil, signingKeyError(err)
		}
		keys := sub.BaseURL + "/" + request.ReservedName + "/jwks.json"
		b.Webhook = &webhookBody{URL: sub.Config.URL, Signing: signingBody{Alg: "ed25519", Kid: kid, JWKSURL: keys}}
	}
	return b, nil
}

func nullIfEmpty[T ~string](v T) *T {
	if v == "" {
		return nil
	}
	return &v
}

// listedSubscription describes a subscription in the listing, with the state that shows why it
// makes no progress.
type listedSubscription struct {
	ID          subs.ID      `json:"id"`
	Type        string       `json:"type"`
	Pattern     *string      `json:"pattern"`
	WakeStream  *stream.Name `json:"wake_stream"`
	URL         *string      `json:"webhook_url"`
	Status      string       `json:"status"`
	Pending     uint64       `json:"pending_streams"`
	Generation  uint64       `json:"generation"`
	Holder      *string      `json:"holder"`
	Retries     uint32       `json:"retries"`
	NextAttempt *int64       `json:"next_attempt_at"` // in Unix milliseconds

	PendingSince stream.Time `json:"pending_since,omitempty"`
	LastError    string      `json:"last_error,omitempty"`
	CanWake      bool        `json:"can_wake,omitempty"`
	Workers      int         `json:"worker_count,omitempty"`
	Leased       int         `json:"leased_streams,omitempty"`
	Failing      int         `json:"failing_streams,omitempty"`
	patternList
	wakeOptions
	healthBody
}

// list responds to GET of all subscriptions, which is an extension of the protocol for operators.
// The value of next is the parameter after for the next page.
func (a *API) list(c *request.Context) error {
	r := c.Request()
	if err := c.WaitAsRequested(); err != nil {
		return err
	}
	if r.URL.Query().Has(paramDelivering) {
		return a.listDelivering(c)
	}
	after, _ := strconv.ParseUint(r.URL.Query().Get("after"), 10, 64)
	page := struct {
		Subscriptions []listedSubscription `json:"subscriptions"`
		Next          string               `json:"next,omitempty"`
	}{Subscriptions: []listedSubscription{}}
	deliveryErrors := a.deliveryErrors(r.Context())
	var err error
	a.Subscriptions.EachSubscription(func(sub *subs.Subscription) bool {
		if sub.Number <= after {
			return true
		}
		if len(page.Subscriptions) == listedSubscriptionsMax {
			return false
		}
		listed := describeListed(sub, deliveryErrors[sub.Number])
		listed.healthBody, err = a.describeHealth(sub, listed.LastError)
		page.Subscriptions, page.Next = append(page.Subscriptions, listed), strconv.FormatUint(sub.Number, 10)
		return err == nil
	})
	if err != nil {
		return err
	}
	if len(page.Subscriptions) < listedSubscriptionsMax {
		page.Next = ""
	}
	return c.WriteJSON(http.StatusOK, page)
}

func describeListed(s *subs.Subscription, deliveryError string) listedSubscription {
	l := listedSubscription{
		ID: s.ID, Type: s.Config.Kind.String(), Status: s.Status(),
		Pattern: nullIfEmpty(s.Config.Pattern), WakeStream: nullIfEmpty(s.Config.WakeStream), URL: nullIfEmpty(s.Config.URL),
		Pending: s.Pending, Generation: s.Generation, Holder: nullIfEmpty(s.Holder), Retries: s.Retries,
		PendingSince: s.PendingSince, CanWake: canWake(s), LastError: s.FailureReason(deliveryError),
		Workers: s.Group.Workers, Leased: s.Group.Leased, Failing: s.Group.FailingLinks,
		patternList: patternListOf(s), wakeOptions: wakeOptionsOf(s),
	}
	if s.NextAttempt != 0 {
		l.NextAttempt = new(int64(s.NextAttempt))
	}
	return l
}

// delete responds to DELETE (§6.3).
func (a *API) delete(c *request.Context, id subs.ID) error {
	if _, err := a.submitInBulk(c, subs.Delete{ID: id}); err != nil {
		return err
	}
	return c.WriteNoContent()
}

// addStreams responds to POST of streams (§6.4).
func (a *API) addStreams(c *request.Context, id subs.ID) error {
	names, err := addedStreamsOf(c)
	if err != nil {
		return err
	}
	done, err := a.admitGrowth(c, id, nil, names)
	if err != nil {
		return err
	}
	defer done()
	_, quota := a.quotaOf(c)
	if _, err := a.submitInBulk(c, subs.AddStreams{ID: id, Streams: names, Quota: quota}); err != nil {
		return err
	}
	return c.WriteNoContent()
}

// removeStream responds to DELETE of one stream (§6.4). The path of the stream is escaped once more
// than in the URL of the stream.
func (a *API) removeStream(c *request.Context, id subs.ID, escaped string) error {
	path, err := url.PathUnescape(escaped)
	if err != nil {
		return invalidRequest("the stream path has an invalid escape sequence; write a percent sign as %25")
	}
	name, rejection := subs.ParsePath(path)
	if rejection != nil {
		return rejection
	}
	if _, err := a.submitInBulk(c, subs.RemoveStream{ID: id, Stream: name}); err != nil {
		return err
	}
	return c.WriteNoContent()
}

// creationOf returns the body of a PUT.
func (a *API) creationOf(c *request.Context) (*creation, error) {
	return request.ParseOnce(c, func(c *request.Context) (*creation, error) {
		var q subscriptionRequest
		if err := parseJSON(c, &q); err != nil {
			return nil, err
		}
		if q.From != "" && q.From != "now" && q.From != "start" {
			return nil, invalidRequest(`from is unknown; use "start" or "now"`)
		}
		config, err := a.parseConfig(&q)
		return &creation{config, q.From == "start"}, err
	})
}

// addedStreamsOf returns the streams in the body of a POST.
func addedStreamsOf(c *request.Context) ([]stream.Name, error) {
	return request.ParseOnce(c, func(c *request.Context) ([]stream.Name, error) {
		var q struct {
			Streams []string `json:"streams"`
		}
		if err := parseJSON(c, &q); err != nil {
			return nil, err
		}
		if len(q.Streams) == 0 {
			return nil, invalidRequest("streams is missing or empty; send an array with at least one stream path")
		}
		return parseStreamPaths(q.Streams)
	})
}
