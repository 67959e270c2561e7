package settings

import (
	"fmt"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// loadWords reads the settings for a command, its flags and its variables, which spaces separate.
func loadWords(t *testing.T, line string) (Loaded, error) {
	t.Helper()
	words := strings.Fields(line)
	var args, environ []string
	for _, word := range words[1:] {
		if strings.HasPrefix(word, "--") {
			args = append(args, word)
		} else {
			environ = append(environ, word)
		}
	}
	return load(t, words[0], args, environ)
}

// checkLines checks that each line has an error with the given part, or no error for "".
func checkLines(t *testing.T, lines map[string]string) {
	t.Helper()
	for line, want := range lines {
		if _, err := loadWords(t, line); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}

const (
	public = "serve --data-dir=d --node-id=n "
	local  = public + "--addr=127.0.0.1:1 "
)

func TestAnonymousAccessIsAChoice(t *testing.T) {
	const mtls = "--transport-mode=mtls --tls-cert=c --tls-key=k --tls-client-ca=a"
	const proxy = "--proxy --proxy-headers=forwarded --trusted-proxies=127.0.0.1"
	checkLines(t, map[string]string{
		public:                                                   "listens on 0.0.0.0:4437",
		public + "--addr=:1":                                     "listens on :1",
		public + "--addr=[::]:1":                                 "listens on [::]:1",
		public + "--addr=a.example:1":                            "listens on a.example:1",
		public + "--allow-anonymous=false":                       "no credential",
		public + "--auth-jwt-issuer=i":                           "no credential",
		public + "--profile=prod":                                "no credential",
		local + "--join-token-file=t":                            "has a join token",
		local + "--public-url=https://a.example":                 "has server.public_url",
		local + "--allowed-hosts=a.example":                      "has http.allowed_hosts",
		local + proxy:                                            "has proxy.trusted_proxies",
		"dev --addr=0.0.0.0:1":                                   "no credential",
		public + "--transport-mode=tls --tls-cert=c --tls-key=k": "no credential",

		public + "--allow-anonymous --auth-keys=k": "remove one of the two",

		"dev":                                   "",
		local:                                   "",
		public + "--addr=[::1]:1":               "",
		public + "--addr=localhost:1":           "",
		public + "--allow-anonymous":            "",
		public + "--auth-keys=k --profile=prod": "",
		public + "--auth-forward=http://a":      "",
		public + mtls:                           "",
		public + "--allow-anonymous " + mtls:    "",
	})
	_, err := loadWords(t, public)
	before, _, found := strings.Cut(err.Error(), "--addr 127.0.0.1")
	if !found || !strings.Contains(before, "DS_AUTH__API_KEY") || strings.Contains(before, "anonymous") {
		t.Errorf("got %v, want the key as the first remedy", err)
	}
	wantError(t, err, "--allow-anonymous", "--cors-origins")
}

func TestAnEmptySecretIsAnError(t *testing.T) {
	harness.InDirWith(t, map[string]string{"empty.toml": "auth.api_key = \"\"\n"})
	lines := map[string]string{
		local + "--config=empty.toml":                   "auth.api_key (empty.toml): the value is empty",
		local + "--auth-jwks=":                          "auth.jwt.jwks_path (--auth-jwks): the value is empty",
		local + "DS_AUTH__API_KEYS_PATH=k --auth-keys=": "the value is empty",
		local + "DS_AUTH__API_KEY= --auth-keys=k":       "the value is empty",
		public + "DS_AUTH__API_KEY= --allow-anonymous":  "the value is empty",
		"dev DS_AUTH__API_KEY=":                         "the value is empty",
		local + "DS_AUTH__API_KEYS_PATH= --auth-keys=k": "",
	}
	for _, s := range ownSettings(new(Config)) {
		if s.secret && s.key != "observability.otlp_headers" || strings.HasPrefix(s.key, "auth.") && s.isPath() {
			lines[local+s.env()+"="] = s.key + " (" + s.env() + "): the value is empty"
		}
	}
	checkLines(t, lines)
}

func TestDevStaysOnLoopbackBesideAnyFile(t *testing.T) {
	const open = "[auth]\nallow_anonymous = true\n[server]\nadmin_address = \":2\"\n"
	for _, c := range []struct{ path, content, line, want string }{
		{"config/default.toml", open + `bind_address = "0.0.0.0:1"`, "dev", "127.0.0.1:1"},
		{"config/local.toml", open + "port = 1", "dev", "127.0.0.1:1"},
		{"a.toml", open + `bind_address = "[::]:1"`, "dev --config=a.toml", "127.0.0.1:1"},
		{"a.toml", open + `bind_address = "[::1]:1"`, "dev --config=a.toml", "[::1]:1"},
		{"a.toml", open + "port = 1", "dev --config=a.toml --addr=0.0.0.0:3", "0.0.0.0:3"},
	} {
		t.Run(c.line, func(t *testing.T) {
			harness.InDirWith(t, map[string]string{c.path: c.content})
			if l, err := loadWords(t, c.line); err != nil || l.Server.Addr != c.want || l.Server.AdminAddr != "127.0.0.1:2" {
				t.Fatalf("got %+v and %v, want %s", l.Server, err, c.want)
			}
		})
	}
}

func TestANamedDataDirectoryIsNeverIgnoredByAccident(t *testing.T) {
	harness.InDirWith(t, map[string]string{
		"memory.toml": "storage.mode = \"memory\"\n",
		"acid.toml":   "[storage]\nmode = \"acid\"\nacid_backend = \"in-memory\"\n",
		"both.toml":   "[storage]\nmode = \"memory\"\ndata_dir = \"d\"\n",
	})
	const lost = "a restart would lose all streams"
	checkLines(t, map[string]string{
		local + "--config=memory.toml":                       lost,
		local + "--config=acid.toml":                         lost,
		local + "DS_STORAGE__MODE=memory":                    lost,
		"dev --config=memory.toml DS_STORAGE__DATA_DIR=d":    lost,
		"dev --data-dir=":                                    "the value is empty",
		"dev DS_STORAGE__DATA_DIR=":                          "the value is empty",
		"dev --config=both.toml":                             "",
		"dev DS_STORAGE__DATA_DIR=d DS_STORAGE__MODE=memory": "",
		local + "--config=memory.toml --storage-mode=memory": "",
		local + "--config=memory.toml --storage-mode=acid":   "",
	})
}

func TestTheDefaultOriginsFollowTheCredentials(t *testing.T) {
	for line, want := range map[string]string{
		"dev":                                    "[localhost]",
		public + "--allow-anonymous":             "[localhost]",
		public + "--auth-keys=k":                 "[*]",
		"dev --cors-origins=*":                   "[*]",
		public + "--auth-keys=k --cors-origins=": "[]",
	} {
		l, err := loadWords(t, line)
		if got := fmt.Sprint(l.HTTP.WithDefaults().CORSOrigins); err != nil || got != want {
			t.Errorf("%s: got %s and %v, want %s", line, got, err, want)
		}
	}
}
