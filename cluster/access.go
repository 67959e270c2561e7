package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mainstem/cluster/consensus"
)

const (
	// accessKey is the key of the accessRecord in the stable store.
	accessKey = "mainstem-access-control"
	// accessQueryInterval is the time between two calls of Access.Query for one member.
	accessQueryInterval = 5 * time.Second
)

// Errors of Node.CheckAccess. Clients without credentials can read them, so they name no member.
var (
	ErrAccessMissing = errors.New("this node serves no clients, because it has no access control and other members " +
		"of its cluster have it; restart it with their auth settings, or set auth.allow_anonymous (--allow-anonymous)")
	ErrAccessUnknown = errors.New("this node serves no clients until the members of its cluster have reported " +
		"whether they have access control")
)

// Access describes how this node admits clients. Each node stores all streams, so one node without
// access control opens the data of the whole cluster.
type Access struct {
	// Controlled is true if clients need a credential or a certificate.
	Controlled bool
	// AllowAnonymous permits this node to serve clients without access control although other members have it.
	AllowAnonymous bool
	// Query finds out whether a member has access control if its reports do not say so, as those of
	// feature level 4. describe calls Node.Describe for that member.
	Query func(describe func(topic string) ([]byte, error)) (controlled bool, err error)
	// KeyDigests returns a checksum for each kind of keys that must be the same on all members. It may be nil.
	KeyDigests func() map[string]string
}

// accessReport is the part of a report about access control.
type accessReport struct {
	// Controlled lists the members with access control, according to the sender.
	Controlled []string          `json:"controlled"`
	KeyDigests map[string]string `json:"key_digests,omitempty"` // Access.KeyDigests
}

// accessRecord is what a node stores about access control, so that it decides correctly after a
// restart while the other members are down.
type accessRecord struct {
	Controlled []string `json:"controlled"` // other members with access control
	Informed   bool     `json:"informed"`   // Controlled is the result of reports
	Added      bool     `json:"added"`      // the node has never been permitted to serve clients
}

// accessDecision says whether this node may serve clients. It is immutable.
type accessDecision struct {
	err      error
	added    bool
	exposes  bool            // accessWatch.exposes
	reported map[string]bool // copy of accessWatch.reported
}

// accessWatch follows which members have access control. A member counts with its last report until
// it sends another one or is removed. All methods accept nil, which is a node without Config.Access.
type accessWatch struct {
	cfg    Access
	nodeID string
	log    *slog.Logger
	group  *consensus.Group
	stable consensus.StableStore

	decision atomic.Pointer[accessDecision]

	mu       sync.Mutex // guards the fields below
	record   accessRecord
	admitted bool                 // since the start, reports have shown a cluster without access control
	exposes  bool                 // the node serves clients although other members have access control
	stored   string               // record in stable
	reported map[string]bool      // by member: true after a report since the start, false after a failed exchange
	queried  map[string]time.Time // last successful Access.Query
}

// openAccessWatch loads the record of the last run. hasState is false for a new node.
func openAccessWatch(cfg Config, group *consensus.Group, stable consensus.StableStore, hasState bool) *accessWatch {
	if cfg.Access == nil {
		return nil
	}
	w := &accessWatch{cfg: *cfg.Access, nodeID: cfg.NodeID, log: cfg.Log, group: group, stable: stable,
		reported: map[string]bool{}, queried: map[string]time.Time{}}
	if b, err := stable.Get([]byte(accessKey)); err == nil && hasState && json.Unmarshal(b, &w.record) == nil {
		w.stored = string(b)
	} else {
		w.record = accessRecord{Added: !hasState}
	}
	w.decision.Store(&accessDecision{err: ErrAccessUnknown, added: w.record.Added})
	return w
}

// CheckAccess returns nil if this node may serve clients, and otherwise ErrAccessMissing or
// ErrAccessUnknown. added is true if it has never been permitted to serve them. It sends no request.
func (n *Node) CheckAccess() (added bool, err error) {
	w := n.access
	if w == nil || w.isExempt() {
		return false, nil
	}
	d := w.decision.Load()
	if errors.Is(d.err, ErrAccessUnknown) {
		w.update()
		d = w.decision.Load()
	}
	// A leader that has returned can send new data before its first report.
	if leader := w.group.Leader().ID; d.err == nil && leader != "" && leader != w.nodeID && !d.reported[leader] {
		return d.added, ErrAccessUnknown
	}
	return d.added, d.err
}

func (w *accessWatch) isExempt() bool { return w.cfg.Controlled || w.cfg.AllowAnonymous }

