package cli

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"mainstem/httpapi/adminapi/wire"
	"mainstem/internal/textfile/textfiletest"
	"mainstem/test/tiers"
)

// tokenRecorder starts a server that rejects all requests. take returns the Authorization headers of the requests
// since its last call.
func tokenRecorder(t *testing.T) (url string, take func() []string) {
	var mu sync.Mutex
	var received []string
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		received = append(received, r.Header.Get("Authorization"))
		w.WriteHeader(http.StatusForbidden)
	}))
	t.Cleanup(s.Close)
	return s.URL, func() (taken []string) {
		mu.Lock()
		defer mu.Unlock()
		taken, received = received, nil
		return taken
	}
}

func mustRun(t *testing.T, environ []string, line string) string {
	t.Helper()
	out, errOut, code := runCommand(t, environ, strings.Fields(line)...)
	if code != 0 {
		t.Fatalf("%s: got code %d, %q", line, code, errOut)
	}
	return out
}

func TestAllCommandsSelectAServerInTheSameWay(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const dead = "127.0.0.1:1"
	for _, command := range []string{"stream read x", "list", "export", "cluster status", "subscription list", "health",
		"doctor", "backup create " + t.TempDir(), "bench append --streams 1 --connections 1"} {
		for name, c := range map[string]struct{ saved, args, environ, want string }{
			"flags":             {dead, "--url URL --token flag", "DS_TOKEN=env", "Bearer flag"},
			"variables":         {dead, "", "DS_URL=URL DS_TOKEN=env", "Bearer env"},
			"current context":   {"URL", "", "", "Bearer saved"},
			"named context":     {"URL", "--context c", "DS_TOKEN=env DS_URL=" + dead, "Bearer saved"},
			"node of a context": {dead + ",URL", "--url URL/v1/stream", "", "Bearer saved"},
			"first node down":   {dead + ",URL", "", "", "Bearer saved"},
			"other URL":         {dead, "--context c --url URL", "", ""},
			"other variable":    {dead, "", "DS_URL=URL", ""},
			"other path":        {"URL/a", "--url URL/ab", "", ""},
			"additional URL":    {dead, "--url URL," + dead, "", ""},
		} {
			if strings.HasPrefix(command, "bench") && name == "first node down" {
				continue // A measurement needs all nodes.
			}
			url, take := tokenRecorder(t)
			fill := strings.NewReplacer("DS_URL", "DS_URL", "URL", url).Replace
			environ := append(strings.Fields(fill(c.environ)), "HOME="+t.TempDir())
			mustRun(t, environ, "context set c --token saved --url "+fill(c.saved))
			mustRun(t, environ, "context use c")
			_, errOut, _ := runCommand(t, environ, strings.Fields(command+" "+fill(c.args))...)
			received := take()
			if len(received) == 0 {
				t.Errorf("%s, %s: no request: %s", command, name, errOut)
			}
			for _, got := range received {
				if got != c.want {
					t.Errorf("%s, %s: got %q, want %q", command, name, got, c.want)
				}
			}
		}
	}
}

func TestSpecificVariablesOverrideCommonOnes(t *testing.T) {
	environ := []string{"DS_URL=a:1", "DS_TOKEN=all", "STREAM_URL=b:1", "STREAM_AUTH=key", wire.TokenVariable + "=admin"}
	for want, target := range map[string]*target{
		"{[http://b:1] key}": newStreamTarget(environ), "{[http://a:1] admin}": newAdminTarget(environ),
	} {
		if got, err := target.resolve(); fmt.Sprintf("{%v %s}", got.URLs, got.Token) != want || err != nil {
			t.Errorf("got %v, %v, want %s", got, err, want)
		}
	}
}

