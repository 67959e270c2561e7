package test

import (
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"mainstem/test/harness"
)

// sampleColumnsMax is the width that a browser shows of a code block without scrolling.
const sampleColumnsMax = 90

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
			for _, line := range e.wideLines() {
				t.Errorf("%s:%d: the line has more than %d columns; break it, or shorten an output with …", page, line, sampleColumnsMax)
			}
		}
	}
}

// wideLines returns the numbers of the lines that exceed sampleColumnsMax. A tab counts as four columns.
func (e example) wideLines() (lines []int) {
	for i, line := range strings.Split(e.text, "\n") {
		if utf8.RuneCountInString(strings.ReplaceAll(line, "\t", "    ")) > sampleColumnsMax {
			lines = append(lines, e.line+i)
		}
	}
	return lines
}

func TestWideLinesAreFound(t *testing.T) {
	full := strings.Repeat("…", sampleColumnsMax)
	e := example{line: 10, text: full + "\n" + full + "x\n\t" + strings.Repeat("x", sampleColumnsMax-3)}
	if got, want := e.wideLines(), []int{11, 12}; !slices.Equal(got, want) {
		t.Fatalf("got the lines %v, want %v", got, want)
	}
}
