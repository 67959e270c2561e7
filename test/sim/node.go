package sim

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/consensus"
	"mainstem/fsm"
	"mainstem/httpapi"
	"mainstem/httpapi/adminapi"
	"mainstem/node"
	"mainstem/node/deliver"
	"mainstem/storage"
	"mainstem/storage/raftlog"
	"mainstem/storage/scrub"
)

const (
	// databaseBytes limits the memory of a node's database.
	databaseBytes = 1 << 20
	// segmentBytes makes the Raft log use many files. raft-wal continues to serve what was deleted from the
	// file that it writes.
	segmentBytes = 16 << 10
)

// Node is one process. Package node assembles it as in production, with a simulated network, clock
// and disk.
type Node struct {
	*node.Node
	ID      string
	Clock   *Clock
	Metrics *prometheus.Registry

	handler http.Handler // streams and probes
	host    *host
	disco   *clustertest.Discovery

	checkTails func(when string)

	alive    context.Context // ends when the process is killed
	kill     context.CancelFunc
	requests sync.WaitGroup
	mu       sync.Mutex // guards stopped
	stopped  bool       // no request is accepted
}

// parts has everything that openNode needs.
type parts struct {
	id      string
	addr    string // for other nodes
	clock   *Clock
	host    *host
	disco   *clustertest.Discovery
	disk    *disk
	opts    *Options
	members []string
	fatal   func(error) // called after a fatal error, whose goroutine then ends

	restored       *atomic.Int64 // counts databases that were replaced by a snapshot
	checkedAppends *atomic.Int64
	checkedStates  *atomic.Int64
	checkedIDs     *atomic.Int64
}

// openNode starts a node with the data on its disk.
func openNode(p parts) (*Node, error) {
	n := &Node{ID: p.id, Clock: p.clock, Metrics: prometheus.NewRegistry(), host: p.host, disco: p.disco}
	n.alive, n.kill = context.WithCancel(context.Background())
	data, err := node.OpenStorage(p.config(n))
	if err != nil {
		return nil, err
	}
	n.checkTails = func(when string) { p.checkTails(data.Engine, when) }
	n.checkTails("at the start")
	if n.Node, err = node.Open(data); err != nil {
		return nil, errors.Join(err, data.Close())
	}
	probes, err := adminapi.New(adminapi.Config{Health: n.Node})
	if err != nil {
		return nil, errors.Join(err, n.close())
	}
	n.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if adminapi.IsProbe(r.URL.Path) {
			probes.ServeHTTP(w, r)
			return
		}
		n.Streams.ServeHTTP(w, r)
	})
	return n, nil
}

func (p parts) config(n *Node) node.Config {
	cfg := node.Config{
		ID: p.id, Dir: p.disk.dir, EraseGrace: p.opts.EraseGrace,
		Database: storage.Config{CacheBytes: databaseBytes, MemTableBytes: databaseBytes},
		RaftLog:  raftlog.Config{SegmentBytes: segmentBytes, FS: p.disk.segments()},
		Scrub:    &scrub.Config{},
		Cluster: cluster.Config{
			AdvertisePeer: p.addr, AdvertiseHTTP: p.id + ":4437", Version: "sim",
			Join: p.members, BootstrapExpect: len(p.members), Config: consensus.Config{Now: p.clock.forEntries},
		},
		Environment: node.Environment{
			FS: p.disk.fs(), Network: p.host, Discovery: p.disco, Now: p.clock.Now, Log: p.opts.Log, Metrics: n.Metrics,
			Fatal: func(err error) {
				if errors.Is(err, errFailedSync) {
					return // The goroutine has locks that the close needs. Cluster.FailSync ends the process.
				}
				p.fatal(err)
				runtime.Goexit()
			},
			Interceptor: interceptor{parts: p, node: n},
		},
	}
	if p.opts.ChecksTails && strings.HasSuffix(p.id, "2") { // This replica's decisions use packed states, and a filter that fills up.
		cfg.Machine = fsm.Config{CachedStreams: 4, PackedStateBytes: 512 << 10}
	}
	if p.opts.Cluster != nil {
		p.opts.Cluster(&cfg.Cluster)
	}
	if p.opts.Space != nil {
		cfg.Space = p.opts.Space(n)
	}
	if p.opts.HTTP != nil {
		p.opts.HTTP(&cfg.HTTP)
	}
	cfg.Compaction.DeleteRetention = p.opts.DeleteRetention
	if p.opts.Subscriptions {
		cfg.Webhooks = &deliver.Config{}
	}
	if p.opts.Tier != nil {
		p.opts.Tier(n, &cfg.Tier)
	}
	if p.opts.Scrub != nil {
		p.opts.Scrub(cfg.Scrub)
	}
	return cfg
}

