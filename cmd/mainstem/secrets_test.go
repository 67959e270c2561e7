package main

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"mainstem/httpapi/adminapi/wire"
	"mainstem/test/tiers"
)

// mark is a part of each secret in these tests.
const mark = "MARKEDSECRET"

// checkUnmarked fails the test if an output contains mark or another secret.
func checkUnmarked(t *testing.T, where, text string, secrets ...string) {
	t.Helper()
	for line := range strings.Lines(text) {
		for _, secret := range append(secrets, mark) {
			if strings.Contains(line, secret) {
				t.Errorf("%s has a secret: %.400q", where, line)
			}
		}
	}
}

// markedNode runs a node with secrets of all kinds. Its object store, issuer, authorisation service and
// webhook receiver are closed ports. Its collector repeats the request in an error.
type markedNode struct {
	*process
	url, admin    string
	environ, args []string
	secrets       []string // without mark
}

func startMarkedNode(t *testing.T, tierURL, closed string) markedNode {
	dir, ports := t.TempDir(), freeAddresses(t, 4)
	file := func(name, content string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "unknown key "+strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), http.StatusForbidden)
	}))
	t.Cleanup(collector.Close)
	long, keys := strings.Repeat(mark, 4), filepath.Join(dir, "keys.toml")
	key, encoded := addKey(t, keys, "--name", "app", "--scopes", "admin"), base64.StdEncoding.EncodeToString([]byte(long))
	n := markedNode{url: "http://" + ports[0], admin: "http://" + ports[3], secrets: []string{key, encoded}}
	n.environ = []string{wire.TokenVariable + "=admin" + long, "DS_AUTH__SIGNED_URL__SECRET=signed" + long,
		"DS_AUTH__API_KEY=key" + long + "\n", "DS_OBSERVABILITY__OTLP_HEADERS=Authorization=Bearer otlp" + mark,
		"DS_WEBHOOKS__KEY_ENCRYPTION_KEY=" + (long + "A")[6:] + "="}
	n.args = []string{"--node-id", "a", "--data-dir", filepath.Join(dir, "data"), "--addr", ports[0], "--peer-addr", ports[1],
		"--gossip-addr", ports[2], "--admin-addr", ports[3], "--log-level", "debug", "--ballast-bytes", "0",
		"--join-token-file", file("join-token", "join"+long), "--auth-keys", keys, "--webhooks-allow-insecure",
		"--auth-signed-url-secrets", file("signed", "file"+long), "--tier-url", tierURL, "--tier-local-bytes", "1",
		"--auth-jwt-key", file("jwt.pem", "-----BEGIN SECRET-----\n"+encoded+"\n-----END SECRET-----\n"),
		"--auth-jwks-url", closed + "/keys?key=jwks" + mark, "--auth-forward", closed + "/check?key=forward" + mark,
		"--auth-jwt-issuer", "i", "--auth-jwt-audience", "a", "--otlp-endpoint", collector.URL + "?key=endpoint" + mark}
	n.process = launchWith(t, n.environ, append([]string{"serve"}, n.args...)...)
	awaitReady(t, ports[0])
	mustDo(t, http.MethodPut, n.url+"/v1/stream/__ds/subscriptions/w?token="+key, "application/json",
		fmt.Sprintf(`{"type":"webhook","pattern":"s","webhook":{"url":"%s/%s?key=%[2]s"}}`, closed, mark), http.StatusCreated)
	mustDo(t, http.MethodPut, n.url+"/v1/stream/s?token="+key, "text/plain", "", http.StatusCreated)
	mustDo(t, http.MethodPost, n.url+"/v1/stream/s?token="+key, "text/plain", "x", http.StatusNoContent)
	get(t, n.url+"/v1/stream/s") // needs the authorisation service
	return n
}

// checkOutputs waits until the node has logged each failure, and then searches all its outputs.
func (n markedNode) checkOutputs(t *testing.T) {
	for _, failure := range []string{"JWKS fetch failed", "authorisation service does not respond"} {
		eventually(t, failure, func() bool { return strings.Contains(n.stderr.String(), failure) })
	}
	eventually(t, "the error of the tier", func() bool {
		out, _, _ := runWith(t, n.environ, "tier", "status", "--url", n.admin)
		return strings.Contains(out, "connection refused")
	})
	bundle := filepath.Join(t.TempDir(), "bundle.tar.gz")
	for _, line := range []string{"tier status", "tier status --json", "doctor", "doctor --on-server --json", "cluster status",
		"cluster overview --json", "debug bundle --profile 0s -o " + bundle, "config show", "config show --json", "config check"} {
		args := []string{"--url", n.admin}
		if strings.HasPrefix(line, "config") {
			args = n.args
		}
		out, errs, _ := runWith(t, n.environ, append(strings.Fields(line), args...)...)
		if out == "" {
			t.Errorf("%s has no output: %s", line, errs)
		}
		checkUnmarked(t, line, out+errs, n.secrets...)
	}
	for name, content := range unpack(t, bundle) {
		checkUnmarked(t, name, string(content), n.secrets...)
	}
	for _, page := range []string{wire.PageStatus, wire.PageMetrics, wire.PageConfig, wire.PageLog} {
		code, body := getWith(t, n.admin+wire.MembersPath+"/a/"+page, n.secrets[0])
		if checkUnmarked(t, page, body, n.secrets...); code != http.StatusOK {
			t.Errorf("%s: got %d %s", page, code, body)
		}
	}
	checkUnmarked(t, "the log", n.stdout.String()+n.stderr.String(), n.secrets...)
}

