package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"mainstem/cluster/consensus"
	"mainstem/cluster/gossip"
	"mainstem/cluster/peer"
	"mainstem/internal/loglimit"
	"mainstem/internal/tasks"
)

const (
	// admissionPause is the longest time between two attempts to become a member.
	admissionPause = 500 * time.Millisecond
	// admissionLogInterval is the time between two log messages of a node that waits for a cluster.
	admissionLogInterval = 10 * time.Second
	// admissionWarnTime is the time after which these messages become one warning per minute.
	admissionWarnTime = 30 * time.Second
)

// admission makes a new node a member of a cluster. The node joins an existing cluster, or creates
// one together with other new nodes; see bootstrap.go.
type admission struct {
	cfg       Config
	log       *slog.Logger
	stable    consensus.StableStore
	identity  *ownIdentity
	group     *consensus.Group
	peers     *peer.Endpoint
	discovery Discovery
	levels    *featureLevels
	seeds     []string // the join addresses without the one of this node

	waiting       atomic.Pointer[Problem] // result of the last attempt
	bootstrapVote bootstrapVote
	mu            sync.Mutex     // held while this node becomes a member
	done          chan struct{}  // closed when this node is a member
	unequal       map[string]int // values of BootstrapExpect about which a warning was logged, by node; only used by run
}

func (a *admission) isMember() bool { return tasks.IsClosed(a.done) }

// become makes this node a member of a cluster. The cluster ID is durable before Raft starts. If
// initial is not nil, the node first creates the log of a new cluster with these members.
func (a *admission) become(ctx context.Context, clusterID string, initial []consensus.Member, how string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.isMember() {
		return nil
	}
	if ctx.Err() != nil {
		return ErrClosing
	}
	if initial != nil {
		if err := a.createLog(clusterID, initial); err != nil {
			return err
		}
	}
	if err := a.storeRole(clusterID); err != nil {
		return err
	}
	if err := a.identity.setCluster(clusterID); err != nil {
		return err
	}
	if stored, _ := a.stable.Get([]byte(ClusterKey)); string(stored) != clusterID {
		if err := a.stable.Set([]byte(ClusterKey), []byte(clusterID)); err != nil {
			return fmt.Errorf("store the ID of the cluster: %w", err)
		}
	}
	if err := a.group.Start(); err != nil {
		return err
	}
	close(a.done)
	a.log.Info("this node is a member of a cluster", "cluster", clusterID, "how", how)
	return nil
}

// run tries to become a member until it succeeds or ctx ends. Another node may also make this node
// a member; see requests.CheckCaller.
func (a *admission) run(ctx context.Context) {
	began := time.Now()
	notes, warnings := loglimit.Limiter{Interval: admissionLogInterval}, loglimit.Limiter{Interval: reminderInterval}
	for {
		missing := a.try(ctx)
		if missing == "" {
			return
		}
		fix := a.advice()
		if failures := a.discovery.SeedFailures(); len(failures) > 0 {
			missing += " (failed join addresses: " + strings.Join(failures, "; ") + ")"
		}
		a.waiting.Store(&Problem{Message: a.cfg.NodeID + " waits for " + missing, Fix: fix})
		isAlone := a.identity.clusterID() != "" && len(a.seeds) == 0 // probably a single node that has lost its data
		switch late := isAlone || time.Since(began) >= admissionWarnTime; {
		case late && warnings.Allow(""):
			a.log.Warn("this node is still not a member of a cluster", "waits_for", missing, "fix", fix)
		case !late && notes.Allow(""):
			a.log.Info("waiting for a cluster", "for", missing)
		}
		select {
		case <-a.done:
			return
		case <-a.discovery.Changed():
		case <-time.After(admissionPause):
		case <-ctx.Done():
			return
		}
	}
}

