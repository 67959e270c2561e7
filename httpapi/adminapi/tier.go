package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"mainstem/httpapi/adminapi/wire"
	"mainstem/httpapi/problem"
	"mainstem/storage/tier"
	"mainstem/stream"
)

const (
	// tierStatusWait is the time for which a request for the status waits for other ones.
	tierStatusWait = 10 * time.Second
	// tierWriteTimeout is the time for which a client may receive nothing of a response.
	tierWriteTimeout = 10 * time.Second
)

// Tier inspects tiered storage. *tier.Tier implements it.
type Tier interface {
	Summary() (s tier.Status, ok bool)
	Status(ctx context.Context) (tier.Status, error)
	Verify(ctx context.Context, report func(o stream.Object, problem error)) error
	Garbage(ctx context.Context) (tier.Garbage, error)
}

// tierAPI serves the endpoints of the tier.
type tierAPI struct{ tier Tier }

func (t tierAPI) routes(lifetime context.Context) []route {
	return []route{
		{"GET " + wire.TierPath, admins, oneAtATime(tierStatusWait, until(lifetime, t.serveStatus))},
		{"POST " + wire.TierVerifyPath, admins, oneAtATime(time.Second, until(lifetime, t.serveVerify))},
		{"GET " + wire.TierGarbagePath, admins, oneAtATime(time.Second, until(lifetime, t.serveGarbage))},
	}
}

// oneAtATime limits a handler whose work grows with the number of objects. Further requests fail after wait.
func oneAtATime(wait time.Duration, next http.HandlerFunc) http.HandlerFunc {
	running := make(chan struct{}, 1)
	return func(w http.ResponseWriter, r *http.Request) {
		select {
		case running <- struct{}{}:
			defer func() { <-running }()
		case <-time.After(wait):
			problem.Write(w, r, problem.TierBusy.Text("this node already runs such a request; wait, or use another node"))
			return
		}
		next(w, r)
	}
}

func (t tierAPI) serveStatus(w http.ResponseWriter, r *http.Request) {
	s, err := t.tier.Status(r.Context())
	if err != nil {
		writeTierError(w, r, err)
		return
	}
	status := wire.TierStatus{
		TierSummary: tierSummary(s), Configured: s.Configured, Owner: s.State.Owner,
		Released: s.Released, Held: s.Held, Foreign: s.Foreign,
		Holds: []wire.TierHold{}, Unconfirmed: append([]string{}, s.Unconfirmed...), Problem: errorText(s.Problem),
	}
	for _, h := range s.Holds {
		at := time.UnixMilli(int64(h.At)).UTC()
		status.Holds = append(status.Holds, wire.TierHold{ID: h.ID, At: at, Sealed: h.To != 0})
	}
	setHeaders(w, "application/json")
	_ = sendLine(w, r, status) // an error means that the client has disconnected
}

// serveVerify ends at the first error of the store, because each further object would wait for a timeout.
func (t tierAPI) serveVerify(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	setHeaders(w, "application/x-ndjson")
	err := t.tier.Verify(ctx, func(o stream.Object, err error) {
		if err == nil || errors.Is(err, tier.ErrDamaged) {
			name := tier.ObjectName(o.Owner, o.ID)
			err = sendLine(w, r, wire.TierVerified{Object: name, Bytes: o.Bytes, Damage: errorText(err)})
		}
		if err != nil {
			cancel(err)
		}
	})
	if errors.Is(err, tier.ErrNotConfigured) {
		writeTierError(w, r, err)
		return
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	_ = sendLine(w, r, wire.TierVerified{Done: err == nil, Error: errorText(err)}) // The client detects a missing line.
}

func (t tierAPI) serveGarbage(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), wire.TierGarbageTimeout)
	defer cancel()
	g, err := t.tier.Garbage(ctx)
	if err != nil {
		writeTierError(w, r, err)
		return
	}
	first := func(all []string) wire.TierObjects {
		return wire.TierObjects{Count: len(all), Names: append([]string{}, all[:min(len(all), wire.TierNamesMax)]...)}
	}
	setHeaders(w, "application/json")
	_ = sendLine(w, r, wire.TierGarbage{Expired: first(g.Expired), Orphans: first(g.Orphans), Rewrites: first(g.Rewrites)})
}

// summaryOf returns nil if the node has no tier. t may be nil.
func summaryOf(t Tier) *wire.TierSummary {
	if t == nil {
		return nil
	}
	s, ok := t.Summary()
	if !ok {
		return nil
	}
	return new(tierSummary(s))
}

func tierSummary(s tier.Status) wire.TierSummary {
	return wire.TierSummary{
		LocalBytes: s.LocalBytes, LocalLimitBytes: s.State.LocalBytes, ArchivedBytes: s.State.ArchivedBytes,
		Objects: s.State.Objects, ObjectBytes: s.State.ObjectBytes, Failing: s.Problem != nil,
		Mode: s.State.Mode.String(),
	}
}

// sendLine sends one line of JSON. A client that does not read blocks other requests only until the timeout.
func sendLine(w http.ResponseWriter, r *http.Request, v any) error {
	return json.NewEncoder(newWatchedWriter(w, r, tierWriteTimeout)).Encode(v)
}

func writeTierError(w http.ResponseWriter, r *http.Request, err error) {
	if errors.Is(err, tier.ErrNotConfigured) {
		problem.Write(w, r, problem.TierNotConfigured.Text(err.Error()+"; set it, or use another node"))
		return
	}
	problem.Write(w, r, problem.TierUnavailable.Text(err.Error()+"; see docs/runbooks/TierUnavailable.md"))
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

const tierCommandTimeout = 10 * time.Second

// TierLog replicates the operations of tiered storage. *tier.Tier implements it.
type TierLog interface {
	Submit(context.Context, stream.TierOperation) error
}

func tierChangeRoutes(log TierLog, c Cluster) []route {
	return []route{{"POST " + wire.TierChangePath, admins, func(w http.ResponseWriter, r *http.Request) {
		operation, err := readTierChange(w, r, c.Status(r.Context()).ClusterID)
		if err != nil {
			problem.BadRequest(w, r, err.Error())
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), tierCommandTimeout)
		defer cancel()
		if err = log.Submit(ctx, operation); err == nil {
			err = c.WaitCurrent(ctx) // The status of this node then shows the change.
		}
		if err != nil {
			problem.Write(w, r, problem.TierUnavailable.Text("the change is not confirmed: "+err.Error()+"; try again"))
			return
		}
		writeDone(w)
	}}}
}

func readTierChange(w http.ResponseWriter, r *http.Request, clusterID string) (stream.TierOperation, error) {
	var q wire.TierChange
	if err := readKnownFields(w, r, &q); err != nil {
		return nil, err
	}
	if q.ClusterID != "" && q.ClusterID != clusterID {
		return nil, fmt.Errorf("this node belongs to cluster %s, not to %q", clusterID, q.ClusterID)
	}
	for _, mode := range []stream.TierMode{stream.TierOn, stream.TierPaused, stream.TierOff} {
		if q.Release == "" && q.Mode == mode.String() {
			return stream.SetTierMode{Mode: mode}, nil
		}
	}
	release := stream.TierCommand{Operation: stream.ReleaseHold{ID: q.Release}}
	if q.Mode != "" || release.Check() != nil {
		return nil, errors.New("set either mode to on, paused or off, or release to the ID of a hold")
	}
	return release.Operation, nil
}
