package settings

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"mainstem/test/tiers"
)

func TestConfigurationPageIsUpToDate(t *testing.T) {
	page, err := os.ReadFile("../../docs/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	if string(page) != Document() {
		t.Fatal("docs/configuration.md is out of date; run make docs")
	}
}

func TestRowsAreComplete(t *testing.T) {
	keys, flags := map[string]bool{}, map[string]bool{}
	for _, s := range table(new(Config)) {
		if keys[s.key] || (s.flag != "" && flags[s.flag]) {
			t.Errorf("%s: the key or the flag --%s occurs twice", s.key, s.flag)
		}
		keys[s.key], flags[s.flag] = true, true
		if !strings.HasSuffix(s.usage, ".") {
			t.Errorf("%s: the usage %q is not a sentence", s.key, s.usage)
		}
		if (s.aliasOf == "") != (s.value.set != nil) || (s.aliasOf != "") != (s.value.convert != nil) {
			t.Errorf("%s: the value does not match aliasOf", s.key)
		}
		for _, text := range []string{s.def, s.devDef} {
			if text == "" {
				continue
			}
			if err := s.value.set(text); err != nil {
				t.Errorf("%s: default: %v", s.key, err)
			}
		}
	}
}

// TestStableNames checks names that service files, charts and scripts of users contain. Do not
// change them.
func TestStableNames(t *testing.T) {
	variables := map[string]string{
		"addr": "DS_SERVER__BIND_ADDRESS", "data-dir": "DS_STORAGE__DATA_DIR", "node-id": "DS_CLUSTER__NODE_ID",
		"peer-addr": "DS_CLUSTER__PEER_ADDRESS", "gossip-addr": "DS_CLUSTER__GOSSIP_ADDRESS",
		"advertise-host": "DS_CLUSTER__ADVERTISE_HOST",
		"join":           "DS_CLUSTER__JOIN", "bootstrap-expect": "DS_CLUSTER__BOOTSTRAP_EXPECT",
		"long-poll-timeout":      "DS_TRANSPORT__CONNECTION__LONG_POLL_TIMEOUT",
		"sse-reconnect-interval": "DS_TRANSPORT__CONNECTION__SSE_RECONNECT_INTERVAL",
	}
	for _, s := range table(new(Config)) {
		if want, ok := variables[s.flag]; ok {
			if s.env() != want {
				t.Errorf("--%s: got %s, want %s", s.flag, s.env(), want)
			}
			delete(variables, s.flag)
		}
	}
	if len(variables) > 0 {
		t.Errorf("missing flags: %v", variables)
	}
}

// samples returns two valid texts for a setting that differ from its default. It returns "" for
// settings that are valid only together with others.
func samples(t *testing.T, s setting) (first, second string) {
	t.Helper()
	for _, prefix := range []string{"cluster.tls.", "transport.mode", "transport.tls.", "transport.http.", "proxy.",
		"auth.jwt.grants"} {
		if strings.HasPrefix(s.key, prefix) {
			return "", "" // see validate_test.go and grants_test.go
		}
	}
	byKey := map[string][2]string{
		"http.stream_base_path":      {"/a", "/b/c"},
		"server.shutdown_timeout":    {"10s", "1m"},
		"raft.heartbeat_timeout":     {"450ms", "490ms"},
		"raft.election_timeout":      {"900ms", "2s"},
		"raft.leader_lease_timeout":  {"100ms", "150ms"},
		"limits.max_in_flight_bytes": {"96MiB", "100000000"},
		"limits.max_forwarded_bytes": {"96MiB", "100000000"},
		"limits.max_header_bytes":    {"128KiB", "300000"},
		"auth.jwt.algorithms":        {"HS256,ES256", "EdDSA"},
		"cluster.admin_token":        {"an-admin-token-of-a-test", "another-admin-token"},
		"streams.quotas":             {`[{folders = "a/*/", max_bytes = "1MiB"}]`, `[{"folders": "b/", "max_streams": 5}]`},
		"streams.rules":              {`[{pattern = "a/**", ttl = "1h"}]`, `[{"pattern": "b"}]`},
		"cluster.max_feature_level":  {"14", "15"},
		"console.enabled":            {"false", "true"},
		"tier.url":                   {"s3://bucket/prefix?region=x", "file:///tier"},
		"storage.mode":               {ModeFileFast, ModeACID},
		"observability.log_format":   {"json", "json"},
		"observability.log_level":    {"error", "debug"},
	}
	byKind := map[string][2]string{
		"URL":           {"https://auth.example/check?x=1", "http://127.0.0.1:9/"},
		"subject,…":     {"worker,cron@clients", "relay"},
		"PATH,…":        {"/a,/b/c", "/d"},
		"HOST,…":        {"a.example,*.b.example", "*"},
		"HEADER":        {"X-Admin", "Remote-Admin"},
		"HEADER,…":      {"X-User,X-Role", "Remote-User"},
		"TARGET,…":      {"agents:3000,10.0.0.0/8", "worker"},
		"text":          {"some-text", "other.text"},
		"HOST:PORT":     {"127.0.0.1:7001", "localhost:7002"},
		"HOST:PORT,…":   {"127.0.0.1:4439,localhost:4440", "[::1]:4439"},
		"ENTRY,…":       {"7-0000abcd,8-12345678", "9-00000000"},
		"ORIGIN,…":      {"https://a.example,https://b.example:8443", "http://localhost:3000"},
		"ORIGIN":        {"https://a.example", "http://b.example:8080"},
		"duration or 0": {"0", "5s"},
		"duration":      {"700ms", "5s"},
		"number":        {"50", "77"},
		"bytes":         {"2MiB", "3000000"},
		"key":           {strings.Repeat("0f", 32), "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="},
		"true|false":    {"true", "true"},
		"bytes or %":    {"2GiB", "4.5%"},
		"NAME=VALUE,…":  {"X-Key=a, Authorization=Basic eA==", "b=c"},
		"ratio":         {"0.25", "0"},
	}
	pair, ok := byKey[s.key]
	if !ok {
		pair, ok = byKind[s.value.kind]
	}
	if !ok {
		t.Fatalf("%s: the test has no sample for %q", s.key, s.value.kind)
	}
	return pair[0], pair[1]
}

