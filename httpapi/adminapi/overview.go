package adminapi

import (
	"context"
	"net/http"

	"mainstem/cluster/doctor"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/httpapi/problem"
)

// Overview combines data of all members. *overview.Collector implements it.
type Overview interface {
	Overview(ctx context.Context) wire.Overview
	Top(ctx context.Context) wire.Top
	Findings(ctx context.Context) []doctor.Finding
	// MemberPage returns a page of a member, such as wire.PageStatus.
	MemberPage(ctx context.Context, id, page string) ([]byte, error)
}

func overviewRoutes(o Overview) []route {
	routes := []route{
		{"GET " + wire.OverviewPath, adminsIfAccessControl, func(w http.ResponseWriter, r *http.Request) {
			writeJSON(w, o.Overview(r.Context()))
		}},
		{"GET " + wire.TopPath, admins, func(w http.ResponseWriter, r *http.Request) {
			writeJSON(w, o.Top(r.Context()))
		}},
		{"GET " + wire.DoctorPath, admins, func(w http.ResponseWriter, r *http.Request) {
			writeJSON(w, doctor.NewReport(o.Findings(r.Context())))
		}},
	}
	// With these routes, a command sends its token only to the node that the user has named. Each request
	// causes one request to one member.
	for page, contentType := range map[string]string{
		wire.PageStatus: "application/json", wire.PageConfig: "application/json",
		wire.PageMetrics: "text/plain; charset=utf-8", wire.PageLog: "application/x-ndjson",
	} {
		serve := func(w http.ResponseWriter, r *http.Request) {
			body, err := o.MemberPage(r.Context(), r.PathValue("id"), page)
			if err != nil {
				problem.Write(w, r, problem.MemberUnreachable.Text(err.Error()))
				return
			}
			setHeaders(w, contentType)
			_, _ = w.Write(body) // an error means that the client has disconnected
		}
		routes = append(routes, route{"GET " + wire.MembersPath + "/{id}/" + page, admins, serve})
	}
	return routes
}
