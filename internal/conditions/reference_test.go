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
	want.WriteString(intro + generatedFrom + "\n| kind | meaning | usual severity | runbook |\n|---|---|---|---|\n")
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

// describe returns the row of a kind. The status and doctor print its risk and its remedy.
func describe(k *Kind) string {
	return fmt.Sprintf("| `%s` | %s. It ends %s. | %s | [%s](runbooks/%[5]s.md) |\n",
		k.Name, strings.ToUpper(k.Summary[:1])+k.Summary[1:], k.Ends, k.Severity, k.Runbook)
}