// advice says what an operator can do if this node does not become a member.
func (a *admission) advice() string {
	const checkJoin = "check that --join lists their gossip addresses, that TCP and UDP reach these ports, " +
		"and that all nodes have the same join token"
	own, nodes, expect := a.identity.clusterID(), a.discovery.Nodes(), a.cfg.BootstrapExpect
	nodes = slices.DeleteFunc(slices.Clone(nodes), isNewReadReplica)
	members, err := membersOf(nodes, own)
	switch conflicts := a.discovery.Conflicts(); {
	case len(conflicts) > 0:
		return conflicts[0].Fix()
	case err != nil:
		return "restart this node with only the addresses of one cluster in --join"
	case len(members) > 0:
		return "run `mainstem doctor` with the URL of a member; the cluster needs a leader to add this node; " +
			"if half of the voters or more have lost their data, " + seeLostMajority
	case own != "" && !a.cfg.ReadReplica:
		return "the data directory has node.json, but no data; if this is the only node, stop it and see \"A single node has " +
			"lost all its data\" in docs/guides/troubleshooting.md: put the folders back, restore a backup, or start with an " +
			"empty data directory; otherwise start the members of the cluster; " + checkJoin
	case a.cfg.ReadReplica:
		return "start the members of the cluster; " + checkJoin
	case slices.ContainsFunc(nodes, func(n gossip.Node) bool { return n.Expect != expect }):
		return "restart the new nodes with the same value of --bootstrap-expect"
	case expect > 1:
		return fmt.Sprintf("start %d nodes with different node IDs; %s", expect, checkJoin)
	case len(nodes) > 0:
		return fmt.Sprintf("to create a new cluster, restart the %[1]d new nodes with --bootstrap-expect %[1]d; "+
			"to join an existing cluster, add a running member to --join", len(nodes)+1)
	}
	return "start the other nodes; " + checkJoin + "; the nodes of a new cluster also need --bootstrap-expect"
}

// try makes one attempt to become a member. It returns what is missing, or "" if this node is a member.
func (a *admission) try(ctx context.Context) (missing string) {
	if a.isMember() {
		return ""
	}
	own, nodes := a.identity.clusterID(), a.discovery.Nodes()
	members, err := membersOf(nodes, own)
	switch {
	case err != nil:
		return err.Error()
	case len(members) > 0 && a.bootstrapVote.isFor(members[0].ClusterID):
		return "a connection from cluster " + members[0].ClusterID + ", which this node has voted for"
	case len(members) > 0:
		return a.join(ctx, members)
	case own != "":
		return "a member of cluster " + own + ", whose log this node does not have"
	case a.cfg.ReadReplica, a.cfg.BootstrapExpect == 1 && len(a.seeds) > 0: // this node must not create a cluster
		return "a member of an existing cluster at the join addresses"
	}
	return a.bootstrap(ctx, nodes)
}

// membersOf returns the nodes that are members of a cluster. It returns an error if they belong to
// different clusters, because a new node must not choose between them. own is the cluster of this
// node, or "".
func membersOf(nodes []gossip.Node, own string) (members []gossip.Node, err error) {
	cluster := own
	for _, n := range nodes {
		switch {
		case n.ClusterID == "" || own != "" && n.ClusterID != own:
			continue
		case cluster == "":
			cluster = n.ClusterID
		case cluster != n.ClusterID:
			return nil, fmt.Errorf("correct join addresses: they lead to nodes of two clusters, %s and %s", cluster,
				n.ClusterID)
		}
		members = append(members, n)
	}
	return members, nil
}

// join requests from the members of a cluster to add this node, until one does.
func (a *admission) join(ctx context.Context, members []gossip.Node) (missing string) {
	rand.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	var last error
	for _, m := range members {
		if last = a.joinThrough(ctx, m); last == nil || a.isMember() {
			return ""
		}
		a.log.Debug("not admitted", "through", m.NodeID, "err", last)
	}
	return "admission: " + last.Error()
}

// joinThrough requests from one member to add this node.
func (a *admission) joinThrough(ctx context.Context, m gossip.Node) error {
	callCtx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	id := a.identity.get()
	request := joinRequest{
		NodeID: a.cfg.NodeID, DirectoryID: id.DirectoryID, PeerAddr: a.cfg.AdvertisePeer, ClusterID: id.ClusterID,
		Level: min(byte(a.cfg.MaxLevel), *a.cfg.Level), Supported: *a.cfg.Level, readReplica: a.cfg.ReadReplica,
	}
	response, err := peer.CallJSON[joinResponse](request, func(body []byte) ([]byte, error) {
		return a.peers.CallAdmission(callCtx, peer.Target{ID: m.NodeID, Addr: m.PeerAddr}, request.method(), body)
	})
	if err != nil {
		return fmt.Errorf("join through node %q: %w", m.NodeID, err)
	}
	if response.ClusterID == "" {
		return errors.New("the response contains no cluster ID")
	}
	a.levels.observeAgreed(response.Level)
	return a.become(ctx, response.ClusterID, nil, "joined through node "+m.NodeID)
}
