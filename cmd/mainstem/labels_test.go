package main

import (
	"strings"
	"testing"

	"mainstem/test/tiers"
)

func TestCommandsChangeShowAndCopyLabels(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t)
	must(t, base, "", "", "create", "plain")
	must(t, base, "", "CLOSE REASON  LABELS\n", "list", "--long")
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
