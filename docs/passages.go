package docs

import (
	"regexp"
	"strings"
)

// notText matches the comments, the fences of code, and the lines below the heads of tables.
var notText = regexp.MustCompile("(?m)<!--.*?-->|^ *```.*|^[-|: ]+$")

// boldMarks matches the marks of bold text. Its group is code, in which two stars are no mark.
var boldMarks = regexp.MustCompile("(?s)(```.*?```|`[^`]*`)|\\*\\*")

// Passage is the plain text between two headings of a page.
type Passage struct {
	Page  string `json:"page"`
	Title string `json:"title"`
	// Topics has the path and the title of the page, and what README.md says about it.
	Topics string `json:"topics"`
	// Anchor and Heading are empty at the beginning of a page.
	Anchor  string `json:"anchor"`
	Heading string `json:"heading"`
	Text    string `json:"text"`
}

// Passages returns all passages in the order of the index. Search and the browser's search both use them.
func Passages() (all []Passage) {
	for _, section := range Index() {
		for _, e := range section.Entries {
			text, _ := Read(e.Path)
			topics := strings.Join([]string{strings.TrimSuffix(e.Path, ".md"), e.Title, e.Topics}, " ")
			found := headings(text)
			for i, h := range found {
				end := len(text)
				if i+1 < len(found) {
					end = found[i+1].start
				}
				_, body, _ := strings.Cut(text[h.start:end], "\n")
				p := Passage{Page: e.Path, Title: plain(e.Title), Topics: topics, Text: plain(body)}
				if i > 0 {
					p.Anchor, p.Heading = h.anchor, plain(h.text)
				}
				all = append(all, p)
			}
		}
	}
	return all
}

// plain returns Markdown as one line without its marks.
func plain(markdown string) string {
	text := linkForm.ReplaceAllString(notText.ReplaceAllString(boldMarks.ReplaceAllString(markdown, "$1"), ""), "$1")
	return strings.Join(strings.Fields(strings.NewReplacer("`", "", "|", " ").Replace(text)), " ")
}
