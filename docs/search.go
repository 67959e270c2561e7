package docs

import (
	"path"
	"slices"
	"strings"
)

const (
	resultsMax                  = 20
	excerptBefore, excerptAfter = 50, 110
)

// Search returns the passages that have all words of a query, each with an excerpt as its text. A word also matches the
// beginning of a longer one, and case and punctuation do not count. Pages with all words in their file name and title come
// first, and then passages with all words in their heading.
func Search(passages []Passage, query string) []Passage {
	words := strings.Fields(fold(query))
	if len(words) == 0 {
		return nil
	}
	var inName, inHeading, inText []Passage
	for _, p := range passages {
		heading := p.Heading
		if p.Anchor == "" {
			heading = p.Topics
		}
		switch {
		case p.Anchor == "" && hasAll(strings.TrimSuffix(path.Base(p.Page), ".md")+" "+p.Title, words):
			inName = append(inName, p)
		case hasAll(heading, words):
			inHeading = append(inHeading, p)
		case hasAll(heading+" "+p.Text, words):
			inText = append(inText, p)
		}
	}
	found := slices.Concat(inName, inHeading, inText)
	found = found[:min(len(found), resultsMax)]
	for i := range found {
		found[i].Text = excerpt(found[i].Text, words[0])
	}
	return found
}

func hasAll(text string, words []string) bool {
	folded := " " + fold(text)
	return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(folded, " "+word) })
}

// excerpt returns the whole words around the first occurrence of a word, or the beginning of the text.
func excerpt(text, word string) string {
	at := max(0, strings.Index(" "+fold(text), " "+word))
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

// fold returns a text of the same length in lower case, with spaces in place of all but ASCII letters and digits.
func fold(text string) string {
	folded := []byte(text)
	for i, c := range folded {
		switch {
		case 'A' <= c && c <= 'Z':
			folded[i] = c - 'A' + 'a'
		case (c < 'a' || c > 'z') && (c < '0' || c > '9'):
			folded[i] = ' '
		}
	}
	return string(folded)
}
