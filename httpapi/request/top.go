package request

import (
	"errors"
	"net/http"

	"mainstem/auth"
	"mainstem/cluster/vitals"
	"mainstem/httpapi/admit"
	"mainstem/httpapi/problem"
)

// This file decides for whom a request counts in the top lists of package vitals. It never passes on a credential.

// countRequest counts a request that has ended. Only a success counts for its stream, so that a client cannot fill the lists
// with names that it may not use.
func (c *Context) countRequest(status int) {
	isSuccess := status < http.StatusBadRequest
	if c.Operation.isAuxiliary() || c.Operation == Shared && isSuccess { // The parts of a shared request count instead.
		return
	}
	monitor := c.pipeline.cfg.Vitals
	weight := monitor.SampleRequest()
	if weight == 0 {
		return
	}
	name := ""
	if isSuccess {
		name = c.usedStream()
	}
	monitor.CountRequest(c.clientName(c.Principal), name, weight)
}

// countRefusal counts a refusal, unless it is a fault of the node or only says that something does not exist.
func (c *Context) countRefusal(refusal *problem.Error) {
	k, monitor := refusal.Kind, c.pipeline.cfg.Vitals
	list, client := vitals.RefusedRequests, c.Principal
	e := vitals.Entry{Party: vitals.Client, Reason: k.Reason, Detail: k.What}
	key, isKey := errors.AsType[*auth.FormerKeyError](refusal.Err)
	token, isToken := errors.AsType[*auth.TokenError](refusal.Err)
	switch {
	case k.IsLimit():
		c.countLimit(refusal)
		return
	case k.Status >= http.StatusInternalServerError, k.Status == http.StatusNotFound && k != problem.NoRoute:
		return
	case isKey:
		client, e.Detail = key.Client, "the key "+key.Error()
	case isToken:
		client, e.Detail = token.Backend, "tokens are refused because "+token.Error()
	case k.Status == http.StatusConflict, k.Status == http.StatusGone, k.Status == http.StatusPreconditionFailed:
		list = vitals.Conflicts
		if name := c.usedStream(); name != "" {
			e.Party, e.Name = vitals.Stream, name
		}
	}
	if (isKey || isToken || k.Reason == problem.LacksScope.Reason) && auth.IsVital(client) {
		list = vitals.RefusedBackends
	}
	if e.Name == "" {
		e.Name = c.clientName(client)
	}
	monitor.CountRefusalOf(list, e)
}

// countLimit counts the refusal of a limit for its folder, its stream or else its client.
func (c *Context) countLimit(refusal *problem.Error) {
	k, monitor := refusal.Kind, c.pipeline.cfg.Vitals
	if k.Shared != nil {
		monitor.CountRefusal(k.Shared)
	}
	e := vitals.Entry{Party: k.Party, Reason: k.Reason, Limit: refusal.Setting()}
	switch k.Party {
	case vitals.Folder:
		e.Name = refusal.Folder
	case vitals.Stream:
		e.Name = c.usedStream()
	}
	if e.Name == "" {
		e.Party, e.Name = vitals.Client, c.clientName(c.Principal)
	}
	monitor.CountRefusalOf(vitals.RefusedByLimits, e)
}

// clientName returns the name of the key or the user, or else the address. p may be nil.
func (c *Context) clientName(p *auth.Principal) string {
	return admit.ClientOf(p, c.request.RemoteAddr).String()
}

// usedStream returns the stream of a request or of a part. It returns "" on routes that have none.
func (c *Context) usedStream() string {
	if c.route == nil {
		name, _ := c.StreamName()
		return string(name)
	}
	return string(c.name)
}
