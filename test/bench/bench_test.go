package bench

import (
	"cmp"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
)

var (
	longRun  = flag.Duration("long", time.Minute, "duration of the long run; 0 for none")
	pagePath = flag.String("out", "", "absolute path of the page (default docs/benchmarks.md)")
)

// TestBenchmarks measures all loads, and writes the page and the figures in the README. With -short, it only
// checks that all loads run. After a check, without root, without one of the servers, or with selected rows, it only prints the results.
func TestBenchmarks(t *testing.T) {
	if !harness.EndToEnd() {
		t.Skip("run make bench")
	}
	p := page{start: time.Now(), machine: machine(), rounds: roundsOr(3), results: map[string][]series{}}
	long := *longRun
	if testing.Short() {
		p.rounds, long = roundsOr(1), min(long, 2*time.Second)
	}
	starts := servers(t.TempDir())
	for _, row := range allRows() {
		t.Run(testName(row), func(t *testing.T) { p.results[row.name] = measureRow(t, row, p.rounds, starts) })
	}
	if long > 0 {
		t.Run("long run", func(t *testing.T) { p.soak = measureSoak(t, long) })
	}
	p.took = time.Since(p.start)

	complete := p.isComplete() && !testing.Short()
	if t.Failed() || !complete && *pagePath == "" {
		t.Logf("the page was not written:\n%s", p.summary())
		return
	}
	out := cmp.Or(*pagePath, filepath.Join(harness.Root(t), "docs", "benchmarks.md"))
	if err := os.WriteFile(out, []byte(p.markdown()), 0o644); err != nil {
		t.Fatalf("%v\n%s", err, p.markdown())
	}
	t.Logf("wrote %s", out)
	if *pagePath != "" {
		return
	}
	path := filepath.Join(harness.Root(t), "README.md")
	readme, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, headlineForm.ReplaceAllLiteral(readme, []byte(p.headlines())), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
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
	c.Streams, c.Readers = min(c.Streams, 100), min(c.Readers, 100)
	if c.Scenario == "create" {
		c.Streams = 100
	}
	c.Megabytes = 4
	if c.Scenario == "firstread" {
		c.Megabytes = 1
	}
	return c
}

// testName returns the name of a row without slashes, which separate subtests.
func testName(r row) string { return strings.ReplaceAll(r.name, "/", " per ") }
