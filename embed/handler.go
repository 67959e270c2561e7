package embed

import (
	"net"
	"net/http"
	"net/url"

	"mainstem/auth"
	"mainstem/cluster"
	"mainstem/httpapi/adminapi"
	"mainstem/httpapi/body"
	"mainstem/httpapi/problem"
	"mainstem/node"
)

// newHandler returns the handler of the probes and the streams.
func newHandler(n *node.Node, cfg Config) (http.Handler, error) {
	probes, err := adminapi.New(adminapi.Config{Health: health{n}, Origins: cfg.HTTP.WithDefaults().CORSOrigins})
	if err != nil {
		return nil, err
	}
	streams := body.LimitTime(n.Streams, 0)
	if cfg.HTTP.Authenticator == nil {
		streams = checkHost(cfg, streams)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if adminapi.IsProbe(r.URL.Path) {
			probes.ServeHTTP(w, r)
		} else {
			streams.ServeHTTP(w, r)
		}
	}), nil
}

// checkHost prevents DNS rebinding to a loopback address. On other addresses, the host names are those of the
// program, which the node does not know. A request with Sec-Fetch-Site needs no check: browsers send this header
// only to localhost, and to a name that they have verified with TLS.
func checkHost(cfg Config, next http.Handler) http.Handler {
	var hosts auth.Hosts
	for _, name := range cfg.AllowedHosts {
		hosts = append(hosts, auth.NormalizeHost(name))
	}
	if public, err := url.Parse(cfg.HTTP.PublicURL); err == nil {
		hosts = append(hosts, auth.NormalizeHost(public.Hostname()))
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
		if local != nil && local.IP.IsLoopback() && r.Header["Sec-Fetch-Site"] == nil {
			if rejection := hosts.Check(r); rejection != nil {
				problem.Write(w, r, rejection)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// health has no checks of a cluster, because the node is alone.
type health struct{ *node.Node }

func (health) ClusterChecks() []cluster.Check { return nil }
