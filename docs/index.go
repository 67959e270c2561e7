package docs

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Section is a part of the table of contents.
type Section struct {
	Name    string
	Entries []Entry
}

// Entry is a page in the index. Group is the heading above it within its section. Group and Topics can be empty.
type Entry struct{ Path, Title, Topics, Group string }

// pastPages describe earlier versions. A coding assistant that reads them would write new code for old interfaces.
var pastPages = []string{"releases.md"}

// Unlisted names the section of the pages to which README.md has no link. Tools that read llms.txt can skip it.
const Unlisted = "Optional"

const llmsIntro = `# Mainstem

> Mainstem is a clustered, replicated store of append-only streams. It implements the Durable Streams protocol over HTTP.
> Its packages for JavaScript and Python make the answers and chats of AI applications resumable.

[These pages](docs/README.md) describe the version of this node. ` + "`mainstem docs PAGE`" + ` prints them too.
[llms-full.txt](llms-full.txt) has all pages in one file, except that on releases.
`

var (
	linkForm = regexp.MustCompile(`\[([^\]]*)\]\(([^)#]*)[^)]*\)`)
	// itemForm matches an item of a list that consists of a link and its topics.
	itemForm = regexp.MustCompile(`^- \[[^\]]*\]\(([^)#]*)\): (.+)`)
)

// Index returns each page once, in the sections and the order of README.md. It omits sections without pages.
func Index() []Section {
	contents, _ := Read(Contents)
	var sections []Section
	listed, group := map[string]bool{Contents: true}, ""
	add := func(page, topics string) {
		text, ok := Read(page)
		if ok && strings.HasSuffix(page, ".md") && !listed[page] && len(sections) > 0 {
			last := &sections[len(sections)-1]
			last.Entries = append(last.Entries, Entry{Path: page, Title: Title(text), Topics: topics, Group: group})
			listed[page] = true
		}
	}
	for line := range strings.Lines(contents) {
		if name, ok := strings.CutPrefix(line, "## "); ok {
			sections, group = append(sections, Section{Name: strings.TrimSpace(name)}), ""
		}
		if name, ok := strings.CutPrefix(line, "### "); ok {
			group = strings.TrimSpace(name)
		}
		if m := itemForm.FindStringSubmatch(line); m != nil {
			add(m[1], linkForm.ReplaceAllString(m[2], "$1"))
		}
		for _, m := range linkForm.FindAllStringSubmatch(line, -1) {
			add(m[2], "")
		}
	}
	sections, group = append(sections, Section{Name: Unlisted}), ""
	for _, page := range Pages() {
		add(page, "")
	}
	return slices.DeleteFunc(sections, func(s Section) bool { return len(s.Entries) == 0 })
}

// FullTextPages returns the paths of the pages in llms-full.txt, in the order of the index.
func FullTextPages() (pages []string) {
	for _, section := range Index() {
		for _, e := range section.Entries {
			if !slices.Contains(pastPages, e.Path) {
				pages = append(pages, e.Path)
			}
		}
	}
	return pages
}

// LLMsText returns the index in the format of llms.txt, for coding assistants. Its links begin with docs/.
func LLMsText() string {
	var b strings.Builder
	b.WriteString(llmsIntro)
	for _, section := range Index() {
		fmt.Fprintf(&b, "\n## %s\n\n", section.Name)
		for _, e := range section.Entries {
			fmt.Fprintf(&b, "- [%s](docs/%s): %s\n", e.Title, e.Path, e.Description())
		}
	}
	return b.String()
}

// Description says in one line what a page is about. It has the topics or else the first sentence, and the sections.
func (e Entry) Description() string {
	text, _ := Read(e.Path)
	summary := e.Topics
	if paragraphs := strings.SplitN(text, "\n\n", 3); summary == "" && len(paragraphs) > 1 {
		first := paragraphs[1]
		sentence, _, _ := strings.Cut(plain(first), ". ")
		// A page can also begin with a heading, or with a note on the command that generates it.
		if !strings.HasPrefix(first, "#") && !strings.Contains(sentence, "generate") {
			summary = strings.TrimRight(sentence, ".:")
		}
	}
	var sentences, sections []string
	if summary != "" {
		sentences = append(sentences, summary+".")
	}
	for _, h := range headings(text) {
		if h.level == 2 {
			sections = append(sections, plain(h.text))
		}
	}
	if len(sections) > 2 || summary == "" && len(sections) > 0 { // Each runbook has the same two.
		sentences = append(sentences, "Sections: "+strings.Join(sections, "; ")+".")
	}
	return strings.Join(sentences, " ")
}