func TestFlagsAndVariablesSetTheirFieldOnly(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for i, s := range ownSettings(new(Config)) {
		t.Run(s.key, func(t *testing.T) {
			first, second := samples(t, s)
			if first == "" {
				t.Skip("valid only together with other settings")
			}
			args := slices.DeleteFunc([]string{"--data-dir=d", "--node-id=n"}, func(arg string) bool {
				return strings.HasPrefix(arg, "--"+s.flag+"=")
			})
			if l, _ := read(Serve, parseFlags(t, Serve), []string{s.env() + "=" + first}); !l.Auth.required() && !l.Auth.AllowAnonymous {
				args = append(args, "--allow-anonymous")
			}
			defaults, _ := read(Serve, parseFlags(t, Serve, args...), nil)
			want, _ := read(Serve, parseFlags(t, Serve, args...), nil)
			if err := ownSettings(&want.Config)[i].value.set(first); err != nil {
				t.Fatal(err)
			}
			if reflect.DeepEqual(want.Config, defaults.Config) {
				t.Fatal("the sample changes nothing")
			}
			want.texts[s.key] = first
			want.derive(Serve)
			flag := "--" + s.flag + "=" + first
			separate := []string{"--" + s.flag, first}
			if s.value.boolean {
				separate = separate[:1] // --flag means true
				if first == "false" {
					separate[0] = flag
				}
			}
			for name, source := range map[string]struct{ args, environ []string }{
				"variable":                       {nil, []string{s.env() + "=" + first}},
				"flag":                           {[]string{flag}, nil},
				"flag overrides variable":        {separate, []string{s.env() + "=" + second}},
				"flag, and the variable is \"\"": {separate, []string{s.env() + "="}},
			} {
				if s.flag == "" && name != "variable" {
					continue
				}
				got, err := load(t, Serve, append(source.args, args...), source.environ)
				if err != nil {
					t.Fatalf("%s: %v", name, err)
				}
				if !reflect.DeepEqual(got.Config, want.Config) {
					t.Errorf("%s: got %+v, want %+v", name, got.Config, want.Config)
				}
			}
		})
	}
}

