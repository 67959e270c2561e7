package httpapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing/synctest"

	"github.com/labstack/echo/v4"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"mainstem/httpapi/admit"
	"mainstem/stream"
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

// AppendTicket returns the ticket that a single append would get now.
func (s *Server) AppendTicket(name, producer string) string {
	return s.newTicket(appendSubject(stream.Name(name), producer), ticketLifetime)
}

// RaceAllocs is raceAllocs.
const RaceAllocs = raceAllocs

// TakeCompressors makes each compression wait until restore is called. All compressors must be free.
func (s *Server) TakeCompressors() (restore func()) {
	taken, restored := make(chan struct{}), make(chan struct{})
	for i := range admit.ComputeSlots() {
		var permit admit.Permit
		_ = s.limits.Admit(context.Background(), &permit, admit.Client{Credential: strconv.Itoa(i)}, admit.Cost{}, nil)
		go admit.Do(context.Background(), &permit, admit.Compute, func() (any, error) {
			taken <- struct{}{}
			<-restored
			return nil, nil
		})
		<-taken
	}
	return func() {
		close(restored)
		synctest.Wait()
	}
}
