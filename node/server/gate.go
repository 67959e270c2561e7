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

// gate keeps clients away from a restored node beside another cluster. It implements httpapi.Gate.
type gate struct{ *server }

// Admit holds a request while the node has not decided yet whether it serves clients.
func (g gate) Admit(r *http.Request) *auth.Rejection {
	err := g.node.Cluster.CheckSplit()
	for errors.Is(err, cluster.ErrSplitUnknown) && r.Context().Err() == nil {
		time.Sleep(gatePollInterval)
		err = g.node.Cluster.CheckSplit()
	}
	if refusal, ok := errors.AsType[*cluster.CheckError](err); ok {
		return &auth.Rejection{Status: http.StatusServiceUnavailable, Reason: refusal.Reason,
			Detail: refusal.Error() + "; nothing was read or written"}
	}
	return nil
}

// IsClosed reports whether live reads must end. It can be called during the start.
func (g gate) IsClosed() bool {
	return g.startup.isFinished() && errors.Is(g.node.Cluster.CheckSplit(), cluster.ErrSplit)
}
