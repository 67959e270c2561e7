package main

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"mainstem/client"
	"mainstem/test/tiers"
)

func TestFolderCommands(t *testing.T) {
	_, base := dev(t)
	for _, args := range [][]string{
		{"create", "users/4/a", "12345"}, {"create", "users/4/b", "123"}, {"create", "users/4/c", "1"}, {"create", "users/42/a", "1"},
		{"fork", "users/4/a", "shared/a"}, {"fork", "users/4/c", "shared/c"},
	} {
		must(t, base, "", "", args...)
	}
	must(t, base, "", "forks keep its data", "delete", "users/4/c")
	var rows []string
	for line := range strings.Lines(must(t, base, "", "", "du", "users/")) {
		rows = append(rows, strings.Join(strings.Fields(line)[:3], " "))
	}
	if got := strings.Join(rows, ", "); got != "FOLDER STREAMS SIZE, users/4/ 2 8, users/42/ 1 1, total 3 9" {
		t.Errorf("du prints %s", got)
	}
	for args, want := range map[string]string{
		"--prefix users/4 --yes":       `use "users/4/"`,
		"--prefix= --yes":              "is empty",
		"users/4/a --block 60":         "needs --prefix",
		"--prefix users/4/ --block 8d": "longer than 7 days",
		"users/4/a --dry-run":          "need --prefix",
		"users/4/a --prefix users/42/": "cannot be combined",
		"--prefix users/4/":            "would delete 2 streams",
	} {
		if _, notes, code := ofStreams(t, base, "y\n", append([]string{"delete"}, strings.Fields(args)...)...); code != 1 ||
			!strings.Contains(notes, want) {
			t.Errorf("%s: got exit code %d and %q", args, code, notes)
		}
	}
	const plan = "users/4/a (has forks)\nusers/4/b\nusers/4/c (deleted before; has forks)\n"
	if got := must(t, base, "", "would lose the data of 2 streams", "delete", "--prefix", "users/4/", "--erase", "--dry-run"); got != plan {
		t.Errorf("the dry run prints %q", got)
	}
	must(t, base, "", "forks keep the data of 2 streams", "delete", "--prefix", "users/4/", "--yes")
	must(t, base, "", "erased the data of 2 streams", "delete", "--prefix", "users/4/", "--yes", "--erase")
	if got := must(t, base, "", "", "erase-status", "--wait", "--json"); !strings.Contains(got, `"complete":true,"members"`) {
		t.Errorf("the status is %s", got)
	}
	if got := must(t, base, "", "", "list"); got != "shared/a\nshared/c\nusers/42/a\n" {
		t.Errorf("these streams remain: %q", got)
	}
}

func TestAFolderIsBlockedAndUnblocked(t *testing.T) {
	_, base := dev(t)
	must(t, base, "", "", "create", "old", "x")
	must(t, base, "", "and block it for 1m0s", "delete", "--prefix", "u/", "--block", "60", "--dry-run")
	must(t, base, "", "u/ has no block", "unblock", "u/")
	must(t, base, "", "refuses new streams until 2", "delete", "--prefix", "u/", "--block", "1h", "--yes")
	for _, args := range [][]string{{"create", "u/a"}, {"fork", "old", "u/a"}} {
		if _, notes, code := ofStreams(t, base, "", args...); code == 0 || !strings.Contains(notes, "has blocked the folder u/") {
			t.Errorf("%v: got exit code %d and %q", args, code, notes)
		}
	}
	must(t, base, "", "Z  u/\n", "blocks")
	must(t, base, "", `{"folder":"u/","digest":"`, "blocks", "--json")
	must(t, base, "", "lifted the block of u/", "unblock", "u/")
	must(t, base, "", "", "create", "u/a")
}

// The only fork of the first stream is on the second page.
func TestFolderCommandsAddUpPages(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t)
	c, err := client.New(client.Config{URL: base})
	if err != nil {
		t.Fatal(err)
	}
	var writers sync.WaitGroup
	for i := range 50 {
		writers.Go(func() {
			for j := range 21 {
				if _, _, err := c.Create(t.Context(), fmt.Sprintf("u/%02d.%02d/s", i, j), client.CreateOptions{Data: []byte("x")}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	must(t, base, "", "", "fork", "u/00.00/s", "u/z")
	if got := must(t, base, "", "", "du", "u/", "--json"); strings.Count(got, `"streams":1,`) != 1050 ||
		!strings.Contains(got, `{"name":"u/","streams":1051,"size_bytes":1051,`) {
		t.Errorf("du prints %d lines, and ends with %q", strings.Count(got, "\n"), got[max(0, len(got)-200):])
	}
	_, notes, _ := ofStreams(t, base, "", "delete", "--prefix", "u/", "--yes")
	if !strings.Contains(notes, "deleted 1000 streams") || !strings.Contains(notes, "deleted 1051 streams") || strings.Contains(notes, "forks") {
		t.Errorf("the deletion prints %q", notes)
	}
}

func TestListingsSortBySize(t *testing.T) {
	_, base := dev(t)
	for name, size := range map[string]int{"u/a/1": 1, "u/b/1": 5, "u/b/2": 5, "u/c/1": 7, "u/d/1": 2, "v/1": 9} {
		must(t, base, "", "", "create", name, strings.Repeat("x", size))
	}
	for args, want := range map[string]string{
		"list u/ --largest 3":   "NAME u/c/1 u/b/1 u/b/2",
		"list u/b/ --largest 9": "NAME u/b/1 u/b/2",
		"list none --largest 1": "",
		"du u/ --largest 3":     "FOLDER u/b/ u/c/ u/d/ total",
	} {
		var names []string
		for line := range strings.Lines(must(t, base, "", "", strings.Fields(args)...)) {
			names = append(names, strings.Fields(line)[0])
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s: got %s, want %s", args, got, want)
		}
	}
	got := must(t, base, "", "", "du", "u/", "--largest=1", "--json")
	if strings.Count(got, "\n") != 2 || !strings.Contains(got, `"u/b/","streams":2,"size_bytes":10`) ||
		!strings.Contains(got, `"u/","streams":5,"size_bytes":20`) {
		t.Errorf("got %s, want the largest folder and the total of all", got)
	}
	if _, notes, code := ofStreams(t, base, "", "list", "--largest=0"); code == 0 || !strings.Contains(notes, "positive number") {
		t.Errorf("got exit code %d and %q, want a refusal of 0", code, notes)
	}
}
