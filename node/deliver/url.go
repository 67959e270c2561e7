package deliver

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
)

const urlBytesMax = 2048

// localDomains are top-level names that are only resolved in local networks. A webhook with such a
// name is rejected when it is configured, because the check before each connection would always
// fail.
var localDomains = []string{"localhost", "local", "internal", "home.arpa", "lan", "intranet"}

// checkURL checks the text of a webhook URL. The addresses of the host are checked before each
// connection. The error may be shown to the client.
func checkURL(raw string, allowInsecure bool) error {
	u, err := parseURL(raw)
	if err != nil {
		return err
	}
	host := u.Hostname()
	switch u.Scheme {
	case "http":
		switch {
		case allowInsecure && isDevelopmentHost(host):
			return nil
		case isDevelopmentHost(host):
			return errors.New("plain http to this machine is disabled; " +
				"use https, or set webhooks.allow_insecure for development")
		}
		return errors.New("plain http is not allowed; use https")
	case "https":
		return checkHost(host)
	}
	return fmt.Errorf("the scheme %q is not supported; use https", u.Scheme)
}

// parseURL parses a URL. It rejects parts that a webhook URL must not have.
func parseURL(raw string) (*url.URL, error) {
	if raw == "" || len(raw) > urlBytesMax {
		return nil, fmt.Errorf("the URL has %d bytes; use 1 to %d", len(raw), urlBytesMax)
	}
	u, err := url.Parse(raw)
	switch {
	case err != nil: // The text of err contains the URL, which may contain a secret.
		return nil, errors.New("the URL is malformed; use https://host/path")
	case u.Opaque != "" || u.Hostname() == "":
		return nil, errors.New("the URL has no host; use https://host/path")
	case u.User != nil:
		return nil, errors.New("the URL has a user name or a password; move them to the path or the query")
	case u.Fragment != "" || strings.Contains(raw, "#"):
		return nil, errors.New("the URL has a fragment, which is never sent; remove it")
	}
	port := u.Port()
	if n, err := strconv.ParseUint(port, 10, 16); port != "" && (err != nil || n == 0) || strings.HasSuffix(u.Host, ":") {
		return nil, errors.New("the port of the URL is invalid; use 1 to 65535")
	}
	return u, nil
}

// isDevelopmentHost reports whether plain HTTP may be enabled for a host (§6.2).
func isDevelopmentHost(host string) bool {
	return host == "127.0.0.1" || strings.EqualFold(host, "localhost")
}

// checkHost rejects addresses that are not public, and names that cannot have a public address.
func checkHost(host string) error {
	if strings.ContainsAny(host, ":%") {
		a, err := netip.ParseAddr(host)
		if err != nil || a.Zone() != "" || a.Is4In6() {
			return fmt.Errorf("%w: %q is not a plain IPv6 address", errAddress, host)
		}
		return checkPublic(a)
	}
	name := strings.ToLower(strings.TrimSuffix(host, "."))
	if !isHostName(name) {
		return fmt.Errorf("%w: %q is not a host name; write internationalised names in the form xn--", errAddress, host)
	}
	labels := strings.Split(name, ".")
	// Some resolvers read 127.1, 0x7f.1 and 2130706433 as an address. A name whose last label is a
	// number is therefore accepted only if it is a complete address.
	if last := labels[len(labels)-1]; isNumber(last) {
		a, err := netip.ParseAddr(name)
		if err != nil {
			return fmt.Errorf("%w: %q is neither a host name nor an address", errAddress, host)
		}
		return checkPublic(a)
	}
	for _, domain := range localDomains {
		if name == domain || strings.HasSuffix(name, "."+domain) {
			return fmt.Errorf("%w: names in the domain %q are local", errAddress, domain)
		}
	}
	if len(labels) == 1 {
		return fmt.Errorf("%w: %q has no dot and is a local name", errAddress, host)
	}
	return nil
}

// isHostName reports whether a lower-case name consists of labels of letters, digits, hyphens and
// underscores.
func isHostName(name string) bool {
	if len(name) > 253 {
		return false
	}
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || len(label) > 63 || strings.Trim(label, "abcdefghijklmnopqrstuvwxyz0123456789-_") != "" {
			return false
		}
	}
	return true
}

// isNumber reports whether a resolver may read a label as a decimal, octal or hexadecimal number.
func isNumber(label string) bool {
	if hex, ok := strings.CutPrefix(label, "0x"); ok {
		return strings.Trim(hex, "0123456789abcdefABCDEF") == "" // Some resolvers read "0x" as 0.
	}
	return strings.Trim(label, "0123456789") == ""
}
