package httpapi

import (
	"net/http"
	"net/http/httptest"

	"github.com/labstack/echo/v4"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Routes returns all registered routes.
func (s *Server) Routes() []*echo.Route { return s.echo.Routes() }

// CanonicalRequest is canonicalRequest.
func (s *Server) CanonicalRequest(r *http.Request) *http.Request { return s.canonicalRequest(r) }

// MetricsText returns the metrics in the text format of Prometheus.
func (s *Server) MetricsText() string {
	w := httptest.NewRecorder()
	promhttp.HandlerFor(s.cfg.Metrics, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	return w.Body.String()
}

// RaceAllocs is raceAllocs.
const RaceAllocs = raceAllocs
