package apps

import (
	"path/filepath"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// TestFastAPI starts examples/fastapi with two workers, and uses it in Chromium.
func TestFastAPI(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	python := harness.Need(t, "sdk/python/.venv/bin/python")
	harness.NeedChromium(t)
	node, addr := harness.StartCluster(t, 1).Leader(), harness.FreeAddr(t)
	env := []string{"DS_URL=http://" + node.Addr, portVariable(addr)}
	script := filepath.Join(harness.Root(t), "examples", "fastapi", "run.py")
	startProgram(t, env, python, script).waitOutput(t, "Application startup complete")

	p := startWithChromium(t, nil, "fastapi.mjs", "http://"+addr)
	for _, step := range []string{"a reload keeps the answer", "another tab stops it", "the test can kill the node"} {
		p.waitOutput(t, step)
	}
	node.Kill()
	p.waitOutput(t, "all checks passed")
}

func TestDocumentedFastAPIIsTheExample(t *testing.T) {
	root := harness.Root(t)
	page := fileText(t, filepath.Join(root, "docs", "guides", "fastapi.md"))
	if !strings.Contains(page, "```python\n"+fileText(t, filepath.Join(root, "examples", "fastapi", "app.py"))+"```") {
		t.Error("docs/guides/fastapi.md differs from examples/fastapi/app.py; copy the file into the page")
	}
}
