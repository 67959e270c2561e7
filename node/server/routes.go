package server

import (
	"context"
	"net/http"
	"net/http/pprof"
	"net/url"
	"os"
	"slices"
	"strings"

	"mainstem/auth"
	"mainstem/httpapi/adminapi"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/httpapi/console"
	"mainstem/httpapi/forwarded"
	"mainstem/httpapi/manual"
	"mainstem/httpapi/problem"
)

// A request passes these handlers from the top. The admin port has the same stack without MarkProxied and
// reportOrigins.
//
//	checkAnonymous           without credentials, rejects unknown host names, and other machines at a local port
//	console.MarkProxied      marks a request that has passed a proxy
//	forwarded                finds the original client behind trusted proxies
//	reportOrigins            passes the origins of refused web pages to `mainstem dev`
//	withManual               serves the manual
//	withConsole              serves the pages of the console
//	(paths of the port)      answers 404 to paths of the other port
//	startup                  answers 503 until the node is open
//	protectConsoleEndpoints  rejects other origins for the endpoints of the console
//	routes                   selects adminapi or httpapi, and checks the origin for the former

// clientHandler returns the handler of the client port. If there is an admin port, it serves only streams
// and probes.
func (s *server) clientHandler() http.Handler {
	next := http.Handler(s.startup)
	if s.ports.admin != nil {
		next = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if adminapi.Serves(r.URL.Path) && !adminapi.IsProbe(r.URL.Path) {
				problem.Write(w, r, problem.NoRoute.Text(
					"the node serves this path only on the port of server.admin_address"))
				return
			}
			s.startup.ServeHTTP(w, r)
		})
	}
	next = s.withManual(s.withConsole(console.APIs{Streams: true, Cluster: s.ports.admin == nil}, next))
	next = console.MarkProxied(forwarded.New(s.cfg.Proxy.Config).Handler(s.reportOrigins(next)))
	return s.checkAnonymous(s.cfg.Server.Addr, next)
}

// adminHandler returns the handler of the admin port. It serves no streams, because operators may leave
// this port out of their access control. Profiles are available during the start, so that operators can
// examine a start that hangs.
//
// The port does not check client certificates, so every program at the address of a proxy could send the
// headers of this proxy. The handler therefore trusts no proxy.
func (s *server) adminHandler() http.Handler {
	profiles, err := adminapi.New(adminapi.Config{Guard: s.guard(), Secrets: s.cfg.Redactor(),
		Profiles: &adminapi.Profiles{Index: pprof.Index, Profile: pprof.Profile, Symbol: pprof.Symbol, Trace: pprof.Trace}})
	if err != nil { // only backups can cause an error
		panic(err)
	}
	cfg := s.cfg.Proxy.Config
	cfg.Trusted = nil
	next := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case adminapi.IsProfile(r.URL.Path):
			profiles.ServeHTTP(w, r)
		case adminapi.Serves(r.URL.Path):
			s.startup.ServeHTTP(w, r)
		default:
			problem.Write(w, r, problem.NoRoute.Text(
				"this port serves probes, metrics, profiles and the admin API, but no streams"))
		}
	})
	pages := s.withManual(s.withConsole(console.APIs{Cluster: true}, next))
	return s.checkAnonymous(s.cfg.Server.AdminAddr, forwarded.New(cfg).Handler(pages))
}

