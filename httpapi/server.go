package httpapi

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/labstack/echo/v4"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/live"
	"mainstem/httpapi/replica"
	"mainstem/httpapi/request"
	"mainstem/internal/cors"
)

// Server serves the protocol for one node. It is an http.Handler that can be mounted below any path
// with http.StripPrefix.
type Server struct {
	cfg        Config
	base       string   // cfg.BasePath and a slash
	aliases    []string // see aliasPrefixes
	extensions []string // the value of Stream-Extensions
	cluster    Cluster

	echo        *echo.Echo
	appendRoute request.Route
	limits      *admit.Limits
	replica     *replica.Replica
	requests    *request.Pipeline
	readers     *live.Readers

	compressors compressors
	compressed  *compressedBodies
}

// New returns a Server. Run must be called for the time in which it serves requests.
func New(cfg Config, consensus Consensus, database Database, cluster Cluster) (*Server, error) {
	if consensus == nil || database == nil || cluster == nil {
		return nil, errors.New("httpapi: New needs a consensus, a database and a cluster")
	}
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.WithDefaults()
	rules, _ := compileRules(cfg.Rules) // Validate has checked both.
	quotas, _ := compileQuotas(cfg.Quotas)
	s := &Server{
		cfg: cfg, base: cfg.BasePath + "/", aliases: aliasPrefixes(cfg), extensions: extensionsOf(&cfg), cluster: cluster,
		echo: echo.New(), compressors: newCompressors(), compressed: newCompressedBodies(),
	}
	s.limits = admit.New(admit.Config{
		ClientRequestsPerSecond: cfg.ClientRequestsPerSecond, ClientBytesPerSecond: cfg.ClientBytesPerSecond,
		UserRequestsMax: cfg.UserRequestsMax, ConnectionsMax: cfg.ConnectionsMax,
		LiveReadersMax: cfg.LiveReadersMax, FolderReadersMax: cfg.FolderReadersMax,
		BodyBytesMax: cfg.BodyBytesMax, InFlightBytesMax: cfg.InFlightBytesMax, OutgoingBytesMax: cfg.OutgoingBytesMax,
		Now: cfg.Now, Metrics: cfg.Metrics,
	})
	s.limits.Watch(cfg.Vitals)
	s.replica = replica.New(replica.Config{
		Consensus: consensus, Database: database, Cluster: cluster, Tier: cfg.Tier, Damaged: cfg.Damaged,
		Rules: rules, Quotas: quotas,
		NoLeaderGrace: cfg.NoLeaderGrace, CutOffTimeout: cfg.CutOffTimeout, TTLRenewalInterval: cfg.TTLRenewalInterval,
		ElectionTime: cfg.ElectionTime,
		ChunkBytes:   cfg.ChunkBytes, NameBytesMax: cfg.NameBytesMax, NameSegmentsMax: cfg.NameSegmentsMax,
		StateOffsets: cfg.StateOffsets, Now: cfg.Now, Log: cfg.Log, Metrics: cfg.Metrics,
	})
	s.requests = request.New(request.Config{
		Base: s.base, Origins: cors.New(cfg.CORSOrigins, cfg.PublicURL), Authenticator: cfg.Authenticator, Gate: cfg.Gate,
		Limits: s.limits, Replica: s.replica, BodyBytesMax: cfg.BodyBytesMax, SlowReaderTimeout: cfg.SlowReaderTimeout,
		Log: cfg.Log, Tracer: cfg.Tracer, Metrics: cfg.Metrics, Vitals: cfg.Vitals,
	})
	s.readers = live.New(live.Config{
		Replica: s.replica, Requests: s.requests, Limits: s.limits, TakeOver: takeOverOf(cfg.AsyncConns),
		LongPollTimeout: cfg.LongPollTimeout, SSEReconnectInterval: cfg.SSEReconnectInterval, SSEKeepAlive: cfg.SSEKeepAlive,
		ChunkBytes: cfg.ChunkBytes, Now: cfg.Now, Jitter: cfg.Jitter, Log: cfg.Log, Metrics: cfg.Metrics,
	})
	s.registerRoutes()
	return s, nil
}

func takeOverOf(conns AsyncConns) func(http.ResponseWriter, func()) (live.AsyncConn, error) {
	if conns == nil {
		return nil
	}
	return func(w http.ResponseWriter, notify func()) (live.AsyncConn, error) { return conns.TakeOver(w, notify) }
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r = s.canonicalRequest(r)
	if s.isPlainAppend(r) {
		s.requests.Serve(w, r, &s.appendRoute)
		return
	}
	s.echo.ServeHTTP(w, r)
}

// isPlainAppend reports whether the route of a request is certain without the router.
func (s *Server) isPlainAppend(r *http.Request) bool {
	name, isBelowBase := strings.CutPrefix(r.URL.Path, s.base)
	return r.Method == http.MethodPost && r.URL.RawPath == "" && isBelowBase && !strings.HasPrefix(name, request.ReservedName)
}

// Run does the background work of the server until ctx ends: it renews the TTL of streams that are
// read, and ends live reads when the database is damaged, when the node is cut off, or when the credential
// of the client is revoked.
func (s *Server) Run(ctx context.Context) error {
	var running sync.WaitGroup
	running.Go(func() { s.readers.Run(ctx) })
	running.Go(func() { s.replica.Run(ctx) })
	select {
	case <-s.cfg.Damaged: // The clients of live reads connect to another node.
		s.Drain(0)
	case <-ctx.Done():
	}
	running.Wait()
	return nil
}

// Drain prepares the server for its shutdown. It closes each connection after the next response, and
// ends all live reads within the given time. Each one ends at a random time, so that the clients do not
// all connect to another node at the same moment. The server still serves all requests. Drain does
// not wait, and only the first call has an effect.
func (s *Server) Drain(spread time.Duration) {
	s.requests.Drain()
	s.readers.Drain(spread)
}

// Close waits until the SSE connections that were taken from net/http have ended, and closes the
// remaining ones when ctx ends. Call it after Drain and together with http.Server.Shutdown, which
// does not wait for these connections. It returns the cause of ctx if it had to close connections.
func (s *Server) Close(ctx context.Context) error { return s.readers.Close(ctx) }
