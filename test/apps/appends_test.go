package apps

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"mainstem/client"
	"mainstem/httpapi/fastpath"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// appendCount is sufficient for a client that uses several connections, also if a busy machine delays some bodies.
const appendCount = 6 * fastpath.TakeOverAfter

var fastRequests = regexp.MustCompile(`(?m)^mainstem_http_fast_path_requests_total.*`)

func TestAppendsOfRealClientsTakeTheFastPath(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	keyPath, token := newServerToken(t)
	open, guarded := harness.StartCluster(t, 1).Nodes[0], harness.StartCluster(t, 1, "--auth-jwt-key", keyPath).Nodes[0]
	checkGoCurlAndPython(t, open, "")
	checkGoCurlAndPython(t, guarded, "Bearer "+token)
	startWithChromium(t, nil, "appends.mjs", strconv.Itoa(appendCount), open.URL()+"=", guarded.URL()+"="+token).
		waitOutput(t, "all checks passed")
}

func checkGoCurlAndPython(t *testing.T, n *harness.Node, authorization string) {
	t.Helper()
	curl := func(args ...string) string { // It omits a header without a value.
		out, err := exec.Command(harness.Need(t, "curl"),
			append([]string{"-fsS", "--noproxy", "*", "-H", "Authorization:" + authorization}, args...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("curl: %v: %s", err, out)
		}
		return string(out)
	}
	counter := func() string { return fastRequests.FindString(curl(n.URL() + "/metrics")) }
	url, before := n.URL()+"/v1/stream/s", counter()
	curl("-X", "PUT", "--json", "[]", url)
	curl(append([]string{"--json", "1"}, slices.Repeat([]string{url}, appendCount)...)...)
	afterCurl := counter()
	if afterCurl == before {
		t.Errorf("no append of curl was fast: %q", before)
	}

	c, err := client.New(client.Config{URL: n.URL() + "/v1/stream", Authorization: authorization})
	for i := 0; err == nil && i < appendCount; i++ {
		_, err = c.Append(t.Context(), "s", []byte("1"), client.AppendOptions{ContentType: "application/json"})
	}
	afterGo := counter()
	if err != nil || afterGo == afterCurl {
		t.Errorf("no append of package client was fast: %q, %v", afterCurl, err)
	}

	script := filepath.Join(harness.Root(t), "test", "apps", "appends.py")
	outputAfterSuccess(t, startProgram(t, nil, python, script, strconv.Itoa(appendCount), n.URL(), authorization))
	if counter() == afterGo {
		t.Errorf("no append of the Python package was fast: %q", afterGo)
	}
}
