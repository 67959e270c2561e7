package server

import (
	"errors"
	"net/http"
	"time"

	"mainstem/auth"
	"mainstem/cluster"
)

// gatePollInterval is the time between two checks of a request that waits for the decision of the gate.
const gatePollInterval = 10 * time.Millisecond

// gate keeps clients away from a node without access control while other members have it, and from a restored
// node beside another cluster. It implements httpapi.Gate and adminapi.Health.
type gate struct{ *server }

// Admit holds a request while the node has not decided yet whether it serves clients.
func (g gate) Admit(r *http.Request) *auth.Rejection {
	err := g.node.Cluster.CheckSplit()
	for errors.Is(err, cluster.ErrSplitUnknown) && r.Context().Err() == nil {
		time.Sleep(gatePollInterval)
		err = g.node.Cluster.CheckSplit()
	}
	if refusal, ok := errors.AsType[*cluster.CheckError](err); ok {
		return unavailable(refusal.Reason, refusal)
	}
	return g.checkAccess(r)
}

// checkAccess waits for the first reports of the members as long as the request would wait for a leader.
func (g gate) checkAccess(r *http.Request) *auth.Rejection {
	wait := g.cfg.Cluster.SubmitTimeout
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		wait = g.cfg.HTTP.NoLeaderGrace
	}
	_, err := g.node.Cluster.CheckAccess()
	for ; errors.Is(err, cluster.ErrAccessUnknown) && wait > 0 && r.Context().Err() == nil; wait -= gatePollInterval {
		time.Sleep(gatePollInterval)
		_, err = g.node.Cluster.CheckAccess()
	}
	if err == nil {
		return nil
	}
	reason := gateError(err).Reason
	if _, _, hasLeader := g.node.Cluster.Leader(); !hasLeader && errors.Is(err, cluster.ErrAccessUnknown) {
		reason, err = "NO_LEADER", errors.New("no leader is known, and "+err.Error())
	}
	return unavailable(reason, err)
}

func unavailable(reason string, err error) *auth.Rejection {
	return &auth.Rejection{Status: http.StatusServiceUnavailable, Reason: reason,
		Detail: err.Error() + "; nothing was read or written"}
}

// IsClosed reports whether live reads must end. It can be called during the start.
func (g gate) IsClosed() bool {
	return g.lacksAccessControl() || g.startup.isFinished() && errors.Is(g.node.Cluster.CheckSplit(), cluster.ErrSplit)
}

// lacksAccessControl reports whether only other members are known to have access control. It can be called during the start.
func (g gate) lacksAccessControl() bool {
	if !g.startup.isFinished() {
		return false
	}
	_, err := g.node.Cluster.CheckAccess()
	return errors.Is(err, cluster.ErrAccessMissing)
}

// Checks adds the gate to the checks of the node. A node that has served clients before stays ready while
// it refuses them. Otherwise, a rolling restart that turns access control on or off would wait for it forever.
func (g gate) Checks() []cluster.Check {
	check := cluster.Check{Name: "access-control"}
	if added, err := g.node.Cluster.CheckAccess(); err != nil && (added || errors.Is(err, cluster.ErrAccessUnknown)) {
		check.Err = gateError(err)
	}
	return append(g.node.Checks(), check)
}

// ClusterChecks returns those of the node.
func (g gate) ClusterChecks() []cluster.Check { return g.node.ClusterChecks() }

// gateError adds the reason for clients to an error of cluster.Node.CheckAccess.
func gateError(err error) *cluster.CheckError {
	if errors.Is(err, cluster.ErrAccessMissing) {
		return &cluster.CheckError{Reason: "ACCESS_CONTROL_MISSING", Detail: err.Error()}
	}
	return &cluster.CheckError{Reason: "STARTING", Detail: err.Error()}
}
