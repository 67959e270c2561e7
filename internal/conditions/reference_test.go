package conditions

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the kinds in docs/conditions.md")

// generatedFrom is the heading from which on the page is generated.
const generatedFrom = "## All kinds\n"

func TestTheReferenceHasEachKind(t *testing.T) {
	path := filepath.Join(root, "docs", "conditions.md")
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	intro, _, _ := strings.Cut(string(page), generatedFrom)
	var want strings.Builder
	want.WriteString(intro + generatedFrom)
	for _, k := range Kinds() {
		want.WriteString(describe(k))
	}
	if *update {
		err = os.WriteFile(path, []byte(want.String()), 0o644)
	} else if string(page) != want.String() {
		t.Fatal("docs/conditions.md is outdated; run `make docs`")
	}
	if err != nil {
		t.Fatal(err)
	}
}

func describe(k *Kind) string {
	text := fmt.Sprintf("\n### %s\n\n%s.\n\n- Risk: %s.\n- Remedy: %s. See [%s](runbooks/%[5]s.md).\n",
		k.Name, strings.ToUpper(k.Summary[:1])+k.Summary[1:], k.Risk, k.Fix, k.Runbook)
	if k.After > 0 && !k.IsOfMembers {
		text += fmt.Sprintf("- It starts after %.0f seconds.\n", k.After.Seconds())
	}
	text += fmt.Sprintf("- It ends %s.\n- Usual severity: %s. Check of doctor: %s.", k.Ends, k.Severity, k.Check)
	if k.Severity.IsProblem() || k.HasOwnAlert {
		text += " Alert: " + k.Alert() + "."
	}
	return text + "\n"
}
