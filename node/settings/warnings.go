package settings

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"mainstem/internal/cors"
)

// warnings returns a note for each valid setting that cannot have its intended effect.
func (l *Loaded) warnings(environ []string) []string {
	rows := ownSettings(new(Config))
	return slices.Concat(l.emptyNotes(rows, environ), l.unusedNotes(rows), l.limitNotes(rows), l.Peers.notes(l.Cluster.Join),
		l.leaseNotes(), l.ruleNotes(), l.quotaNotes(), l.Auth.grantNotes(), l.originNotes())
}

// restricts reports whether a node is less protected without a value for this key.
func restricts(key string) bool {
	return strings.HasPrefix(key, "limits.") || slices.Contains([]string{
		"cluster.tls.mode", transportModeKey, "server.admin_address", originsKey, rulesKey, quotasKey,
	}, key)
}

// emptyNotes warns of empty restrictions. A template produces them from a missing variable.
func (l *Loaded) emptyNotes(rows []setting, environ []string) (notes []string) {
	if slices.Contains(environ, profileVariable+"=") && l.Profile == defaultProfile {
		notes = append(notes, profileVariable+" is empty, so the node uses the profile default; set a profile, or remove the variable")
	}
	for _, s := range rows {
		source := l.emptyIn[s.key]
		if source == "" || !restricts(s.key) || l.isChosen(s) {
			continue
		}
		notes = append(notes, fmt.Sprintf("%s (%s): the value is empty, which counts as not set; set a value, or remove the setting",
			s.key, source))
	}
	return notes
}

// isChosen reports whether the operator has given a setting a value other than its default. Files often repeat
// all defaults.
func (l *Loaded) isChosen(s setting) bool {
	text := l.texts[s.key]
	return text != "" && text != s.def && text != s.devDef && l.sources[s.key] != "default" && l.sources[s.key] != "profile "+l.Profile
}

// unusedNotes warns of settings for a function that is off.
func (l *Loaded) unusedNotes(rows []setting) (notes []string) {
	a := l.Auth
	for _, function := range []struct {
		isOff    bool
		prefixes []string // of the keys of its settings
		reason   string
	}{
		{!a.UsesJWTs(), []string{"auth.jwt."},
			"without keys for JWTs; set auth.jwt.jwks_url, auth.jwt.jwks_path or auth.jwt.key_path"},
		{a.Forward.URL == "", []string{"auth.forward.", "proxy.identity.mode"},
			"without an authorisation service; set auth.forward.url"},
		{!a.UsesJWTs() && a.Forward.UserHeader == "", []string{"limits.max_user_requests"},
			"without signed-in users; accept JWTs, set auth.forward.user_header, or use limits.max_client_requests"},
		{l.TLS.Mode == ModeHTTP, []string{"transport.tls.min_version", "transport.tls.max_version"},
			"without TLS; set transport.mode to tls or mtls"},
		{l.Tier.URL == "", []string{"tier."}, "without an object store; set tier.url"},
		{l.Tracing.Endpoint == "", []string{"observability.otlp_headers", "observability.trace_sample_ratio"},
			"without a collector of traces; set observability.otlp_endpoint"},
		{l.Storage.InMemory(), []string{dataDirKey, "storage.disk_", "storage.ballast_bytes"},
			"with storage.mode memory, which loses all streams at the stop; remove the mode to keep them"},
	} {
		for _, s := range rows {
			belongs := slices.ContainsFunc(function.prefixes, func(p string) bool { return strings.HasPrefix(s.key, p) })
			if function.isOff && belongs && l.isChosen(s) {
				notes = append(notes, fmt.Sprintf("%s (%s): the setting has no effect %s", s.key, l.sources[s.key], function.reason))
			}
		}
	}
	return notes
}

// limitNotes warns of limits and times that another setting defeats.
func (l *Loaded) limitNotes(rows []setting) (notes []string) {
	h, bytes, counts := l.HTTP, l.Cluster.Limits, l.Cluster.CountLimits
	for _, limit := range []struct {
		isDefeated bool
		key, cause string
	}{
		{exceeds(bytes.StreamBytes, bytes.TotalBytes), streamBytesKey,
			"is above limits.max_total_bytes, so one stream can fill the store"},
		{exceeds(counts.Forks, counts.Streams), "limits.max_stream_forks",
			"is above limits.max_streams, which refuses forks first"},
		{exceeds(h.FolderReadersMax, h.LiveReadersMax), "limits.max_folder_readers",
			"is above limits.max_live_readers, which refuses these readers first"},
		{h.OutgoingBytesMax <= h.BodyBytesMax, "limits.max_outgoing_bytes",
			"is not above limits.max_body_bytes, so no client can read the largest append"},
		{l.Tier.URL != "" && exceeds(l.Tier.LocalBytes, bytes.TotalBytes), "tier.url",
			"receives no data, because the store is full at limits.max_total_bytes before it reaches tier.local_bytes"},
		{h.SSEKeepAlive >= h.SSEReconnectInterval, "transport.connection.sse_keep_alive",
			"is not below " + sseReconnectKey + ", so each connection ends before its first comment"},
		{l.Server.DrainSpread >= l.Server.ShutdownTimeout/5*4, "server.drain_spread",
			"is not below four fifths of server.shutdown_timeout, after which the stop interrupts all requests"},
		{h.SlowReaderTimeout > l.Server.IdleTimeout, "transport.connection.slow_reader_timeout",
			"is above server.idle_timeout, which closes the connection first"},
	} {
		if limit.isDefeated && slices.ContainsFunc(rows, func(s setting) bool { return s.key == limit.key && l.isChosen(s) }) {
			notes = append(notes, fmt.Sprintf("%s (%s): the value %s; change one of the two", limit.key, l.sources[limit.key], limit.cause))
		}
	}
	return notes
}

// exceeds reports whether a value is above a limit. The limit 0 means none.
func exceeds[V, L int | int64 | uint64](value V, limit L) bool {
	return limit > 0 && uint64(value) > uint64(limit)
}

// notes warns of ports that the nodes on other machines cannot reach. server.logPeerAccess covers a node without
// a join token.
func (p Peers) notes(join []string) (notes []string) {
	isRemote := func(addr string) bool {
		host, _, _ := net.SplitHostPort(addr)
		return !isLoopback(host)
	}
	if !p.Authenticated() || isLoopback(p.Host()) && !slices.ContainsFunc(join, isRemote) {
		return nil
	}
	for _, port := range [][2]string{
		{"cluster.peer_address (--peer-addr)", p.Addr}, {"cluster.gossip_address (--gossip-addr)", p.GossipAddr},
	} {
		if !isRemote(port[1]) {
			notes = append(notes, fmt.Sprintf("%s: nodes on other machines cannot reach %s; set an address of this machine in "+
				"their network", port[0], port[1]))
		}
	}
	return notes
}

// originNotes warns of origins that match no page.
func (c *Config) originNotes() (notes []string) {
	for _, origin := range c.HTTP.CORSOrigins {
		if warning := cors.Warning(origin); warning != "" {
			notes = append(notes, "http.cors_origins: "+warning)
		}
	}
	return notes
}
