package exposure

import (
	"fmt"
	"net/netip"
	"strings"
)

// Check finds one kind of access that the settings of a node leave open.
type Check struct {
	Name string
	OK   string // the message if nothing is open
	Risk string // what can happen if the access is open
	Fix  string // how to restrict the access
	run  func(settings) (message string, level Level)
}

// Level is the severity of a finding.
type Level int

const (
	None    Level = iota // Nothing is open.
	Notice               // open to programs on the same machine, or open by design
	Warning              // open to the network
)

// Run applies the check to the settings of a node, by key. The message says what is open.
func (c Check) Run(settings map[string]string) (message string, level Level) { return c.run(settings) }

// Checks returns all checks, the most important first.
func Checks() []Check {
	return []Check{
		{Name: "access control", run: checkAccess,
			OK:   "clients need credentials",
			Risk: "every client that can connect can read, change and delete all streams",
			Fix:  "create a key with `mainstem auth new-key` and set auth.api_keys_path: docs/guides/authentication.md"},
		{Name: "web pages", run: checkOrigins,
			OK:   "web pages of other origins need credentials, or an entry in http.cors_origins",
			Risk: "a page of any website can use the streams through the browser of a visitor who can connect to the node",
			Fix:  "set http.cors_origins to the origins of your pages"},
		{Name: "client encryption", run: checkClientTLS,
			OK:   "clients use TLS, or run on the same machine",
			Risk: "the network can read and change requests, credentials and data",
			Fix: "set transport.mode to tls, or let a proxy on the same machine terminate TLS " +
				"and set server.bind_address to 127.0.0.1:4437"},
		{Name: "admin port", run: checkAdminPort,
			OK:   "the admin port is off, or only this machine can reach it",
			Risk: "the network can read metrics and the status of the cluster, and the admin token in requests",
			Fix:  "restrict server.admin_address to loopback or to a private network"},
		{Name: "open endpoints", run: checkOpenEndpoints,
			OK:   "only this machine, or clients with a certificate, can read the metrics without credentials",
			Risk: "others can read the load, versions and addresses of the nodes",
			Fix:  "set server.admin_address to an address on loopback or in a private network"},
		{Name: "webhook targets", run: checkWebhooks,
			OK:   "webhooks cannot reach private addresses outside of webhooks.allow",
			Risk: "a client that may create subscriptions can send requests to internal services",
			Fix:  "set webhooks.allow_insecure to false, and list only the receivers in webhooks.allow"},
		{Name: "trusted proxies", run: checkProxies,
			OK:   "clients cannot forge their addresses",
			Risk: "every client can forge its address, and limits per client have no effect",
			Fix:  "set proxy.trusted_proxies to the addresses of your proxies"},
	}
}

func checkAccess(s settings) (string, Level) {
	if s.hasAccessControl() {
		return "", None
	}
	return s.openAt("server.bind_address", "clients need no credentials")
}

func checkOrigins(s settings) (string, Level) {
	switch {
	case !s.lists("http.cors_origins", "*"):
		return "", None
	case s["auth.forward.url"] != "":
		return "http.cors_origins is *, and auth.forward.url may permit requests of a page without a cookie or a token", Notice
	case s.needsToken(): // * does not permit pages to write with the cookie of a visitor
		return "", None
	case s.hasAccessControl():
		return "http.cors_origins is *, and browsers add the certificate of a visitor to the requests of every page", Notice
	}
	return "http.cors_origins is *, and clients need no credentials", Warning // A browser also reaches loopback.
}

func checkClientTLS(s settings) (string, Level) {
	if s["transport.mode"] != "http" || s.onLoopback("server.bind_address") {
		return "", None
	}
	return s.openAt("server.bind_address", "clients connect without TLS")
}

func checkAdminPort(s settings) (string, Level) {
	if s["server.admin_address"] == "" || s.onLoopback("server.admin_address") {
		return "", None
	}
	message, _ := s.openAt("server.admin_address", "operators connect without TLS")
	return message, Notice
}

// checkOpenEndpoints checks the endpoints that are open by design. They are on the admin port if
// there is one.
func checkOpenEndpoints(s settings) (string, Level) {
	if s.hasCredentials() {
		return s.openEndpoints("/metrics needs")
	}
	return s.openEndpoints("/metrics, /v1/cluster/status and /v1/cluster/members need")
}

// openEndpoints returns the finding for endpoints without credentials. endpoints ends with the verb.
func (s settings) openEndpoints(endpoints string) (string, Level) {
	port := "server.bind_address"
	if s["server.admin_address"] != "" {
		port = "server.admin_address"
	} else if s["transport.mode"] == "mtls" {
		return "", None
	}
	if s.onLoopback(port) {
		return "", None
	}
	return fmt.Sprintf("%s no credentials at %s", endpoints, s[port]), Notice
}

// A network with a shorter prefix is larger than the usual network of containers or of one site.
const (
	webhookPrefixMinV4 = 16
	webhookPrefixMinV6 = 48
)

func checkWebhooks(s settings) (string, Level) {
	for entry := range strings.SplitSeq(s["webhooks.allow"], ",") {
		network, err := netip.ParsePrefix(strings.TrimSpace(entry))
		bitsMin := webhookPrefixMinV6
		if network.Addr().Is4() {
			bitsMin = webhookPrefixMinV4
		}
		if err == nil && network.Bits() < bitsMin {
			return fmt.Sprintf("webhooks.allow contains %s, which is larger than /%d", network, bitsMin), Warning
		}
	}
	if s["webhooks.allow_insecure"] != "true" {
		return "", None
	}
	return "webhooks may call programs on the machine of the node", Warning
}

func checkProxies(s settings) (string, Level) {
	for network := range strings.SplitSeq(s["proxy.trusted_proxies"], ",") {
		if strings.HasSuffix(strings.TrimSpace(network), "/0") {
			return fmt.Sprintf("proxy.trusted_proxies contains %s, which is every address",
				strings.TrimSpace(network)), Warning
		}
	}
	return "", None
}

// openAt returns the finding for access that is open at the address in a setting.
func (s settings) openAt(key, access string) (message string, level Level) {
	if s.onLoopback(key) {
		return fmt.Sprintf("%s at %s, which only this machine can reach unless a proxy or a tunnel publishes it", access, s[key]), Notice
	}
	return fmt.Sprintf("%s at %s", access, s[key]), Warning
}
