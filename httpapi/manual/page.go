package manual

import (
	"cmp"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"fmt"
	"html"
	"regexp"
	"slices"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	tables "github.com/yuin/goldmark/extension/ast"
	"github.com/yuin/goldmark/text"

	"mainstem/docs"
	"mainstem/httpapi/console"
)

var (
	//go:embed page.html
	frame string
	//go:embed page.css
	ownStyle string
	//go:embed page.js
	script string
)

// policy is the Content-Security-Policy of a page. It names the script and the style by their hashes, because 'self'
// would also permit the content of streams. Trusted Types disable innerHTML and similar functions.
const policy = "default-src 'none'; script-src '%s'; style-src '%s'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// renderer turns Markdown into whole pages. It uses no html/template, whose reflection keeps the linker from removing
// unused methods.
type renderer struct {
	style, policy string
	index         []docs.Section
	highlighter   highlighter
	// These match the HTML of goldmark, which has escaped all text.
	codeBlock, heading, table, longWord, pageLink *regexp.Regexp
}

func newRenderer() *renderer {
	style, _ := console.Look()
	// The IDs of the frame begin with an underscore, so that a heading such as "Sidebar" gets none of them. A colour
	// has no letter after f.
	style = regexp.MustCompile(`#([a-z]*[g-z])`).ReplaceAllString(style, "#_$1") + ownStyle
	hash := func(text string) string {
		sum := sha256.Sum256([]byte(text))
		return "sha256-" + base64.StdEncoding.EncodeToString(sum[:])
	}
	return &renderer{
		style: style, policy: fmt.Sprintf(policy, hash(script), hash(style)), index: docs.Index(), highlighter: newHighlighter(),
		codeBlock: regexp.MustCompile(`<pre><code(?: class="language-([^"]*)")?>([^<]*)</code></pre>`),
		heading:   regexp.MustCompile(`(<h[2-6] id="([^"]*)">.*)(</h[2-6]>)`),
		table:     regexp.MustCompile(`(?s)<table.*?</table>`),
		longWord:  regexp.MustCompile(`<[^>]*>|[^\s<]{14,}`),
		pageLink:  regexp.MustCompile(`(<a href="[^":#]*)\.md([#"])`),
	}
}

// render returns a page as HTML. In a static site, the names of pages end with .html, and there is no console.
func (r *renderer) render(name, source string, isStatic bool) string {
	body, sections := r.convert(source)
	sidebar := r.sidebar(name, sections)
	suffix, consoleLink := ".md", fmt.Sprintf(`<a href="%s/">Console</a>`, relative(name, strings.Trim(console.Path, "/")))
	if isStatic {
		suffix, consoleLink = ".html", ""
		body, sidebar = r.pageLink.ReplaceAllString(body, "$1.html$2"), r.pageLink.ReplaceAllString(sidebar, "$1.html$2")
	}
	return strings.NewReplacer(
		"{{title}}", html.EscapeString(titleOf(docs.Title(source))), "{{policy}}", r.policy, "{{style}}", r.style, "{{script}}", script,
		"{{docs}}", relative(name, folder), "{{suffix}}", suffix, "{{console}}", consoleLink,
		"{{sidebar}}", sidebar, "{{body}}", body,
	).Replace(frame)
}