// checkAnonymous protects the port at addr if clients need no credentials. Probes are exempt, and metrics accept all
// host names. X-Forwarded-Host never makes a name acceptable, because a web page can send this header.
func (s *server) checkAnonymous(addr string, next http.Handler) http.Handler {
	if s.credentials.clients.Required() {
		return next
	}
	hosts, isLocal := s.ownHosts(), s.cfg.IsLocalPort(addr)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var rejection *auth.Rejection
		switch {
		case adminapi.IsProbe(r.URL.Path):
		case isLocal && forwarded.IsForOtherMachine(r.Header, hosts):
			rejection = auth.NotLocal("give it an API key: set DS_AUTH__API_KEY to the output of `openssl rand -hex 32`, " +
				"and send the key as Authorization: Bearer; if the proxy admits only trusted clients, set auth.allow_anonymous instead")
		case r.URL.Path != wire.MetricsPath:
			rejection = hosts.Check(r)
		}
		if rejection != nil {
			problem.Write(w, r, rejection)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// ownHosts returns the names of this node.
func (s *server) ownHosts() auth.Hosts {
	machine, _ := os.Hostname() // "" after an error
	own := []string{machine, s.cfg.Peers.Host()}
	for _, address := range []string{s.cfg.HTTP.PublicURL, "//" + s.cfg.Server.Addr, "//" + s.cfg.Server.AdminAddr} {
		if u, err := url.Parse(address); err == nil {
			own = append(own, u.Hostname())
		}
	}
	hosts := auth.Hosts(slices.Clone(s.cfg.Server.AllowedHosts))
	for _, name := range own {
		hosts = append(hosts, auth.NormalizeHost(name))
	}
	return hosts
}

// reportOrigins calls Config.RefusedOrigin, if it is set.
func (s *server) reportOrigins(next http.Handler) http.Handler {
	if s.refusedOrigin == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if origin := r.Header.Get("Origin"); origin != "" && !s.startup.origins.Admits(r) {
			s.refusedOrigin(origin)
		}
		next.ServeHTTP(w, r)
	})
}

// withManual serves the manual in front of next, also during the start. Streams have priority if their path overlaps it.
func (s *server) withManual(next http.Handler) http.Handler {
	overlaps := manual.Serves(s.cfg.HTTP.BasePath) || slices.ContainsFunc(s.cfg.HTTP.Aliases, manual.Serves)
	if !s.cfg.Server.Console || overlaps {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if manual.Serves(r.URL.Path) {
			manual.Serve(w, r)
		} else {
			next.ServeHTTP(w, r)
		}
	})
}

// withConsole serves the console in front of next. Streams have priority if their path overlaps it.
func (s *server) withConsole(apis console.APIs, next http.Handler) http.Handler {
	overlaps := func(path string) bool { return strings.HasPrefix(path+"/", console.Path) }
	if !s.cfg.Server.Console || overlaps(s.cfg.HTTP.BasePath) || slices.ContainsFunc(s.cfg.HTTP.Aliases, overlaps) {
		return next
	}
	c := s.newConsole(apis)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !console.Serves(r):
			next.ServeHTTP(w, r)
		case !s.startup.isFinished():
			s.startup.ServeHTTP(w, r)
		default:
			c.ServeHTTP(w, r)
		}
	})
}

func (s *server) newConsole(apis console.APIs) *console.Console {
	return &console.Console{NodeID: s.cfg.Cluster.NodeID, Version: s.version, BasePath: s.cfg.HTTP.BasePath,
		PublicURL: s.cfg.HTTP.PublicURL, APIs: apis, Clients: s.credentials.clients, Addresses: s.clientAddresses}
}

func (s *server) clientAddresses() (own string, others []string) {
	for _, m := range s.node.Cluster.Status(context.Background()).Members {
		if m.NodeID == s.cfg.Cluster.NodeID {
			own = m.HTTPAddr
		} else {
			others = append(others, m.HTTPAddr)
		}
	}
	return own, others
}

// routes returns the handler of a node that has started.
func (s *server) routes() http.Handler {
	return s.protectConsoleEndpoints(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !adminapi.Serves(r.URL.Path):
			s.node.Streams.ServeHTTP(w, r)
		case r.Method == http.MethodGet, r.Method == http.MethodHead, r.Method == http.MethodOptions, s.startup.origins.Admits(r):
			s.admin.ServeHTTP(w, r)
		default:
			problem.Write(w, r, auth.ForeignOrigin("web pages of this origin cannot send this request"))
		}
	}))
}

// protectConsoleEndpoints rejects other origins for the overview, the top lists, the doctor, and an operator's
// changes to a subscription, also if the console is off. The path of a subscription can begin with any alias.
func (s *server) protectConsoleEndpoints(next http.Handler) http.Handler {
	protected := s.newConsole(console.APIs{}).OwnOriginsOnly(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path := r.URL.Path
		isManual := r.Method == http.MethodPost && strings.Contains(path, "/__ds/subscriptions/") &&
			slices.Contains([]string{"wake", "rewind", "pause", "resume", "lease"}, path[strings.LastIndexByte(path, '/')+1:])
		if isManual || path == wire.OverviewPath || path == wire.TopPath || path == wire.DoctorPath {
			protected.ServeHTTP(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}
