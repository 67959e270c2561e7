package manual

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"mainstem"
	"mainstem/docs"
	"mainstem/httpapi/console"
)

// The names of files in the site are their paths at a node, without the first slash. A message that names
// docs/guides/tls.md thus names a path of each node.
const (
	folder      = "docs/"
	contents    = folder + docs.Contents
	linked      = folder + "files/" // the files from other folders of the repository
	searchIndex = folder + "search.json"
	logo        = folder + "logo.svg"
	llmsIndex   = "llms.txt"
	llmsFull    = "llms-full.txt"
)

// generator marks the index.html of a static site.
const generator = `<meta name="generator" content="mainstem docs --site">`

// linkForm matches code, which has no links, or the target of a link.
var linkForm = regexp.MustCompile("(?ms)^ *```.*?^ *```|`[^`\n]*`|\\]\\([^)\\s]+\\)")

// files returns a function for each file of the site, which creates its content. Pages are Markdown.
func files() map[string]func() string {
	all := map[string]func() string{
		llmsIndex: docs.LLMsText,
		llmsFull:  pagesForUsers,
		logo: func() string {
			_, svg := console.Look()
			return svg
		},
		searchIndex: func() string {
			index, _ := json.Marshal(docs.Passages()) // Strings do not fail.
			return string(index)
		},
	}
	sources := []string{folder + "openapi.yaml"}
	for _, page := range docs.Pages() {
		sources = append(sources, folder+page)
	}
	// Embedded files do not fail.
	_ = fs.WalkDir(mainstem.Linked, ".", func(source string, entry fs.DirEntry, _ error) error {
		if !entry.IsDir() {
			sources = append(sources, source)
		}
		return nil
	})
	for _, source := range sources {
		all[nameOf(source)] = func() string { return read(source, nameOf(source)) }
	}
	return all
}

// WriteSite writes the manual to a directory, for any web server. Each page exists as HTML and as Markdown.
// The directory must be new, empty or an earlier site, so that no file of the user is replaced.
func WriteSite(dir string) error {
	if err := claim(dir); err != nil {
		return fmt.Errorf("write the site: %w", err)
	}
	site := map[string]string{folder + "index.html": redirection(docs.Contents)}
	pages := newRenderer()
	for name, content := range files() {
		site[name] = content()
		if isPage(name) {
			site[htmlName(name)] = pages.render(name, site[name], true)
		}
	}
	for name, content := range site {
		if err := writeFile(filepath.Join(dir, name), content); err != nil {
			return fmt.Errorf("write the site: %w", err)
		}
	}
	return nil
}

// claim writes index.html, by which a later call knows the directory as a site, also after an interruption.
func claim(dir string) error {
	entries, err := os.ReadDir(filepath.Clean(dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	file := filepath.Join(dir, "index.html")
	if index, _ := os.ReadFile(file); len(entries) > 0 && !strings.Contains(string(index), generator) {
		return fmt.Errorf("%s contains %s and is no earlier site of the manual; name a new or empty directory", dir, entries[0].Name())
	}
	return writeFile(file, redirection(contents))
}

func writeFile(file, content string) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(content), 0o644)
}

func redirection(page string) string {
	return fmt.Sprintf(`<!doctype html><html lang="en"><meta charset="utf-8"><title>Mainstem</title>`+generator+
		`<meta http-equiv="refresh" content="0; url=%[1]s"><a href="%[1]s">The manual of Mainstem</a></html>`, htmlName(page))
}

func pagesForUsers() string {
	var b strings.Builder
	for _, page := range docs.FullTextPages() {
		fmt.Fprintf(&b, "<!-- %s -->\n\n%s\n", folder+page, read(folder+page, llmsFull))
	}
	return b.String()
}

// read returns a file of the repository. The links of a page are changed so that they work in the file with this name.
func read(source, name string) string {
	text, ok := docs.Read(strings.TrimPrefix(source, folder))
	if !ok || !strings.HasPrefix(source, folder) {
		content, _ := mainstem.Linked.ReadFile(source)
		text = string(content)
	}
	if !isPage(source) {
		return text
	}
	return linkForm.ReplaceAllStringFunc(text, func(match string) string {
		link, isLink := strings.CutPrefix(strings.TrimSuffix(match, ")"), "](")
		file, _, _ := strings.Cut(link, "#")
		if !isLink || strings.Contains(file, ":") || file == "" && name == nameOf(source) {
			return match
		}
		target := source
		if file != "" {
			target = path.Join(path.Dir(source), file)
		}
		return "](" + relative(name, nameOf(target)) + link[len(file):] + ")"
	})
}

// nameOf returns the name of a file of the repository in the site. All are below one path, which a proxy can forward.
func nameOf(source string) string {
	if strings.HasPrefix(source, folder) {
		return source
	}
	return linked + source
}

// relative returns the link from one file of the site to another.
func relative(from, to string) string {
	link, _ := filepath.Rel(path.Dir(from), to) // Both names begin at the top of the site.
	return filepath.ToSlash(link)
}

func isPage(name string) bool { return path.Ext(name) == ".md" }

func htmlName(page string) string { return strings.TrimSuffix(page, ".md") + ".html" }
