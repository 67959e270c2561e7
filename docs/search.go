package docs

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// The search of the browser, in httpapi/manual/page.js, has the same numbers and steps. TestConsoleOpensTheManual
// compares the results of both.
const (
	wordsMax   = 8
	resultsMax = 12

	pointsInHeading = 10
	pointsInTopics  = 16 // for the beginning of a page; its other passages get one point
	pointsInTextMax = 6  // one for each occurrence
	pointsForPhrase = 10

	excerptBefore, excerptAfter = 50, 110
)

// notText matches the comments, the fences of code, and the lines below the heads of tables.
var notText = regexp.MustCompile("(?m)<!--.*?-->|^ *```.*|^[-|: ]+$")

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

// Passages returns all passages in the order of the index.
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

// Search returns the best passages that have all words of a query, each with an excerpt as its text. A word also
// matches the beginning of a longer one. No character has a special meaning.
func Search(passages []Passage, query string) []Passage {
	type result struct {
		Passage
		points int
	}
	words := strings.Fields(strings.ToLower(query))
	words = words[:min(len(words), wordsMax)]
	var results []result
	for _, p := range passages {
		if points := p.points(words); points > 0 {
			results = append(results, result{p, points})
		}
	}
	slices.SortStableFunc(results, func(a, b result) int { return cmp.Compare(b.points, a.points) })
	var best []Passage
	for _, r := range results[:min(len(results), resultsMax)] {
		r.Text = excerpt(r.Text, singular(words[0]))
		best = append(best, r.Passage)
	}
	return best
}

func (p Passage) points(words []string) (sum int) {
	topics, heading, text := strings.ToLower(p.Topics), strings.ToLower(p.Heading), strings.ToLower(p.Text)
	isAbout := false // A word in the topics alone does not select each passage of the page.
	for _, word := range words {
		word = singular(word)
		points := min(len(occurrences(text, word)), pointsInTextMax)
		if len(occurrences(heading, word)) > 0 {
			points += pointsInHeading
		}
		isAbout = isAbout || points > 0 || p.Anchor == ""
		if len(occurrences(topics, word)) > 0 {
			points++
			if p.Anchor == "" {
				points += pointsInTopics
			}
		}
		if points == 0 {
			return 0
		}
		sum += points
	}
	if !isAbout {
		return 0
	}
	if len(words) > 1 && strings.Contains(heading+" "+text, strings.Join(words, " ")) {
		sum += pointsForPhrase
	}
	return sum
}

// singular lets "backups" find "backup". Short words such as "cors" and "tls" are no plurals.
func singular(word string) string {
	if len(word) > 4 {
		return strings.TrimSuffix(word, "s")
	}
	return word
}

// occurrences returns the positions at which a word begins in a text of lower case.
func occurrences(text, word string) (positions []int) {
	isInWord := func(c byte) bool { return 'a' <= c && c <= 'z' || '0' <= c && c <= '9' }
	for at := 0; ; at += len(word) {
		next := strings.Index(text[at:], word)
		if next < 0 {
			return positions
		}
		at += next
		if at == 0 || !isInWord(text[at-1]) || !isInWord(word[0]) {
			positions = append(positions, at)
		}
	}
}

// excerpt returns the whole words around the first occurrence of a word, or the beginning of the text.
func excerpt(text, word string) string {
	at := 0
	if positions := occurrences(strings.ToLower(text), word); len(positions) > 0 {
		at = min(positions[0], len(text)) // Lower case changes the size of a few letters.
	}
	start := strings.LastIndexByte(text[:max(0, at-excerptBefore)], ' ') + 1
	end := min(len(text), at+excerptAfter)
	for end < len(text) && text[end] != ' ' {
		end++
	}
	result := text[start:end]
	if start > 0 {
		result = "… " + result
	}
	if end < len(text) {
		result += " …"
	}
	return result
}

// plain returns Markdown as one line without its marks.
func plain(markdown string) string {
	text := linkForm.ReplaceAllString(notText.ReplaceAllString(markdown, ""), "$1")
	return strings.Join(strings.Fields(strings.NewReplacer("`", "", " **", " ", "** ", " ", "|", " ").Replace(" "+text+" ")), " ")
}
