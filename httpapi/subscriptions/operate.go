package subscriptions

import (
	"cmp"
	"net/http"

	"mainstem/httpapi/request"
	"mainstem/stream"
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

// rewind responds to POST of rewind. It moves one cursor back, or all.
func (a *API) rewind(c *request.Context, id subs.ID) error {
	var q struct {
		Stream string `json:"stream"`
		Offset string `json:"offset"`
		All    bool   `json:"all"`
	}
	if err := parseJSON(c, &q); err != nil {
		return err
	}
	if q.All {
		if q.Stream != "" || q.Offset != "" && q.Offset != "-1" {
			return invalidRequest("all moves each cursor to the start of its stream; omit stream and offset")
		}
		return a.rewindAll(c, id)
	}
	name, rejection := subs.ParsePath(q.Stream)
	if rejection != nil {
		return rejection
	}
	cmd := subs.Rewind{ID: id, Stream: name}
	if q.Offset != "-1" {
		to, err := stream.ParseOffset(q.Offset)
		if err != nil {
			return &subs.Rejection{Code: subs.InvalidOffset,
				Detail: "offset is missing or malformed; use a Stream-Next-Offset of the stream, or -1 for its start"}
		}
		cmd.To = &to
	}
	if _, err := a.submit(c.Ctx(), cmd); err != nil {
		return err
	}
	return c.WriteNoContent()
}

func (a *API) rewindAll(c *request.Context, id subs.ID) error {
	out, err := a.submitInBulk(c, subs.RewindAll{ID: id})
	if err != nil {
		return err
	}
	if err := a.continueSteps(c, out, awaitedStepsMax); err != nil {
		return err
	}
	return c.WriteNoContent()
}

// skip responds to POST of skip. It moves one cursor forward.
func (a *API) skip(c *request.Context, id subs.ID) error {
	var q struct {
		Stream string `json:"stream"`
		Offset string `json:"offset"`
	}
	if err := parseJSON(c, &q); err != nil {
		return err
	}
	name, rejection := subs.ParsePath(q.Stream)
	if rejection != nil {
		return rejection
	}
	to, err := a.skipTarget(c, id, name, q.Offset)
	if err != nil {
		return err
	}
	if _, err := a.submit(c.Ctx(), subs.Skip{ID: id, To: to}); err != nil {
		return err
	}
	return c.WriteJSON(http.StatusOK, struct {
		AckedOffset string `json:"acked_offset"`
	}{to.Offset.String()})
}

// skipTarget returns the cursor for the offset of a skip. Without an offset, it is after the next append,
// or after the close if no append is left.
func (a *API) skipTarget(c *request.Context, id subs.ID, name stream.Name, offset string) (to subs.Cursor, err error) {
	to.Stream = name
	if offset != "" && offset != "now" {
		if to.Offset, err = stream.ParseOffset(offset); err != nil {
			return to, subs.CursorNotMoved(name, "offset is malformed; use a Stream-Next-Offset of the stream, or now for its end")
		}
		return to, nil
	}
	sub, err := a.find(c.Ctx(), id)
	if err != nil {
		return to, err
	}
	link, ok, err := a.Subscriptions.Link(sub.Number, name)
	switch {
	case err != nil:
		return to, err
	case !ok:
		return to, subs.CursorNotMoved(name, "the subscription is not linked to it")
	case offset == "" && !link.Pending:
		return to, subs.CursorNotMoved(name, "nothing is pending")
	case offset == "now" || link.Resume == link.Tail:
		return subs.Cursor{Stream: name, Offset: link.Tail, Closed: link.Closed}, nil
	}
	chunk, err := a.Replica.ReadChunk(c.Ctx(), name, stream.FromOffset(link.Resume), 1, &c.Permit, &c.Permit.ResponseMemory)
	if chunk.Release != nil {
		chunk.Release()
	}
	to.Offset = stream.Offset{Incarnation: chunk.Next.Incarnation, Pos: chunk.Next.Pos}
	return to, err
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
	if _, err := a.submit(c.Ctx(), subs.SetWebhook{ID: id, URL: q.URL}); err != nil {
		return err
	}
	return c.WriteNoContent()
}
