package httpapi

import (
	"errors"
	"net/http"
	"strings"

	"mainstem/auth"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// needsClaim requires the permission to read the wake stream of the subscription. It requires admin
// if there is no such subscription or if it has no wake stream.
func (a *subscriptionAPI) needsClaim(c *requestContext) ([]requirement, error) {
	id, _, err := a.parsePath(c.Request())
	if err != nil || a.subscriptions == nil {
		return needsAdmin(c)
	}
	sub, err := a.find(c.Request().Context(), id)
	switch {
	case errors.As(err, new(*subs.Rejection)), err == nil && sub.Config.WakeStream == "":
		return needsAdmin(c)
	case err != nil:
		return nil, err
	}
	return []requirement{{action: auth.Read, stream: sub.Config.WakeStream}}, nil
}

// needsManage requires the permissions for everything that the subscription does: subscribe on all
// streams that it can match, and append on its wake stream. The permission admin is sufficient. It
// is required for requests that do not belong to an existing subscription, so that other clients
// cannot find out which ones exist.
func (a *subscriptionAPI) needsManage(c *requestContext) ([]requirement, error) {
	id, action, err := a.parsePath(c.Request())
	if err != nil || a.subscriptions == nil || c.principal.Can(auth.Admin, "") {
		return needsAdmin(c)
	}
	method := c.Request().Method
	switch {
	case action == "" && method == http.MethodPut:
		return a.needsCreate(c, id)
	case action == "" && (method == http.MethodGet || method == http.MethodDelete),
		strings.HasPrefix(action, "streams/") && method == http.MethodDelete:
		return a.needsExisting(c, id)
	case action == "streams" && method == http.MethodPost:
		return a.needsAddStreams(c, id)
	}
	return needsAdmin(c)
}

// needsCreate also requires the permissions for an existing subscription with this ID, because the
// response contains it.
func (a *subscriptionAPI) needsCreate(c *requestContext, id subs.ID) ([]requirement, error) {
	config, err := a.configOf(c)
	if err != nil {
		return nil, err
	}
	list := append(requireConfig(config.Pattern, config.WakeStream), requireSubscribe(config.Streams)...)
	sub, err := a.find(c.Request().Context(), id)
	switch {
	case errors.As(err, new(*subs.Rejection)):
		return list, nil
	case err != nil:
		return nil, err
	}
	existing, err := a.requireSubscription(c, sub)
	return append(list, existing...), err
}

func (a *subscriptionAPI) needsAddStreams(c *requestContext, id subs.ID) ([]requirement, error) {
	names, err := a.addedStreamsOf(c)
	if err != nil {
		return nil, err
	}
	list, err := a.needsExisting(c, id)
	return append(list, requireSubscribe(names)...), err
}

func (a *subscriptionAPI) needsExisting(c *requestContext, id subs.ID) ([]requirement, error) {
	sub, err := a.find(c.Request().Context(), id)
	switch {
	case errors.As(err, new(*subs.Rejection)):
		return needsAdmin(c)
	case err != nil:
		return nil, err
	}
	return a.requireSubscription(c, sub)
}

// requireSubscription returns the permissions for an existing subscription. Error messages do not
// contain its streams.
func (a *subscriptionAPI) requireSubscription(c *requestContext, sub *subs.Subscription) ([]requirement, error) {
	list := requireConfig(sub.Config.Pattern, sub.Config.WakeStream)
	links, err := a.links(c, sub.Number, shownStreamsMax)
	if err != nil {
		return nil, err
	}
	for _, l := range links {
		if l.Explicit {
			list = append(list, requirement{action: auth.Subscribe, stream: l.Name})
		}
	}
	for i := range list {
		list[i].target = ""
	}
	if len(list) == 0 { // a subscription without a pattern from which all streams were removed
		list = append(list, requirement{action: auth.Admin})
	}
	return list, nil
}

// requireConfig returns the permissions for the pattern and the wake stream of a subscription. Both
// may be empty.
func requireConfig(pattern string, wakeStream stream.Name) (list []requirement) {
	if pattern != "" {
		p, rejection := subs.ParsePattern(pattern)
		if rejection != nil { // impossible, because the pattern was parsed before
			return []requirement{{action: auth.Admin}}
		}
		list = append(list, requirement{action: auth.Subscribe, pattern: &p, target: "all streams that match " + pattern})
	}
	if wakeStream != "" {
		list = append(list, requirement{action: auth.Append, stream: wakeStream, target: string(wakeStream)})
	}
	return list
}

func requireSubscribe(names []stream.Name) (list []requirement) {
	for _, name := range names {
		list = append(list, requirement{action: auth.Subscribe, stream: name, target: string(name)})
	}
	return list
}
