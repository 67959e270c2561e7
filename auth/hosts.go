package auth

import (
	"fmt"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// privateDomains cannot be registered in the public DNS.
var privateDomains = Hosts{"*.localhost", "*.local", "*.internal", "*.home.arpa", "*.svc", "*.test"}

var hostPattern = regexp.MustCompile(`^(\*|(\*\.)?[a-z0-9_][a-z0-9_.-]{0,252})$`)

// Hosts are the names of a server in lower case. *.example.com matches all names below a domain, and * all names.
type Hosts []string

// NormalizeHost returns a name in lower case and without a final dot.
func NormalizeHost(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }

// ParseHost returns an entry of Hosts.
func ParseHost(text string) (string, error) {
	name := NormalizeHost(text)
	if !hostPattern.MatchString(name) {
		return "", fmt.Errorf("%q is not a host name; use NAME, *.DOMAIN or *, without a scheme and a port", text)
	}
	return name, nil
}

// Check prevents DNS rebinding, in which a website points its own name to the address of this server. With TLS, the
// browser checks the name.
func (h Hosts) Check(r *http.Request) *Rejection {
	if r.TLS != nil || h.Accepts(r.Host) {
		return nil
	}
	return &Rejection{Status: http.StatusForbidden, Reason: "UNKNOWN_HOST", Detail: fmt.Sprintf(
		"the host name %.253q is unknown; a server without authentication rejects unknown names to prevent DNS "+
			"rebinding; to publish it through a proxy or a tunnel, give it an API key (DS_AUTH__API_KEY); to open it to everyone, "+
			"set auth.allow_anonymous and add the name to http.allowed_hosts (--allowed-hosts); "+
			"an embedded node has HTTP.Authenticator and AllowedHosts instead", hostName(r.Host))}
}

// Accepts reports whether a host, which can have a port, is listed or cannot belong to a website: an address, a name
// without a dot, or one of privateDomains.
func (h Hosts) Accepts(host string) bool {
	name := hostName(host)
	if !strings.Contains(name, ".") {
		return true
	}
	_, err := netip.ParseAddr(name)
	return err == nil || h.contains(name) || privateDomains.contains(name)
}

func hostName(host string) string {
	name, _, _ := strings.Cut(host, ":") // The rest of an IPv6 address has no dot.
	return NormalizeHost(name)
}

// NotLocal returns the rejection of a request that a proxy has forwarded for another machine.
func NotLocal(remedy string) *Rejection {
	return &Rejection{Status: http.StatusForbidden, Reason: "NOT_LOCAL", Detail: "a proxy has forwarded this request " +
		"for another machine, but the node has no credential and serves only its own machine; " + remedy}
}

func (h Hosts) contains(name string) bool {
	return slices.ContainsFunc(h, func(entry string) bool {
		suffix, isWildcard := strings.CutPrefix(entry, "*")
		return entry == name || isWildcard && strings.HasSuffix(name, suffix)
	})
}
