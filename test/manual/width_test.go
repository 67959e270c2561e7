package manual

import (
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"mainstem/docs"
	"mainstem/test/harness"
)

// sampleColumnsMax is the width that a browser shows of a code block without scrolling.
const sampleColumnsMax = 90

// drawingColumnsMax is what a phone shows of a drawing, which cannot wrap. It applies to the pages that a node serves.
const drawingColumnsMax = 46

// TestSamplesInTheDocumentationFit checks the code blocks of the README, the manual, and the READMEs of the packages
// and the examples.
func TestSamplesInTheDocumentationFit(t *testing.T) {
	pages := docPages(t)
	for _, pattern := range []string{
		"sdk/*/README.md", "deploy/*/README.md", "deploy/helm/*/README.md", "examples/README.md", "examples/*/README.md",
	} {
		found, err := fs.Glob(os.DirFS(harness.Root(t)), pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("no page matches %s: %v", pattern, err)
		}
		pages = append(pages, found...)
	}
	for _, page := range pages {
		for _, e := range readExamples(t, page) {
			for _, line := range e.wideLines(sampleColumnsMax) {
				t.Errorf("%s:%d: the line has more than %d columns; break it, or shorten an output with …", page, line, sampleColumnsMax)
			}
			_, isServed := docs.Read(strings.TrimPrefix(page, "docs/"))
			if isServed && strings.ContainsAny(e.text, "─│") && e.wideLines(drawingColumnsMax) != nil {
				t.Errorf("%s:%d: the drawing has more than %d columns, so a phone cuts it off", page, e.line, drawingColumnsMax)
			}
		}
	}
}

// wideLines returns the numbers of the lines that exceed a number of columns. A tab counts as four columns.
func (e example) wideLines(columns int) (lines []int) {
	for i, line := range strings.Split(e.text, "\n") {
		if utf8.RuneCountInString(strings.ReplaceAll(line, "\t", "    ")) > columns {
			lines = append(lines, e.line+i)
		}
	}
	return lines
}

func TestWideLinesAreFound(t *testing.T) {
	full := strings.Repeat("…", sampleColumnsMax)
	e := example{line: 10, text: full + "\n" + full + "x\n\t" + strings.Repeat("x", sampleColumnsMax-3)}
	if got, want := e.wideLines(sampleColumnsMax), []int{11, 12}; !slices.Equal(got, want) {
		t.Fatalf("got the lines %v, want %v", got, want)
	}
}
