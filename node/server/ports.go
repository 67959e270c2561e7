package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"mainstem/auth"
	"mainstem/cluster"
	"mainstem/cluster/gossip"
	"mainstem/httpapi"
	"mainstem/httpapi/adminapi"
	"mainstem/httpapi/admit"
	"mainstem/httpapi/asyncconn"
	"mainstem/httpapi/body"
	"mainstem/httpapi/connlimit"
	"mainstem/httpapi/fastpath"
	"mainstem/internal/cors"
	"mainstem/internal/metricset"
	"mainstem/internal/phase"
	"mainstem/internal/resources"
	"mainstem/node/settings"
)

// adminConnsMax is the maximum number of connections to the admin port.
const adminConnsMax = 256

// ports are the open ports of a node.
type ports struct {
	clients   *httpPort
	fastPath  *fastpath.Server // of the client port
	admin     *httpPort        // nil if the client port serves operators too
	peers     net.Listener
	discovery cluster.Discovery // has the gossip port
}

// httpPort is a port with its HTTP server.
type httpPort struct {
	listener *connlimit.Listener
	server   *http.Server
}

// serve serves requests until the port is closed.
func (p *httpPort) serve() error {
	serve := func() error { return p.server.Serve(p.listener) }
	if p.server.TLSConfig != nil {
		serve = func() error { return p.server.ServeTLS(p.listener, "", "") }
	}
	err := serve()
	if errors.Is(err, http.ErrServerClosed) || errors.Is(err, net.ErrClosed) {
		return nil
	}
	return phase.Start.In(fmt.Errorf("serve HTTP on %s: %w", p.listener.Addr(), err))
}

// listen opens all ports. No file has been created before, so that a start with a port in use leaves
// nothing behind.
func (s *server) listen() error {
	c := s.cfg
	s.ports, s.startup = &ports{}, &startup{origins: cors.New(c.HTTP.CORSOrigins, c.HTTP.PublicURL)}
	clients, err := s.listenTCP("client port", "--addr", c.Server.Addr)
	if err != nil {
		return err
	}
	if s.ports.peers, err = s.listenTCP("peer port", "--peer-addr", c.Peers.Bind(c.Peers.Addr)); err != nil {
		return err
	}
	if s.ports.discovery, err = s.openGossip(); err != nil {
		return fmt.Errorf("--gossip-addr %s: %w", c.Peers.GossipAddr, err)
	}
	s.opened.Push("gossip port", s.ports.discovery.Close)
	if c.Server.AdminAddr != "" {
		l, err := s.listenTCP("admin port", "--admin-addr", c.Server.AdminAddr)
		if err != nil {
			return err
		}
		limited := connlimit.New(l, s.adminConnConfig())
		s.ports.admin = &httpPort{limited, httpServer(c.Server, s.adminHandler(), limited, s.log)}
	}
	limited, handler := connlimit.New(clients, s.clientConnConfig()), s.clientHandler()
	s.ports.clients = &httpPort{limited, httpServer(c.Server, handler, limited, s.log)}
	s.ports.clients.server.Protocols = c.TLS.Protocols()
	if t := s.credentials.clientTLS; t != nil {
		s.ports.clients.server.TLSConfig = t.serverConfig()
	}
	s.ports.fastPath = s.installFastPath(s.ports.clients.server, handler)
	s.opened.Progress = s.startup
	return nil
}

// listenTCP opens a port. It is closed with the server, or before.
func (s *server) listenTCP(name, flag, addr string) (net.Listener, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", flag, addr, adviseOtherPort(err, flag, addr))
	}
	s.opened.Push(name, func() error {
		_ = l.Close() // the error means that the port was closed before
		return nil
	})
	return l, nil
}

// openGossip opens the gossip port. A node without one has no other nodes.
func (s *server) openGossip() (cluster.Discovery, error) {
	if s.cfg.Peers.GossipAddr == "" {
		return gossip.Disabled{}, nil
	}
	d, err := gossip.Open(s.gossipConfig())
	return d, adviseOtherPort(err, "--gossip-addr", s.cfg.Peers.GossipAddr)
}

func (s *server) gossipConfig() gossip.Config {
	p := s.cfg.Peers
	return gossip.Config{NodeID: s.cfg.Cluster.NodeID, Bind: p.Bind(p.GossipAddr), Advertise: p.AdvertisedGossip(),
		Keyring: s.credentials.joinTokens.gossipKeys, Log: s.log, Stopping: s.stopping}
}

