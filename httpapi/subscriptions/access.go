package subscriptions

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"mainstem/auth"
	"mainstem/httpapi/admit"
	"mainstem/httpapi/request"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// NeedsWorker returns the permissions for a fetch or a claim, both of which can acknowledge messages: subscribe on the patterns,
// or on each stream of a subscription without one. The receiver of a webhook has the token of its wake instead. None of these
// permits a read; see mayInline.
func (a *API) NeedsWorker(c *request.Context) ([]request.Permission, error) {
	if a.Subscriptions == nil || c.Principal.Can(auth.Admin, "") {
		return needsAdmin(c)
	}
	isFetch := strings.HasSuffix(c.Request().URL.EscapedPath(), "/fetch")
	sub, err := a.ofWorker(c, isFetch)
	switch {
	case errors.As(err, new(*subs.Rejection)):
		return needsAdmin(c)
	case err != nil || isFetch && sub.Config.Kind == subs.Webhook:
		return nil, err
	}
	if sub.Config.Pattern != "" {
		return hideTargets(requirePatterns(sub.Config.Patterns())), nil
	}
	return a.requireSubscription(c, sub)
}

// ofWorker returns the subscription of a fetch or a claim. An outdated one is sufficient for a fetch, whose command names its number.
func (a *API) ofWorker(c *request.Context, isFetch bool) (*subs.Subscription, error) {
	return request.ParseOnce(c, func(c *request.Context) (*subs.Subscription, error) {
		id, _, err := a.parsePath(c.Request())
		if err != nil {
			return nil, err
		}
		if sub, ok := a.Subscriptions.Subscription(id); ok && isFetch {
			return sub, nil
		}
		return a.find(c.Ctx(), id)
	})
}

// NeedsManage requires subscribe on all streams that a subscription can match, and for its creation also append on its wake stream.
// The permission admin is sufficient. It is required for requests that do not belong to an existing subscription, so that other
// clients cannot find out which ones exist.
func (a *API) NeedsManage(c *request.Context) ([]request.Permission, error) {
	if a.Subscriptions == nil || c.Principal.Can(auth.Admin, "") {
		return needsAdmin(c)
	}
	if a.pathOf(c.Request()) == "subscriptions" && c.Request().URL.Query().Has(paramDelivering) {
		return []request.Permission{{Action: auth.Create, Any: true}}, nil
	}
	id, action, err := a.parsePath(c.Request())
	if err != nil {
		return needsAdmin(c)
	}
	method := c.Request().Method
	switch {
	case action == "" && method == http.MethodPut:
		return a.needsCreate(c, id)
	case action == "" && (method == http.MethodGet || method == http.MethodDelete),
		strings.HasPrefix(action, "streams/") && method == http.MethodDelete,
		slices.Contains([]string{"pause", "resume", "skip", "rewind", "lease"}, action) && method == http.MethodPost:
		return a.needsExisting(c, id)
	case action == "streams" && method == http.MethodPost:
		return a.needsAddStreams(c, id)
	case action == "patterns" && method == http.MethodPost:
		return a.needsSetPatterns(c, id)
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
	list := append(requirePatterns(config.Patterns()), requireSubscribe(config.Streams)...)
	if wakes := config.WakeStream; wakes != "" {
		list = append(list, request.Permission{Action: auth.Append, Stream: wakes, Target: string(wakes)})
	}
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

func (a *API) needsSetPatterns(c *request.Context, id subs.ID) ([]request.Permission, error) {
	cmd, err := patternChangeOf(c)
	if err != nil {
		return nil, err
	}
	list, err := a.needsExisting(c, id)
	return append(list, requirePatterns(cmd.Patterns)...), err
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
	names, err := admit.Do(c.Ctx(), &c.Permit, admit.Scan, func() ([]stream.Name, error) { return a.checkedNames(c, sub) })
	if err != nil {
		return nil, err
	}
	list := append(requirePatterns(sub.Config.Patterns()), requireSubscribe(names)...)
	if len(list) == 0 { // a subscription without a pattern from which all streams were removed
		list = append(list, request.Permission{Action: auth.Admin})
	}
	return hideTargets(list), nil
}

// checkedNames returns the streams that a subscription names. After shownStreamsMax, it adds only one that the client lacks.
func (a *API) checkedNames(c *request.Context, sub *subs.Subscription) (names []stream.Name, err error) {
	if sub.Config.Pattern != "" && !sub.Names.IsComplete() { // shortly after an upgrade
		links, err := a.Subscriptions.Links(sub.Number, shownStreamsMax)
		for _, l := range links {
			if l.Explicit {
				names = append(names, l.Name)
			}
		}
		return names, err
	}
	isOneEnough := c.Principal == nil || c.Principal.CanEverywhere(auth.Subscribe)
	err = a.Subscriptions.EachNamed(sub, func(name stream.Name) bool {
		if len(names) < shownStreamsMax || !maySubscribe(c, name) {
			names = append(names, name)
		}
		return len(names) <= shownStreamsMax && !isOneEnough
	})
	return names, err
}

func maySubscribe(c *request.Context, name stream.Name) bool {
	return c.Principal == nil || c.Principal.Can(auth.Admin, "") || c.Principal.Can(auth.Subscribe, name)
}

func hideTargets(list []request.Permission) []request.Permission {
	for i := range list {
		list[i].Target = ""
	}
	return list
}

// requirePatterns ignores the exclusions, so they replace no right.
func requirePatterns(patterns subs.Patterns) (list []request.Permission) {
	for _, p := range patterns.Matcher().Include {
		list = append(list, request.Permission{Action: auth.Subscribe, Pattern: &p, Target: "all streams that match " + p.String()})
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
	case method == http.MethodDelete, method == http.MethodPost && slices.Contains([]string{"streams", "patterns", "webhook", "lease"}, action):
		name = "change subscription"
	case method == http.MethodPost && (action == "wake" || action == "rewind" || action == "skip" || action == "pause" || action == "resume"):
		name = action + " subscription"
	}
	return name, nil
}
