package main

import (
	"os"
	"strings"
	"testing"

	"mainstem/httpapi/problem"
	"mainstem/node/settings"
	"mainstem/test/tiers"
)

func TestCommandReferenceIsUpToDate(t *testing.T) {
	want, errOut, code := runWith(t, nil, "docs", "command-line")
	if code != 0 {
		t.Fatalf("got exit code %d and %q", code, errOut)
	}
	got, err := os.ReadFile("../../docs/command-line.md")
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Fatal("docs/command-line.md differs from the help texts; run make docs")
	}
}

func TestTheCommandReferenceListsNestedCommands(t *testing.T) {
	page, _, _ := runWith(t, nil, "docs", "command-line")
	for _, want := range []string{"\n## Run a node\n", "\n| `mainstem serve` | ", "\n| `mainstem bench batch` | "} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
}

func TestTablesOfErrorsAreUpToDate(t *testing.T) {
	got, err := os.ReadFile("../../docs/errors.md")
	if err != nil {
		t.Fatal(err)
	}
	want, err := problem.UpdatePage(string(got), settings.DocumentLimit)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Fatal("docs/errors.md differs from httpapi/problem/table.go or from the defaults of the settings; run make docs")
	}
}

func TestDocsListsAndPrintsPages(t *testing.T) {
	tiers.Require(t, tiers.CI)
	list, _, _ := runWith(t, nil, "docs")
	if !strings.Contains(list, "\n  runbooks/NoLeader.md ") {
		t.Fatalf("got %q, want all pages", list)
	}
	for name, file := range map[string]string{"docs/runbooks/NoLeader.md": "runbooks/NoLeader.md", "errors": "errors.md"} {
		want, err := os.ReadFile("../../docs/" + file)
		if got, errOut, _ := runWith(t, nil, "docs", name); err != nil || got != string(want) {
			t.Errorf("%s: got %q, %q, %v, want the file", name, got, errOut, err)
		}
	}
	if out, errOut, code := runWith(t, nil, "docs", "xyzzy"); code != 1 || out != "" || !strings.Contains(errOut, "no page") {
		t.Errorf("got exit code %d, %q and %q", code, out, errOut)
	}
}

func TestDocsSearchesUnlessAPageHasTheName(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for args, want := range map[string]string{
		"pagination": "guides/long-streams.md", "restore a backup": "guides/backup.md", "--search tls": "guides/tls.md\n", "tls": "\n## ",
	} {
		if out, errOut, code := runWith(t, nil, strings.Fields("docs "+args)...); code != 0 || !strings.Contains(out, want) {
			t.Errorf("%s: got exit code %d, %.100q and %q, want %q", args, code, out, errOut, want)
		}
	}
	for args, want := range map[string]string{
		"Leader.md": "did you mean", "tls#nothing": "no section", "--site=": "needs a directory", "--site a b": "nothing else",
	} {
		if out, errOut, code := runWith(t, nil, strings.Fields("docs "+args)...); code != 1 || out != "" || !strings.Contains(errOut, want) {
			t.Errorf("%s: got exit code %d, %.100q and %q, want the error %q", args, code, out, errOut, want)
		}
	}
}

func TestAnErrorSaysHowToReadItsPage(t *testing.T) {
	_, errOut, _ := runWith(t, nil, "docs/runbooks/NoLeader.md")
	if !strings.HasSuffix(errOut, ": mainstem docs runbooks/NoLeader.md\n") {
		t.Fatalf("got %q", errOut)
	}
}

func TestManPages(t *testing.T) {
	dir := t.TempDir() + "/man1"
	if _, errOut, code := runWith(t, nil, "docs", "man", dir); code != 0 {
		t.Fatalf("got exit code %d and %q", code, errOut)
	}
	for page, want := range map[string]string{"mainstem": "mainstem-stream(1)", "mainstem-serve": "--max-body-bytes",
		"mainstem-stream-append": "--url", "mainstem-backup-restore": "* stands for one segment and ** for"} {
		if got, err := os.ReadFile(dir + "/" + page + ".1"); !strings.Contains(string(got), want) {
			t.Errorf("%s: got %q, %v, want %q", page, got, err, want)
		}
	}
}

func TestHelpShowsTheMainSettings(t *testing.T) {
	for command, want := range map[string]int{"serve": 8, "dev": 3} {
		out, _, _ := runWith(t, nil, command, "--help")
		if got := strings.Count(out, "\n  --"); got != want || strings.Count(out, "\n") > 60 {
			t.Errorf("%s: got %d settings, want %d in at most 60 lines:\n%s", command, got, want, out)
		}
		out, _, code := runWith(t, nil, command, "--help-all")
		if code != 0 || strings.Count(out, "Settings (transport):") != 1 || !strings.Contains(out, "--max-body-bytes") {
			t.Errorf("%s --help-all: got code %d, %s", command, code, out)
		}
	}
}
