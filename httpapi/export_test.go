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

// UserTurns returns the number of usual requests that one user can run at a time.
func UserTurns() int { return userTurnUnits() / turnUnits }

// ClientsWithShares returns the number of parts in all shares.
func (s *Server) ClientsWithShares() (n int) {
	l := s.limits
	for _, share := range []*share{l.openRequests, l.liveReaders, l.folderReaders, l.turns, l.scans, l.linkReads, l.compressions} {
		share.mu.Lock()
		n += len(share.parts)
		share.mu.Unlock()
	}
	return n
}

// TakeCompressors makes each compression wait until restore is called. All compressors must be free.
func (s *Server) TakeCompressors() (restore func()) {
	all, n := s.limits.compressions.total, int64(compressorCount())
	if !all.TryAcquire(n) {
		panic("a compressor is in use")
	}
	return func() { all.Release(n) }
}
