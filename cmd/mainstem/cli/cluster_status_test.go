package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"mainstem/httpapi/adminapi/wire"
)

func TestClusterStatusPrintsTheResponse(t *testing.T) {
	const response = `{"node_id":"b","cluster_id":"c1","leader":"a","term":7,"commit_index":42,"failure_tolerance":1,` +
		`"upgrade_not_final":"d is old",` +
		`"summary":{"text":"One sentence.","problems":[{"message":"d is unreachable","fix":"start it"}]},` +
		`"out_of_space":["d"],"members":[` +
		`{"node_id":"a","peer_addr":"h1:4438","http_addr":"h1:4437","version":"v1","voter":true,"leader":true,` +
		`"reachable":true,"applied":42,` +
		`"disk":{"level":"full","free_bytes":58720256,"required_bytes":67108864,"total_bytes":1073741824}},` +
		`{"node_id":"d","peer_addr":"h4:4438","http_addr":"h4:4437","version":"v1","voter":false,"reachable":false,` +
		`"applied":40,"lag":2,"unreachable_seconds":12,` +
		`"disk":{"level":"full","free_bytes":20971520,"total_bytes":1073741824}}]}`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != wire.StatusPath {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		_, _ = w.Write([]byte(response))
	}))
	defer server.Close()
	for name, c := range map[string]struct {
		args []string
		want []string
	}{
		"as text": {[]string{"--url", server.URL + "/"}, []string{
			"cluster            c1\n", "reported by        b\n", "leader             a\n", "term               7\n",
			"commit index       42\n", "failure tolerance  1\n", "upgrade            not final, because d is old\n",
			"appends            rejected, because the disk of d is full\n",
			"a     leader     yes", "d     non-voter  no (12s)   -        -    -  ",
			"42       0    full: 56.0 MiB free, 64.0 MiB required",
			"One sentence.\n  problem: d is unreachable\n      fix: start it\n\ncluster ",
		}},
		"as JSON":          {[]string{"--url", server.URL, "--json"}, []string{response}},
		"URL without http": {[]string{"--url", server.Listener.Addr().String(), "--json"}, []string{response}},
	} {
		t.Run(name, func(t *testing.T) {
			out, errOut, code := runCommand(t, nil, append([]string{"cluster", "status"}, c.args...)...)
			if code != 0 {
				t.Fatalf("got exit code %d and %q", code, errOut)
			}
			for _, want := range c.want {
				if !strings.Contains(out, want) {
					t.Errorf("got %q, want %q in it", out, want)
				}
			}
		})
	}
}

func TestClusterStatusPrintsTheErrorOfTheNode(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "still starting", http.StatusServiceUnavailable)
	}))
	_, errOut, code := runCommand(t, nil, "cluster", "status", "--url", server.URL)
	if code != 1 || !strings.Contains(errOut, "503 Service Unavailable") || !strings.Contains(errOut, "still starting") {
		t.Fatalf("got exit code %d and %q", code, errOut)
	}
	server.Close()
	_, errOut, code = runCommand(t, nil, "cluster", "status", "--url", server.URL)
	if code != 1 || !strings.Contains(errOut, "nothing listens on "+server.Listener.Addr().String()) {
		t.Fatalf("without a node: got exit code %d and %q", code, errOut)
	}
}

func TestFormatBytes(t *testing.T) {
	for n, want := range map[int64]string{0: "0 B", 1023: "1023 B", 1536: "1.5 KiB", 56 << 20: "56.0 MiB",
		3 << 60: "3072.0 PiB"} {
		if got := formatBytes(n); got != want {
			t.Errorf("%d: got %s, want %s", n, got, want)
		}
	}
}
