package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"mainstem/cluster"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/httpapi/body"
	"mainstem/httpapi/problem"
)

// Cluster reports and changes the cluster. Any node accepts a change, and the leader executes it.
// *cluster.Node implements it.
type Cluster interface {
	Status(ctx context.Context) cluster.Status
	Remove(ctx context.Context, id string) error
	Transfer(ctx context.Context, to string) error
	// Join makes this node look for a cluster at a gossip address. It returns when the node is a
	// member.
	Join(ctx context.Context, gossipAddr string) error
	WaitCurrent(ctx context.Context) error
	// CheckSplit returns an error while a restored node refuses clients, because the original cluster may still run.
	CheckSplit() error
}

func clusterRoutes(c Cluster, t Tier) []route {
	change := func(do func(r *http.Request, q wire.Change) error) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			q, err := readChange(w, r)
			if err != nil {
				problem.BadRequest(w, r, err.Error())
				return
			}
			writeResult(w, r, do(r, q))
		}
	}
	return []route{
		{"GET " + wire.StatusPath, adminsIfAccessControl, func(w http.ResponseWriter, r *http.Request) {
			setHeaders(w, "application/json")
			e := json.NewEncoder(w)
			e.SetIndent("", "  ") // for people who use curl
			_ = e.Encode(struct {
				cluster.Status
				Tier *wire.TierSummary `json:"tier,omitempty"`
			}{c.Status(r.Context()), summaryOf(t)})
		}},
		{"GET " + wire.MembersPath, adminsIfAccessControl, func(w http.ResponseWriter, r *http.Request) {
			writeJSON(w, c.Status(r.Context()).Members)
		}},
		{"DELETE " + wire.MembersPath + "/{id}", admins, change(func(r *http.Request, _ wire.Change) error {
			return c.Remove(r.Context(), r.PathValue("id"))
		})},
		{"POST " + wire.TransferPath, admins, change(func(r *http.Request, q wire.Change) error {
			return c.Transfer(r.Context(), q.To)
		})},
		{"POST " + wire.JoinPath, admins, change(func(r *http.Request, q wire.Change) error {
			return c.Join(r.Context(), q.Address)
		})},
	}
}

// readKnownFields reads an optional body. It refuses a misspelt field, which could let a change apply to another node or cluster.
func readKnownFields(w http.ResponseWriter, r *http.Request, into any) error {
	text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, bodyBytesMax))
	if err != nil || len(text) == 0 {
		return err
	}
	if err := body.DecodeKnownFields(text, into); err != nil {
		return fmt.Errorf("the body is not valid JSON for this request: %w", err)
	}
	return nil
}

// readChange reads the optional body of a request.
func readChange(w http.ResponseWriter, r *http.Request) (q wire.Change, err error) {
	if err := readKnownFields(w, r, &q); err != nil {
		return q, err
	}
	if r.URL.Path == wire.JoinPath && !isAddress(q.Address) {
		return q, fmt.Errorf("address %q is not HOST:PORT", q.Address)
	}
	return q, nil
}

func isAddress(text string) bool {
	_, port, err := net.SplitHostPort(text)
	if err != nil {
		return false
	}
	_, err = strconv.ParseUint(port, 10, 16)
	return err == nil
}

// writeResult writes the response to a change of the cluster.
func writeResult(w http.ResponseWriter, r *http.Request, err error) {
	switch {
	case err == nil:
		writeDone(w)
	case cluster.Refused(err):
		problem.Write(w, r, problem.Refused.Text(err.Error()))
	case errors.Is(err, cluster.ErrOutcomeUnknown):
		problem.Write(w, r, problem.OutcomeUnknown.Text(err.Error()+"; check the members before you repeat the request"))
	default:
		problem.Write(w, r, problem.NotChanged.Text(err.Error()))
	}
}

// LogTime repairs the time of the log. *node.Node implements it.
type LogTime interface {
	// RepairTime sets the time of the log back to the clocks of the members, if it is ahead of them.
	// It returns the size of the step, or 0.
	RepairTime(ctx context.Context) (time.Duration, error)
}

// logTimeRoutes returns a route that proposes one command, which is safe to repeat.
func logTimeRoutes(l LogTime) []route {
	return []route{{"POST " + wire.RepairTimePath, admins, func(w http.ResponseWriter, r *http.Request) {
		step, err := l.RepairTime(r.Context())
		if err != nil {
			problem.Write(w, r, problem.NotChanged.Text("the repair of the time of the log is not confirmed: "+err.Error()))
			return
		}
		writeJSON(w, wire.RepairedTime{Done: true, SetBackSeconds: step.Seconds()})
	}}}
}

// WebhookKeys holds the keys that sign webhooks. *deliver.Deliverer implements it.
type WebhookKeys interface {
	// RotateKey replaces the signing key and returns the ID of the new one.
	RotateKey(ctx context.Context) (kid string, err error)
}

func webhookRoutes(k WebhookKeys) []route {
	return []route{{"POST " + wire.RotateKeyPath, admins, func(w http.ResponseWriter, r *http.Request) {
		kid, err := k.RotateKey(r.Context())
		if err != nil {
			problem.Write(w, r, problem.NotChanged.Text("the signing key was not replaced: "+err.Error()))
			return
		}
		writeJSON(w, map[string]any{"done": true, "kid": kid})
	}}}
}
