//go:build mutants

package mutants

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const timeout = "12m"

// TestMutants runs the tests of each mutant without and with it. They must pass without the mutant
// and fail with it.
func TestMutants(t *testing.T) {
	r := &runner{top: root(t), dir: t.TempDir()}
	mutants := allMutants()
	results, slots := make([]result, len(mutants)), make(chan struct{}, runtime.NumCPU())
	var all sync.WaitGroup
	for i, m := range mutants {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			t.Run(m.name, func(t *testing.T) { results[i] = r.check(t, m) })
		})
	}
	all.Wait()
	results = slices.DeleteFunc(results, func(r result) bool { return !r.isDetected })
	fmt.Println(summary(results))
}

// result is what the tests have found out about a mutant.
type result struct {
	mutant
	isDetected bool
	byMakeTest bool // One of its tests detects it in the form in which make test runs it.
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
		text += "\nIts listed tests do not detect: " + strings.Join(others, "; ") + "."
	}
	return text
}

// overlay writes the changed files to dir. It returns the path of the file for the flag -overlay.
func (m *mutant) overlay(top, dir string) (path string, err error) {
	changed, err := m.sources(top)
	if err != nil {
		return "", err
	}
	return harness.Overlay(top, dir, changed)
}

// outcome is the result of a test run.
type outcome struct {
	passed, skipped bool
	took            time.Duration
	output          string
}

// runner runs tests. It builds and runs each of them only once without a mutant.
type runner struct {
	top, dir  string
	programs  sync.Map // func() (string, error) by package: builds its tests without a mutant
	unchanged sync.Map // func() outcome by catcher: runs it without a mutant
}

// mutated is a mutant with its programs.
type mutated struct {
	*runner
	t            *testing.T
	dir, overlay string
	built        map[string]string // path of the program by package
}

// check runs the tests of a mutant.
func (r *runner) check(t *testing.T, m mutant) result {
	dir := t.TempDir()
	overlay, err := m.overlay(r.top, dir)
	if err != nil {
		t.Fatal(err)
	}
	with, res := &mutated{r, t, dir, overlay, map[string]string{}}, result{mutant: m}
	for _, c := range m.caught {
		unchanged := r.runUnchanged(c)
		switch {
		case !unchanged.passed:
			t.Fatalf("%s fails without the mutant:\n%s", c, unchanged.output)
		case unchanged.skipped:
			t.Logf("SKIPPED: this machine cannot run %s", c)
			continue
		}
		// make test runs the quick tier without a seed. If such a run detects the mutant, it suffices.
		var o outcome
		if c.kind != faults && c.seed == "" {
			o = with.run(c, tiers.Quick)
			res.byMakeTest = res.byMakeTest || !o.passed
		}
		if o.passed || o.output == "" {
			o = with.run(c, tiers.Release)
		}
		message, ok := failureMessage(o.output)
		if o.passed || !ok {
			t.Fatalf("%s does not detect the mutant, with which %s:\n%s", c, m.breaks, o.output)
		}
		t.Logf("caught by %s in %v: %s", c, o.took.Round(100*time.Millisecond), message)
		res.isDetected = true
	}
	if !res.isDetected {
		t.Error("this machine can run no test that detects the mutant")
	}
	return res
}

// run runs a test with the mutant. A unit test contains it, and the other tests run a program that does.
func (m *mutated) run(c catcher, tier tiers.Tier) outcome {
	if c.kind == unit {
		return m.runTest(m.build(c.pkg, "test", "-c"), c, tier)
	}
	tests, err := m.testsOf(c.pkg)
	if err != nil {
		m.t.Fatal(err)
	}
	return m.runTest(tests, c, tier, "-program", m.build("cmd/mainstem", "build"))
}

func (m *mutated) build(pkg string, command ...string) string {
	if m.built[pkg] == "" {
		path, err := m.compile(m.dir, pkg, append(command, "-overlay", m.overlay)...)
		if err != nil {
			m.t.Fatal(err)
		}
		m.built[pkg] = path
	}
	return m.built[pkg]
}

func (r *runner) runUnchanged(c catcher) outcome {
	run, _ := r.unchanged.LoadOrStore(c, sync.OnceValue(func() outcome {
		tests, err := r.testsOf(c.pkg)
		if err != nil {
			return outcome{output: err.Error()}
		}
		return r.runTest(tests, c, tiers.Release)
	}))
	return run.(func() outcome)()
}

// testsOf returns the path of the tests of a package without a mutant.
func (r *runner) testsOf(pkg string) (string, error) {
	build, _ := r.programs.LoadOrStore(pkg, sync.OnceValues(func() (string, error) {
		return r.compile(r.dir, pkg, "test", "-c")
	}))
	return build.(func() (string, error))()
}

// compile runs a command of the go tool that writes a program to dir, and returns its path.
func (r *runner) compile(dir, pkg string, command ...string) (string, error) {
	path := filepath.Join(dir, strings.ReplaceAll(pkg, "/", "-")+"."+command[0])
	cmd := exec.Command("go", append(command, "-ldflags=-s -w", "-o", path, "./"+pkg)...)
	// With fewer garbage collections, the compiler needs a quarter less CPU time.
	cmd.Dir, cmd.Env = r.top, append(cmd.Environ(), "GOGC=400")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", pkg, err, out)
	}
	return path, nil
}

// runTest runs one test of a program with tests.
func (r *runner) runTest(tests string, c catcher, tier tiers.Tier, args ...string) outcome {
	args = append(args, "-test.v", "-test.failfast", "-test.timeout", timeout, "-test.run", c.run)
	if c.seed != "" {
		args = append(args, "-seed", c.seed)
	}
	cmd := exec.Command(tests, args...)
	cmd.Dir, cmd.Env = filepath.Join(r.top, c.pkg), append(cmd.Environ(), "TIER="+tier.String())
	start := time.Now()
	out, err := cmd.CombinedOutput()
	text := string(out)
	return outcome{err == nil, strings.Contains(text, "--- SKIP"), time.Since(start), text}
}

var (
	failedTest   = regexp.MustCompile(`(?m)^\s*--- FAIL: .*$`)
	logLine      = regexp.MustCompile(`(?m)^\s+[a-z_]+\.go:\d+: .*$`)
	afterFailure = regexp.MustCompile(`(?m)^\s+(history_test|parallel)\.go:.*$`)
	panicLine    = regexp.MustCompile(`(?m)^panic: .*$`)
)

// failureMessage returns the message with which a test failed. ok is false if the test
// timed out, because the mutant is then not the cause.
func failureMessage(output string) (message string, ok bool) {
	if strings.Contains(output, "panic: test timed out") {
		return "", false
	}
	if p := panicLine.FindString(output); p != "" {
		return p, true
	}
	at := failedTest.FindStringIndex(output)
	if at == nil {
		return "", false
	}
	output = afterFailure.ReplaceAllString(output, "")
	// The last message before the result of the test is the one that ended it.
	all := logLine.FindAllString(output, -1)
	if len(all) == 0 {
		return strings.TrimSpace(output[at[0]:at[1]]), true
	}
	return shorten(strings.TrimSpace(all[len(all)-1])), true
}

func shorten(s string) string {
	const most = 300
	if len(s) > most {
		return s[:most] + "…"
	}
	return s
}
