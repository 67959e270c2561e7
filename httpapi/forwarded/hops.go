package forwarded

import (
	"iter"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// Format selects the headers in which trusted proxies describe the original request.
type Format string

const (
	None       Format = "none"
	XForwarded Format = "x-forwarded" // X-Forwarded-For, -Proto and -Host
	RFC7239    Format = "forwarded"   // Forwarded
)

// hop describes a request as one proxy received it.
type hop struct {
	from        string // address of the sender
	proto, host string
}

// hops returns what the proxies report, in the order in which the request passed them.
func (f Format) hops(h http.Header) (hops []hop) {
	switch f {
	case RFC7239:
		return parseForwarded(h["Forwarded"])
	case XForwarded:
	default:
		return nil
	}
	// The nearest proxy reports the scheme and the host for all hops.
	each := hop{from: "unknown", proto: lastOf(h["X-Forwarded-Proto"]), host: lastOf(h["X-Forwarded-Host"])}
	for _, line := range h["X-Forwarded-For"] {
		for from := range strings.SplitSeq(line, ",") {
			each.from = strings.TrimSpace(from)
			hops = appendHop(hops, each)
		}
	}
	if len(hops) == 0 {
		return []hop{each} // the proxy reports only the scheme or the host
	}
	return hops
}

// appendHop keeps at least the nearest hopsKept hops. A client can invent any number of earlier ones.
func appendHop(hops []hop, h hop) []hop {
	const hopsKept = 32
	if len(hops) == 2*hopsKept {
		hops = slices.Delete(hops, 0, hopsKept)
	}
	return append(hops, h)
}

// lastOf returns the rightmost element of a comma-separated list, which can span several header lines.
func lastOf(lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	line := lines[len(lines)-1]
	return strings.ToLower(strings.TrimSpace(line[strings.LastIndexByte(line, ',')+1:]))
}

// parseForwarded parses the Forwarded header (RFC 7239). An invalid element becomes a hop without an
// address, so that the elements to the left of it are not used.
func parseForwarded(lines []string) (hops []hop) {
	for _, line := range lines {
		for element := range splitQuoted(line, ',') {
			var h hop
			for pair := range splitQuoted(element, ';') {
				name, value, _ := strings.Cut(strings.TrimSpace(pair), "=")
				value = unquote(strings.TrimSpace(value))
				switch strings.ToLower(strings.TrimSpace(name)) {
				case "for":
					h.from = value
				case "proto":
					h.proto = strings.ToLower(value)
				case "host":
					h.host = value
				}
			}
			hops = appendHop(hops, h)
		}
	}
	return hops
}

// splitQuoted splits s at the separators outside of quotes.
func splitQuoted(s string, separator byte) iter.Seq[string] {
	return func(yield func(string) bool) {
		quoted, begin := false, 0
		for i := 0; i < len(s); i++ {
			switch {
			case quoted && s[i] == '\\':
				i++
			case s[i] == '"':
				quoted = !quoted
			case s[i] == separator && !quoted:
				if !yield(s[begin:i]) {
					return
				}
				begin = i + 1
			}
		}
		yield(s[begin:])
	}
}

func unquote(s string) string {
	if len(s) < 2 || s[0] != '"' || s[len(s)-1] != '"' {
		return s
	}
	var b strings.Builder
	for i := 1; i < len(s)-1; i++ {
		if s[i] == '\\' && i+1 < len(s)-1 {
			i++
		}
		b.WriteByte(s[i])
	}
	return b.String()
}

// parseAddr parses an address with or without a port, and IPv6 with or without brackets.
func parseAddr(text string) (netip.Addr, error) {
	if at, err := netip.ParseAddrPort(text); err == nil {
		return at.Addr().Unmap(), nil
	}
	addr, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(text, "["), "]"))
	return addr.Unmap(), err
}
