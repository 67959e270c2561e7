package httpapi_test

import (
	"log/slog"
	"strings"
	"testing"

	"mainstem/httpapi"
)

type adminToken string

func (a adminToken) Valid() []string { return []string{string(a)} }

func TestTheLogOmitsOnlyTheDeletionOfALeaseStream(t *testing.T) {
	const twoDays, month, label = "172800", "2592000", "take_within=120"
	lease := []string{"Stream-TTL", twoDays, "Stream-Lease", "60", "Stream-Labels", label}
	for name, c := range map[string]struct {
		created, appended []string // headers
		method            string
		sent              []string
		action            string
	}{
		"a finished run": {created: lease, method: "DELETE"},
		"a pause":        {created: lease, appended: []string{"Stream-Lease", "30", "Stream-Labels", "paused=true"}, method: "DELETE"},
		"a hand-over":    {created: lease, appended: []string{"Stream-Closed", "true"}, method: "DELETE"},

		"an operator":           {created: lease, method: "DELETE", sent: []string{"Authorization", "Bearer admin"}, action: "delete"},
		"a new lifetime":        {created: lease, method: "PATCH", sent: []string{"Stream-TTL", "1"}, action: `"change stream"`},
		"an answer":             {created: []string{"Stream-TTL", "86400", "Stream-Lease", "60"}, method: "DELETE", action: "delete"},
		"a month":               {created: []string{"Stream-TTL", month}, method: "DELETE", action: "delete"},
		"a month and the label": {created: []string{"Stream-TTL", month, "Stream-Labels", label}, method: "DELETE", action: "delete"},
		"only the label":        {created: []string{"Stream-Labels", label}, method: "DELETE", action: "delete"},
		"a trim":                {created: lease, method: "PATCH", sent: []string{"Stream-Earliest-Offset", ""}, action: "trim"},
	} {
		t.Run(name, func(t *testing.T) {
			var log strings.Builder
			s := newNode(t).serve(httpapi.Config{Log: slog.New(slog.NewTextHandler(&log, nil))})
			created := do(s, "PUT", base+"s", "x", c.created...)
			created.want(t, 201)
			if c.appended != nil {
				do(s, "POST", base+"s", "", c.appended...).want(t, 204)
			}
			if c.action == "trim" {
				c.sent[1] = created.header.Get("Stream-Next-Offset")
			}
			do(s, c.method, base+"s", "", c.sent...).want(t, 204)
			if got := log.String(); c.action == "" && got != "" || c.action != "" && !strings.Contains(got, "action="+c.action+" ") {
				t.Errorf("got %q, want the action %q", got, c.action)
			}
		})
	}
}

func TestWithAccessControlOnlyAClientDeletesALeaseStream(t *testing.T) {
	var log strings.Builder
	clients, login := loginProvider(t)
	clients.AdminToken = adminToken("admin")
	s := newNode(t).serve(httpapi.Config{Authenticator: clients, Log: slog.New(slog.NewTextHandler(&log, nil))})
	const path = base + "users/ann/lease"
	do(s, "PUT", path, "", "Stream-TTL", "60", "Stream-Labels", "take_within=1", "Authorization", login("ann")).want(t, 201)
	do(s, "DELETE", path, "", "Authorization", "Bearer admin").want(t, 403)
	do(s, "DELETE", path, "", "Authorization", login("ann")).want(t, 204)
	if strings.Contains(log.String(), "change requested") {
		t.Errorf("got %s", &log)
	}
}
