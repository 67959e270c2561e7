package subscriptions

import (
	"errors"
	"net/http"
	"strings"

	"mainstem/auth"
	"mainstem/httpapi/request"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// NeedsClaim requires the permission to read the wake stream, or subscribe if the subscription says so. It requires admin
// if there is no such subscription or if it has no wake stream.
func (a *API) NeedsClaim(c *request.Context) ([]request.Permission, error) {
	id, _, err := a.parsePath(c.Request())
	if err != nil || a.Subscriptions == nil {
		return needsAdmin(c)
	}
	sub, err := a.find(c.Ctx(), id)
	switch {
	case errors.As(err, new(*subs.Rejection)), err == nil && sub.Config.WakeStream == "":
		return needsAdmin(c)
	case err != nil:
		return nil, err
	}
	if p, ok := sub.Pattern(); ok && sub.RequiresSubscribe {
		if c.Principal.Can(auth.Admin, "") {
			return nil, nil
		}
		return []request.Permission{{Action: auth.Subscribe, Pattern: &p}}, nil
	}
	return []request.Permission{{Action: auth.Read, Stream: sub.Config.WakeStream}}, nil
}

// NeedsManage requires the permissions for everything that the subscription does: subscribe on all
// streams that it can match, and append on its wake stream. The permission admin is sufficient. It
// is required for requests that do not belong to an existing subscription, so that other clients
// cannot find out which ones exist.
func (a *API) NeedsManage(c *request.Context) ([]request.Permission, error) {
	id, action, err := a.parsePath(c.Request())
	if err != nil || a.Subscriptions == nil || c.Principal.Can(auth.Admin, "") {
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
func (a *API) needsCreate(c *request.Context, id subs.ID) ([]request.Permission, error) {
	config, err := a.creationOf(c)
	if err != nil {
		return nil, err
	}
	list := append(requireConfig(config.Pattern, config.WakeStream), requireSubscribe(config.Streams)...)
	sub, err := a.find(c.Ctx(), id)
	switch {
	case errors.As(err, new(*subs.Rejection)):
		return list, nil
	case err != nil:
		return nil, err
	}
	existing, err := a.requireSubscription(c, sub)
	return append(list, existing...), err
}

func (a *API) needsAddStreams(c *request.Context, id subs.ID) ([]request.Permission, error) {
	names, err := addedStreamsOf(c)
	if err != nil {
		return nil, err
	}
	list, err := a.needsExisting(c, id)
	return append(list, requireSubscribe(names)...), err
}

func (a *API) needsExisting(c *request.Context, id subs.ID) ([]request.Permission, error) {
	sub, err := a.find(c.Ctx(), id)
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
func (a *API) requireSubscription(c *request.Context, sub *subs.Subscription) ([]request.Permission, error) {
	list := requireConfig(sub.Config.Pattern, sub.Config.WakeStream)
	links, err := a.links(c, sub.Number, shownStreamsMax)
	if err != nil {
		return nil, err
	}
	for _, l := range links {
		if l.Explicit {
			list = append(list, request.Permission{Action: auth.Subscribe, Stream: l.Name})
		}
	}
	for i := range list {
		if list[i].Target = ""; list[i].Action == auth.Append {
			list[i].Target = "the wake stream of the existing subscription (consume uses _wakes/NAME)"
		}
	}
	if len(list) == 0 { // a subscription without a pattern from which all streams were removed
		list = append(list, request.Permission{Action: auth.Admin})
	}
	return list, nil
}

// requireConfig returns the permissions for the pattern and the wake stream of a subscription. Both
// may be empty.
func requireConfig(pattern string, wakeStream stream.Name) (list []request.Permission) {
	if pattern != "" {
		p, rejection := subs.ParsePattern(pattern)
		if rejection != nil { // impossible, because the pattern was parsed before
			return []request.Permission{{Action: auth.Admin}}
		}
		list = append(list, request.Permission{Action: auth.Subscribe, Pattern: &p, Target: "all streams that match " + pattern})
	}
	if wakeStream != "" {
		list = append(list, request.Permission{Action: auth.Append, Stream: wakeStream, Target: string(wakeStream)})
	}
	return list
}

func requireSubscribe(names []stream.Name) (list []request.Permission) {
	for _, name := range names {
		list = append(list, request.Permission{Action: auth.Subscribe, Stream: name, Target: string(name)})
	}
	return list
}

func needsAdmin(*request.Context) ([]request.Permission, error) {
	return []request.Permission{{Action: auth.Admin}}, nil
}

// Audit names the change of a request for the log. The requests of workers are not recorded.
func (a *API) Audit(c *request.Context) (name string, attrs []any) {
	method := c.Request().Method
	_, action, _ := strings.Cut(strings.TrimPrefix(a.pathOf(c.Request()), "subscriptions/"), "/")
	switch {
	case method == http.MethodPut:
		name = "create subscription"
	case method == http.MethodDelete && action == "":
		name = "delete subscription"
	case method == http.MethodDelete, method == http.MethodPost && (action == "streams" || action == "webhook" || action == "lease"):
		name = "change subscription"
	case method == http.MethodPost && (action == "wake" || action == "rewind" || action == "skip" || action == "pause" || action == "resume"):
		name = action + " subscription"
	}
	return name, nil
}
