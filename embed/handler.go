package embed

import (
	"net"
	"net/http"
	"net/url"

	"mainstem/auth"
	"mainstem/cluster"
	"mainstem/httpapi/adminapi"
	"mainstem/httpapi/body"
	"mainstem/httpapi/forwarded"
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
		streams = checkAnonymous(cfg, streams)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if adminapi.IsProbe(r.URL.Path) {
			probes.ServeHTTP(w, r)
		} else {
			streams.ServeHTTP(w, r)
		}
	}), nil
}

// checkAnonymous keeps a node at a loopback address local, unless its Config has public names, and prevents DNS rebinding.
// On other addresses, the host names are those of the program, which the node does not know. Sec-Fetch-Site rules out
// rebinding: browsers send this header only to localhost, and to a name that they have verified with TLS.
func checkAnonymous(cfg Config, next http.Handler) http.Handler {
	var hosts auth.Hosts
	for _, name := range cfg.AllowedHosts {
		hosts = append(hosts, auth.NormalizeHost(name))
	}
	if public, err := url.Parse(cfg.HTTP.PublicURL); err == nil {
		hosts = append(hosts, auth.NormalizeHost(public.Hostname()))
	}
	isLocal := len(cfg.AllowedHosts) == 0 && cfg.HTTP.PublicURL == ""
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var rejection *auth.Rejection
		switch local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr); {
		case local == nil || !local.IP.IsLoopback():
		case isLocal && forwarded.IsForOtherMachine(r.Header, hosts):
			rejection = auth.NotLocal("require an API key with embed.Config.HTTP.Authenticator; " +
				"if the program or the proxy checks access itself, list the public host name in embed.Config.AllowedHosts instead")
		case r.Header["Sec-Fetch-Site"] == nil:
			rejection = hosts.Check(r)
		}
		if rejection != nil {
			problem.Write(w, r, rejection)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// health has no checks of a cluster, because the node is alone.
type health struct{ *node.Node }

func (health) ClusterChecks() []cluster.Check { return nil }