// ownReport returns the part of the report of this node.
func (w *accessWatch) ownReport() *accessReport {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	r := &accessReport{Controlled: slices.Clone(w.record.Controlled), KeyDigests: w.keyDigests()}
	if w.cfg.Controlled {
		r.Controlled = append(r.Controlled, w.nodeID)
	}
	return r
}

// observe applies the report of a member. What the member says about a third one counts only until
// that one reports itself.
func (w *accessWatch) observe(from string, r *accessReport) {
	if w == nil || r == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	controlled := slices.DeleteFunc(w.record.Controlled, func(id string) bool { return id == from })
	for _, id := range r.Controlled {
		if id == from || id != w.nodeID && !w.reported[id] {
			controlled = append(controlled, id)
		}
	}
	slices.Sort(controlled)
	w.record.Controlled, w.reported[from] = slices.Compact(controlled), true
	w.decide()
}

// queryIfDue calls Access.Query for a member whose report says nothing about access control.
func (w *accessWatch) queryIfDue(ctx context.Context, id string,
	describe func(ctx context.Context, id, topic string) ([]byte, error)) {
	if w == nil {
		return
	}
	w.mu.Lock()
	due := time.Since(w.queried[id]) >= accessQueryInterval
	w.mu.Unlock()
	if !due {
		return
	}
	controlled, err := w.cfg.Query(func(topic string) ([]byte, error) { return describe(ctx, id, topic) })
	if err != nil {
		w.log.Debug("no access settings", "from", id, "err", err)
		w.observeFailure(id)
		return
	}
	r := &accessReport{}
	if controlled {
		r.Controlled = []string{id}
	}
	w.observe(id, r)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.queried[id] = time.Now()
}

// observeFailure records that a member did not respond. It can return with other settings.
func (w *accessWatch) observeFailure(id string) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.queried, id)
	if _, tried := w.reported[id]; !tried {
		w.reported[id] = false
	}
}

// update decides again, because the members can have changed.
func (w *accessWatch) update() {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.decide()
}

// decide publishes a new decision, and stores the record. The caller holds mu.
func (w *accessWatch) decide() {
	members := w.group.Members()
	if _, isMember := findMember(members, w.nodeID); !isMember {
		return // The log of a new node does not have the current members yet.
	}
	removed := func(id string) bool { _, ok := findMember(members, id); return !ok }
	w.record.Controlled = slices.DeleteFunc(w.record.Controlled, removed)
	maps.DeleteFunc(w.reported, func(id string, _ bool) bool { return removed(id) })
	maps.DeleteFunc(w.queried, func(id string, _ time.Time) bool { return removed(id) })
	before := w.decision.Load().err
	allTried := len(w.reported) == len(members)-1
	// The first entries in the log of a node that was added again can name it as the only member.
	alone := len(members) == 1 && (!w.record.Added || w.group.Leader().ID == w.nodeID)
	confirmed := allTried && (alone || slices.Contains(slices.Collect(maps.Values(w.reported)), true))
	w.record.Informed = w.record.Informed || confirmed
	var err error
	switch {
	case w.isExempt(), w.admitted:
	case len(w.record.Controlled) > 0:
		err = ErrAccessMissing
	case !w.record.Informed, !allTried && before != nil:
		err = ErrAccessUnknown
	}
	// A node that has found its cluster open serves clients until it stops, so that access control can be
	// turned on node by node. The record alone is not enough: the members can have changed since it was stored.
	w.admitted = w.admitted || confirmed && err == nil
	exposes := err == nil && !w.isExempt() && len(w.record.Controlled) > 0
	if exposes && !w.exposes {
		w.log.Error("this node serves all streams without access control, and other members have it; "+
			"restart it with their auth settings", "members_with_access_control", w.record.Controlled)
	}
	w.exposes = exposes
	w.record.Added = w.record.Added && err != nil
	w.decision.Store(&accessDecision{err: err, added: w.record.Added, exposes: exposes, reported: maps.Clone(w.reported)})
	switch was, is := errors.Is(before, ErrAccessMissing), errors.Is(err, ErrAccessMissing); {
	case is && !was:
		w.log.Error("clients are refused", "err", err, "members_with_access_control", w.record.Controlled)
	case was && !is:
		w.log.Warn("no member has access control any more")
	}
	w.store()
}

// store writes the record if it has changed. After an error, the next call tries again.
func (w *accessWatch) store() {
	b, _ := json.Marshal(w.record) // These types cannot cause an error.
	if string(b) == w.stored {
		return
	}
	if err := w.stable.Set([]byte(accessKey), b); err != nil {
		w.log.Warn("the members with access control were not stored", "err", err)
		return
	}
	w.stored = string(b)
}