// interceptor implements node.Interceptor. It makes the disk slow, counts restored snapshots, and inserts
// the mutants of Options.
type interceptor struct {
	parts
	node *Node
}

func (i interceptor) Stores(s cluster.Stores) cluster.Stores {
	s.Log, s.Stable = slowLog{s.Log.(*raftlog.Log), i.disk}, slowStable{s.Stable, i.disk.pace}
	return s
}

func (i interceptor) Machine(m cluster.Machine) cluster.Machine {
	machine := m.(*fsm.Machine)
	m = countingMachine{m, i.restored, i.node, func() { i.checkCaches(machine) }}
	if i.opts.Machine != nil {
		m = i.opts.Machine(i.node, m)
	}
	return m
}

func (i interceptor) Replica(r consensus.Replica) consensus.Replica {
	if i.opts.Replica != nil {
		r = i.opts.Replica(i.node, r)
	}
	return r
}

func (i interceptor) Consensus(c httpapi.Consensus) httpapi.Consensus {
	if i.opts.Consensus != nil {
		c = i.opts.Consensus(i.node, c)
	}
	return c
}

func (i interceptor) Database(d httpapi.Database) httpapi.Database {
	if i.opts.Database != nil {
		d = i.opts.Database(i.node, d)
	}
	return d
}

// crash stops the process as SIGKILL does. It returns when the disk is closed.
func (n *Node) crash() error {
	n.rejectRequests()
	n.kill()
	n.host.kill()
	_ = n.disco.Close()
	n.requests.Wait()
	return n.close()
}

// The timeouts of a stop, as in production.
const (
	quorumTimeout = 18 * time.Second
	finishTimeout = 6 * time.Second
	drainSpread   = 2 * time.Second
)

// terminate ends the process as SIGTERM does.
func (n *Node) terminate() error {
	n.Drain(context.Background(), quorumTimeout, drainSpread)
	n.rejectRequests()
	timeout := time.AfterFunc(finishTimeout, n.kill)
	n.requests.Wait()
	timeout.Stop()
	defer n.kill()
	return n.close()
}

func (n *Node) close() error { return errors.Join(n.Node.Close(), n.Storage.Close()) }

func (n *Node) rejectRequests() {
	n.mu.Lock()
	n.stopped = true
	n.mu.Unlock()
}

// beginRequest counts a request. It returns false if the process accepts no more requests.
func (n *Node) beginRequest() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.stopped {
		return false
	}
	n.requests.Add(1)
	return true
}

// countingMachine counts the restored snapshots, and checks what the machine caches.
type countingMachine struct {
	cluster.Machine
	restored    *atomic.Int64
	node        *Node
	checkCaches func()
}

// Snapshot implements raft.FSM.
func (w countingMachine) Snapshot() (raft.FSMSnapshot, error) {
	w.checkCaches()
	return w.Machine.Snapshot()
}

// Restore implements raft.FSM.
func (w countingMachine) Restore(source io.ReadCloser) error {
	w.restored.Add(1)
	err := w.Machine.Restore(source)
	if err == nil {
		w.node.checkTails("after a snapshot")
	}
	return err
}

// discardLog returns a log that discards everything.
func discardLog() *slog.Logger { return slog.New(slog.DiscardHandler) }
