package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"mainstem/node/settings"
)

// managed lists the settings, and the sections of settings, that the chart sets itself. The schema
// rejects them below config.
var managed = []string{
	"server.bind_address", "server.admin_address", "server.shutdown_timeout", "server.drain_spread",
	"storage.data_dir",
	"cluster.node_id", "cluster.peer_address", "cluster.gossip_address", "cluster.advertise_host", "cluster.join",
	"cluster.bootstrap_expect", "cluster.read_replica", "cluster.admin_token", "cluster.join_token_file", "cluster.tls",
	"transport.mode", "transport.tls.cert_path", "transport.tls.key_path", "transport.tls.client_ca_path", "tls",
	"auth.api_key", "auth.api_keys_path", "auth.jwt.key_path", "auth.jwt.jwks_path", "auth.signed_url.secret",
	"auth.signed_url.secret_path",
	"webhooks.key_encryption_key", "webhooks.key_encryption_key_file",
}

// isManaged reports whether the chart sets a setting itself.
func isManaged(key string) bool {
	return slices.ContainsFunc(managed, func(m string) bool { return key == m || strings.HasPrefix(key, m+".") })
}

// settingsSchema returns the schema for the settings below config.
func settingsSchema(all []settings.Description) (schema, error) {
	root := newSection()
	for _, s := range all {
		if isManaged(s.Key) {
			continue
		}
		leaf := kindSchema(s.Kind)
		if s.Key == "cluster.max_feature_level" { // The guide finalizes an upgrade with null, which Helm does not always remove.
			leaf["type"] = []string{"integer", "null"}
		}
		leaf["description"] = s.Usage
		if err := insert(root, strings.Split(s.Key, "."), leaf); err != nil {
			return nil, fmt.Errorf("%s: %w", s.Key, err)
		}
	}
	return root, nil
}

func newSection() schema {
	return schema{"type": "object", "additionalProperties": false, "properties": schema{}}
}

// insert adds the schema of a setting to a section. It creates the sections in the path.
func insert(section schema, path []string, leaf schema) error {
	properties, ok := section["properties"].(schema)
	if !ok {
		return errors.New("a setting has the name of a section")
	}
	if len(path) == 1 {
		properties[path[0]] = leaf
		return nil
	}
	if name, isArray := strings.CutSuffix(path[0], "[]"); isArray {
		array, _ := properties[name].(schema)
		items, ok := array["items"].(schema)
		if !ok {
			return errors.New("the key does not follow an array of tables")
		}
		return insert(items, path[1:], leaf)
	}
	next, ok := properties[path[0]].(schema)
	if !ok {
		next = newSection()
		properties[path[0]] = next
	}
	return insert(next, path[1:], leaf)
}

// kindSchema returns the schema for a kind of setting. It finds obvious mistakes.
// Mainstem checks the value completely when it starts.
func kindSchema(kind string) schema {
	switch {
	case kind == "true|false":
		return schema{"type": "boolean"}
	case kind == "number" || kind == "port":
		return schema{"type": "integer"}
	case kind == "tables":
		return schema{"type": "array", "items": newSection()}
	case kind == "ratio":
		return schema{"type": "number", "minimum": 0, "maximum": 1}
	case strings.HasPrefix(kind, "seconds"):
		return schema{"type": []string{"number", "string"}}
	case strings.HasPrefix(kind, "bytes"):
		return schema{"type": []string{"string", "integer"}}
	case strings.HasPrefix(kind, "duration"):
		return schema{"type": "string", "pattern": "^[0-9.]+(ns|us|ms|s|m|h|d)([0-9.]+(ns|us|ms|s|m|h))*$"}
	case strings.HasSuffix(kind, ",…"):
		return schema{"type": []string{"string", "array"}, "items": schema{"type": "string"}}
	case strings.Contains(kind, "|"):
		return schema{"enum": strings.Split(kind, "|")}
	}
	return schema{"type": "string"}
}
