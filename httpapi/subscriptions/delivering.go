package subscriptions

import (
	"maps"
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
	Hidden int       `json:"hidden"` // further ones, whose IDs the client may not learn, or that follow on the next page
	// Behind has those of IDs that have unhandled messages or a timer in the stream.
	Behind []subs.ID `json:"behind,omitempty"`
	// Updating means that a subs.Pass is running, so some subscriptions may not have their cursor yet.
	Updating bool `json:"updating,omitempty"`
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
	after, limit := subs.ID(c.Request().URL.Query().Get("after")), listedSubscriptionsMax
	if !can(auth.Subscribe) {
		after, limit = "", 0 // The count after an ID would reveal the IDs.
	}
	body, err := admit.Do(c.Ctx(), &c.Permit, admit.Scan, func() (deliveringBody, error) { return a.describeDelivering(name, after, limit) })
	if err != nil {
		return err
	}
	return c.WriteJSON(http.StatusOK, body)
}

// describeDelivering returns up to limit subscriptions after an ID.
func (a *API) describeDelivering(name stream.Name, after subs.ID, limit int) (deliveringBody, error) {
	isUpdating := a.Subscriptions.IsUpdating(name) // A pass that has ended by now has stored its links.
	numbers, err := a.delivering(name)
	if err != nil {
		return deliveringBody{}, err
	}
	ids := slices.AppendSeq([]subs.ID{}, maps.Keys(numbers))
	ids = slices.DeleteFunc(ids, func(id subs.ID) bool { return id <= after })
	slices.Sort(ids)
	shown := min(len(ids), limit)
	body := deliveringBody{IDs: ids[:shown], Hidden: len(ids) - shown, Updating: isUpdating}
	for _, id := range body.IDs {
		link, isLinked, err := a.Subscriptions.Link(numbers[id], name)
		if err != nil {
			return body, err
		}
		if link.Pending || link.Work.Hold == subs.Waiting || !isLinked && isUpdating {
			body.Behind = append(body.Behind, id)
		}
	}
	return body, nil
}

// delivering returns the numbers of the subscriptions that would deliver a stream.
func (a *API) delivering(name stream.Name) (map[subs.ID]uint64, error) {
	numbers := map[subs.ID]uint64{}
	a.Subscriptions.EachSubscription(func(s *subs.Subscription) bool {
		if s.Config.Patterns().Matcher().Match(name) && s.Config.WakeStream != name {
			numbers[s.ID] = s.Number
		}
		return true
	})
	err := a.Subscriptions.EachLinkOf(name, func(s *subs.Subscription, l subs.Link) bool {
		if l.Explicit {
			numbers[s.ID] = s.Number
		}
		return true
	})
	return numbers, err
}
