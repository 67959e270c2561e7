package source

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// Mainstem works around defects of these modules, and depends on some of their internals.
// Review the list of issues before you use a new version.
func TestRaftIssuesWereReviewed(t *testing.T) {
	const list = "docs/design/raft.md"
	modules, err := os.ReadFile("../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	reviewed, err := os.ReadFile("../../" + list)
	if err != nil {
		t.Fatal(err)
	}
	required := regexp.MustCompile(`(?m)^\s*(github\.com/hashicorp/raft\S*) (v\S+)`).FindAllStringSubmatch(string(modules), -1)
	if len(required) != 3 {
		t.Fatalf("go.mod requires %d modules of raft, want 3", len(required))
	}
	for _, m := range required {
		if row := "| " + m[1] + " | " + m[2] + " |"; !strings.Contains(string(reviewed), row) {
			t.Errorf("%s %s has not been reviewed: follow the steps in %s", m[1], m[2], list)
		}
	}
	if strings.Contains(string(modules), "replace github.com/hashicorp/raft") {
		t.Error("go.mod replaces a module of raft with one that the list does not know")
	}
}