func TestNoOutputOfANodeContainsASecret(t *testing.T) {
	tiers.Require(t, tiers.CI)
	closed := freeAddresses(t, 1)[0]
	t.Setenv("AZURE_STORAGE_CONNECTION_STRING", "BlobEndpoint=http://"+closed+"/a;SharedAccessSignature=sp=r&sig="+mark)
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"} {
		t.Setenv(name, mark)
	}
	nodes := []markedNode{
		startMarkedNode(t, "azblob://c/p", "http://"+closed),
		startMarkedNode(t, "s3://bucket/p?insecure=true&region=here&endpoint="+closed, "http://"+closed),
	}
	// OpenTelemetry has one error handler in a process, which belongs to the last node.
	eventually(t, "the error of the collector", func() bool { return strings.Contains(nodes[1].stderr.String(), "unknown key") })
	for _, n := range nodes {
		n.checkOutputs(t)
	}
}

func TestErrorsDoNotRepeatSecretsOfTheInput(t *testing.T) {
	closed := freeAddresses(t, 1)[0]
	config := filepath.Join(t.TempDir(), "mainstem.toml")
	if err := os.WriteFile(config, fmt.Appendf(nil, "[cluster]\nadmin_token = [%q]\n", mark), 0o600); err != nil {
		t.Fatal(err)
	}
	lines := []string{"config check --config " + config, "config check --auth-jwks-url user:" + mark + "@" + closed,
		"backup list s3://bucket?endpoint=user:" + mark + "@" + closed, "backup list azblob://?sig=" + mark,
		"backup list s3://key:" + mark + "/" + mark + "@bucket?endpoint=" + closed,
		"doctor --url http://user:" + mark + "@" + closed, "cluster status --url http://" + closed + "?token=" + mark,
		"stream read s --url http://" + closed + "?token=" + mark}
	for _, flag := range []string{"auth-jwks-url", "auth-forward", "otlp-endpoint", "public-url", "tier-url", "cors-origins",
		"webhooks-allow", "join", "allowed-hosts"} {
		for _, url := range []string{"http://user:" + mark + "@" + closed, "ftp://" + closed + "/?key=" + mark} {
			lines = append(lines, "config check --data-dir d --"+flag+" "+url)
		}
	}
	for _, line := range lines {
		out, errs, code := runWith(t, nil, strings.Fields(line)...)
		if checkUnmarked(t, line, out+errs); code == 0 {
			t.Errorf("%s has succeeded", line)
		}
	}
}

func TestRedirectsGetNoSecretOfANode(t *testing.T) {
	var redirects atomic.Int64
	other := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		checkUnmarked(t, "the request after a redirect", fmt.Sprint(r.Header))
	}))
	defer other.Close()
	named := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			redirects.Add(1)
		}
		http.Redirect(w, r, other.URL, http.StatusTemporaryRedirect)
	}))
	defer named.Close()
	p, base := devWith(t, []string{"DS_OBSERVABILITY__OTLP_HEADERS=Api-Key=" + mark},
		"--log-level", "info", "--otlp-endpoint", named.URL, "--auth-jwks-url", named.URL+"?key="+mark,
		"--auth-jwt-issuer", "i", "--auth-jwt-audience", "a")
	get(t, base+"/s")
	eventually(t, "the fetch", func() bool { return strings.Contains(p.stderr.String(), "JWKS fetch failed") })
	p.signal()
	if p.exit(); redirects.Load() == 0 {
		t.Error("the node has sent no spans")
	}
}

func TestConfigCheckReportsBadCredentialsOfTheTier(t *testing.T) {
	line := []string{"config", "check", "--data-dir", t.TempDir(), "--allow-anonymous",
		"--tier-url", "s3://bucket/p?insecure=true&region=here&endpoint=" + freeAddresses(t, 1)[0]}
	t.Setenv("AWS_SECRET_KEY", "")
	t.Setenv("AWS_ACCESS_KEY_ID", mark)
	for secret, isBad := range map[string]bool{"": true, mark: false} {
		t.Setenv("AWS_SECRET_ACCESS_KEY", secret)
		out, errs, code := runWith(t, nil, line...)
		checkUnmarked(t, "config check", out+errs)
		if (code != 0) != isBad || strings.Contains(errs, "set both") != isBad {
			t.Errorf("with the secret key %q: got code %d: %s%s", secret, code, out, errs)
		}
	}
}
