// Delete this file when 0.3.0 is no longer the previous release. That release has no folders of public tests, so rules
// select and rewrite its tests. Also delete selection_go_test.go, sdk/js/test/previous/select.ts and
// sdk/python/tests/previous.py.

package previous

import (
	"os"
	"path/filepath"
	"testing"

	"mainstem/test/harness"
)

// orSelected returns the suite for a release with a folder of public tests, and otherwise the one that selects tests.
func orSelected(folder string, public, selected func(*testing.T, pair) attempt) func(*testing.T, pair) attempt {
	return func(t *testing.T, p pair) attempt {
		if _, err := os.Stat(filepath.Join(p.previous.source, folder)); err != nil {
			return selected(t, p)
		}
		return public(t, p)
	}
}

func selectedJavaScriptTests(t *testing.T, p pair) attempt {
	staged := p.stage(t, "sdk/js/node_modules", "sdk/js/test/runtimes/node_modules")
	sdk := filepath.Join(staged, "sdk/js")
	mustRun(t, sdk, "cp", "-R", filepath.Join(p.current.source, "sdk/js/src"), "today")
	mustRun(t, sdk, nodeJS(t), filepath.Join(harness.Root(t), "sdk/js/test/previous/select.ts"), ".")
	return nodeTests(t, sdk, "test/all.ts", p.hanging("javascript"))
}

func selectedPythonTests(t *testing.T, p pair) attempt {
	python, script := harness.Need(t, "sdk/python/.venv/bin/python"), harness.Need(t, "sdk/python/tests/previous.py")
	sdk := filepath.Join(p.stage(t, "sdk/js/node_modules"), "sdk/python")
	return attemptOf(t, func(names []string) []result {
		results := filepath.Join(t.TempDir(), "results")
		// The repetitions of a test with rules and with latency use no other names.
		args := []string{script, results, "-q", "-k", "not (rules or latency)"}
		for _, name := range p.hanging("python") {
			args = append(args, "--deselect="+name)
		}
		cmd := command(sdk, python, append(args, names...)...)
		cmd.Env = append(cmd.Env, "PYTHONPATH="+filepath.Join(sdk, "src"))
		return runTests(t, results, cmd)
	})
}