// convert returns the content of a page, and links to its sections.
func (r *renderer) convert(source string) (body, sections string) {
	markdown := goldmark.New(goldmark.WithExtensions(
		extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute)))) // The policy forbids style="".
	bytes, anchors := []byte(source), docs.Anchors(source)
	tree := markdown.Parser().Parse(text.NewReader(bytes))
	// The function returns no error, and a builder does not fail.
	_ = ast.Walk(tree, func(node ast.Node, entering bool) (ast.WalkStatus, error) {
		if heading, ok := node.(*ast.Heading); ok && entering && len(anchors) > 0 {
			heading.SetAttributeString("id", []byte(anchors[0]))
			if heading.Level == 2 {
				sections += fmt.Sprintf(`<a href="#%s">%s</a>`, anchors[0], html.EscapeString(textOf(heading, bytes)))
			}
			anchors = anchors[1:]
		}
		if table, ok := node.(*tables.Table); ok && entering {
			labelCells(table, bytes)
		}
		return ast.WalkContinue, nil
	})
	var b strings.Builder
	_ = markdown.Renderer().Render(&b, bytes, tree)
	body = r.codeBlock.ReplaceAllStringFunc(b.String(), func(block string) string {
		m := r.codeBlock.FindStringSubmatch(block)
		if strings.ContainsAny(m[2], "─│") { // A drawing cannot wrap.
			return `<pre class="drawing" tabindex="0">` + m[2] + "</pre>"
		}
		return "<pre><code>" + r.highlighter.html(m[1], html.UnescapeString(m[2])) + "</code></pre>"
	})
	body = r.heading.ReplaceAllString(body, `$1<a class="permalink" href="#$2" aria-label="Link to this section"></a>$3`)
	return r.table.ReplaceAllStringFunc(body, r.fitTable), sections
}

// labelCells gives each cell the title of its column. A narrow window shows the cells of a row below each other.
func labelCells(table *tables.Table, source []byte) {
	table.SetAttributeString("class", fmt.Appendf(nil, "columns-%d", min(len(table.Alignments), 5)))
	for row := table.FirstChild().NextSibling(); row != nil; row = row.NextSibling() {
		title := table.FirstChild().FirstChild()
		for cell := row.FirstChild(); cell != nil && title != nil; cell, title = cell.NextSibling(), title.NextSibling() {
			cell.SetAttributeString("data-title", []byte(textOf(title, source)))
		}
	}
}

// fitTable lets long names wrap between their parts.
func (r *renderer) fitTable(table string) string {
	breaks := strings.NewReplacer("__", "__<wbr>", "_", "_<wbr>", ".", ".<wbr>", "/", "/<wbr>", ",", ",<wbr>", "(", "(<wbr>", "=", "=<wbr>")
	return `<div class="card table">` + r.longWord.ReplaceAllStringFunc(table, func(word string) string {
		if word[0] == '<' {
			return word
		}
		return breaks.Replace(word)
	}) + "</div>"
}

// sidebar returns the index. Only the part with the current page is open, or the first two for a page of no part.
func (r *renderer) sidebar(name, sections string) string {
	isCurrent := func(e docs.Entry) bool { return folder+e.Path == name }
	current := slices.IndexFunc(r.index, func(s docs.Section) bool { return slices.ContainsFunc(s.Entries, isCurrent) })
	var b strings.Builder
	for i, part := range r.index {
		open := ""
		if i == current || current < 0 && i < 2 {
			open = " open"
		}
		label := cmp.Or(map[string]string{docs.Unlisted: "Runbooks and more"}[part.Name], part.Name)
		fmt.Fprintf(&b, "<details%s><summary>%s</summary>", open, html.EscapeString(label))
		group := ""
		for _, e := range part.Entries {
			if e.Group != group {
				group = e.Group
				fmt.Fprintf(&b, `<p class="group">%s</p>`, html.EscapeString(group))
			}
			link, title := relative(name, folder+e.Path), html.EscapeString(titleOf(e.Title))
			if isCurrent(e) {
				fmt.Fprintf(&b, `<a href="%s" aria-current="page">%s</a><div class="sections">%s</div>`, link, title, sections)
			} else {
				fmt.Fprintf(&b, `<a href="%s">%s</a>`, link, title)
			}
		}
		b.WriteString("</details>\n")
	}
	return b.String()
}

func titleOf(heading string) string { return strings.ReplaceAll(heading, "`", "") }

func textOf(node ast.Node, source []byte) string {
	if leaf, ok := node.(*ast.Text); ok {
		return string(leaf.Value(source))
	}
	var b strings.Builder
	for child := node.FirstChild(); child != nil; child = child.NextSibling() {
		b.WriteString(textOf(child, source))
	}
	return b.String()
}
