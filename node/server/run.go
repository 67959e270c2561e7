package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"mainstem/cluster"
	"mainstem/cluster/raftmetrics"
	"mainstem/httpapi/adminapi"
	"mainstem/httpapi/overview"
	"mainstem/internal/closers"
	"mainstem/internal/conditions"
	"mainstem/internal/logqueue"
	"mainstem/internal/phase"
	"mainstem/internal/resources"
	"mainstem/internal/shell"
	"mainstem/internal/tracing"
	"mainstem/node"
	"mainstem/node/settings"
	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/storage/objectstore"
)

// readyPollInterval is the time between two checks whether a started node is ready.
const readyPollInterval = 20 * time.Millisecond

// Config configures Run.
type Config struct {
	Settings settings.Loaded
	Version  string // of the program
	// LogTo receives the log. The node waits for each write, so a process passes a *logqueue.Writer and flushes it at its end.
	LogTo io.Writer
	// Reloads makes the node reload its credentials. It may be nil.
	Reloads <-chan os.Signal
	// Ready is called once, when the node can serve requests. nil: nothing is called.
	Ready func(clients net.Addr, adminToken string)
	// RefusedOrigin is called, possibly concurrently, for each request of a web page that http.cors_origins does not
	// permit. The origin is unchecked text from the client. It may be nil.
	RefusedOrigin func(origin string)
}

// server is a running node with its ports.
type server struct {
	cfg     settings.Loaded
	version string
	log     *slog.Logger
	recent  *adminapi.RecentLog // the last lines of log
	queue   *logqueue.Writer    // of log; nil if the lines go directly to their output
	metrics *prometheus.Registry
	tracer  trace.Tracer // nil if requests are not traced

	refusedOrigin func(origin string) // Config.RefusedOrigin

	conditions  *conditions.List
	stopping    <-chan struct{} // closed when the context of Run ends
	refusal     chan error      // see refuse
	credentials *credentials
	ports       *ports
	startup     *startup
	node        *node.Node          // nil until it is open
	admin       *adminapi.API       // nil until the node is open
	overview    *overview.Collector // nil until the node is open

	member      atomic.Pointer[cluster.Node] // node.Cluster for exit, which other goroutines call
	opened      closers.Stack
	isAbandoned atomic.Bool // the close has not ended in time, and Run has returned
}

// Run runs a node until ctx ends, the node fails, or its cluster removes it. An error of the start has the
// phase in which it occurred.
func Run(ctx context.Context, cfg Config) (err error) {
	s := newServer(cfg)
	s.refusedOrigin = cfg.RefusedOrigin
	s.stopping, s.refusal = ctx.Done(), make(chan error, 1)
	var deadline time.Time // end of the shutdown timeout
	tasksErr := make(chan error, 1)
	defer func(ctx context.Context) {
		closeErr := s.close(deadline)
		if len(tasksErr) > 0 {
			err = errors.Join(err, <-tasksErr)
		}
		failure := err
		err = errors.Join(err, closeErr)
		if failure != nil && s.node == nil {
			s.announceFailedStart(ctx, failure)
		}
	}(ctx)
	if s.credentials, err = openCredentials(s.cfg.Config, s.log, s.metrics); err != nil {
		return err
	}
	s.credentials.watchExpiries(s.conditions)
	s.credentials.watch(s.conditions)
	resources.LimitMemory(s.log)
	defer resources.PaceGC()()
	if err := s.openTracing(); err != nil {
		return phase.Start.In(err)
	}
	if err := s.listen(); err != nil {
		if errors.Is(err, context.Canceled) { // The stop has ended the lookup of a name.
			return nil
		}
		return phase.Bind.In(err)
	}
	ctx, end := context.WithCancel(ctx)
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.Go(s.ports.clients.serve)
	if s.ports.admin != nil {
		tasks.Go(s.ports.admin.serve)
	}
	tasks.Go(func() error { return s.credentials.run(ctx) })
	tasks.Go(func() error { return s.awaitRefusal(ctx) })
	tasks.Go(func() error { s.reloadOn(ctx, cfg.Reloads); return nil })
	if err = s.start(ctx); err == nil && s.node != nil {
		s.awaitReady(ctx, cfg.Ready)
		select {
		case <-ctx.Done():
		case <-s.node.Cluster.Removed():
		}
	}
	deadline = time.Now().Add(s.cfg.Server.ShutdownTimeout)
	s.opened.Push("ports and credentials", func() error {
		end()
		tasksErr <- tasks.Wait()
		return nil
	})
	s.opened.Push("clients and leadership", s.stop)
	return err
}

