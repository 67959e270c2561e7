package apps

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// TestNextjs has one build for examples/nextjs and for the server of docs/guides/deploys.md.
func TestNextjs(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	harness.NeedChromium(t) // before the build, which is expensive
	build := buildNextjs(t)

	t.Run("example", func(t *testing.T) {
		cluster := harness.StartCluster(t, 3)
		nodes := strings.Join(cluster.URLs(), ",")
		p := startWithChromium(t, []string{build}, "nextjs.mjs", nodes, harness.FreeAddr(t), harness.FreeAddr(t))
		for _, step := range []string{"a reload keeps the answer", "another device stops it", "kill the leader"} {
			p.waitOutput(t, step)
		}
		cluster.Leader().Kill()
		p.waitOutput(t, "all checks passed")
	})
	t.Run("guide", func(t *testing.T) { disturbSurroundings(t, "nextjs,gunicorn", build) })
}

// buildNextjs builds the application without the address of a node. It returns the variable that names its directory.
func buildNextjs(t *testing.T) string {
	t.Helper()
	harness.Need(t, "examples/chat/node_modules")
	harness.Need(t, "examples/nextjs/node_modules")
	dir := filepath.Join(t.TempDir(), "nextjs")
	harness.Output(t, ".", harness.Need(t, "node"), "deploys/build-nextjs.mjs", dir)
	return "NEXTJS=" + dir
}

func TestDocumentedNextjsIsTheExample(t *testing.T) {
	root := harness.Root(t)
	page := fileText(t, filepath.Join(root, "docs", "guides", "nextjs.md"))
	dir := filepath.Join(root, "examples", "nextjs")
	check := func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		block := "`" + name + "`:\n\n```" + path.Ext(name)[1:] + "\n" + fileText(t, filepath.Join(dir, name)) + "```"
		if !strings.Contains(page, block) {
			t.Errorf("docs/guides/nextjs.md differs from examples/nextjs/%s; copy the file into the page", name)
		}
		return nil
	}
	for _, name := range []string{"app", "instrumentation.ts"} {
		if err := fs.WalkDir(os.DirFS(dir), name, check); err != nil {
			t.Fatal(err)
		}
	}
}
