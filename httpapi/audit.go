package httpapi

import (
	"net/http"
	"strings"

	"mainstem/auth"
)

// auditedAction returns the name under which the log records a request, or "". Creations of streams, appends and
// the requests of workers are not recorded.
func (c *requestContext) auditedAction() string {
	r := c.Request()
	switch {
	case c.operation == opAppend, c.operation == opOther:
	case c.operation == opSubscriptions:
		return subscriptionAction(r.Method, strings.TrimPrefix(r.URL.EscapedPath(), c.server.base+subscriptionRoot))
	case r.Method == http.MethodDelete:
		return "delete"
	case r.Method != http.MethodPatch:
	case r.Header[headerErase] != nil:
		return "erase"
	case r.Header[headerEarliestOffset] != nil:
		return "trim"
	default:
		return "change stream"
	}
	return ""
}

// subscriptionAction is auditedAction for a path below __ds.
func subscriptionAction(method, path string) string {
	_, action, _ := strings.Cut(strings.TrimPrefix(path, "/subscriptions/"), "/")
	switch {
	case method == http.MethodPut:
		return "create subscription"
	case method == http.MethodDelete && action == "":
		return "delete subscription"
	case method == http.MethodDelete, method == http.MethodPost && action == "streams":
		return "change subscription"
	case method == http.MethodPost && (action == "wake" || action == "rewind"):
		return action + " subscription"
	}
	return ""
}

// audit logs who has requested a change, unless it was rejected.
func (c *requestContext) audit() {
	action := c.auditedAction()
	if action == "" || !c.authorized {
		return
	}
	var attrs []any
	if r := c.Request(); r.URL.EscapedPath() == pathStreams {
		d, err := c.server.parseFolderDeletion(r)
		if err != nil || d.dryRun {
			return
		}
		if action, attrs = "delete folder", []any{"prefix", d.prefix}; d.erase {
			action = "erase folder"
		}
	}
	auth.LogChange(c.server.cfg.Log, c.Request(), c.principal, action, c.Response().Status, attrs...)
}
