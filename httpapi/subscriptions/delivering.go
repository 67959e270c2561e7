package subscriptions

import (
	"net/http"
	"slices"

	"mainstem/auth"
	"mainstem/httpapi/admit"
	"mainstem/httpapi/request"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// paramDelivering names a stream in a request for the list of subscriptions.
const paramDelivering = "delivering"

// deliveringBody lists the subscriptions that would deliver the messages of a stream.
type deliveringBody struct {
	IDs    []subs.ID `json:"ids"`
	Hidden int       `json:"hidden"` // further ones, whose IDs the client may not learn
}

// listDelivering lets a client that may create a stream find out whether a copy under this name would be delivered again.
func (a *API) listDelivering(c *request.Context) error {
	name, rejection := subs.ParsePath(c.Request().URL.Query().Get(paramDelivering))
	if rejection != nil {
		return rejection
	}
	can := func(action auth.Action) bool {
		return c.Principal == nil || c.Principal.Can(auth.Admin, "") || c.Principal.Can(action, name)
	}
	if !can(auth.Create) {
		return c.Require(request.Permission{Action: auth.Create, Stream: name, Target: string(name)})
	}
	ids, err := admit.Do(c.Ctx(), &c.Permit, admit.Scan, func() ([]subs.ID, error) { return a.delivering(name) })
	switch {
	case err != nil:
		return err
	case !can(auth.Subscribe):
		return c.WriteJSON(http.StatusOK, deliveringBody{IDs: []subs.ID{}, Hidden: len(ids)})
	}
	shown := min(len(ids), listedSubscriptionsMax)
	return c.WriteJSON(http.StatusOK, deliveringBody{IDs: ids[:shown], Hidden: len(ids) - shown})
}

func (a *API) delivering(name stream.Name) ([]subs.ID, error) {
	ids := []subs.ID{}
	a.Subscriptions.EachSubscription(func(s *subs.Subscription) bool {
		if s.Config.Patterns().Matcher().Match(name) && s.Config.WakeStream != name {
			ids = append(ids, s.ID)
		}
		return true
	})
	err := a.Subscriptions.EachLinkOf(name, func(s *subs.Subscription, l subs.Link) bool {
		if l.Explicit {
			ids = append(ids, s.ID)
		}
		return true
	})
	slices.Sort(ids)
	return slices.Compact(ids), err
}
