package embed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/cluster"
	"mainstem/cluster/consensus"
	"mainstem/internal/closers"
	"mainstem/internal/cors"
	"mainstem/node"
	"mainstem/storage"
	"mainstem/storage/datadir"
)

const (
	nodeID = "embedded"

	cacheBytes    = 16 << 20
	memTableBytes = 8 << 20

	// electionTimeout is short, because there is no other candidate.
	electionTimeout = 50 * time.Millisecond
	// closeTimeout limits the time for which Close waits for live readers.
	closeTimeout = 5 * time.Second
	// hangTimeout limits the rest of Close.
	hangTimeout = time.Minute
)

// Node is an open node.
type Node struct {
	node    *node.Node
	handler http.Handler
	data    closers.Stack // the locked directory, its content and node

	closing  sync.Once
	closeErr error
}

// Open opens a node. The node accepts requests at once; they wait some tenths of a second until it can
// answer them.
func Open(cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	n := &Node{}
	if err := n.open(cfg); err != nil {
		return nil, errors.Join(fmt.Errorf("open an embedded node: %w", err), n.data.Close())
	}
	return n, nil
}

func (n *Node) open(cfg Config) error {
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	cfg.Metrics = cmp.Or(cfg.Metrics, prometheus.NewRegistry())
	for _, origin := range cfg.HTTP.CORSOrigins {
		if warning := cors.Warning(origin); warning != "" {
			cfg.Log.Warn("setting", "note", "HTTP.CORSOrigins: "+warning)
		}
	}
	dir := datadir.Dir(cfg.Dir)
	if dir != "" {
		lock, err := node.LockDir(dir, nodeID, cfg.Log)
		if err != nil {
			return err
		}
		n.data.Push("data directory", lock.Close)
	}
	data, err := node.OpenStorage(node.Config{
		ID: nodeID, Dir: dir,
		Database: storage.Config{CacheBytes: cacheBytes, MemTableBytes: memTableBytes},
		Cluster: cluster.Config{MaxLevel: cfg.MaxFeatureLevel, Config: consensus.Config{
			HeartbeatTimeout: electionTimeout, ElectionTimeout: electionTimeout, LeaderLeaseTimeout: electionTimeout,
		}},
		HTTP:        cfg.HTTP,
		Environment: node.Environment{Fatal: cfg.Fatal, Log: cfg.Log, Metrics: cfg.Metrics},
	})
	if err != nil {
		return err
	}
	n.data.PushWhole("storage", data)
	if n.node, err = node.Open(data); err != nil {
		return err
	}
	n.data.PushWhole("node", n.node)
	n.handler, err = newHandler(n.node, cfg)
	return err
}

// ServeHTTP implements http.Handler. It needs the path as the client sent it, because stream names can
// contain what http.ServeMux removes from a path, such as gid://app/Room/1.
//
// The ReadTimeout and the WriteTimeout of the http.Server do not apply to its requests, because they would end each live
// read. The node instead ends a request whose client makes no progress. A wrapper of w needs the method Unwrap for
// this; see http.ResponseController.
func (n *Node) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// body.LimitTime replaces the deadline for reads. Without support for deadlines, those of the server remain.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
	n.handler.ServeHTTP(w, r)
}

// Ready returns nil when the node can serve reads and writes.
func (n *Node) Ready() error { return n.node.Cluster.Ready() }

// Close ends live reads and closes the node. Call it when the http.Server accepts no more requests, or with
// http.Server.RegisterOnShutdown. Close can be called again, and returns the same error then.
//
// If a part of the node hangs for a minute, or waits for space on a full disk, Close returns an error that names this part.
// The directory stays locked until the part has ended, or the process exits. No acknowledged data is lost.
func (n *Node) Close() error {
	n.closing.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		n.node.Drain(ctx, 0, 0)
		n.closeErr = errors.Join(n.node.Streams.Close(ctx), n.closeData())
	})
	return n.closeErr
}

func (n *Node) closeData() error {
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	ctx, cancel = n.node.UntilStuck(ctx)
	defer cancel()
	return n.data.CloseUntil(ctx)
}