func TestStreamAliasesCanBeDisabled(t *testing.T) {
	file := filepath.Join(t.TempDir(), "mainstem.toml")
	if err := os.WriteFile(file, []byte("[http]\nstream_aliases = []\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, source := range map[string]struct{ args, environ []string }{
		"flag":     {args: []string{"--stream-aliases="}},
		"file":     {args: []string{"--config=" + file}},
		"variable": {environ: []string{"DS_HTTP__STREAM_ALIASES=none"}},
	} {
		loaded, err := loadServe(t, source.args, source.environ)
		if err != nil {
			t.Fatal(err)
		}
		if got := loaded.HTTP.WithDefaults().Aliases; len(got) != 0 {
			t.Fatalf("%s: got %q, want no aliases", name, got)
		}
		var shown strings.Builder
		if err := loaded.WriteTOML(&shown, false); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(shown.String(), "\nhttp.stream_aliases = ") {
			t.Fatalf("%s: the output of config show would enable the default aliases", name)
		}
	}
}

func TestInvalidValuesAreRejectedByName(t *testing.T) {
	tiers.Require(t, tiers.CI)
	invalid := map[string][]string{
		"text":           {"a\x00b", "a\nb"},
		"HOST:PORT":      {"nowhere", "h:99999", "h:", ":-1", "a:b:c"},
		"HOST:PORT,…":    {"nowhere", "a:1,b", ":4439", "h:0"},
		"subject,…":      {"a\x00b", "a\nb"},
		"PATH,…":         {"a", "/a/", "/v1/cluster", "none,/a"},
		"HOST,…":         {"a:80", "http://a", "*a.example", strings.Repeat("a", 300)},
		"ENTRY,…":        {"7", "7-abcd"},
		"ORIGIN,…":       {"a.example", "https://a.example/path", "*,x"},
		"duration":       {"5", "fast", "0s", "-1s"},
		"seconds":        {"5s", "x", "0", "-1", "NaN", "1e300"},
		"seconds or 0":   {"5s", "x", "-1", "NaN", "1e300"},
		"number":         {"x", "-3", "1.5", "99999999999"},
		"bytes":          {"x", "-1", "1,5MiB", "1.5", "9999999999GB", "MiB"},
		"NAME=VALUE,…":   {"swordfish", "a b=c", "a=b\x01"},
		"tables":         {"x", "[1]", "{}", "[{}]", `[{"unknown": 1}]`},
		"ratio":          {"x", "-0.1", "1.5", "NaN", "5%"},
		"port":           {"0", "65536", "-1", "http"},
		"file|in-memory": {"ram", "disk"},

		"file-durable|acid|file-fast|memory": {"files", "file,memory"},

		"text|json":                  {"xml"},
		"debug|info|warn|error":      {"loud"},
		"true|false":                 {"maybe", "2", "tru"},
		"http|tls|mtls":              {"HTTPS"},
		"off|permissive|required":    {"on"},
		"http1|http2|h2c,…":          {"http3", "http1,http1"},
		"h2|http/1.1,…":              {"spdy"},
		"1.2|1.3":                    {"1.1", "2"},
		"none|x-forwarded|forwarded": {"all"},
		"none|header":                {"cookie"},
		"CIDR,…":                     {"10.0.0.0/99", "proxy.example"},
		"TARGET,…":                   {"10.0.0.0/99", "http://a", "169.254.169.254"},
		"HEADER":                     {"a b", "x,y"},
		"URL":                        {"nowhere", "ftp://a", "https://", "https://u:p@a"},
		"HEADER,…":                   {"a b", "x:"},
		"ES256|ES384|ES512|EdDSA|RS256|RS384|RS512|PS256|PS384|PS512|HS256,…": {"none", "ES256,ES256"},
		"ORIGIN":        {"a.example", "https://", "https://a.example/path", "ftp://a.example"},
		"key":           {"0f0f", "not a key"},
		"filter":        {"loud", "mainstem=debug"},
		"duration or 0": {"x", "-1s", "5"},
		"bytes or %":    {"x", "-1", "0", "0%", "100%", "-3%", "NaN%", "%", "1,5MiB"},
	}
	for _, s := range table(new(Config)) {
		texts, known := invalid[s.value.kind]
		if !known {
			t.Fatalf("%s: the test has no invalid value for %q", s.key, s.value.kind)
		}
		var args []string
		if s.key != "storage.data_dir" {
			args = []string{"--data-dir=d"}
		}
		for _, text := range texts {
			_, err := load(t, Serve, args, []string{s.env() + "=" + text})
			key := s.key
			if s.aliasOf != "" && s.value.kind == "text" {
				key = s.aliasOf // The text is not converted, so that only this setting finds the error.
			}
			wantError(t, err, "[load_config] "+key, s.env())
			if s.flag == "" {
				continue
			}
			_, err = load(t, Serve, append(args, "--"+s.flag+"="+text), nil)
			wantError(t, err, "[load_config] "+s.key, "--"+s.flag)
		}
	}
}