func TestContextsProtectTheirTokens(t *testing.T) {
	dir := t.TempDir()
	environ, file := []string{"XDG_CONFIG_HOME=" + dir}, filepath.Join(dir, "mainstem", "contexts.json")
	mustRun(t, environ, "context set c --url https://user:secret@a --token secret")
	mustRun(t, environ, "context use c")
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("got %v, %v, want the mode 0600", info, err)
	}
	if out := mustRun(t, environ, "context list") + mustRun(t, environ, "stream -h"); strings.Contains(out, "secret") {
		t.Fatalf("the output contains a secret: %s", out)
	}
	if got, _ := newStreamTarget(append(environ, "DS_URL=http://user:secret@a")).resolve(); got.Token != "" {
		t.Fatal("the token applies without TLS")
	}
	mustRun(t, environ, "context set c --url https://b")
	if got, err := newStreamTarget(environ).resolve(); err != nil || got.Token != "" {
		t.Fatalf("got %v, %v, want no token for the new URL", got, err)
	}
	mustRun(t, environ, "context delete c")
	if got, err := newStreamTarget(environ).resolve(); err != nil || got.URLs[0] != defaultNodeURL {
		t.Fatalf("got %v, %v, want the default", got, err)
	}
	for _, c := range []struct {
		change func()
		want   string
	}{
		{func() { os.Truncate(file, 1) }, "is damaged"},
		{func() { os.Chmod(file, 0o640) }, "chmod 600"},
		{func() { os.Truncate(file, contextFileBytesMax+1) }, "at most 1MiB"},
	} {
		c.change()
		if _, errOut, code := runCommand(t, environ, "list"); code != 1 || !strings.Contains(errOut, c.want) {
			t.Fatalf("got code %d, %q, want %q", code, errOut, c.want)
		}
	}
}

func TestInvalidSelectionsAreRejected(t *testing.T) {
	plain, _ := tokenRecorder(t)
	private := httptest.NewUnstartedServer(http.NotFoundHandler())
	private.Config.ErrorLog = log.New(io.Discard, "", 0)
	private.StartTLS()
	defer private.Close()
	for _, c := range [][2]string{
		{"context set ../x --url a", "not a valid name"},
		{"context set x", "--url is empty"},
		{"context set x --url file:///etc", "not a base URL"},
		{"context set x --url a --token -", "contains no token"},
		{"context set x --url a --token " + strings.Repeat("t", tokenBytesMax+1), "token is invalid"},
		{"context use x", "there is no context"},
		{"list --context x", "there is no context"},
		{"list --token a\r\nb", "token is invalid"},
		{"list --url a" + strings.Repeat(",a", urlsMax), "at most 64"},
		{"list --url " + plain + ",a/b", "different paths"},
		{"cluster status --watch --interval 0", "100ms or more"},
		{"cluster join a:1 --url a,b", "only the new node"},
		{"list --url " + strings.Replace(plain, "http", "https", 1), "does not use TLS"},
		{"stream append x y --content-type text/plain --url " + private.URL, "SSL_CERT_FILE"},
	} {
		_, errOut, code := runCommand(t, []string{"HOME=" + t.TempDir()}, strings.Split(c[0], " ")...)
		if code != 1 || !strings.Contains(errOut, c[1]) {
			t.Errorf("%.60q: got code %d, %q, want %q", c[0], code, errOut, c[1])
		}
	}
}

func TestVariantsOfTokensAndContextsSendTheSameToken(t *testing.T) {
	url, take := tokenRecorder(t)
	environ := []string{"XDG_CONFIG_HOME=" + t.TempDir()}
	mustRun(t, environ, "context set c --url a")
	tokens := textfiletest.Variants("key\n")
	for name, content := range textfiletest.Variants(`{"contexts":` + "\n" + `{"c":{"urls":["` + url + `"],"token":"key"}}}` + "\n") {
		if err := os.WriteFile(contextPath(environ), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, flags := range [][]string{{"--context=c"}, {"--url", url, "--token", tokens[name]}} {
			_, errOut, _ := runCommand(t, environ, append([]string{"stream", "show", "s"}, flags...)...)
			if got := take(); !slices.Contains(got, "Bearer key") {
				t.Errorf("%s, %s: got %q, %s", name, flags[0], got, errOut)
			}
		}
	}
	wantOutput(t, environ, "list --token “key”", "the token contains a typographic quotation mark")
}
