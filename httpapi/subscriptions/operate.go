package subscriptions

import (
	"bytes"
	"cmp"
	"encoding/json"

	"mainstem/httpapi/request"
	"mainstem/stream/subs"
)

// The requests in this file are extensions of the protocol for operators.

// canWake reports whether a wake waits for its next delivery or for a claim.
func canWake(s *subs.Subscription) bool { return s.Phase == subs.Retrying || s.Phase == subs.Announced }

// wake responds to POST of wake. It ends the waiting wake without moving a
// cursor. The leader then starts a new wake as soon as the minimum interval permits it.
func (a *API) wake(c *request.Context, id subs.ID) error {
	ctx := c.Ctx()
	s, err := a.find(ctx, id)
	if err != nil {
		return err
	}
	if !canWake(s) {
		return &subs.Rejection{Code: subs.NoPendingWork,
			Detail: "no wake waits for a retry or a claim; see the state of the subscription in the list"}
	}
	end := subs.Ack{Number: s.Number, Generation: s.Generation, WakeID: s.WakeID,
		Endpoint: s.Config.Kind, Token: s.Generation, Done: true}
	if _, err := a.submit(ctx, end); err != nil {
		return err
	}
	return c.WriteNoContent()
}

// setWebhook responds to POST of webhook. It changes the URL, and keeps the cursors.
func (a *API) setWebhook(c *request.Context, id subs.ID) error {
	var q struct {
		URL string `json:"url"`
	}
	if err := parseJSON(c, &q); err != nil {
		return err
	}
	if q.URL == "" {
		return invalidRequest("url is missing; send the new URL of the webhook")
	}
	if rejection := cmp.Or(subs.CheckURL(q.URL), a.Webhooks.CheckURL(q.URL)); rejection != nil {
		return rejection
	}
	return a.operate(c, subs.SetWebhook{ID: id, URL: q.URL})
}

// setPaused responds to POST of pause and resume. It refuses all fields, because a client may expect one to limit the effect.
func (a *API) setPaused(c *request.Context, id subs.ID, isPaused bool) error {
	body, err := readBody(c, subscriptionBodyMax)
	if err != nil {
		return err
	}
	var compact bytes.Buffer
	if len(bytes.TrimSpace(body)) > 0 && (json.Compact(&compact, body) != nil || compact.String() != "{}") {
		return invalidRequest("pause and resume apply to the whole subscription and take no fields; send an empty body or {}")
	}
	return a.operate(c, subs.SetPaused{ID: id, IsPaused: isPaused})
}

// setLease responds to POST of lease.
func (a *API) setLease(c *request.Context, id subs.ID) error {
	var q struct {
		LeaseTTL *int64 `json:"lease_ttl_ms"`
	}
	if err := parseJSON(c, &q); err != nil {
		return err
	}
	if q.LeaseTTL == nil {
		return invalidRequest("lease_ttl_ms is missing; send the new lease period in milliseconds")
	}
	ttl, err := parseLeaseTTL(*q.LeaseTTL)
	if err != nil {
		return err
	}
	return a.operate(c, subs.SetLease{ID: id, TTL: ttl})
}

func (a *API) operate(c *request.Context, cmd subs.Command) error {
	if _, err := a.submit(c.Ctx(), cmd); err != nil {
		return err
	}
	return c.WriteNoContent()
}

// operateInSteps is operate for a command that visits the streams of a subscription.
func (a *API) operateInSteps(c *request.Context, cmd subs.Command) error {
	out, err := a.submitInBulk(c, cmd)
	if err != nil {
		return err
	}
	if err := a.continueSteps(c, out, awaitedStepsMax); err != nil {
		return err
	}
	return c.WriteNoContent()
}
