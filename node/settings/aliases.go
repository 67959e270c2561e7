package settings

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"strconv"
	"strings"
	"time"
)

// Keys that have another name in durable-streams-server.
const (
	addrKey         = "server.bind_address"
	longPollKey     = "transport.connection.long_poll_timeout"
	sseReconnectKey = "transport.connection.sse_reconnect_interval"
	tlsCertKey      = "transport.tls.cert_path"
	tlsKeyKey       = "transport.tls.key_path"
	streamBytesKey  = "limits.max_stream_bytes"
	totalBytesKey   = "limits.max_total_bytes"
	logLevelKey     = "observability.log_level"
)

const (
	storageModeKey   = "storage.mode"
	transportModeKey = "transport.mode"
	acidBackendKey   = "storage.acid_backend"
	acidInMemory     = "in-memory"
	rustLogVariable  = "RUST_LOG"
)

// otherNames returns the settings of durable-streams-server that have another name here, or no
// effect. The files and variables of that server thus work here too.
func otherNames() []setting {
	return []setting{
		{key: longPollKey + "_secs", aliasOf: longPollKey,
			value: seconds(),
			usage: "Name of transport.connection.long_poll_timeout in durable-streams-server, in seconds."},
		{key: sseReconnectKey + "_secs", aliasOf: sseReconnectKey,
			value: secondsWithZeroAsYear(),
			usage: "Name of transport.connection.sse_reconnect_interval in durable-streams-server, in seconds. " +
				"0 keeps connections open for up to a year."},
		{key: "limits.max_memory_bytes", aliasOf: totalBytesKey,
			value: sameSize(),
			usage: "Name of limits.max_total_bytes in durable-streams-server. In Mainstem, the data is on disk."},
		{key: "observability.rust_log", aliasOf: logLevelKey,
			value: logFilter(),
			usage: "Name of observability.log_level in durable-streams-server. In a filter, only the level for the " +
				"whole server has an effect. The variable RUST_LOG also works: it overrides files, but no other " +
				"variable."},
		{key: "http.allow_wildcard_cors", flag: "allow-wildcard-cors",
			value: boolean(new(bool)),
			usage: "Setting of durable-streams-server without effect: http.cors_origins alone decides."},
		{key: "proxy.identity.require_tls",
			value: boolean(new(bool)),
			usage: "Setting of durable-streams-server without effect: the node accepts the header only with mtls."},
		{key: "server.port", aliasOf: addrKey, deprecated: true,
			value: port(),
			usage: "Older name of server.bind_address in durable-streams-server: a port on all addresses."},
		{key: "server.long_poll_timeout_secs", aliasOf: longPollKey, deprecated: true,
			value: seconds(),
			usage: "Older name of transport.connection.long_poll_timeout in durable-streams-server, in seconds."},
		{key: "server.sse_reconnect_interval_secs", aliasOf: sseReconnectKey, deprecated: true,
			value: secondsWithZeroAsYear(),
			usage: "Older name of transport.connection.sse_reconnect_interval in durable-streams-server, in " +
				"seconds."},
		{key: "tls.cert_path", aliasOf: tlsCertKey, deprecated: true,
			value: value{kind: "text", convert: asIs},
			usage: "Older name of transport.tls.cert_path in durable-streams-server."},
		{key: "tls.key_path", aliasOf: tlsKeyKey, deprecated: true,
			value: value{kind: "text", convert: asIs},
			usage: "Older name of transport.tls.key_path in durable-streams-server."},
		{key: "log.rust_log", aliasOf: logLevelKey, deprecated: true,
			value: logFilter(),
			usage: "Older name of observability.log_level in durable-streams-server."},
		{key: "storage.acid_shard_count", deprecated: true,
			value: count(new(int), 0, math.MaxInt32),
			usage: "Setting of durable-streams-server without effect."},
		{key: acidBackendKey, deprecated: true,
			value: choice(new(string), "file", acidInMemory),
			usage: "Setting of durable-streams-server. With storage.mode acid, in-memory means storage.mode memory. " +
				"Otherwise it has no effect."},
	}
}

// otherValues returns, by key, the other spellings of values that durable-streams-server accepts.
func otherValues() map[string]map[string]string {
	tlsVersions := map[string]string{"tls1.2": "1.2", "tls-1.2": "1.2", "tls1.3": "1.3", "tls-1.3": "1.3"}
	return map[string]map[string]string{
		storageModeKey: {"file": ModeFileDurable, "durable": ModeFileDurable, "fast": ModeFileFast, "redb": ModeACID},
		acidBackendKey: {"memory": acidInMemory, "inmemory": acidInMemory},
		"transport.http.versions": {
			"h1": HTTP1, "1.1": HTTP1, "http1.1": HTTP1, "http/1.1": HTTP1, "h2": HTTP2, "2": HTTP2},
		"transport.tls.alpn_protocols": {"h1": alpnHTTP1, HTTP1: alpnHTTP1, HTTP2: alpnHTTP2},
		"transport.tls.min_version":    tlsVersions,
		"transport.tls.max_version":    tlsVersions,
		logLevelKey:                    {"warning": "warn"},
		"proxy.forwarded_headers":      {"xforwarded": "x-forwarded"},
	}
}

