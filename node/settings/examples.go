package settings

import (
	"fmt"
	"strconv"
	"strings"
)

// shownExamples has the examples that the page has shown so far, each with the key of its setting.
type shownExamples map[string]string

// next returns the example of a setting, or a link if an earlier setting has the same one.
func (shown shownExamples) next(s setting) string {
	example := s.documentExample()
	if key, ok := shown[example]; ok && example != "" {
		return "See the example of " + linkTo(key) + ".\n"
	}
	shown[example] = s.key
	return example
}

// documentExample returns the example of a setting as a block of Markdown, or "" if the default shows the form of a value.
// A boolean gets the opposite of its default. A secret gets no value, because readers would copy it.
func (s setting) documentExample() string {
	if s.def != "" && !s.value.boolean && s.example == "" && s.exampleFile == "" {
		return ""
	}
	dot := strings.LastIndex(s.key, ".")
	section, name := s.key[:dot], s.key[dot+1:]
	if s.secret && s.example == "" {
		return fmt.Sprintf("```sh\nexport %s=\"$(cat /run/secrets/%s)\"\n```\n", s.env(), name)
	}
	file := s.exampleFile
	if file == "" || s.example != "" {
		if header := "\n[" + section + "]\n"; !strings.Contains(file, header) {
			file += header
		}
		file += name + " = " + s.exampleValue() + "\n"
	}
	return "```toml" + file + "```\n"
}

// exampleValue returns the value of the example in TOML.
func (s setting) exampleValue() string {
	switch {
	case s.value.boolean:
		return strconv.FormatBool(s.def != "true")
	case s.value.list:
		return `["` + strings.ReplaceAll(s.example, ",", `", "`) + `"]`
	case s.value.number && s.value.kind != "bytes":
		return s.example
	}
	return strconv.Quote(s.example)
}

// The examples of arrays of tables. Each has all keys.
const (
	rulesExample = `
[[streams.rules]]
pattern = "runs/**"
ttl = "24h"
ttl_after_close = "30m"
create_on_append = true
wait_for_creation = true

[[streams.rules]]
pattern = "logs/*"
retention_bytes = "1GiB"
retention_age = "7d"
`
	quotasExample = `
[[streams.quotas]]
folders = "users/*/"
max_bytes = "100MiB"
max_streams = 10000
`
	grantsExample = jwksExample + `
[[auth.jwt.grants]]
streams = ["users/{sub}/**"]
scopes = ["read", "append"]
requests_per_second = 20
bytes_per_second = "1MiB"
`
)

// The examples of settings that belong together.
const (
	clusterExample = `
[cluster]
peer_address = "10.0.0.1:4438"
gossip_address = "10.0.0.1:4439"
join = ["node2.example:4439", "node3.example:4439"]
join_token_file = "/etc/mainstem/join-token"
bootstrap_expect = 3
`
	readReplicaExample = `
[cluster]
read_replica = true
peer_address = "10.0.0.4:4438"
gossip_address = "10.0.0.4:4439"
join = ["node1.example:4439"]
join_token_file = "/etc/mainstem/join-token"
`
	peerTLSExample = `
[cluster]
join_token_file = "/etc/mainstem/join-token"

[cluster.tls]
mode = "required"
cert_path = "/etc/mainstem/node.pem"
key_path = "/etc/mainstem/node.key"
ca_path = "/etc/mainstem/nodes-ca.pem"
`
	certificateLines = `cert_path = "/etc/mainstem/server.pem"
key_path = "/etc/mainstem/server.key"
`
	tlsExample = `
[transport]
mode = "tls"

[transport.tls]
` + certificateLines
	mutualTLSExample = `
[transport]
mode = "mtls"

[transport.tls]
` + certificateLines + `client_ca_path = "/etc/mainstem/clients-ca.pem"
`
	proxyExample = `
[proxy]
enabled = true
forwarded_headers = "x-forwarded"
trusted_proxies = ["10.0.0.0/24"]
`
	identityExample = mutualTLSExample + proxyExample + `
[proxy.identity]
mode = "header"
header_name = "X-Client-Identity"
` + forwardExample
	forwardExample = `
[auth.forward]
url = "https://app.example/authorize"
`
	tracesExample = `
[observability]
otlp_endpoint = "https://traces.example:4318"
`
	jwksExample = `
[auth.jwt]
jwks_url = "https://login.example/.well-known/jwks.json"
issuer = "https://login.example/"
audience = "https://streams.example"
`
)