// adviseOtherPort adds an example to the error for a port that is in use, and returns other errors unchanged.
func adviseOtherPort(err error, flag, addr string) error {
	if err == nil || !strings.Contains(err.Error(), unix.EADDRINUSE.Error()) { // memberlist does not wrap errors
		return err
	}
	host, text, _ := net.SplitHostPort(addr) // The settings have checked the address.
	port, _ := strconv.Atoi(text)
	return fmt.Errorf("%w; stop the other process, or choose another port, for example with %s %s",
		err, flag, net.JoinHostPort(host, strconv.Itoa(port%64000+1000)))
}

// connectionsMax returns the limit of the client port. A setting cannot take the files that the storage and the other nodes
// need, because the node would end.
func (s *server) connectionsMax() int {
	available, limit := resources.Available(), s.cfg.Server.ConnectionsMax
	usual := available.ConnectionsMax(s.cfg.Server.HeaderBytesMax)
	usual = available.ConnectionsBeside(usual, connlimit.Reserve(usual))
	if limit == 0 {
		return usual
	}
	sockets := available.SocketsMax()
	return min(limit, max(sockets-connlimit.Reserve(sockets), usual))
}

// tablesMax returns the number of tables that the database can keep open beside the connections.
func (s *server) tablesMax() int {
	limit := s.connectionsMax()
	return resources.Available().TablesBeside(limit + connlimit.Reserve(limit))
}

func (s *server) clientConnConfig() connlimit.Config {
	protocols := s.cfg.TLS.Protocols()
	return connlimit.Config{Max: s.connectionsMax(), UnackedTimeout: s.cfg.Server.IdleTimeout,
		HTTP2: protocols.HTTP2() || protocols.UnencryptedHTTP2(), MetricsPrefix: "mainstem_connections", Metrics: s.metrics}
}

// adminConnConfig lets new connections replace active ones, so that a probe of a load balancer is
// never rejected.
func (s *server) adminConnConfig() connlimit.Config {
	return connlimit.Config{Max: adminConnsMax, ReplaceActive: true, UnackedTimeout: s.cfg.Server.IdleTimeout,
		MetricsPrefix: "mainstem_admin_connections", Metrics: s.metrics}
}

// httpServer returns a server with the limits of all ports.
func httpServer(c settings.Server, h http.Handler, conns *connlimit.Listener, log *slog.Logger) *http.Server {
	server := &http.Server{
		Handler:           body.LimitTime(h, c.ReadBodyTimeout),
		ReadHeaderTimeout: c.ReadHeaderTimeout,
		IdleTimeout:       c.IdleTimeout,
		MaxHeaderBytes:    int(c.HeaderBytesMax),
		HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: admit.StreamWindowBytes,
			MaxReceiveBufferPerConnection: admit.ConnectionWindowBytes},
		ConnState: conns.Track,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return conns.ConnContext(auth.WithConnection(ctx), c)
		},
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug), // of connections that clients abort
	}
	server.RegisterOnShutdown(conns.CloseUnused)
	return server
}

// installFastPath lets small appends reach the handler of the client port without net/http.
func (s *server) installFastPath(standard *http.Server, handler http.Handler) *fastpath.Server {
	base := s.cfg.HTTP.BasePath + "/"
	isStream := func(path string) bool {
		return strings.HasPrefix(path, base) && !strings.Contains(path, "/__ds") && !adminapi.Serves(path)
	}
	fast := fastpath.Install(standard, fastpath.Config{Handler: handler, AllowsPath: isStream, Log: s.log})
	s.metrics.MustRegister(metricset.Counter("mainstem_http_fast_path_requests_total",
		"Small appends that the HTTP fast path has served.", func() float64 { return float64(fast.Requests()) }))
	return fast
}

// asyncConns returns nil if connections cannot be taken from net/http: with TLS, and on systems other
// than Linux.
func (s *server) asyncConns() httpapi.AsyncConns {
	if s.credentials.clientTLS != nil {
		return nil
	}
	poller, err := asyncconn.Open()
	if err != nil {
		if !errors.Is(err, asyncconn.ErrUnsupported) {
			s.log.Warn("SSE connections cannot be taken from net/http and need more memory", "err", err)
		}
		return nil
	}
	s.opened.Push("poller", poller.Close)
	return asyncConns{poller}
}

// asyncConns implements httpapi.AsyncConns.
type asyncConns struct{ poller *asyncconn.Poller }

func (a asyncConns) TakeOver(w http.ResponseWriter, notify func()) (httpapi.AsyncConn, error) {
	return a.poller.TakeOver(w, notify)
}
