package manual

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
)

var update = flag.Bool("update", false, "write the tables of docs/chat-routes.md")

// routesSpec is the part of sdk/chat-routes.json that the manual shows.
type routesSpec struct {
	Routes  []struct{ Request, Purpose string }
	Reasons map[string]struct {
		Status      int
		Only, Cause string
	}
}

// TestTablesOfChatRoutesFollowTheSpecification compares the tables of docs/chat-routes.md with sdk/chat-routes.json.
func TestTablesOfChatRoutesFollowTheSpecification(t *testing.T) {
	const name = "docs/chat-routes.md"
	var spec routesSpec
	if err := json.Unmarshal([]byte(readDoc(t, "sdk/chat-routes.json")), &spec); err != nil {
		t.Fatal(err)
	}
	var routes, reasons []string
	for _, route := range spec.Routes {
		routes = append(routes, fmt.Sprintf("| %s | %s |", route.Request, route.Purpose))
	}
	for _, reason := range slices.Sorted(maps.Keys(spec.Reasons)) {
		row := spec.Reasons[reason]
		reasons = append(reasons, fmt.Sprintf("| `%s` | %s | %s |", reason, statusCell(row.Status, row.Only), row.Cause))
	}
	page := readDoc(t, name)
	want := withRows(t, page, "| request | purpose |\n|---|---|\n", routes)
	want = withRows(t, want, "| reason | status | cause |\n|---|---|---|\n", reasons)
	if *update {
		if err := os.WriteFile(filepath.Join(harness.Root(t), name), []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if page != want {
		t.Errorf("%s differs from sdk/chat-routes.json; run make docs", name)
	}
}

func statusCell(status int, only string) string {
	return fmt.Sprint(status) + map[string]string{"javascript": ", only in JavaScript", "python": ", only in Python"}[only]
}

// withRows replaces the rows of the table that begins with head.
func withRows(t *testing.T, page, head string, rows []string) string {
	before, rest, found := strings.Cut(page, head)
	if !found {
		t.Fatalf("the page has no table that begins with %q", head)
	}
	_, after, _ := strings.Cut(rest, "\n\n")
	return before + head + strings.Join(rows, "\n") + "\n\n" + after
}
