package previous

import (
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// edit turns the files of a release into today's. The text "" deletes a file.
type edit struct {
	file, text string
	want       string // the tests that must run
}

func checkSelection(t *testing.T, release map[string]string, edits []edit, selection func(*testing.T, pair) []string) {
	write := func(files map[string]string) version {
		dir, tree := t.TempDir(), fstest.MapFS{}
		for name, text := range files {
			if text != "" {
				tree[name] = &fstest.MapFile{Data: []byte(text)}
			}
		}
		if err := os.CopyFS(dir, tree); err != nil {
			t.Fatal(err)
		}
		return version{source: dir}
	}
	previous := write(release)
	for _, e := range append(edits, edit{}) { // The last one changes nothing.
		today := maps.Clone(release)
		today[e.file] = e.text
		var got []string
		for _, test := range selection(t, pair{previous: previous, current: write(today), withReleaseTier: true}) {
			got = append(got, path.Base(test))
		}
		if strings.Join(got, " ") != e.want {
			t.Errorf("with %q in %s, %q run, want %q", e.text, e.file, got, e.want)
		}
	}
}

const (
	tsSample     = "```ts\nread()\n```\n"
	pythonSample = "```python\nread()\n```\n"
	signature    = "```ts signature\nread(): void\n```\n"
)

func TestSelectionOfScriptsInTypeScript(t *testing.T) {
	const dir, all = "sdk/js/test/public/", "a.test.ts b.test.ts c.test.ts"
	checkSelection(t, map[string]string{
		dir + "all.ts": `import "./cluster.ts"; await import("./files.ts")`, dir + "cluster.ts": "nodes",
		dir + "files.ts":  `import "./a.test.ts"; import "./b.test.ts"; import "./c.test.ts"`,
		dir + "a.test.ts": `import "./pages.ts"; import "../times.ts"; import "../../src/index.ts" // see docs/guides/chats.md`,
		dir + "b.test.ts": "import data from \"../../../cases.json\"; fork(`${import.meta.dirname}/server.ts`)",
		dir + "c.test.ts": `read("guides/chats.md")`,
		dir + "pages.ts":  `import "./support.ts"`, dir + "support.ts": `import "./pages.ts"`, dir + "server.ts": "server",
		"sdk/cases.json": "[]", "sdk/js/src/index.ts": "product", "sdk/js/test/times.ts": "times", "sdk/js/test/files.ts": "private",
		"docs/guides/chats.md": tsSample + pythonSample + signature,
	}, []edit{
		{dir + "a.test.ts", "other", "a.test.ts"},
		{dir + "a.test.ts", "", "a.test.ts"},
		{dir + "support.ts", "other", "a.test.ts"},
		{dir + "server.ts", "", "b.test.ts"},
		{"sdk/cases.json", "[1]", "b.test.ts"},
		{dir + "cluster.ts", "other", all},
		{dir + "files.ts", "other", ""},
		{"sdk/js/test/files.ts", "other", ""},
		{dir + "new.ts", "new", ""},
		{"sdk/js/src/index.ts", "other", ""},
		{"sdk/js/test/times.ts", "other", ""},
		{"docs/guides/chats.md", "Text.\n```ts\nnew()\n```\n" + tsSample, ""},
		{"docs/guides/chats.md", "```ts\nread(1)\n```\n" + pythonSample + signature, "c.test.ts"},
		{"docs/guides/chats.md", "", "c.test.ts"},
	}, changedJavaScript)
}

func TestSelectionOfScriptsForPytest(t *testing.T) {
	const dir = "sdk/python/tests/public/"
	checkSelection(t, map[string]string{
		dir + "conftest.py": "from cluster import ROOT", dir + "cluster.py": "nodes", dir + "asgi/conftest.py": "fixtures",
		dir + "asgi/test_a.py": "def test():\n    from test_b import site\nSAMPLES = Path(__file__).with_name(\"released\")",
		dir + "asgi/test_b.py": `run("uvicorn", "observed:app")`, dir + "asgi/observed.py": "app",
		dir + "asgi/released/1.json": "{}",
		dir + "test_c.py":            `read(ROOT / "docs" / "python.md"); run(ROOT / "examples" / "django", "asgi")`,
		"docs/python.md":             tsSample + pythonSample, "docs/other.md": pythonSample, "examples/django/site/urls.py": "urls",
	}, []edit{
		{dir + "asgi/test_a.py", "other", "test_a.py"},
		{dir + "asgi/test_b.py", "", "test_a.py test_b.py"},
		{dir + "asgi/observed.py", "other", "test_a.py test_b.py"},
		{dir + "asgi/conftest.py", "other", "test_a.py test_b.py"},
		{dir + "cluster.py", "other", "test_a.py test_b.py test_c.py"},
		{dir + "asgi/released/1.json", "", "test_a.py"},
		{dir + "asgi/released/2.json", "{}", ""},
		{"examples/django/site/urls.py", "other", "test_c.py"},
		{"docs/python.md", pythonSample, ""},
		{"docs/python.md", tsSample, "test_c.py"},
		{"docs/other.md", "", ""},
	}, changedPython)
}

func TestSelectionInGo(t *testing.T) {
	const all, other = "TestCode TestOther TestScript", "package other"
	checkSelection(t, map[string]string{
		"test/a_test.go": `package test
			func TestCode(t *testing.T) { harness.Parallel(t); unused := harness.Start(); helper(unused, product.Size) }`,
		"test/b_test.go":           "package test\nfunc TestOther(t *testing.T) {}\nfunc helper() int { return limit }",
		"test/c_test.go":           `package test; func TestScript(t *testing.T) { run(filepath.Join(harness.Root(t), "test", "scripts", "a.mjs")) }`,
		"test/limit_test.go":       "package test\nconst limit = 1",
		"test/unused_test.go":      "package test\nfunc unused() {}",
		"test/main_test.go":        "package test\nfunc TestMain(m *testing.M) {}",
		"test/harness/node.go":     "package harness\nfunc Start() *Node { return nil }\ntype Node struct{}",
		"test/harness/status.go":   "package harness\nfunc (n *Node) String() string { return \"\" }",
		"test/harness/disk.go":     "package harness\nfunc Disk() {}",
		"test/harness/parallel.go": "package harness\nfunc Parallel() {}",
		"product/size.go":          "package product\nconst Size = 5",
		"test/scripts/a.mjs":       `import "./b.mjs"`, "test/scripts/b.mjs": "imported", "test/scripts/c.mjs": "unused",
	}, []edit{
		{"test/a_test.go", other, "TestCode"},
		{"test/c_test.go", "", "TestScript"},
		{"test/b_test.go", other, "TestCode TestOther"},
		{"test/limit_test.go", other, "TestCode"},
		{"test/main_test.go", "", all},
		{"test/harness/status.go", other, "TestCode"},
		{"test/scripts/b.mjs", "other", "TestScript"},
		{"test/scripts/c.mjs", "other", ""},
		{"test/unused_test.go", other, ""},
		{"test/new_test.go", other, ""},
		{"test/harness/new.go", other, ""},
		{"test/harness/disk.go", other, ""},
		{"test/harness/parallel.go", other, ""},
		{"product/size.go", other, ""},
	}, func(t *testing.T, p pair) []string {
		pkg := p.goChanges(t).goPackage("test")
		return pkg.changedTests(pkg.tests())
	})
}

func TestSelectionFollowsTheTiers(t *testing.T) {
	const goFile, script, module = "test/a_test.go", "sdk/js/test/public/a.test.ts", "sdk/python/tests/public/test_a.py"
	code := func(first string) string {
		return "package test\nfunc TestA(t *testing.T) {\n" + first + "}\nfunc TestB(t *testing.T) {}"
	}
	release := map[string]string{
		goFile: code(""), script: "test", module: "test",
		javaScriptTiers: `["public/a.test.ts"]`, pythonTiers: `{"public/test_a.py"}`,
	}
	const mark = "\tharness.ReleaseTier(t)\n"
	for withReleaseTier, want := range map[bool][3]string{false: {"TestB"}, true: {"TestA TestB", "a.test.ts", "test_a.py"}} {
		checkSelection(t, release, []edit{
			{goFile, code(mark), ""},
			{goFile, code("\tif testing.Short() {\n\t\tt.Skip(\"slow\")\n\t}\n"), ""},
			{goFile, strings.Replace(code(mark), "{}", "{ other() }", 1), want[0]},
			{script, "other", want[1]},
			{module, "other", want[2]},
		}, func(t *testing.T, p pair) []string {
			p.withReleaseTier = withReleaseTier
			pkg := p.goChanges(t).goPackage("test")
			return slices.Concat(pkg.changedTests(pkg.tests()), changedJavaScript(t, p), changedPython(t, p))
		})
	}
}

func TestCIRerunsOnlyTestsThatHaveLostALine(t *testing.T) {
	const dir, imports = "sdk/js/test/public/", "import \"./support.ts\"\nimport \"../../../cases.json\"\n"
	release := map[string]string{
		dir + "a.test.ts": imports + "one\ntwo\n", dir + "support.ts": "helper", "sdk/cases.json": "[\n1\n]\n",
	}
	for withReleaseTier, onlyRelease := range map[bool]string{false: "", true: "a.test.ts"} {
		checkSelection(t, release, []edit{
			{dir + "a.test.ts", imports + "one\n", "a.test.ts"},
			{dir + "a.test.ts", imports + "two\none\n", "a.test.ts"},
			{dir + "a.test.ts", "", "a.test.ts"},
			{"sdk/cases.json", "[\n2\n]\n", "a.test.ts"},
			{dir + "a.test.ts", imports + "one\nnew\ntwo\n", onlyRelease},
			{"sdk/cases.json", "[\n1,\n2\n]\n", onlyRelease},
			{dir + "support.ts", "other", onlyRelease},
		}, func(t *testing.T, p pair) []string {
			p.withReleaseTier = withReleaseTier
			return changedJavaScript(t, p)
		})
	}
}
