package bench

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
)

var (
	sectionPattern = flag.String("bench-sections", "", "pattern for the titles of the sections to measure, with _ in place of a space")
	pagePath       = flag.String("out", "", "absolute path of the page (default docs/benchmarks.md)")
)

// requireBenchmarks skips a benchmark unless the flag -bench-sections is given, even if it is empty. No tier includes them.
func requireBenchmarks(t *testing.T) {
	t.Helper()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "bench-sections" })
	if !given {
		t.Skip("run make bench")
	}
	harness.Require(t)
}

// TestBenchmarks measures the selected sections, and replaces them on the page and their figures in the README. With
// -short, it only checks that all loads run. After a check, without root, without one of the servers, or with selected
// rows, it only prints the results.
func TestBenchmarks(t *testing.T) {
	requireBenchmarks(t)
	if *baselineFlag != "" {
		compareWithBaseline(t, selectedSections(t))
		return
	}
	rounds := roundsOr(2)
	if testing.Short() {
		rounds = roundsOr(1)
	}
	p := page{sections: selectedSections(t), origin: origin(t), rounds: rounds, results: map[string][]series{}}
	starts := servers()
	for _, s := range p.sections {
		if s.check != nil && !t.Run("check", func(t *testing.T) { s.check(t, starts) }) {
			continue
		}
		if s.script != "" {
			t.Run(s.title, func(t *testing.T) { runScript(t, s, rounds) })
		}
		for _, row := range s.rows {
			t.Run(testName(row), func(t *testing.T) { p.results[row.name] = measureRow(t, row, rounds, starts) })
		}
	}

	complete := p.isComplete() && !testing.Short()
	if t.Failed() || !complete && *pagePath == "" {
		t.Logf("the page was not written. %s\n%s", p.origin, p.summary())
		return
	}
	t.Log(p.summary())
	path := filepath.Join(harness.Root(t), "docs", "benchmarks.md")
	if *pagePath != "" {
		rewrite(t, path, *pagePath, p.update)
		return
	}
	readme := filepath.Join(harness.Root(t), "README.md")
	rewrite(t, readme, readme, p.updateHeadlines)
	rewrite(t, path, path, p.update)
}

// runScript measures a section whose load is in the client libraries.
func runScript(t *testing.T, s section, rounds int) {
	output(t, "test/bench/setup.sh", s.rival)
	t.Setenv("ROUNDS", fmt.Sprint(rounds))
	args := []string{filepath.Join("sdk", "js", "test", s.script)}
	if testing.Short() || *pagePath != "" {
		args = append(args, "--print")
	}
	t.Log(output(t, output(t, "sdk/js/setup.sh", "node"), args...))
}

// selectedSections returns the sections that the flag -bench-sections names.
func selectedSections(t *testing.T) []section {
	pattern, err := regexp.Compile("(?i)^(" + strings.ReplaceAll(*sectionPattern, "_", " ") + ")")
	if err != nil {
		t.Fatal(err)
	}
	selected := slices.DeleteFunc(sections(), func(s section) bool {
		return !pattern.MatchString(s.title) || s.onRequest && *sectionPattern == ""
	})
	if len(selected) == 0 {
		t.Fatalf("no title of a section begins with %s", *sectionPattern)
	}
	return selected
}

// rewrite reads a file, and writes its changed text to another path or the same one.
func rewrite(t *testing.T, from, to string, change func(string) string) {
	text, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(to, []byte(change(string(text))), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("wrote %s", to)
}

// measureRow measures a row on all its servers.
func measureRow(t *testing.T, row row, rounds int, starts map[string]startFunc) []series {
	if row.cold && os.Geteuid() != 0 {
		return []series{{server: oneNode, problem: unavailable}}
	}
	if row.once {
		rounds = 1
	}
	var list []server
	for _, name := range row.servers {
		list = append(list, server{name, starts[name]})
	}
	return alternate(t, row, rounds, list...)
}

// shorten returns a configuration for a short run with a small load.
func shorten(c bench.Config) bench.Config {
	c.Duration, c.Warmup = 200*time.Millisecond, -1
	c.Streams = min(c.Streams, 100)
	c.Megabytes = 4
	if c.Scenario == "firstread" {
		c.Megabytes = 1
	}
	return c
}

// testName returns the name of a row without slashes, which separate subtests.
func testName(r row) string { return strings.ReplaceAll(r.name, "/", " per ") }
