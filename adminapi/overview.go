package adminapi

import (
	"context"
	"net/http"

	"mainstem/adminapi/wire"
	"mainstem/doctor"
)

// Overview combines data of all members. *overview.Collector implements it.
type Overview interface {
	Overview(ctx context.Context) wire.Overview
	Findings(ctx context.Context) []doctor.Finding
}

func overviewRoutes(o Overview) []route {
	return []route{
		{"GET " + wire.OverviewPath, adminsIfAccessControl, func(w http.ResponseWriter, r *http.Request) {
			writeJSON(w, o.Overview(r.Context()))
		}},
		{"GET " + wire.DoctorPath, admins, func(w http.ResponseWriter, r *http.Request) {
			writeJSON(w, doctor.NewReport(o.Findings(r.Context())))
		}},
	}
}
