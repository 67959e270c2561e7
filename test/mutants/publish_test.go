//go:build mutants

package mutants

import (
	"fmt"
	"os"
	"strings"
)

// result is what the tests have found out about a mutant.
type result struct {
	mutant
	took       []string // by each test in caught, without the build
	byMakeTest bool     // One of these tests detects it in the form in which make test runs it.
}

func summary(results []result) string {
	var others []string
	for _, r := range results {
		if !r.byMakeTest {
			others = append(others, r.name)
		}
	}
	text := fmt.Sprintf("`make test` alone detects at least %d of these %d mutants.", len(results)-len(others), len(results))
	if len(others) > 0 {
		text += "\nIts tests in the table do not detect: " + strings.Join(others, "; ") + "."
	}
	return text
}

// The table is between these lines.
const (
	tableStart = "<!-- mutants: written by make mutants -->\n"
	tableEnd   = "<!-- end of mutants -->\n"
)

// publish replaces the table in a page.
func publish(page string, results []result) error {
	b, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	before, rest, ok := strings.Cut(string(b), tableStart)
	_, after, closed := strings.Cut(rest, tableEnd)
	if !ok || !closed {
		return fmt.Errorf("%s does not contain the lines %q and %q", page, tableStart, tableEnd)
	}
	return os.WriteFile(page, []byte(before+tableStart+table(results)+tableEnd+after), 0o644)
}

func table(results []result) string {
	var b strings.Builder
	b.WriteString("| # | mutant | effect | detected by | time |\n|---|---|---|---|---|\n")
	for i, r := range results {
		fmt.Fprintf(&b, "| %d | %s | %s | %s | %s |\n", i+1, r.name, r.breaks, r.caught[0], r.took[0])
		for j, c := range r.caught[1:] {
			fmt.Fprintf(&b, "| | | | %s | %s |\n", c, r.took[j+1])
		}
	}
	return b.String() + "\n" + summary(results) + "\n"
}
