package doctor

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"mainstem/cluster/doctor/exposure"
)

// accessMethods are the settings that enable each way to authenticate. Their values are paths and secrets,
// so the members must only agree on whether one is set.
var accessMethods = map[string][]string{
	"auth.api_key":       {"auth.api_key"},
	"auth.api_keys_path": {"auth.api_keys_path"},
	"auth.signed_url":    {"auth.signed_url.secret", "auth.signed_url.secret_path"},
	"auth.jwt":           {"auth.jwt.key_path", "auth.jwt.jwks_path", "auth.jwt.jwks_url"},
	"auth.forward":       {"auth.forward.url"},
}

// accessOptions are the settings of a method whose values decide which clients get access.
var accessOptions = map[string][]string{
	"auth.jwt":     {"jwks_url", "issuer", "audience", "algorithms", "cookie", "leeway"},
	"auth.forward": {"url", "admin_header", "copy_headers"},
}

// accessChecks compare how the members admit clients.
func accessChecks() []check {
	return []check{{name: "access settings", needs: everySettings, run: checkAccessSettings,
		ok:   "all nodes have the same access settings",
		risk: "each node stores all streams, so a client gets the rights that the most permissive node grants",
		fix:  "give all nodes the same auth settings and key files: docs/guides/authentication.md"}}
}

func checkAccessSettings(x Examination) (results []result) {
	members := slices.DeleteFunc(x.responding(), func(m Member) bool { return m.Settings == nil })
	var controlled []string
	for _, m := range members {
		if exposure.HasAccessControl(m.Settings) {
			controlled = append(controlled, m.ID)
		}
	}
	groups := map[string]map[string][]string{} // node IDs by setting and value
	for _, m := range members {
		if len(controlled) > 0 && !slices.Contains(controlled, m.ID) {
			results = append(results, critical(m.ID, "%s has no access control, unlike %s", m.ID, strings.Join(controlled, ", ")))
			continue
		}
		for name, value := range accessValues(m) {
			if groups[name] == nil {
				groups[name] = map[string][]string{}
			}
			groups[name][value] = append(groups[name][value], m.ID)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		if len(groups[name]) > 1 {
			results = append(results, warning("", "the nodes differ in %s: %s", name, describeGroups(groups[name])))
		}
	}
	return results
}

// seesDifferentKeys reports whether checkAccessSettings finds a difference in one kind of keys.
func (x Examination) seesDifferentKeys(kind string) bool {
	digests := map[string]bool{}
	for _, m := range x.responding() {
		if digest, ok := m.KeyDigests[kind]; ok && m.Settings != nil && exposure.HasAccessControl(m.Settings) {
			digests[digest] = true
		}
	}
	return len(digests) > 1
}

// accessValues returns what the members compare, by name. It has no secrets: a node hides those in its settings.
func accessValues(m Member) map[string]string {
	state := map[bool]string{true: "enabled", false: "disabled"}
	values := map[string]string{"transport.mode mtls": state[m.Settings["transport.mode"] == "mtls"]}
	for method, keys := range accessMethods {
		enabled := slices.ContainsFunc(keys, func(key string) bool { return m.Settings[key] != "" })
		if values[method] = state[enabled]; !enabled {
			continue
		}
		for _, option := range accessOptions[method] {
			elements := strings.Split(strings.ReplaceAll(m.Settings[method+"."+option], ", ", ","), ",")
			values[method+"."+option] = strings.Join(slices.Sorted(slices.Values(elements)), ",")
		}
	}
	if text, found := values["auth.jwt.leeway"]; found { // Versions without the setting use 30 s.
		if leeway, err := time.ParseDuration(cmp.Or(text, "30s")); err == nil {
			values["auth.jwt.leeway"] = leeway.String()
		}
	}
	for kind, digest := range m.KeyDigests {
		values["their "+kind] = "checksum " + digest
	}
	return values
}
