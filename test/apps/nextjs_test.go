package apps

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// TestNextjs builds examples/nextjs without the address of a node, and uses it in Chromium.
func TestNextjs(t *testing.T) {
	harness.Parallel(t, harness.Busy)
	dir := filepath.Dir(harness.Need(t, "examples/nextjs/node_modules"))
	harness.NeedChromium(t) // before the build, which is expensive
	harness.Output(t, dir, "env", "NEXT_TELEMETRY_DISABLED=1", "npm_config_update_notifier=false",
		harness.Need(t, "npm"), "run", "build")

	cluster := harness.StartCluster(t, 3)
	nodes := strings.Join(cluster.URLs(), ",")
	p := startWithChromium(t, nil, "nextjs.mjs", nodes, harness.FreeAddr(t), harness.FreeAddr(t))
	for _, step := range []string{"a reload keeps the answer", "another device stops it", "kill the leader"} {
		p.waitOutput(t, step)
	}
	cluster.Leader().Kill()
	p.waitOutput(t, "all checks passed")
}

func TestDocumentedNextjsIsTheExample(t *testing.T) {
	root := harness.Root(t)
	page := fileText(t, filepath.Join(root, "docs", "guides", "nextjs.md"))
	dir := filepath.Join(root, "examples", "nextjs")
	err := fs.WalkDir(os.DirFS(dir), "app", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		block := "`" + name + "`:\n\n```" + path.Ext(name)[1:] + "\n" + fileText(t, filepath.Join(dir, name)) + "```"
		if !strings.Contains(page, block) {
			t.Errorf("docs/guides/nextjs.md differs from examples/nextjs/%s; copy the file into the page", name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
