package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// example is a code block of a page. The words after its language say what the test does with it:
//
//	console              run the commands in the main terminal of the page, and compare their output
//	console background   run the command in a terminal of its own, which stays open
//	console eventually   repeat the command until its output matches
//	console check        do not run the commands, because they need other machines or programs
//	LANGUAGE file=NAME   write the file into the directory in which the commands run
//
// A line that begins with "$ " is a command. The lines after it are its output. In the output, … stands
// for any text within a line, and a line that contains only … stands for any number of lines.
type example struct {
	line     int // of the first line of the block
	language string
	mode     string // "background", "eventually", "check" or ""
	file     string // name of the file to write, or ""
	text     string
}

// docCommand is a command of an example with its expected output.
type docCommand struct {
	line   int
	text   string
	output []string
}

var fenceForm = regexp.MustCompile("^( *)```(.*)$")

// readExamples returns the code blocks of a page.
func readExamples(t *testing.T, path string) []example {
	t.Helper()
	return parseExamples(t, path, readDoc(t, path))
}

func parseExamples(t *testing.T, path, text string) (examples []example) {
	t.Helper()
	var current *example
	var body []string
	indent := ""
	for i, line := range strings.Split(text, "\n") {
		fence := fenceForm.FindStringSubmatch(line)
		switch {
		case current == nil && fence != nil:
			current, body, indent = newExample(i+2, fence[2]), nil, fence[1]
		case current != nil && fence != nil:
			current.text = strings.Join(body, "\n")
			examples = append(examples, *current)
			current = nil
		case current != nil:
			body = append(body, strings.TrimPrefix(line, indent))
		}
	}
	if current != nil {
		t.Fatalf("%s:%d: the code block has no end", path, current.line)
	}
	return examples
}

func newExample(line int, info string) *example {
	e := &example{line: line}
	for i, word := range strings.Fields(info) {
		if name, ok := strings.CutPrefix(word, "file="); ok {
			e.file = name
		} else if i == 0 {
			e.language = word
		} else {
			e.mode = word
		}
	}
	return e
}

// commands returns the commands of a console block. A command continues after a line that ends with a
// backslash.
func (e example) commands() (commands []docCommand) {
	if e.language != "console" {
		return nil
	}
	continued := false
	for i, line := range strings.Split(e.text, "\n") {
		last := len(commands) - 1
		switch command, begins := strings.CutPrefix(line, "$ "); {
		case continued:
			commands[last].text += "\n" + line
			continued = strings.HasSuffix(line, `\`)
		case begins:
			commands = append(commands, docCommand{line: e.line + i, text: command})
			continued = strings.HasSuffix(line, `\`)
		case last >= 0:
			commands[last].output = append(commands[last].output, line)
		}
	}
	return commands
}

// progressLine matches the lines that mainstem recover prints only if it runs for more than a second.
var progressLine = regexp.MustCompile(`(?m)^.+: \d+ of \d+ MiB read\n`)

// matchesOutput reports whether the output of a command is as on its page. Spaces count as one,
// because the widths of table columns depend on their content.
func matchesOutput(want []string, got string) bool {
	got = progressLine.ReplaceAllString(got, "")
	var form strings.Builder
	form.WriteString("^")
	for _, line := range strings.Split(strings.TrimRight(strings.Join(want, "\n"), "\n "), "\n") {
		if line = squeeze(line); line == "…" {
			form.WriteString(`(?:[^\n]*\n)*`)
			continue
		}
		form.WriteString(strings.ReplaceAll(regexp.QuoteMeta(line), "…", `[^\n]*`) + `\n`)
	}
	form.WriteString("$")
	var lines []string
	for _, line := range strings.Split(strings.TrimRight(got, "\r\n "), "\n") {
		lines = append(lines, squeeze(line))
	}
	return regexp.MustCompile(form.String()).MatchString(strings.Join(lines, "\n") + "\n")
}

func squeeze(line string) string { return strings.Join(strings.Fields(line), " ") }

// docPages returns the paths of all pages, relative to the top of the checkout.
func docPages(t *testing.T) []string { return pagesIn(t, harness.Root(t)) }

func pagesIn(t *testing.T, source string) (pages []string) {
	t.Helper()
	for _, pattern := range []string{"README.md", "docs/*.md", "docs/guides/*.md", "docs/runbooks/*.md"} {
		found, err := filepath.Glob(filepath.Join(source, pattern))
		if err != nil || len(found) == 0 {
			t.Fatalf("no page matches %s: %v", pattern, err)
		}
		for _, path := range found {
			page, err := filepath.Rel(source, path)
			if err != nil {
				t.Fatal(err)
			}
			pages = append(pages, filepath.ToSlash(page))
		}
	}
	return pages
}

func readDoc(t *testing.T, page string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(harness.Root(t), filepath.FromSlash(page)))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func TestOutputMatchesWithPlaceholders(t *testing.T) {
	for name, c := range map[string]struct {
		want, got string
		match     bool
	}{
		"nothing":              {"", "", true},
		"unexpected output":    {"", "error\n", false},
		"equal":                {"a\nb", "a\r\nb\r\n", true},
		"text in a line":       {"a … c", "a b c", true},
		"no more lines":        {"a …", "a b\nc", false},
		"any number of lines":  {"a\n…\nz", "a\nb\nc\nz", true},
		"no line":              {"a\n…\nz", "a\nz", true},
		"width of columns":     {"ID  NAME", "ID      NAME", true},
		"characters of a form": {"[1] (2)*", "[1] (2)*", true},
	} {
		if got := matchesOutput(strings.Split(c.want, "\n"), c.got); got != c.match {
			t.Errorf("%s: got %v, want %v", name, got, c.match)
		}
	}
}
