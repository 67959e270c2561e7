package settings

import (
	"strings"
	"testing"

	"mainstem/internal/textfile/textfiletest"
	"mainstem/test/harness"
)

func TestFileSetsValuesOfAllTypes(t *testing.T) {
	harness.InDirWith(t, map[string]string{"own.toml": `
limits.max_body_bytes = 4096
limits.max_header_bytes = "128KiB"
[http]
cors_origins = ["https://a.example", "https://b.example"]
state_offsets = true
[cluster]
join = "localhost:1,localhost:2"
bootstrap_expect = 3
[transport.connection]
long_poll_timeout_secs = 2.5
sse_reconnect_interval = "40s"
[observability]
rust_log = "mainstem=trace,warn"
`})
	l, err := loadServe(t, []string{"--config=own.toml"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct{ got, want any }{
		"size as a number": {l.HTTP.BodyBytesMax, int64(4096)},
		"size with a unit": {l.Server.HeaderBytesMax, int64(128 << 10)},
		"array":            {strings.Join(l.HTTP.CORSOrigins, " "), "https://a.example https://b.example"},
		"boolean":          {l.HTTP.StateOffsets, true},
		"list as a text":   {strings.Join(l.Cluster.Join, " "), "localhost:1 localhost:2"},
		"number":           {l.Cluster.BootstrapExpect, 3},
		"seconds":          {l.HTTP.LongPollTimeout.String(), "2.5s"},
		"duration":         {l.HTTP.SSEReconnectInterval.String(), "40s"},
		"log filter":       {l.Log.Level, "warn"},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %v, want %v", name, c.got, c.want)
		}
	}
}

func TestErrorsInFilesNameTheFile(t *testing.T) {
	local := func(text string) map[string]string { return map[string]string{"config/local.toml": text} }
	for name, c := range map[string]struct {
		files         map[string]string
		args, environ []string
		want          []string
	}{
		"missing file": {nil, []string{"--config=none.toml"}, nil, []string{"[load_config] --config: open none.toml"}},
		"invalid TOML": {map[string]string{"own.toml": "a = 1\nb == 2\n"}, []string{"--config=own.toml"}, nil,
			[]string{"[load_config] --config: own.toml:2:"}},
		"directory": {map[string]string{"config/local.toml/x": ""}, nil, nil, []string{"[load_config] read config/local.toml"}},
		"unknown setting": {local("[server]\nbind_adress = \"x\"\n"), nil, nil,
			[]string{"server.bind_adress (config/local.toml): unknown setting; did you mean server.bind_address?"}},
		"section as a setting": {local("server = 1\n"), nil, nil, []string{"server (config/local.toml): unknown setting"}},
		"number for a text": {local("[server]\nbind_address = 5\n"), nil, nil,
			[]string{"server.bind_address (config/local.toml): 5 has the wrong type; use a text in quotes"}},
		"text for a number": {local("[raft]\ntrailing_logs = \"7\"\n"), nil, nil,
			[]string{`raft.trailing_logs (config/local.toml): "7" is a text; write number without quotes`}},
		"text for a boolean": {local("[http]\nallow_wildcard_cors = \"true\"\n"), nil, nil,
			[]string{"write true|false without quotes"}},
		"array for a text":    {local("[server]\nbind_address = [\"x\"]\n"), nil, nil, []string{"has the wrong type"}},
		"numbers in an array": {local("[cluster]\njoin = [1]\n"), nil, nil, []string{"1 in the array has the wrong type"}},
		"boolean for a number": {local("[raft]\ntrailing_logs = true\n"), nil, nil,
			[]string{"raft.trailing_logs (config/local.toml): true has the wrong type; use number"}},
		"boolean for a size": {local("[limits]\nmax_body_bytes = true\n"), nil, nil,
			[]string{`use a number of bytes, or a text such as "64KiB"`}},
		"boolean for a list": {local("[cluster]\njoin = true\n"), nil, nil, []string{"use an array of texts"}},
		"number for a boolean": {local("[http]\nallow_wildcard_cors = 1\n"), nil, nil,
			[]string{"http.allow_wildcard_cors (config/local.toml): 1 has the wrong type; use true|false"}},
		"unknown backend": {local("[storage]\nacid_backend = \"tape\"\n"), nil, nil,
			[]string{"storage.acid_backend (config/local.toml)", "not one of file, in-memory"}},
		"too many webhook targets": {nil, []string{"--webhooks-allow=" + strings.Repeat("a,", 257)}, nil,
			[]string{"[validate_config] webhooks.allow (--webhooks-allow)", "more than 256"}},
		"two keys for webhooks": {nil, []string{"--webhooks-key-encryption-key-file=k"},
			[]string{"DS_WEBHOOKS__KEY_ENCRYPTION_KEY=" + strings.Repeat("0f", 32)},
			[]string{"[validate_config] webhooks.key_encryption_key_file (--webhooks-key-encryption-key-file)", "remove one of them"}},
		"unknown profile": {nil, []string{"--profile=pord"}, nil,
			[]string{`profile (--profile): "pord" is not built in, and the file config/pord.toml does not exist; did you mean prod?`}},
		"path as a profile": {nil, nil, []string{"DS_PROFILE=../x"},
			[]string{`profile (DS_PROFILE): "../x" is not the name of a file`}},
		"overridden value": {map[string]string{"config/default.toml": "[raft]\ntrailing_logs = 0\n"},
			[]string{"--raft-trailing-logs=50"}, nil,
			[]string{"raft.trailing_logs (config/default.toml): 0 is not between"}},
		"several problems": {map[string]string{"config/default.toml": "x = 1\n", "config/local.toml": "y = 1\n"},
			[]string{"--config=none.toml", "--node-id=a/b"}, []string{"DS_QQ=1"},
			[]string{"x (config/default.toml)", "y (config/local.toml)", "none.toml", "DS_QQ", "[validate_config] cluster.node_id"}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.InDirWith(t, c.files)
			_, err := loadServe(t, c.args, c.environ)
			wantError(t, err, c.want...)
		})
	}
}