// replaceOtherValues replaces other spellings of values, also in lists.
func (l *layer) replaceOtherValues() {
	for key, spellings := range otherValues() {
		text, found := l.texts[key]
		if !found {
			continue
		}
		words := strings.Split(strings.ToLower(text), ",")
		for i, word := range words {
			words[i] = cmp.Or(spellings[strings.TrimSpace(word)], word)
		}
		l.texts[key] = strings.Join(words, ",")
	}
}

// rustLogLayer returns the layer of RUST_LOG. A filter without a level for this server is no error,
// because the variable can be set for other programs.
func rustLogLayer(environ []string) layer {
	l := layer{texts: map[string]string{}, name: func(setting) string { return rustLogVariable }}
	if level, err := logFilter().convert(Variable(environ, rustLogVariable)); err == nil {
		l.texts[logLevelKey] = level
	}
	return l
}

// replaceAliases replaces other names of settings by their keys, within one layer. A flag thus
// overrides a variable with another name.
func (l *layer) replaceAliases(table []setting) (problems []error) {
	byKey := map[string]setting{}
	l.aliases = map[string]setting{}
	for _, s := range table {
		byKey[s.key] = s
	}
	for _, s := range table {
		text, found := l.texts[s.key]
		if s.aliasOf == "" || !found {
			continue
		}
		delete(l.texts, s.key)
		if _, both := l.texts[s.aliasOf]; both {
			problems = append(problems, fmt.Errorf("%s: %s and %s set the same value; remove one of them",
				s.key, l.source(byKey[s.aliasOf]), l.name(s)))
			continue
		}
		text, err := s.value.convert(s.value.usualSpelling(text))
		if err != nil {
			problems = append(problems, rejection{s.aliasOf, fmt.Errorf("%s (%s): %w", s.key, l.name(s), err)})
			continue
		}
		l.texts[s.aliasOf], l.aliases[s.aliasOf] = text, s
	}
	return problems
}

// notes returns a note for each deprecated name in the layer. Call replaceAliases before.
func (l *layer) notes(table []setting) (notes []string) {
	for _, s := range table {
		_, found := l.texts[s.key]
		switch {
		case !s.deprecated:
		case s.aliasOf != "" && l.aliases[s.aliasOf].key == s.key:
			notes = append(notes, fmt.Sprintf("%s: %s is an older name; use %s", l.name(s), s.key, s.aliasOf))
		case s.key == acidBackendKey && l.texts[s.key] == acidInMemory:
			notes = append(notes, fmt.Sprintf("%s: %s applies only with storage.mode acid; use storage.mode memory",
				l.name(s), s.key))
		case s.aliasOf == "" && found:
			notes = append(notes, fmt.Sprintf("%s: %s has no effect; remove it", l.name(s), s.key))
		}
	}
	return notes
}

func sameSize() value {
	return value{kind: "bytes", number: true, convert: func(s string) (string, error) {
		return s, size(new(int64), 0, streamBytesMax).set(s)
	}}
}

// port converts a port to an address on all interfaces.
func port() value {
	return value{kind: "port", number: true, convert: func(s string) (string, error) {
		if n, err := strconv.ParseUint(s, 10, 16); err != nil || n == 0 {
			return "", fmt.Errorf("%q is not a port between 1 and 65535", s)
		}
		return net.JoinHostPort("0.0.0.0", s), nil
	}}
}

// seconds converts a decimal number of seconds to a duration.
func seconds() value {
	return value{kind: "seconds", number: true, convert: func(s string) (string, error) {
		n, err := strconv.ParseFloat(s, 64)
		if err != nil || math.IsNaN(n) || math.IsInf(n, 0) {
			return "", fmt.Errorf("%q is not a number of seconds", s)
		}
		if n <= 0 || n > math.MaxInt64/float64(time.Second) {
			return "", fmt.Errorf("%s seconds is not between zero and 292 years", s)
		}
		return time.Duration(n * float64(time.Second)).String(), nil
	}}
}

// secondsWithZeroAsYear is like seconds, but converts 0 to a year.
func secondsWithZeroAsYear() value {
	v := seconds()
	v.kind = "seconds or 0"
	v.convert = func(s string) (string, error) {
		if s == "0" {
			return "8760h", nil
		}
		return seconds().convert(s)
	}
	return v
}

// logFilter converts a filter of the Rust crate tracing-subscriber to a level. It uses a bare level
// such as info, or else the level after "durable_streams_server=".
func logFilter() value {
	return value{kind: "filter", convert: func(s string) (string, error) {
		for _, target := range []string{"", "durable_streams_server="} {
			for part := range strings.SplitSeq(strings.ToLower(s), ",") {
				switch word := strings.TrimPrefix(strings.TrimSpace(part), target); word {
				case "trace":
					return "debug", nil
				case "off":
					return "error", nil
				case "debug", "info", "warn", "error":
					return word, nil
				}
			}
		}
		return "", fmt.Errorf("%q has no level for this server; use one of trace, debug, info, warn, error, off", s)
	}}
}
