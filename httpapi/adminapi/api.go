package adminapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"mainstem/httpapi/adminapi/wire"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/stall"
	"mainstem/internal/conditions"
	"mainstem/internal/cors"
)

// Config configures an API. Endpoints whose part is nil do not exist.
type Config struct {
	Guard   Guard    // checks the access to the endpoints
	Origins []string // origins of web pages that can read probes, metrics and the cluster status; "*" for all

	Health      Health
	Cluster     Cluster
	Replica     Replica // for checksums and, with Cluster, for backups
	WebhookKeys WebhookKeys
	LogTime     LogTime
	Overview    Overview
	Tier        Tier
	TierLog     TierLog // with Cluster, for changes of the tier and the holds of backups
	Diagnosis   *Diagnosis
	Metrics     *prometheus.Registry // MetricsPath returns its metrics; the metrics of backups are registered in it
	Profiles    *Profiles
	Secrets     *strings.Replacer // removes secrets from the command line among the profiles; may be nil

	Conditions *conditions.List // receives failed backups; may be nil

	Log *slog.Logger // of changes and backups; nil: discarded
}

// API serves the endpoints. Its handler accepts all paths for which Serves returns true.
type API struct {
	guard   Guard
	log     *slog.Logger
	origins origins
	mux     *http.ServeMux
	routes  []route
	stop    context.CancelFunc
}

// New returns an API.
//
// A request has a body of at most bodyBytesMax, except for a backup. The bounds of the routes are:
//
//	probes, metrics, config  values in memory; their number does not depend on clients
//	log                      wire.LogLinesMax lines
//	status, members          one entry for each member
//	overview, doctor         one request to each member; all clients share the result for some time
//	changes                  one command or one change of the members, also for the tier and the signing key
//	checksum                 the whole database in constant memory; one request at a time
//	backup                   the whole database, and a body of backup.BaseRecordsBytesMax; one at a time
//	tier                     all objects; one request of each kind at a time
//	profiles                 the profiles of the runtime; one CPU profile and one trace at a time
func New(cfg Config) (*API, error) {
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	lifetime, stop := context.WithCancel(context.Background())
	a := &API{guard: cfg.Guard, log: cfg.Log, origins: origins{cors.New(cfg.Origins, "")}, mux: http.NewServeMux(), stop: stop}
	if cfg.Replica != nil {
		a.add(checksumRoutes(cfg.Replica))
	}
	if cfg.Replica != nil && cfg.Cluster != nil {
		b, err := newBackups(cfg)
		if err != nil {
			return nil, err
		}
		a.add(b.routes(lifetime))
	}
	if cfg.Health != nil {
		a.add(healthRoutes(cfg.Health))
	}
	if cfg.Cluster != nil {
		a.add(clusterRoutes(cfg.Cluster, cfg.Tier))
	}
	if cfg.WebhookKeys != nil {
		a.add(webhookRoutes(cfg.WebhookKeys))
	}
	if cfg.LogTime != nil {
		a.add(logTimeRoutes(cfg.LogTime))
	}
	if cfg.Overview != nil {
		a.add(overviewRoutes(cfg.Overview))
	}
	if cfg.Tier != nil {
		a.add(tierAPI{cfg.Tier}.routes(lifetime))
	}
	if cfg.TierLog != nil && cfg.Cluster != nil {
		a.add(tierChangeRoutes(cfg.TierLog, cfg.Cluster))
	}
	if cfg.Diagnosis != nil {
		a.add(cfg.Diagnosis.routes())
	}
	if cfg.Metrics != nil {
		a.add([]route{{"GET " + wire.MetricsPath, everyone,
			promhttp.HandlerFor(cfg.Metrics, promhttp.HandlerOpts{}).ServeHTTP}})
	}
	if cfg.Profiles != nil {
		a.add(cfg.Profiles.routes(cfg.Secrets))
	}
	return a, nil
}

