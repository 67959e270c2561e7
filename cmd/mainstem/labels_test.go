package main

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
)

func TestCommandsChangeShowAndCopyLabels(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	_, base := dev(t)
	must(t, base, "", "", "create", "plain")
	must(t, base, "", "TAIL\n", "list", "--long")
	must(t, base, "", "", "create", "a", "--label", "title=Café, \x1b[2J\n\t\u202e&", "--label", "draft=1")
	must(t, base, "", "", "append", "a", "x", "--label", "state=running")
	must(t, base, "", "", "fork", "a", "b", "--label", "title=two words")
	must(t, base, "", "", "append", "b", "x", "--close", "--label", "state=done")
	must(t, base, "", "", "update", "a", "--label", "draft=", "--ttl", "1h")
	const shown = `state=running title="Café, \x1b[2J\n\t\u202e&"` + "\n"
	must(t, base, "", shown, "show", "a")
	must(t, base, "", shown, "list", "--long")
	must(t, base, "", `request       state=done title="two words"`+"\n", "list", "--long")
	must(t, base, "", `"labels":{"state":"done","title":"two words"},"close_reason":"request"`, "list", "--json")
	for filter, want := range map[string]string{"title": "a\nb\n", "state=done": "b\n", "title=two words": "b\n", "draft": ""} {
		if got := must(t, base, "", "", "list", "--label", filter); got != want {
			t.Errorf("%s: got %q, want %q", filter, got, want)
		}
	}
	for label, says := range map[string]string{"a": "KEY=VALUE", "a b=1": "invalid key", "a=" + strings.Repeat("x", 1000): "1024 bytes"} {
		wantFailure(t, base, "", []string{"stream", "close", "a", "--label", label}, says)
	}
	must(t, base, "", "", "close", "a", "--label", "state=stopped")
	must(t, base, "", "labels        state=stopped", "show", "a")

	want := describeAll(t, base)
	for name, command := range copyCommands(t, base) {
		t.Run(name, func(t *testing.T) {
			_, to := dev(t)
			works(t, to, "", "", append(command, "--url", to)...)
			wantStreams(t, to, want)
		})
	}
}

func TestCommandsFailIfTheirLabelsHaveNoEffect(t *testing.T) {
	_, base := dev(t)
	must(t, base, "", "", "create", "open", "--label", "k=1")
	must(t, base, "", "", "create", "closed", "--label", "k=1", "--closed")
	must(t, base, "", "", "fork", "open", "fork", "--label", "k=1")
	for command, cause := range map[string]string{
		"create open": "exists already", "fork open fork": "exists already", "close closed": "closed before",
		"append closed --close": "closed before", "append open": "input is empty",
	} {
		must(t, base, "", "", strings.Fields(command+" --label k=1 --label absent=")...) // A repetition succeeds.
		for _, label := range []string{"k=2", "k=", "other=1"} {
			_, notes, code := ofStreams(t, base, "", strings.Fields(command+" --label "+label)...)
			if code != 4 || !strings.Contains(notes, cause) || !strings.Contains(notes, "stream update") {
				t.Errorf("%s with %s: got code %d and %q", command, label, code, notes)
			}
		}
	}
	if got := must(t, base, "", "", "list", "--label", "k=1"); got != "closed\nfork\nopen\n" {
		t.Errorf("got %q", got)
	}
}

func TestAnExportWithBadLabelsImportsNothing(t *testing.T) {
	_, base := dev(t)
	const file = `{"format_version":1,"streams":[{"name":"a","config":{},"messages":[]},
		{"name":"b","config":{"labels":{"a b":"1"}},"messages":[]}]}`
	wantFailure(t, base, "", []string{"import", "-i", saved(t, file)}, "invalid key")
	wantStreams(t, base, nil)
}

func TestCommandsWarnOnceIfAnOlderNodeIgnoresLabels(t *testing.T) {
	_, base := dev(t)
	node, err := url.Parse(base)
	if err != nil {
		t.Fatal(err)
	}
	older := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = node.Scheme, node.Host
			r.Out.Header.Del("Stream-Labels")
		},
		ModifyResponse: func(r *http.Response) error {
			r.Header.Set("Stream-Extensions", "patch, leases")
			return nil
		},
	})
	defer older.Close()
	const warning = "the labels are not stored"
	file := saved(t, `{"format_version":1,"streams":[{"name":"a","config":{"labels":{"k":"1"}},"messages":[]},
		{"name":"b","config":{"labels":{"k":"2"}},"messages":[]}]}`)
	for to, want := range map[string]int{older.URL: 1, base: 0} {
		_, notes, code := tool(t, to, "", "import", "-i", file, "--on-conflict", "replace", "--url", to)
		if code != 0 || strings.Count(notes, warning) != want {
			t.Errorf("got code %d and %q, want %d warnings", code, notes, want)
		}
	}
	must(t, older.URL, "", warning, "append", "a", "x", "--label", "k=3")
	must(t, older.URL, "", warning, "close", "a", "--label", "k=3")
}
