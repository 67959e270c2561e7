package embed

import (
	"cmp"
	"encoding/json"
	"net/http"

	"mainstem/cluster"
	"mainstem/httpapi/adminapi"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/node"
)

// withOperatorPages serves the probes, the metrics and the status in front of streams. With
// HTTP.Authenticator, it serves only the probes: the registry can contain metrics of the whole program.
func withOperatorPages(n *node.Node, cfg Config, streams http.Handler) (http.Handler, error) {
	api, err := adminapi.New(adminapi.Config{Health: health{n}, Metrics: cmp.Or(cfg.HTTP.Metrics, cfg.Metrics),
		Origins: cfg.HTTP.WithDefaults().CORSOrigins})
	if err != nil {
		return nil, err
	}
	all := cfg.HTTP.Authenticator == nil && cfg.HTTP.Gate == nil
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path := r.URL.Path; {
		case adminapi.IsProbe(path), all && path == wire.MetricsPath:
			api.ServeHTTP(w, r)
		case all && path == wire.StatusPath && (r.Method == http.MethodGet || r.Method == http.MethodHead):
			serveStatus(w, r, n)
		default:
			streams.ServeHTTP(w, r)
		}
	}), nil
}

func serveStatus(w http.ResponseWriter, r *http.Request, n *node.Node) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(n.Cluster.Status(r.Context())) // An error means that the client has disconnected.
}

// health has no checks of a cluster, because the node is alone.
type health struct{ *node.Node }

func (health) ClusterChecks() []cluster.Check { return nil }
