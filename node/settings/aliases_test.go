package settings

import (
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
)

func TestNamesInSeconds(t *testing.T) {
	const key = "DS_TRANSPORT__CONNECTION__LONG_POLL_TIMEOUT"
	for name, c := range map[string]struct {
		args, environ []string
		want          string
		err           string
	}{
		"whole":           {nil, []string{key + "_SECS=5"}, "5s", ""},
		"decimal":         {nil, []string{key + "_SECS=0.5"}, "500ms", ""},
		"with a flag":     {[]string{"--long-poll-timeout=2s"}, []string{key + "_SECS=5"}, "2s", ""},
		"own name":        {nil, []string{key + "=250ms"}, "250ms", ""},
		"both variables":  {nil, []string{key + "=1s", key + "_SECS=1"}, "", "set the same value; remove one of them"},
		"with a unit":     {nil, []string{key + "_SECS=5s"}, "", "not a number of seconds"},
		"infinite number": {nil, []string{key + "_SECS=Inf"}, "", "not a number of seconds"},
	} {
		t.Run(name, func(t *testing.T) {
			l, err := load(t, Dev, c.args, c.environ)
			if c.err != "" {
				wantError(t, err, "transport.connection.long_poll_timeout_secs", c.err)
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if got := l.HTTP.LongPollTimeout.String(); got != c.want {
				t.Fatalf("got %s, want %s", got, c.want)
			}
		})
	}
}

// TestDeprecatedNamesWorkWithANote checks the older names of durable-streams-server, and settings
// without effect.
func TestDeprecatedNamesWorkWithANote(t *testing.T) {
	for name, c := range map[string]struct {
		variable, want string
		got            func(Loaded) string
	}{
		"port":      {"DS_SERVER__PORT=8080", "0.0.0.0:8080", func(l Loaded) string { return l.Server.Addr }},
		"long-poll": {"DS_SERVER__LONG_POLL_TIMEOUT_SECS=5", "5s", func(l Loaded) string { return l.HTTP.LongPollTimeout.String() }},
		"reconnect": {"DS_SERVER__SSE_RECONNECT_INTERVAL_SECS=120", "2m0s",
			func(l Loaded) string { return l.HTTP.SSEReconnectInterval.String() }},
		"level":   {"DS_LOG__RUST_LOG=warn", "warn", func(l Loaded) string { return l.Log.Level }},
		"cert":    {"DS_TLS__CERT_PATH=/c", "/c", func(l Loaded) string { return l.TLS.CertPath }},
		"key":     {"DS_TLS__KEY_PATH=/k", "/k", func(l Loaded) string { return l.TLS.KeyPath }},
		"shards":  {"DS_STORAGE__ACID_SHARD_COUNT=32", ModeFileDurable, func(l Loaded) string { return l.Storage.Mode }},
		"backend": {"DS_STORAGE__ACID_BACKEND=file", ModeFileDurable, func(l Loaded) string { return l.Storage.Mode }},
	} {
		t.Run(name, func(t *testing.T) {
			harness.InDirWith(t, nil)
			environ := []string{c.variable}
			if strings.HasPrefix(c.variable, "DS_TLS__") {
				environ = []string{"DS_TLS__CERT_PATH=/c", "DS_TLS__KEY_PATH=/k", "DS_TRANSPORT__MODE=tls"}
			}
			l, err := loadServe(t, nil, environ)
			if err != nil {
				t.Fatal(err)
			}
			if got := c.got(l); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
			name, _, _ := strings.Cut(c.variable, "=")
			if !slices.ContainsFunc(l.Notes, func(note string) bool { return strings.HasPrefix(note, name+": ") }) {
				t.Errorf("there is no note about %s: %q", name, l.Notes)
			}
		})
	}
}

func TestNotesNameTheSourceOfADeprecatedName(t *testing.T) {
	harness.InDirWith(t, map[string]string{"own.toml": "[server]\nport = 8080\n"})
	l, err := loadServe(t, []string{"--config=own.toml"}, nil)
	if err != nil || l.Server.Addr != "0.0.0.0:8080" || len(l.Notes) != 1 ||
		l.Notes[0] != "own.toml: server.port is an older name; use server.bind_address" {
		t.Fatalf("got %s, %q, %v", l.Server.Addr, l.Notes, err)
	}
	l, err = loadServe(t, nil, []string{"DS_SERVER__BIND_ADDRESS=:1", "DS_OBSERVABILITY__RUST_LOG=warn"})
	if err != nil || len(l.Notes) > 0 {
		t.Errorf("notes about names that are not deprecated: %q, %v", l.Notes, err)
	}
	_, err = loadServe(t, nil, []string{"DS_SERVER__PORT=1", "DS_SERVER__BIND_ADDRESS=:1"})
	wantError(t, err, "[load_config] server.port: DS_SERVER__BIND_ADDRESS and DS_SERVER__PORT set the same value; "+
		"remove one of them")
}

func TestValuesOfTheRustCrate(t *testing.T) {
	const certificate = "DS_TLS__CERT_PATH=/c DS_TLS__KEY_PATH=/k "
	for environ, c := range map[string]struct{ key, want string }{
		"DS_STORAGE__MODE=file":    {storageModeKey, ModeFileDurable},
		"DS_STORAGE__MODE=Durable": {storageModeKey, ModeFileDurable},
		"DS_STORAGE__MODE=fast":    {storageModeKey, ModeFileFast},
		"DS_STORAGE__MODE=redb":    {storageModeKey, ModeACID},

		"DS_STORAGE__MODE=redb DS_STORAGE__ACID_BACKEND=in-memory": {storageModeKey, ModeMemory},
		"DS_STORAGE__ACID_BACKEND=in-memory":                       {storageModeKey, ModeFileDurable},
		"DS_TRANSPORT__CONNECTION__SSE_RECONNECT_INTERVAL_SECS=0":  {sseReconnectKey, "8760h"},

		certificate: {transportModeKey, ModeTLS},
		certificate + "DS_TRANSPORT__HTTP__VERSIONS=h1,h2":    {"transport.http.versions", "http1,http2"},
		certificate + "DS_TRANSPORT__TLS__ALPN_PROTOCOLS=h1":  {"transport.tls.alpn_protocols", "http/1.1"},
		certificate + "DS_TRANSPORT__TLS__MIN_VERSION=tls1.3": {"transport.tls.min_version", "1.3"},

		certificate + "DS_TRANSPORT__MODE=mtls DS_TRANSPORT__TLS__CLIENT_CA_PATH=/a": {transportModeKey, ModeMTLS},

		"RUST_LOG=hyper=off,warn":                         {logLevelKey, "warn"},
		"RUST_LOG=durable_streams_server=trace":           {logLevelKey, "debug"},
		"RUST_LOG=other_program=debug":                    {logLevelKey, "info"},
		"RUST_LOG=warn DS_OBSERVABILITY__LOG_LEVEL=error": {logLevelKey, "error"},
	} {
		l, err := loadWords(t, "serve --node-id=n --allow-anonymous DS_STORAGE__DATA_DIR=d "+environ)
		if err != nil || l.texts[c.key] != c.want {
			t.Errorf("%s: %s is %q, %v, want %q", environ, c.key, l.texts[c.key], err, c.want)
		}
	}
}
