package settings

import (
	"fmt"
	"net"
	"slices"
	"strings"
)

// neverEmpty are the settings for which an empty value is an error. A template produces one from a missing secret or
// variable, and the node would run with less protection than intended.
var neverEmpty = []string{
	"auth.api_key", "auth.api_keys_path", signedURLSecretKey, "auth.signed_url.secret_path", "auth.jwt.key_path",
	"auth.jwt.jwks_path", "auth.jwt.jwks_url", "auth.jwt.issuer", "auth.jwt.audience", "auth.forward.url",
	"cluster.admin_token", "cluster.join_token_file", "webhooks.key_encryption_key", "webhooks.key_encryption_key_file",
}

// validateAccess checks that a node serves other machines without a credential only by choice.
func (l *Loaded) validateAccess(command string) (problems []error) {
	for _, key := range neverEmpty {
		checkInto(&problems, key)(!l.isEmpty(key), "%s (%s): the value is empty; set a value, or remove the setting",
			key, l.emptyIn[key])
	}
	if len(problems) > 0 {
		return problems
	}
	a, exposure := l.Auth, l.exposure(command)
	check := checkInto(&problems, "auth.", addrKey, transportModeKey)
	check(!a.required() || !a.AllowAnonymous, "auth.allow_anonymous (%s): the node also has a credential, "+
		"which every client needs; remove one of the two", l.sources["auth.allow_anonymous"])
	check(a.required() || a.AllowAnonymous || l.TLS.Mode == ModeMTLS || exposure == "",
		"auth: the node has no credential and %s, so others could read and delete all streams; "+
			"set DS_AUTH__API_KEY to a random text of 32 characters, or --auth-keys to a file from `mainstem auth new-key`; "+
			"or serve only this machine, with --addr 127.0.0.1:4437 and without a join token, a public URL, allowed hosts "+
			"and trusted proxies; or stay open with --allow-anonymous (DS_AUTH__ALLOW_ANONYMOUS=true), "+
			"and list your web pages in --cors-origins", exposure)
	return problems
}

// IsLocalPort reports whether the port at addr needs no credential only because no other machine can connect to it.
func (c *Config) IsLocalPort(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return isLoopback(host) && !c.Auth.required() && !c.Auth.AllowAnonymous && c.TLS.Mode != ModeMTLS
}

// isEmpty reports whether the operator has named a setting, but no source has a value for it.
func (l *Loaded) isEmpty(key string) bool { return l.emptyIn[key] != "" && l.texts[key] == "" }

// exposure returns why other machines can reach the streams of this node, or "" if the node is local. A proxy or
// another member passes data on even if the node listens on loopback.
func (c *Config) exposure(command string) string {
	host, _, _ := net.SplitHostPort(c.Server.Addr)
	switch {
	case !isLoopback(host):
		return "listens on " + c.Server.Addr
	case c.Peers.Authenticated() && command == Serve:
		return "has a join token"
	case c.HTTP.PublicURL != "":
		return "has server.public_url"
	case len(c.Server.AllowedHosts) > 0:
		return "has http.allowed_hosts"
	case len(c.Proxy.Trusted) > 0:
		return "has proxy.trusted_proxies"
	}
	return ""
}

// keepOnLoopback moves the listeners of a file to 127.0.0.1, and returns a note for each. `dev` reads the files that
// were written for `serve`. Call replaceAliases before.
func (l *layer) keepOnLoopback(rows []setting) (notes []string) {
	for _, s := range rows {
		if !slices.Contains([]string{addrKey, "server.admin_address"}, s.key) {
			continue
		}
		if host, port, err := net.SplitHostPort(strings.TrimSpace(l.texts[s.key])); err == nil && !isLoopback(host) {
			l.texts[s.key] = net.JoinHostPort("127.0.0.1", port)
			notes = append(notes, fmt.Sprintf("%s (%s): dev takes only the port from a file, and listens on %s; "+
				"use --%s for another host", s.key, l.source(s), l.texts[s.key], s.flag))
		}
	}
	return notes
}
