package forwarded

import (
	"context"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"mainstem/auth"
	"mainstem/internal/cors"
)

// Config configures a Filter. The zero value trusts no proxy.
type Config struct {
	Format  Format
	Trusted []netip.Prefix // addresses of proxies
	// IdentityHeader is the header in which trusted proxies name the authenticated client; "" for none.
	IdentityHeader string
}

// proxyHeaders are the headers that only proxies may set.
var proxyHeaders = []string{
	"X-Forwarded-For", "X-Forwarded-Proto", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Prefix", "X-Real-Ip",
	"Forwarded",
}

// beginsProxyHeader has the first letters of proxyHeaders in both cases. Most headers then need no further check.
var beginsProxyHeader = func() (letters [256]bool) {
	for _, name := range proxyHeaders {
		letters[name[0]], letters[strings.ToLower(name)[0]] = true, true
	}
	return letters
}()

// Filter replaces the address of the proxy by that of the client, and removes forged headers.
type Filter struct {
	cfg      Config
	identity string // canonical name of cfg.IdentityHeader
}

// New returns a Filter.
func New(cfg Config) Filter {
	return Filter{cfg: cfg, identity: http.CanonicalHeaderKey(cfg.IdentityHeader)}
}

// Handler returns a handler that passes filtered requests to next: RemoteAddr is the address of the
// client, Host and X-Forwarded-Proto are those that the client used, and no header of a proxy remains
// except the identity from a trusted proxy.
func (f Filter) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodOptions {
			f.filterPreflight(r.Header)
		}
		names := f.headersOfProxies(r.Header)
		if len(names) == 0 {
			next.ServeHTTP(w, r)
			return
		}
		peer, err := netip.ParseAddrPort(r.RemoteAddr)
		trusted := err == nil && f.trusts(peer.Addr())
		var hops []hop
		if trusted {
			hops = f.cfg.Format.hops(r.Header)
		}
		for _, name := range names {
			if !trusted || name != f.identity {
				delete(r.Header, name)
			}
		}
		if len(hops) > 0 {
			f.restore(r, hops)
		}
		if scheme := r.Header.Get("X-Forwarded-Proto"); scheme != "" { // Only restore can have set it.
			r = auth.WithScheme(r, scheme)
		}
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), proxiedKey{}, true)))
	})
}

type proxiedKey struct{}

// IsProxied reports whether a request has arrived with a header of a proxy, trusted or not.
func IsProxied(r *http.Request) bool {
	return r.Context().Value(proxiedKey{}) != nil || r.Header["Via"] != nil || len(Filter{}.headersOfProxies(r.Header)) > 0
}

func (f Filter) trusts(addr netip.Addr) bool {
	addr = addr.Unmap().WithZone("")
	return slices.ContainsFunc(f.cfg.Trusted, func(t netip.Prefix) bool { return t.Contains(addr) })
}

// headersOfProxies returns the names of the headers that only trusted proxies may set. This includes
// names that an authorisation service may confuse with them, such as X_Forwarded_For: proxies forward
// these from clients without a change.
func (f Filter) headersOfProxies(h http.Header) (names []string) {
	identity := auth.CGIHeader(f.identity)
	for name := range h {
		if identity == "" && name != "" && !beginsProxyHeader[name[0]] {
			continue
		}
		canonical := auth.CGIHeader(name)
		if slices.Contains(proxyHeaders, canonical) || identity != "" && canonical == identity {
			names = append(names, name)
		}
	}
	return names
}

// filterPreflight removes the headers of proxies from those that a web page asks to send. A browser can
// have the address of a trusted proxy, for example on the same machine.
func (f Filter) filterPreflight(h http.Header) {
	requested := http.Header{}
	for name := range cors.Requested(h) {
		requested.Set(strings.TrimSpace(name), "")
	}
	forbidden := f.headersOfProxies(requested)
	if len(forbidden) == 0 {
		return
	}
	for _, name := range forbidden {
		delete(requested, name)
	}
	h.Set(cors.RequestHeaders, strings.Join(slices.Sorted(maps.Keys(requested)), ","))
}

// restore sets the address, scheme and host that the client used. The client is the rightmost hop that
// is not a trusted proxy: the hops to the left of it come from the client itself.
func (f Filter) restore(r *http.Request, hops []hop) {
	at := len(hops) - 1
	for ; at >= 0; at-- {
		addr, err := parseAddr(hops[at].from)
		if err != nil {
			break // the proxy hides the address, so the hops to the left cannot be verified
		}
		r.RemoteAddr = net.JoinHostPort(addr.String(), "0")
		if !f.trusts(addr) {
			break
		}
	}
	client := hops[len(hops)-1]
	if at >= 0 {
		client = hops[at]
	}
	if client.proto == "https" || client.proto == "http" {
		r.Header["X-Forwarded-Proto"] = []string{client.proto}
	}
	if client.host != "" && !strings.ContainsAny(client.host, "/\\@ ?#") {
		r.Host = client.host
	}
}
