package harness

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	codeBlockForm = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	codeSpanForm  = regexp.MustCompile("`[^`\n]*`")
	linkForm      = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	headingForm   = regexp.MustCompile(`(?m)^#+ (.+)$`)
	generated     = []string{"bin", "dist", "sdk/js/docs"}
	notInAnchor   = regexp.MustCompile(`[^\p{L}\p{N}\- _]`)
)

// DeadLinks returns the links in the Markdown files below dir whose file or heading does not exist there,
// each as "PAGE: LINK". It ignores URLs, and the folders that tools create. The test fails if there is no page.
func DeadLinks(t testing.TB, dir string) (dead []string) {
	t.Helper()
	files, pages := os.DirFS(dir), 0
	anchorsOf := map[string]map[string]bool{}
	err := fs.WalkDir(files, ".", func(page string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && page != "." && (d.Name()[0] == '.' || d.Name() == "node_modules" || slices.Contains(generated, page)):
			return fs.SkipDir
		case path.Ext(page) != ".md":
			return nil
		}
		pages++
		text, err := prose(files, page)
		for _, m := range linkForm.FindAllStringSubmatch(codeSpanForm.ReplaceAllString(text, ""), -1) {
			if !isAlive(files, anchorsOf, page, m[1]) {
				dead = append(dead, page+": "+m[1])
			}
		}
		return err
	})
	if err != nil || pages == 0 {
		t.Fatalf("%s: got %d pages, %v", dir, pages, err)
	}
	return dead
}

// isAlive reports whether the target of a link on a page exists. It adds each page that it parses to anchorsOf.
func isAlive(files fs.FS, anchorsOf map[string]map[string]bool, page, link string) bool {
	if strings.Contains(link, "://") || strings.HasPrefix(link, "mailto:") {
		return true
	}
	file, anchor, _ := strings.Cut(link, "#")
	if file != "" {
		page = path.Join(path.Dir(page), file)
	}
	if anchor == "" {
		_, err := fs.Stat(files, page)
		return err == nil
	}
	if anchorsOf[page] == nil {
		text, err := prose(files, page)
		if err != nil {
			return false
		}
		anchorsOf[page] = anchors(text)
	}
	return anchorsOf[page][anchor]
}

// prose returns a page without its code blocks, in which # begins a comment and not a heading.
func prose(files fs.FS, page string) (string, error) {
	content, err := fs.ReadFile(files, page)
	return codeBlockForm.ReplaceAllString(string(content), ""), err
}

// anchors returns the anchors that GitHub gives to the headings. Repeated headings get -1, -2 and so on.
func anchors(text string) map[string]bool {
	found := map[string]bool{}
	for _, m := range headingForm.FindAllStringSubmatch(text, -1) {
		plain := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")
		anchor := plain
		for n := 1; found[anchor]; n++ {
			anchor = fmt.Sprintf("%s-%d", plain, n)
		}
		found[anchor] = true
	}
	return found
}
