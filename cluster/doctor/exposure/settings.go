package exposure

import (
	"net/netip"
	"slices"
	"strings"
)

// settings has the settings of a node by key. A setting without a value is missing or empty.
type settings map[string]string

// HasAccessControl reports whether the clients of a node with these settings, by key, need a credential or a
// certificate.
func HasAccessControl(values map[string]string) bool { return settings(values).hasAccessControl() }

// hasAccessControl reports whether clients need a credential or a certificate.
func (s settings) hasAccessControl() bool {
	return s["transport.mode"] == "mtls" || s.hasCredentials()
}

// hasCredentials reports whether clients need a credential in each request.
func (s settings) hasCredentials() bool { return s["auth.forward.url"] != "" || s.needsToken() }

// needsToken reports whether nodes check tokens of clients themselves.
func (s settings) needsToken() bool {
	return slices.ContainsFunc([]string{
		"auth.api_key", "auth.api_keys_path", "auth.signed_url.secret", "auth.signed_url.secret_path",
		"auth.jwt.key_path", "auth.jwt.jwks_path", "auth.jwt.jwks_url",
	}, func(key string) bool { return s[key] != "" })
}

// lists reports whether a comma-separated setting contains an entry.
func (s settings) lists(key, entry string) bool {
	return slices.ContainsFunc(strings.Split(s[key], ","), func(e string) bool { return strings.TrimSpace(e) == entry })
}

// onLoopback reports whether only programs on the same machine can reach a port.
func (s settings) onLoopback(key string) bool {
	host, _, _ := strings.Cut(s[key], ":")
	if host == "localhost" {
		return true
	}
	address, err := netip.ParseAddrPort(s[key])
	return err == nil && address.Addr().IsLoopback()
}
