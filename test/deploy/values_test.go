package deploy

import (
	_ "embed"

	"go.yaml.in/yaml/v3"
)

// validValues are combinations of values from testdata/values.yaml, by name.
var validValues = parseValues(valuesFile)

//go:embed testdata/values.yaml
var valuesFile []byte

func parseValues(file []byte) map[string]string {
	var all map[string]yaml.Node
	if err := yaml.Unmarshal(file, &all); err != nil {
		panic(err)
	}
	values := map[string]string{}
	for name, node := range all {
		text, err := yaml.Marshal(&node)
		if err != nil {
			panic(err)
		}
		values[name] = string(text)
	}
	return values
}

// operatorAPI is the API version of the Prometheus Operator. The checkers have no schemas for it.
const operatorAPI = "monitoring.coreos.com/v1"

// invalidValues are values that the chart must reject, and a part of the error message.
var invalidValues = map[string]struct{ values, message string }{
	"unknown value":                      {"replicas: 3", "replicas"},
	"unknown nested value":               {"image: {tagg: x}", "tagg"},
	"unknown setting":                    {"config: {limits: {max_body_byte: 1MiB}}", "max_body_byte"},
	"unknown key of a rule":              {"config: {streams: {rules: [{pattern: a, tll: 1h}]}}", "tll"},
	"setting of the chart":               {"config: {cluster: {node_id: a}}", "node_id"},
	"text instead of a number":           {"replicaCount: three", "replicaCount"},
	"host without read replicas":         {"ingress: {hosts: [{host: a, readReplicas: true}]}", "readReplicas.count is 0"},
	"no nodes":                           {"replicaCount: 0", "replicaCount"},
	"unknown TLS mode":                   {"tls: {client: {mode: ssl, secretName: c}}", "mode"},
	"TLS without a certificate":          {"tls: {client: {mode: tls}}", "tls.client.secretName is empty"},
	"certificate without TLS":            {"tls: {client: {secretName: c}}", "set tls.client.mode to tls or mtls"},
	"peer TLS without a certificate":     {"tls: {peer: {mode: required}}", "tls.peer.secretName is empty"},
	"API keys without a Secret":          {"auth: {apiKeys: keys.toml}", "auth.existingSecret is empty"},
	"auth Secret without keys":           {"auth: {existingSecret: s}", "set at least one of them"},
	"keys and anonymous access":          {"{auth: {existingSecret: s, apiKey: k}, config: {auth: {allow_anonymous: true}}}", "remove one"},
	"bootstrapExpect above replicaCount": {"{replicaCount: 1, cluster: {bootstrapExpect: 3}}", "would wait forever"},
	"bootstrapExpect 1 with more nodes":  {"{replicaCount: 3, cluster: {bootstrapExpect: 1}}", "second cluster"},
	"maintenance with five nodes":        {"{replicaCount: 5, maintenance: true}", "set cluster.bootstrapExpect to 5"},
	"unknown update strategy":            {"updateStrategy: {type: Recreate}", "updateStrategy"},
	"ingress without a host":             {"ingress: {enabled: true}", "ingress.hosts is empty"},
	"two sources of CAs":                 {"trustedCA: {configMap: a, secret: b}", "are both set"},
	"invalid digest":                     {"image: {digest: 'sha256:12'}", "digest"},
	"grace period too short":             {"shutdown: {graceExtraSeconds: 0}", "graceExtraSeconds"},
	"invalid size":                       {"persistence: {size: much}", "size"},
	"text instead of a list":             {"extraArgs: --verbose", "extraArgs"},
}
