package subscriptions

import (
	"cmp"
	"net/http"
	"strings"

	"mainstem/httpapi/header"
	"mainstem/httpapi/request"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// claimedStreamsMax limits the streams in the response to a claim. If there are more, only those
// with pending data are returned.
const claimedStreamsMax = subs.StreamsMax

// wakeRequest is the body of callback, ack and release (§7.1, §7.2).
type wakeRequest struct {
	WakeID     string `json:"wake_id"`
	Generation uint64 `json:"generation"`
	Acks       []struct {
		Stream string `json:"stream"`
		Path   string `json:"path"` // used if Stream is missing, like in the reference server
		Offset string `json:"offset"`
		Closed bool   `json:"closed"` // an extension of the protocol
	} `json:"acks"`
	Done bool `json:"done"`
}

type claimBody struct {
	WakeID     string            `json:"wake_id"`
	Generation uint64            `json:"generation"`
	Token      string            `json:"token"`
	Streams    []subs.StreamBody `json:"streams"`
	LeaseTTL   int64             `json:"lease_ttl_ms"`
}

type ackBody struct {
	OK       bool `json:"ok"`
	NextWake bool `json:"next_wake"`
}

// claim responds to POST of claim (§7.2). The worker gets the lease of a pull-wake subscription.
func (a *API) claim(c *request.Context, id subs.ID) error {
	var q struct {
		Worker string `json:"worker"`
	}
	if err := parseWorkerJSON(c, &q); err != nil {
		return err
	}
	worker, rejection := subs.ParseWorker(q.Worker)
	if rejection != nil {
		return rejection
	}
	ctx := c.Ctx()
	if len(a.Replica.Quotas()) > 0 {
		sub, err := a.find(ctx, id)
		if err != nil {
			return err
		}
		if err := a.checkRoomForWake(c, &sub.Config); err != nil {
			return err
		}
	}
	// The key is checked before the claim, because a claim without its token cannot be used.
	if err := a.Webhooks.CheckSigningKey(ctx); err != nil {
		return signingKeyError(err)
	}
	out, err := a.submit(ctx, subs.Claim{ID: id, Worker: worker, WakeID: a.Webhooks.NewWakeID()})
	if err != nil {
		return err
	}
	token, err := a.Webhooks.NewToken(ctx, out.Number, out.Generation)
	if err != nil {
		return signingKeyError(err)
	}
	sub, err := a.find(ctx, id)
	if err != nil {
		return err
	}
	if sub.Number != out.Number {
		return &subs.Rejection{Code: subs.SubscriptionNotFound,
			Detail: "the subscription was deleted during the claim, and a new one has the same ID; claim again"}
	}
	links, err := a.links(c, out.Number, claimedStreamsMax)
	if err != nil {
		return err
	}
	return c.WriteJSON(http.StatusOK, claimBody{WakeID: out.WakeID, Generation: out.Generation, Token: token,
		Streams: streamBodies(links), LeaseTTL: sub.Config.LeaseTTL.Milliseconds()})
}

func streamBodies(links []subs.LinkInfo) []subs.StreamBody {
	bodies := make([]subs.StreamBody, len(links))
	for i, l := range links {
		bodies[i] = l.Body()
	}
	return bodies
}

// callback responds to POST of callback by the receiver of a webhook (§7.1).
func (a *API) callback(c *request.Context, id subs.ID) error {
	return a.acknowledge(c, id, subs.Webhook)
}

// ack responds to POST of ack by a worker (§7.2).
func (a *API) ack(c *request.Context, id subs.ID) error {
	return a.acknowledge(c, id, subs.PullWake)
}

func (a *API) acknowledge(c *request.Context, id subs.ID, kind subs.Kind) error {
	sub, generation, q, err := a.parseWakeRequest(c, id, kind)
	if err != nil {
		return err
	}
	cmd := subs.Ack{Number: sub.Number, Endpoint: kind, Token: generation, Generation: q.Generation, WakeID: q.WakeID, Done: q.Done}
	if cmd.Acks, err = q.cursors(sub.Config.WakeOn); err != nil {
		return err
	}
	out, err := a.submit(c.Ctx(), cmd)
	if err != nil {
		return err
	}
	return c.WriteJSON(http.StatusOK, ackBody{OK: true, NextWake: out.Pending})
}

// release responds to POST of release (§7.2). The worker returns its lease.
func (a *API) release(c *request.Context, id subs.ID) error {
	sub, generation, q, err := a.parseWakeRequest(c, id, subs.PullWake)
	if err != nil {
		return err
	}
	cmd := subs.Release{Number: sub.Number, Token: generation, Generation: q.Generation, WakeID: q.WakeID}
	if _, err := a.submit(c.Ctx(), cmd); err != nil {
		return err
	}
	return c.WriteNoContent()
}

// parseWakeRequest verifies the token of a request about a wake and parses its body. It returns the
// generation of the token. The log decides whether this generation is still the current one.
func (a *API) parseWakeRequest(c *request.Context, id subs.ID, kind subs.Kind) (
	sub *subs.Subscription, generation uint64, q wakeRequest, err error,
) {
	r := c.Request()
	if sub, err = a.find(r.Context(), id); err != nil {
		return nil, 0, q, err
	}
	if sub.Config.Kind != kind {
		return nil, 0, q, invalidRequest("the subscription has the type " + sub.Config.Kind.String() +
			"; webhooks use callback, and pull-wake workers use claim, ack and release")
	}
	token, err := bearerToken(r.Header)
	if err != nil {
		return nil, 0, q, err
	}
	if generation, err = a.Webhooks.VerifyToken(r.Context(), token, sub.Number); err != nil {
		return nil, 0, q, signingKeyError(err)
	}
	err = parseWorkerJSON(c, &q)
	return sub, generation, q, err
}

// bearerToken returns the token in the Authorization header. Tokens of wakes are not accepted in
// the query.
func bearerToken(h http.Header) (string, error) {
	value, _, err := header.Single(h, header.Authorization)
	if err != nil {
		return "", err
	}
	scheme, token, ok := strings.Cut(value, " ")
	if !ok || !strings.EqualFold(scheme, "Bearer") || token == "" {
		return "", &subs.Rejection{Code: subs.TokenInvalid,
			Detail: "the request has no bearer token; send Authorization: Bearer and the token of the wake or the claim"}
	}
	return strings.TrimSpace(token), nil
}

func (q *wakeRequest) cursors(wakeOn subs.WakeOn) (list []subs.Cursor, err error) {
	if len(q.Acks) > subs.StreamsMax {
		return nil, invalidRequest("there are more than 1000 acks; send them in several requests, the last one with done")
	}
	for _, ack := range q.Acks {
		name, rejection := subs.ParsePath(cmp.Or(ack.Stream, ack.Path))
		if rejection != nil {
			return nil, rejection
		}
		offset, err := stream.ParseOffset(ack.Offset)
		if err != nil {
			return nil, &subs.Rejection{Code: subs.InvalidOffset,
				Detail: "the offset of an ack is malformed; use a Stream-Next-Offset of the stream, or the tail_offset of the wake"}
		}
		list = append(list, subs.Cursor{Stream: name, Offset: offset, Closed: ack.Closed && wakeOn != subs.OnAppend})
	}
	return list, nil
}