// Check loads the files, the credentials and the clients that Run loads, and returns all errors. It opens no
// port, sends no request, and neither reads nor changes the data directory.
func Check(cfg Config) error {
	cfg.Settings.Log.Level = "warn"
	s := newServer(cfg)
	s.logPeerAccess()
	_, err := openCredentials(s.cfg.Config, s.log, s.metrics)
	tracingErr := s.openTracing()
	store, tierErr := s.openTierStore()
	if store != nil {
		tierErr = errors.Join(s.checkTierCredentials(), store.Close(true))
	}
	return errors.Join(err, phase.Start.In(tracingErr), phase.Open.In(tierErr), phase.Open.In(s.checkDataDir()),
		s.opened.Close())
}

func (s *server) checkTierCredentials() error {
	warning, err := objectstore.CheckCredentials(s.cfg.Tier.URL)
	if err != nil {
		return fmt.Errorf("the credentials for tier.url (--tier-url): %w", err)
	}
	if warning != "" {
		s.log.Warn("the tier has no configured credentials", "reason", warning)
	}
	return nil
}

// checkDataDir returns an error if a file is in the way of the data directory. The directory may be missing or
// belong to another user.
func (s *server) checkDataDir() error {
	if s.cfg.Storage.InMemory() {
		return nil
	}
	if _, err := os.Stat(s.cfg.Storage.DataDir + "/."); errors.Is(err, unix.ENOTDIR) {
		return fmt.Errorf("--data-dir: %s or one of its parents is not a directory", s.cfg.Storage.DataDir)
	}
	return nil
}

func newServer(cfg Config) *server {
	s := &server{cfg: cfg.Settings, version: cfg.Version, recent: &adminapi.RecentLog{}, metrics: newRegistry(cfg.Version)}
	s.log = newLogger(s.cfg.Log, withoutSecrets{cfg.LogTo, s.cfg.Redactor()}, s.recent)
	s.conditions = conditions.New(conditions.Config{NodeID: s.cfg.Cluster.NodeID, Log: s.log, Metrics: s.metrics,
		Secrets: s.cfg.Redactor()})
	s.watchLog(cfg.LogTo)
	return s
}

// newRegistry returns a registry with the metrics of the process. The packages register their own.
func newRegistry(version string) *prometheus.Registry {
	r := prometheus.NewRegistry()
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "mainstem_build_info", Help: "1; the labels have the version.",
		ConstLabels: prometheus.Labels{"version": version, "goversion": runtime.Version()},
	})
	build.Set(1)
	r.MustRegister(build, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	raftmetrics.Register(r)
	return r
}

func (s *server) openTracing() error {
	c := s.cfg.Tracing
	if c.Endpoint == "" {
		return nil
	}
	c.Version, c.Log, c.Conditions = s.version, s.log, s.conditions
	exporter, err := tracing.Open(c)
	if err != nil {
		return fmt.Errorf("observability.otlp_endpoint (--otlp-endpoint): %w", err)
	}
	s.opened.Push("traces", exporter.Close)
	s.tracer = exporter.Tracer()
	s.log.Info("sending traces", "to", settings.HideCredentials(c.Endpoint), "sample_ratio", c.SampleRatio)
	return nil
}

// start opens the node. It returns nil early if ctx ends.
func (s *server) start(ctx context.Context) error {
	var data *node.Storage
	for _, step := range []struct {
		phase phase.Phase
		do    func() error
	}{
		{phase.Open, func() (err error) { data, err = s.openStorage(); return err }},
		{phase.Join, func() error { return s.openNode(data) }},
		{phase.Start, s.serveNode},
	} {
		if ctx.Err() != nil {
			return nil
		}
		s.startup.enter(step.phase)
		if err := step.do(); err != nil {
			return step.phase.In(adviseRecovery(err, s.cfg.Storage.DataDir))
		}
	}
	return nil
}

func (s *server) openStorage() (*node.Storage, error) {
	dir, err := s.openDataDir()
	if err != nil {
		return nil, err
	}
	s.watchMachine(dir)
	cfg := s.nodeConfig(dir)
	cfg.Tier.URL, cfg.WatchFiles = s.cfg.Tier.URL, true
	if cfg.Tier.Store, err = s.openTierStore(); err != nil {
		return nil, err
	}
	data, err := node.OpenStorage(cfg)
	if err != nil {
		return nil, err
	}
	s.opened.PushWhole("storage", data)
	return data, nil
}