func TestFileDefinesAProfile(t *testing.T) {
	harness.InDirWith(t, map[string]string{"config/staging.toml": "[limits]\nmax_live_readers = 7\n"})
	l, err := loadServe(t, nil, []string{"DS_PROFILE=staging"})
	if err != nil || l.HTTP.LiveReadersMax != 7 {
		t.Fatalf("got %d and %v, want 7", l.HTTP.LiveReadersMax, err)
	}
}

func TestVariantsOfAFileGiveTheSameSettings(t *testing.T) {
	for name, content := range textfiletest.Variants("[server]\n# Zoë\n[limits]\nmax_live_readers = 7\n") {
		harness.InDirWith(t, map[string]string{"own.toml": content})
		if l, err := loadServe(t, []string{"--config=own.toml"}, nil); err != nil || l.HTTP.LiveReadersMax != 7 {
			t.Errorf("%s: got %d, %v, want 7", name, l.HTTP.LiveReadersMax, err)
		}
	}
}

func TestOneMistakeGivesOneError(t *testing.T) {
	const dir = "storage.data_dir = \"d\"\n"
	for content, want := range map[string]string{
		"storage.data_dir = “d”\n":                                         "own.toml:1:20: found a typographic quotation mark",
		"storage.data_dir\u00a0= \"d\"\n":                                  "found a no-break space",
		"storage.data_dri = \"d\"\n":                                       "did you mean storage.data_dir?",
		"storage.data_dir = 5\n":                                           "wrong type",
		dir + "[transport]\nmode = \"tls\u200b\"\ntls.cert_path = \"c\"\n": "it contains a zero-width space",
	} {
		harness.InDirWith(t, map[string]string{"own.toml": content})
		_, err := load(t, Serve, []string{"--config=own.toml", "--node-id=n", "--allow-anonymous"}, nil)
		if wantError(t, err, want); strings.Contains(err.Error(), "\n") {
			t.Errorf("%q: got several errors: %v", content, err)
		}
	}
}

func TestHTTPModeAcceptsTheALPNOfHTTP1(t *testing.T) {
	if _, err := loadServe(t, []string{"--tls-alpn=http/1.1"}, []string{"DS_TRANSPORT__MODE=http"}); err != nil {
		t.Fatal(err)
	}
}

func TestTildeIsTheHomeDirectoryUnlessItHasTheData(t *testing.T) {
	harness.InDirWith(t, map[string]string{"~/old/node.json": ""})
	for path, want := range map[string]string{"~/data": "/home/u/data", "~/old": "~/old", "~u/x": "~u/x", "./~/x": "./~/x"} {
		l, err := loadServe(t, []string{"--data-dir=" + path}, []string{"HOME=/home/u"})
		if err != nil || l.Storage.DataDir != want || (len(l.Notes) > 0) != (want[0] == '~') {
			t.Errorf("%s: got %s, %q, %v, want %s", path, l.Storage.DataDir, l.Notes, err, want)
		}
	}
	_, err := loadServe(t, []string{"--auth-keys=~/keys.toml"}, nil)
	wantError(t, err, "auth.api_keys_path", "HOME is not set")
}

func TestAdminAddressNeedsItsOwnPort(t *testing.T) {
	for _, flag := range []string{"--addr", "--peer-addr", "--gossip-addr"} {
		_, err := loadServe(t, []string{"--admin-addr=127.0.0.1:5000", flag + "=127.0.0.1:5000"}, nil)
		wantError(t, err, "(--admin-addr): 127.0.0.1:5000 is also "+flag)
	}
}
