package adminapi

import (
	"cmp"
	"log/slog"
	"net/http"

	"mainstem/auth"
)

// statusRecorder records the status of a response.
type statusRecorder struct {
	http.ResponseWriter
	status int // 0 until WriteHeader
}

func (w *statusRecorder) WriteHeader(status int) {
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (w *statusRecorder) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// serveAudited serves the request of an administrator, and logs who sent it unless it only reads.
func serveAudited(w http.ResponseWriter, r *http.Request, next http.Handler, p *auth.Principal, log *slog.Logger) {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		next.ServeHTTP(w, r)
		return
	}
	recorder := &statusRecorder{ResponseWriter: w}
	defer func() { auth.LogChange(log, r, p, "administer", cmp.Or(recorder.status, http.StatusOK)) }()
	next.ServeHTTP(recorder, r)
}
