package forwarded

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"mainstem/auth"
)

// IsForOtherMachine reports whether a proxy states that it has forwarded a request for another machine. It trusts
// no proxy and needs no Config: a client can add addresses, but cannot remove the one that the proxy adds. A hidden
// address counts as another machine. If the proxy names no client, the forwarded host name must pass hosts.
//
// Call it before Filter.Handler, which removes the headers.
func IsForOtherMachine(h http.Header, hosts auth.Hosts) bool {
	senders, names := sendersAndHosts(h)
	if len(senders) == 0 {
		return slices.ContainsFunc(names, func(name string) bool { return !hosts.Accepts(name) })
	}
	senders = slices.DeleteFunc(senders, isLoopback)
	if len(senders) == 0 {
		return false
	}
	own, _ := net.InterfaceAddrs() // After an error, only loopback counts.
	return slices.ContainsFunc(senders, func(sender string) bool {
		addr, err := parseAddr(sender)
		return err != nil || !hasAddress(own, addr)
	})
}

// sendersAndHosts returns all clients and host names that the headers of common proxies, tunnels and CDNs report.
func sendersAndHosts(h http.Header) (senders, hosts []string) {
	for name, lines := range h {
		switch name {
		case "X-Forwarded-For", "X-Real-Ip", "X-Client-Ip", "X-Cluster-Client-Ip", "X-Original-Forwarded-For",
			"X-Envoy-External-Address", "X-Azure-Clientip", "Cf-Connecting-Ip", "True-Client-Ip", "Fastly-Client-Ip",
			"Fly-Client-Ip", "Cloudfront-Viewer-Address":
			senders = appendElements(senders, lines...)
		case "X-Forwarded-Host":
			hosts = appendElements(hosts, lines...)
		case "Forwarded":
			// An unclosed quote from the client must not hide the element that the proxy has appended.
			for _, element := range appendElements(nil, lines...) {
				hop := parseForwarded([]string{element})[0]
				senders, hosts = appendElements(senders, hop.from), appendElements(hosts, hop.host)
			}
		}
	}
	return senders, hosts
}

// appendElements appends the elements of comma-separated lists, except empty ones and direct repetitions.
func appendElements(elements []string, lines ...string) []string {
	for _, line := range lines {
		for element := range strings.SplitSeq(line, ",") {
			element = strings.TrimSpace(element)
			if element != "" && (len(elements) == 0 || elements[len(elements)-1] != element) {
				elements = append(elements, element)
			}
		}
	}
	return elements
}

// isLoopback also accepts "unix:", which nginx reports for a Unix socket.
func isLoopback(sender string) bool {
	addr, _ := parseAddr(sender) // The address of a name is not loopback.
	return addr.IsLoopback() || sender == "localhost" || sender == "unix:"
}

func hasAddress(own []net.Addr, addr netip.Addr) bool {
	return slices.ContainsFunc(own, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(addr.AsSlice())
	})
}
