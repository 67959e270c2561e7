package previous

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
)

const (
	differencesFile = "test/releases/differences.txt"
	// stepsMax is the number of steps with one change above which a failure proposes the step *.
	stepsMax = 4
	// loss is the kind of the breaks with which 0.3.0 was released.
	loss = "loss"
	// lossesDigest closes their list. Never change it: a new break needs a change of the code.
	lossesDigest = "dc34778d4ff35e01d8ac6202778318dd21b555abd9c9a2ba5a11137a55acfaeb"
	// lossesHeading begins their section in docs/releases.md.
	lossesHeading = "\n#### Losses\n"
)

var linkTargetForm = regexp.MustCompile(`\]\([^ )]*\)`)

// kinds are the differences that a release may have, with their titles in the notes.
var kinds = []struct{ word, title string }{{"correction", "Corrected results"}, {"addition", "Additions"}}

// note is a change that users can notice, with the differences that it causes.
type note struct {
	kind, text string
	lines      []string // Each begins with the name of a suite.
}

// readDifferences returns the notes by the release from which they differ.
func readDifferences(t *testing.T) map[string][]note {
	notes, err := parseDifferences(readFile(t, filepath.Join(harness.Root(t), differencesFile)))
	if err != nil {
		t.Fatalf("%s: %v", differencesFile, err)
	}
	if digestOfLosses(notes) != lossesDigest {
		t.Fatalf("%s: the list of losses is closed. Restore it, and keep the behaviour of the release", differencesFile)
	}
	return notes
}

// digestOfLosses covers the release, the text and the lines of each loss. It omits the targets of links, because pages move.
func digestOfLosses(notes map[string][]note) string {
	digest := sha256.New()
	for _, commit := range slices.Sorted(maps.Keys(notes)) {
		for _, n := range notes[commit] {
			if n.kind == loss {
				fmt.Fprintf(digest, "%q %q %q\n", commit, linkTargetForm.ReplaceAllString(n.text, "]"), n.lines)
			}
		}
	}
	return fmt.Sprintf("%x", digest.Sum(nil))
}