// add registers routes with their access check.
func (a *API) add(routes []route) {
	for _, r := range routes {
		handler := a.guard.protect(r.access, r.handler, a.log)
		if path, isGet := strings.CutPrefix(r.pattern, "GET "); isGet && r.access != admins {
			handler = a.origins.allow(handler)
			a.mux.HandleFunc("OPTIONS "+path, a.origins.preflight)
		}
		a.mux.Handle(r.pattern, handler)
	}
	a.routes = append(a.routes, routes...)
}

// ServeHTTP implements http.Handler.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if _, pattern := a.mux.Handler(r); pattern != "" {
		a.mux.ServeHTTP(w, r)
		return
	}
	var allowed []string
	for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodDelete} {
		other := *r
		other.Method = method
		if _, pattern := a.mux.Handler(&other); pattern != "" {
			allowed = append(allowed, method)
		}
	}
	if len(allowed) == 0 {
		problem.Write(w, r, problem.NoRoute.Text("nothing is served at this path"))
		return
	}
	w.Header().Set("Allow", strings.Join(allowed, ", "))
	problem.Write(w, r, problem.Method.Text(
		"this path does not accept this method; the Allow header lists the accepted ones"))
}

// Stop cancels running backups and checks of the tier, so that they do not delay the end of the node.
func (a *API) Stop() { a.stop() }

// until cancels the requests of a handler when lifetime ends.
func until(lifetime context.Context, next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancelCause(r.Context())
		defer cancel(nil)
		defer context.AfterFunc(lifetime, func() { cancel(errors.New("the node is stopping")) })()
		next(w, r.WithContext(ctx))
	}
}

// IsProbe reports whether path is one of the probes, which every port of a node serves.
func IsProbe(path string) bool {
	return slices.Contains([]string{wire.LivePath, wire.StartPath, wire.ReadyPath, wire.HealthPath}, path)
}

// Serves reports whether path belongs to an API. Profiles are only for a port that clients cannot reach;
// see IsProfile.
func Serves(path string) bool {
	return IsProbe(path) || path == wire.MetricsPath || strings.HasPrefix(path, wire.PathPrefix)
}

// IsProfile reports whether path belongs to the profiles.
func IsProfile(path string) bool { return strings.HasPrefix(path, wire.ProfilesPath) }

// bodyBytesMax limits the body of requests, except the record list of an earlier backup.
const bodyBytesMax = 4096

// route is one endpoint.
type route struct {
	pattern string // of http.ServeMux
	access  access
	handler http.HandlerFunc
}

func writeJSON(w http.ResponseWriter, v any) {
	setHeaders(w, "application/json")
	_ = json.NewEncoder(w).Encode(v) // an error means that the client has disconnected
}

// writeDone writes the response to a successful change.
func writeDone(w http.ResponseWriter) { writeJSON(w, map[string]any{"done": true}) }

func setHeaders(w http.ResponseWriter, contentType string) {
	h := w.Header()
	h.Set("Content-Type", contentType)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
}

// watchedWriter sends each write at once. It fails if the client receives nothing for a timeout. The time
// between two writes does not count.
type watchedWriter struct{ out *stall.Writer }

func newWatchedWriter(w http.ResponseWriter, r *http.Request, timeout time.Duration) watchedWriter {
	return watchedWriter{stall.NewWriter(w, http.NewResponseController(w), stall.NewMeter(r, timeout), nil)}
}

// abortAfter makes the running write and all later ones fail when ctx ends. The handler calls stop before it returns.
func (w watchedWriter) abortAfter(ctx context.Context) (stop func()) {
	aborted := make(chan struct{})
	cancel := context.AfterFunc(ctx, func() {
		w.out.Abort()
		close(aborted)
	})
	return func() {
		if !cancel() {
			<-aborted
		}
	}
}

func (w watchedWriter) Write(b []byte) (int, error) {
	w.out.Begin()
	defer w.out.End()
	n, err := w.out.Write(b)
	if err == nil {
		err = w.out.Flush()
	}
	return n, err
}
