package docs

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// ErrNoPage means that no page has the name that Find got.
var ErrNoPage = errors.New("the manual has no page")

// Contents is the path of the table of contents.
const Contents = "README.md"

var (
	mentionForm = regexp.MustCompile(`\bdocs/([\w/-]+\.md)`)
	headingForm = regexp.MustCompile(`^(#+) (.+)`)
	notInAnchor = regexp.MustCompile(`[^\p{L}\p{N}\- _]`)
)

// Read returns a file of the manual by its path below docs, such as guides/tls.md.
func Read(name string) (text string, ok bool) {
	content, err := files.ReadFile(name)
	if err != nil || name == "ARCHITECTURE.md" {
		return "", false
	}
	return string(content), true
}

// Pages returns the paths of all Markdown pages.
func Pages() (pages []string) {
	// Embedded files do not fail.
	_ = fs.WalkDir(files, ".", func(name string, _ fs.DirEntry, _ error) error {
		if _, ok := Read(name); ok && path.Ext(name) == ".md" {
			pages = append(pages, name)
		}
		return nil
	})
	return pages
}

// FirstMentioned returns the first page that a message names in the form docs/guides/tls.md, or "".
func FirstMentioned(message string) string {
	for _, m := range mentionForm.FindAllStringSubmatch(message, -1) {
		if _, ok := Read(m[1]); ok {
			return m[1]
		}
	}
	return ""
}

// Find returns the page or the section that a user has asked for. It accepts the forms of messages and of links, and
// ignores the case: docs/guides/tls.md, ../limits.md#memory, tls. The error names similar pages or the sections.
func Find(target string) (string, error) {
	name, anchor, _ := strings.Cut(strings.TrimRight(target, ".,;:)"), "#") // A copied path can end a sentence.
	page, err := resolve(name)
	if err != nil {
		return "", err
	}
	text, _ := Read(page)
	if anchor == "" {
		return text, nil
	}
	all := headings(text)
	at := slices.IndexFunc(all, func(h heading) bool { return h.anchor == anchorOf(anchor) })
	if at < 0 {
		return "", fmt.Errorf("%s has no section %q; it has %s", page, anchor, strings.Join(Anchors(text), ", "))
	}
	for _, next := range all[at+1:] {
		if next.level <= all[at].level {
			return text[all[at].start:next.start], nil
		}
	}
	return text[all[at].start:], nil
}

// resolve prefers the whole path. A link is relative to its page, so the name of the file is sufficient too.
func resolve(name string) (string, error) {
	short := func(name string) string { return strings.TrimSuffix(strings.ToLower(name), ".md") }
	wanted := short(path.Join("/", strings.TrimPrefix(path.Clean("/"+name)+"/", "/docs/")))
	pages := append(Pages(), "openapi.yaml")
	for _, page := range pages {
		if p := "/" + short(page); p == wanted || p == path.Join("/", wanted, "readme") {
			return page, nil
		}
	}
	var similar []string
	for _, page := range pages {
		if path.Base(short(page)) == path.Base(wanted) && path.Base(page) != Contents {
			return page, nil
		}
		text, _ := Read(page)
		if strings.Contains(strings.ToLower(page+" "+Title(text)), path.Base(wanted)) {
			similar = append(similar, page)
		}
	}
	if len(similar) > 0 {
		return "", fmt.Errorf("%w %q; did you mean %s?", ErrNoPage, name, strings.Join(similar[:min(5, len(similar))], " or "))
	}
	return "", fmt.Errorf("%w %q; `mainstem docs` lists the pages", ErrNoPage, name)
}

// anchorOf returns the fragment that links use for a heading. The rule is that of GitHub.
func anchorOf(heading string) string {
	return strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}

type heading struct {
	level, start int
	anchor, text string
}

func headings(text string) (all []heading) {
	inCode, start, seen := false, 0, map[string]int{}
	for line := range strings.Lines(text) {
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			inCode = !inCode
		}
		if m := headingForm.FindStringSubmatch(line); m != nil && !inCode {
			h := heading{level: len(m[1]), start: start, anchor: anchorOf(m[2]), text: m[2]}
			seen[h.anchor]++
			if n := seen[h.anchor]; n > 1 {
				h.anchor = fmt.Sprint(h.anchor, "-", n-1)
			}
			all = append(all, h)
		}
		start += len(line)
	}
	return all
}

// Anchors returns the fragments of all headings of a page, in their order.
func Anchors(text string) (anchors []string) {
	for _, h := range headings(text) {
		anchors = append(anchors, h.anchor)
	}
	return anchors
}

// Title returns the first heading of a page.
func Title(text string) string {
	first, _, _ := strings.Cut(text, "\n")
	return strings.TrimPrefix(first, "# ")
}
