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

// Check prevents DNS rebinding, in which a website points its own name to the address of this server. It accepts
// addresses, names without a dot and privateDomains. With TLS, the browser checks the name.
func (h Hosts) Check(r *http.Request) *Rejection {
	name, _, _ := strings.Cut(r.Host, ":") // The rest of an IPv6 address has no dot.
	name = NormalizeHost(name)
	if r.TLS != nil || !strings.Contains(name, ".") {
		return nil
	}
	if _, err := netip.ParseAddr(name); err == nil {
		return nil
	}
	if h.contains(name) || privateDomains.contains(name) {
		return nil
	}
	return &Rejection{Status: http.StatusForbidden, Reason: "UNKNOWN_HOST", Detail: fmt.Sprintf(
		"the host name %.253q is unknown; a server without authentication rejects unknown names to prevent DNS "+
			"rebinding; add the name to http.allowed_hosts (--allowed-hosts), or to embed.Config.AllowedHosts", name)}
}

func (h Hosts) contains(name string) bool {
	return slices.ContainsFunc(h, func(entry string) bool {
		suffix, isWildcard := strings.CutPrefix(entry, "*")
		return entry == name || isWildcard && strings.HasSuffix(name, suffix)
	})
}
