package manual

import (
	"io/fs"
	"mime"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"mainstem/docs"
	"mainstem/test/harness"
)

func TestLinksInTheDocumentation(t *testing.T) {
	for _, link := range harness.DeadLinks(t, harness.Root(t)) {
		t.Errorf("%s: the file or the heading does not exist", link)
	}
	for _, image := range unshownImages(t, os.DirFS(harness.Root(t))) {
		t.Errorf("no page shows %s; delete it, and the code that makes it", image)
	}
}

// shownForm matches an image in Markdown or HTML.
var shownForm = regexp.MustCompile(`(?:!\[[^\]]*\]\(|<img\s[^>]*?\bsrc=")([^)"\s]+)`)

// unshownImages returns the images below docs that no page shows. A mere link does not show an image.
func unshownImages(t *testing.T, root fs.FS) (images []string) {
	t.Helper()
	shown := map[string]bool{}
	for _, pattern := range []string{"*.md", "*/*.md", "*/*/*.md"} {
		pages, _ := fs.Glob(root, pattern) // The patterns are valid.
		for _, page := range pages {
			text, err := fs.ReadFile(root, page)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range shownForm.FindAllStringSubmatch(string(text), -1) {
				shown[path.Join(path.Dir(page), m[1])] = true
			}
		}
	}
	err := fs.WalkDir(root, "docs", func(file string, _ fs.DirEntry, err error) error {
		if strings.HasPrefix(mime.TypeByExtension(path.Ext(file)), "image/") && !shown[file] {
			images = append(images, file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return images
}

func TestUnshownImagesAreFound(t *testing.T) {
	got := unshownImages(t, fstest.MapFS{
		"README.md":        {Data: []byte(`<img width="1" src="docs/a.webp"> [c](docs/c.png)`)},
		"docs/guides/a.md": {Data: []byte("![b](../b/b.svg) ![d](d.webp)")},
		"docs/a.webp":      {}, "docs/b/b.svg": {}, "docs/c.png": {}, "docs/d.webp": {},
	})
	if want := []string{"docs/c.png", "docs/d.webp"}; !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func TestTheProgramContainsThePagesThatItsMessagesName(t *testing.T) {
	mentions := regexp.MustCompile(`(?m)^[^/\n]*"[^"\n]*\bdocs/((?:guides/|runbooks/)?[\w-]+\.md)`).FindAllStringSubmatch(readSources(t), -1)
	if len(mentions) < 20 {
		t.Fatalf("got only %d messages", len(mentions))
	}
	for _, m := range mentions {
		if _, ok := docs.Read(m[1]); !ok {
			t.Errorf("%s: the manual has no such page", m[0])
		}
	}
}

// TestLinksInThePackagedManual also keeps pages for users from linking to pages for developers, which a
// release does not contain.
func TestLinksInThePackagedManual(t *testing.T) {
	dir := t.TempDir()
	if out, err := exec.Command("../../deploy/manual.sh", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, link := range harness.DeadLinks(t, dir) {
		t.Errorf("%s: a release lacks the target; remove the link, or add the file to deploy/manual.sh", link)
	}
	for file, want := range map[string]bool{
		"docs/runbooks/NoLeader.md": true, "docs/console/stream-light.webp": true,
		"sdk/js/package.json": true, "examples/chat/.npmrc": true, "examples/chat/.data": false, "examples/chat/dist": false,
		"docs/ARCHITECTURE.md": false, "docs/design": false, "docs/doc.go": false, "examples/node_modules": false,
	} {
		if _, err := os.Lstat(filepath.Join(dir, file)); (err == nil) != want {
			t.Errorf("%s: got %v, want it to exist: %v", file, err, want)
		}
	}
}

func TestDeadLinksAreFound(t *testing.T) {
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"outside.md":  {},
		"top/b/b.md":  {Data: []byte("# The `--json` flag\n## Twice\n## Twice\n```sh\n# comment\n[a](code.md)\n```\n`[a](span.md)`")},
		"top/b/b.png": {},
		"top/a.md": {Data: []byte("# Top\n[a](#top) [a](b/) ![a](b/b.png) [a](b/b.md#the---json-flag) [a](b/b.md#twice-1)\n" +
			"[a](https://example.com/a.md) [two\nlines](b.md) [a](#twice) [a](b/b.md#comment) [a](../outside.md)")},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"a.md: b.md", "a.md: #twice", "a.md: b/b.md#comment", "a.md: ../outside.md"}
	if got := harness.DeadLinks(t, filepath.Join(dir, "top")); !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}
