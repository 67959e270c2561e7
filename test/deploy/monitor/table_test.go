package monitor

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// labelPattern matches the name of a label.
var labelPattern = regexp.MustCompile(`[{,]([a-z_]+)="`)

var update = flag.Bool("update", false, "write docs/metrics.md")

// checkMetricsPage compares docs/metrics.md with the metrics of the nodes. With the flag -update,
// it updates the page.
func checkMetricsPage(t *testing.T, pages []string) {
	t.Helper()
	want := "# Metrics\n\n<!-- make test SUITE=monitor FLAGS=-update generates this page from a running cluster. -->\n\n" +
		"`/metrics` returns these metrics. In addition, there are the metrics of the Go runtime\n" +
		"(`go_…`) and of the process (`process_…`). Metrics with the label `member` or `use` exist only if there is\n" +
		"another member or a certificate.\n\n| metric | type | labels | meaning |\n|---|---|---|---|\n"
	for _, row := range tableRows(pages) {
		want += row + "\n"
	}
	if *update {
		if err := os.WriteFile(inRepository(t, "docs", "metrics.md"), []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	got := strings.Split(read(t, "docs", "metrics.md"), "\n")
	for _, line := range strings.Split(want, "\n") {
		if !slices.Contains(got, line) {
			t.Errorf("docs/metrics.md does not contain %q", line)
		}
	}
	for _, line := range got {
		if name, row := strings.CutPrefix(line, "| `"); row && !strings.Contains(want, "| `"+name[:strings.Index(name, "`")+1]) {
			t.Errorf("docs/metrics.md has a row for a metric that does not exist: %q", line)
		}
	}
}

// tableRows returns the rows of the table, one for each metric of Mainstem.
func tableRows(pages []string) (out []string) {
	help, kind, labels := map[string]string{}, map[string]string{}, map[string]map[string]bool{}
	for _, page := range pages {
		for line := range strings.Lines(page) {
			line = strings.TrimSpace(line)
			words := strings.SplitN(line, " ", 4)
			switch {
			case strings.HasPrefix(line, "# HELP mainstem_"):
				help[words[2]] = words[3]
			case strings.HasPrefix(line, "# TYPE mainstem_"):
				kind[words[2]] = words[3]
			case strings.HasPrefix(line, "mainstem_"):
				family := line[:strings.IndexAny(line, "{ ")]
				for _, suffix := range []string{"_bucket", "_sum", "_count"} {
					if base, cut := strings.CutSuffix(family, suffix); cut && kind[base] == "histogram" {
						family = base
					}
				}
				if labels[family] == nil {
					labels[family] = map[string]bool{}
				}
				for _, m := range labelPattern.FindAllStringSubmatch(line, -1) {
					if m[1] != "le" {
						labels[family]["`"+m[1]+"`"] = true
					}
				}
			}
		}
	}
	for name, text := range help {
		out = append(out, fmt.Sprintf("| `%s` | %s | %s | %s |", name, kind[name], strings.Join(keys(labels[name]), ", "), text))
	}
	slices.Sort(out)
	return out
}