// openDataDir creates and locks the data directory, and stores the admin token in it. It returns "" for a
// node that keeps its data in memory.
func (s *server) openDataDir() (datadir.Dir, error) {
	unix.Umask(0o077) // only the user of this process can read the files that the libraries create
	if s.cfg.Storage.InMemory() {
		dir, err := s.tempDir("mainstem-memory-") // for the admin token
		if err != nil {
			s.credentials.logTokenError(err)
		}
		s.credentials.storeAdminToken(dir)
		return "", nil
	}
	path := s.cfg.Storage.DataDir
	if s.cfg.Storage.Temporary {
		var err error
		if path, err = s.tempDir("mainstem-dev-"); err != nil {
			return "", err
		}
	}
	dir := datadir.Dir(path)
	lock, err := node.LockDir(dir, s.cfg.Cluster.NodeID, s.log)
	if errors.Is(err, os.ErrPermission) {
		err = fmt.Errorf("%w; make the user %d the owner of %s", err, os.Geteuid(), path)
	}
	if err != nil {
		return "", fmt.Errorf("--data-dir: %w", err)
	}
	if err := datadir.MakePrivate(dir); err != nil { // LockDir has logged it.
		keepWarning(s.conditions, conditions.Fault{Cause: "other users may be able to read the data directory: " + err.Error()})
	}
	if reason := datadir.Transient(dir); reason != "" && !s.cfg.Storage.Temporary {
		s.log.Warn("the data is lost when this container is replaced", "data_dir", path, "reason", reason,
			"fix", "mount a persistent volume at the data directory: docs/guides/install.md")
		keepWarning(s.conditions, conditions.Fault{
			Cause: "the data is lost when this container is replaced: " + reason, Fix: "mount a persistent volume at " + path})
	}
	s.opened.Push("data directory", lock.Close)
	s.credentials.storeAdminToken(path)
	return dir, nil
}

// tempDir creates a directory that is deleted when the server is closed.
func (s *server) tempDir(prefix string) (string, error) {
	dir, err := os.MkdirTemp("", prefix)
	if err != nil {
		return "", fmt.Errorf("create a temporary directory: %w", err)
	}
	s.opened.Push("temporary directory", func() error { return os.RemoveAll(dir) })
	return dir, nil
}

// openTierStore returns nil if the tier is off.
func (s *server) openTierStore() (objectstore.Bucket, error) {
	if s.cfg.Tier.URL == "" {
		return nil, nil
	}
	access := objectstore.Config{AzureConnection: os.Getenv(objectstore.AzureVariable)}
	store, err := objectstore.OpenBucket(s.cfg.Tier.URL, access)
	if err != nil {
		return nil, fmt.Errorf("tier.url (--tier-url): %w", err)
	}
	return store, nil
}

func (s *server) openNode(data *node.Storage) (err error) {
	s.logSettings() // after the ports and the storage, so that their errors are easy to see
	if s.node, err = node.Open(data); err != nil {
		return err
	}
	s.opened.PushWhole("node", s.node)
	s.member.Store(s.node.Cluster)
	s.opened.Push("release of memory", resources.ReleaseAfterLoads(s.node.ReleaseCaches))
	return nil
}

// serveNode passes all further requests to the node.
func (s *server) serveNode() (err error) {
	s.ports.clients.listener.Watch(s.node.Vitals)
	s.overview = overview.Open(s.overviewConfig())
	s.opened.Push("overview", s.overview.Close)
	if s.admin, err = adminapi.New(s.adminConfig()); err != nil {
		return err
	}
	s.startup.finish(s.routes())
	return nil
}

// adviseRecovery adds to an error of damaged data how to repair the node.
func adviseRecovery(err error, dir string) error {
	if !errors.Is(err, storage.ErrCorrupt) {
		return err
	}
	arguments := shell.Quote(dir)
	if _, _, err := datadir.ReadIdentity(vfs.Default, datadir.Dir(dir)); errors.Is(err, storage.ErrCorrupt) {
		arguments += " --node-id NODE --cluster-id CLUSTER (mainstem cluster status --url ANOTHER-NODE prints both)"
	}
	return fmt.Errorf("%w; if the other nodes of the cluster have a quorum, run mainstem recover resync --data-dir %s "+
		"and start this node again with --join: the command keeps the old data in another directory, "+
		"and the node receives its data from the other nodes; if this is the only node, put back what was moved away, "+
		"or see \"A single node is damaged\" in docs/guides/recovery.md", err, arguments)
}

// awaitReady returns when the node is ready or has to stop.
func (s *server) awaitReady(ctx context.Context, ready func(clients net.Addr, adminToken string)) {
	tick := time.NewTicker(readyPollInterval)
	defer tick.Stop()
	for s.node.Cluster.Ready() != nil {
		select {
		case <-ctx.Done():
			return
		case <-s.node.Cluster.Removed():
			return
		case <-tick.C:
		}
	}
	addr := s.ports.clients.listener.Addr()
	s.log.Info("ready", "node", s.cfg.Cluster.NodeID, "clients", addr.String(), "version", s.version)
	if ready != nil {
		ready(addr, s.credentials.adminToken.Valid()[0])
	}
}