func parseDifferences(text string) (map[string][]note, error) {
	notes, commit := map[string][]note{}, ""
	for i, line := range strings.Split(text, "\n") {
		word, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		var err error
		switch {
		case word == "" || word[0] == '#':
		case word == "from":
			commit = rest
			notes[commit] = append(notes[commit], []note{}...)
		case commit != "" && rest != "" && (word == "addition:" || word == "correction:" || word == loss+":"):
			notes[commit] = append(notes[commit], note{kind: strings.TrimSuffix(word, ":"), text: rest})
		case !slices.ContainsFunc(suites, func(s suite) bool { return s.name == word }):
			err = errors.New(`want "from COMMIT", "addition: TEXT", "correction: TEXT" or a line that the test has printed`)
		case len(notes[commit]) == 0:
			err = errors.New(`a difference must follow "addition: TEXT" or "correction: TEXT"`)
		case rest == "*: "+fails:
			err = errors.New("list each test by its name")
		default:
			last := &notes[commit][len(notes[commit])-1]
			last.lines = append(last.lines, word+" "+rest)
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	for _, n := range slices.Concat(slices.Collect(maps.Values(notes))...) {
		if len(n.lines) == 0 && n.kind != loss { // No test had shown some of the losses.
			return nil, fmt.Errorf("no difference follows %q; let a scenario show it", n.text)
		}
	}
	return notes, nil
}

// linesOf returns the listed differences of a suite, without its name.
func linesOf(notes []note, suite string) (lines []string) {
	for _, n := range notes {
		for _, line := range n.lines {
			if rest, ok := strings.CutPrefix(line, suite+" "); ok {
				lines = append(lines, rest)
			}
		}
	}
	return lines
}

// matches reports whether a listed line stands for a difference. Both have the form "STEP: CHANGE", and the step * stands
// for all steps.
func matches(line, difference string) bool {
	_, change, _ := strings.Cut(difference, ": ")
	return line == difference || line == "*: "+change
}

func reportUnlisted(t *testing.T, commit, suite string, unlisted map[string]string) {
	if len(unlisted) == 0 {
		return
	}
	steps := map[string]int{} // by change
	for difference := range unlisted {
		_, change, _ := strings.Cut(difference, ": ")
		steps[change]++
	}
	lines := map[string]string{}
	for _, difference := range keys(unlisted) {
		if unlisted[difference] != "" {
			t.Logf("%s\n%s", difference, unlisted[difference])
		}
		if _, change, _ := strings.Cut(difference, ": "); steps[change] > stepsMax && !strings.HasSuffix(change, fails) {
			difference = "*: " + change
		}
		lines["  "+suite+" "+difference+"\n"] = ""
	}
	t.Errorf(`the behaviour differs from that of %s:
%s
If this can fail a program that works with the release, change the code. Otherwise copy the lines to
%s, below "addition: TEXT" or "correction: TEXT", and run make docs.`, commit, strings.Join(keys(lines), ""), differencesFile)
}

func keys(m map[string]string) []string { return slices.Sorted(maps.Keys(m)) }

// TestNotesOfTheReleaseHaveTheDifferences compares the marked parts of docs/releases.md with the list, or writes them.
func TestNotesOfTheReleaseHaveTheDifferences(t *testing.T) {
	all, path := readDifferences(t), filepath.Join(harness.Root(t), "docs", "releases.md")
	if _, ok := all[lastRelease(t)]; !ok {
		t.Fatalf("add the line \"from %s\" to %s", lastRelease(t), differencesFile)
	}
	page := readFile(t, path)
	if !strings.Contains(page, "| `"+lastRelease(t)+"` |") {
		t.Fatalf("add %s to the table of versions in docs/releases.md", lastRelease(t))
	}
	want := withLosses(t, page, slices.Concat(slices.Collect(maps.Values(all))...))
	for commit, notes := range all {
		begin, end := "<!-- differences from "+commit+" -->\n", "<!-- end of differences -->"
		before, rest, _ := strings.Cut(want, begin)
		_, after, found := strings.Cut(rest, end)
		if !found {
			t.Fatalf("add a section for the upgrade from %s to docs/releases.md, with these lines:\n%s%s", commit, begin, end)
		}
		want = before + begin + markdownOf(notes) + end + after
	}
	if *update {
		writeFile(t, path, want)
	} else if page != want {
		t.Fatalf("docs/releases.md differs from %s; run make docs", differencesFile)
	}
}

// withLosses replaces all text between the heading of the losses and the next one, so that the page cannot get a further loss.
func withLosses(t *testing.T, page string, notes []note) string {
	before, rest, _ := strings.Cut(page, lossesHeading)
	_, after, found := strings.Cut(rest, "\n#")
	if !found || strings.Contains(rest, lossesHeading) {
		t.Fatalf("docs/releases.md needs exactly one heading %q, and another heading after it", lossesHeading)
	}
	return before + lossesHeading + "\n<!-- make docs writes this section -->\n\n" + itemsOf(notes, loss) + "\n#" + after
}

func markdownOf(notes []note) string {
	text := "\n"
	for _, kind := range kinds {
		if items := itemsOf(notes, kind.word); items != "" {
			text += kind.title + ":\n\n" + items + "\n"
		}
	}
	return text
}

func itemsOf(notes []note, kind string) (items string) {
	for _, n := range notes {
		if n.kind == kind {
			items += "- " + n.text + "\n"
		}
	}
	return items
}

func TestTheListOfLossesIsClosed(t *testing.T) {
	const first, line = "loss: **SIGHUP no longer stops a node.**", "  commands defaults in 256 MiB: + limits.max_live_readers = 5471\n"
	text := readFile(t, filepath.Join(harness.Root(t), differencesFile))
	replace := func(old, with string) string { return strings.Replace(text, old, with, 1) }
	for name, change := range map[string]struct {
		text      string
		isAllowed bool
	}{
		"new loss":              {text + "loss: It fails.\n  live read: - x\n", false},
		"new loss of 0.3.0":     {replace(first, "loss: It fails.\n"+first), false},
		"swapped loss":          {regexp.MustCompile(regexp.QuoteMeta(first)+".*").ReplaceAllString(text, "loss: It fails."), false},
		"further sentence":      {replace(first, first+" Nor does SIGINT."), false},
		"further line":          {replace(line, line+"  live read: - x\n"), false},
		"other release":         {replace("from 76d0d314", "from a"), false},
		"loss as a correction":  {replace("loss: **In a container", "correction: **In a container"), false},
		"new correction":        {text + "correction: It is right.\n  live read: - x\n", true},
		"link to another place": {strings.ReplaceAll(text, ".md#", "/moved.md#"), true},
	} {
		notes, err := parseDifferences(change.text)
		if err != nil || change.text == text {
			t.Fatalf("%s: got %v, want a valid list with a change", name, err)
		}
		if got := digestOfLosses(notes) == lossesDigest; got != change.isAllowed {
			t.Errorf("%s: is allowed: %t, want %t", name, got, change.isAllowed)
		}
	}
}

func TestTheListHasNoPlaceForABreak(t *testing.T) {
	for name, text := range map[string]string{
		"third kind":       "from a\nbreak: It fails.\n  live read: - x",
		"no kind":          "from a\n  live read: - x",
		"no text":          "from a\naddition:\n  live read: + x",
		"no difference":    "from a\naddition: It is new.",
		"no release":       "addition: It is new.\n  live read: + x",
		"unknown suite":    "from a\naddition: It is new.\n  invented read: + x",
		"all failed tests": "from a\ncorrection: It is right.\n  python *: fails",
	} {
		if notes, err := parseDifferences(text); err == nil {
			t.Errorf("%s: got %v, want an error", name, notes)
		}
	}
}
