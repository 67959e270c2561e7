package source

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
)

const suitesFile = "test/suites.txt"

var rowForm = regexp.MustCompile(`(?m)^([^#\s]\S*):(.*)$`)

func TestInputsCoverEachTrackedFile(t *testing.T) {
	tracked, covered := trackedFiles(t), map[string]bool{}
	for _, suite := range append(suitesOfTheTable(t), "@no-further-suite") {
		inputs := map[string]bool{}
		for line := range strings.Lines(harness.Output(t, harness.Root(t), "test/inputs.sh", suite)) {
			if _, file, ok := strings.Cut(strings.TrimSpace(line), "\t"); ok {
				inputs[file] = true
			}
		}
		if len(inputs) < len(tracked) { // A suite with all files would hide each omission.
			maps.Copy(covered, inputs)
		}
	}
	for _, file := range tracked {
		if !covered[file] {
			t.Errorf("no suite tests a change of %s; add it to %s", file, suitesFile)
		}
	}
}

// A path with a mistake would silently keep a suite from running.
func TestInputsNameExistingFiles(t *testing.T) {
	trackedFiles(t)
	seen := map[string]bool{}
	for _, row := range rowForm.FindAllStringSubmatch(readSource(t, suitesFile), -1) {
		for word := range strings.FieldsSeq(row[2]) {
			path := strings.TrimPrefix(word, "!")
			if path[0] != '@' && !seen[path] && len(trackedFiles(t, path)) == 0 {
				t.Errorf("%s has the path %s, which matches no file", suitesFile, path)
			}
			seen[path] = true
		}
	}
}

// suitesOfTheTable omits the sets. make test-all fails if it has not run one of these suites.
func suitesOfTheTable(t *testing.T) (suites []string) {
	for _, row := range rowForm.FindAllStringSubmatch(readSource(t, suitesFile), -1) {
		if name := row[1]; name[0] != '@' && !slices.Contains(suites, name) {
			suites = append(suites, name)
		}
	}
	return suites
}

func trackedFiles(t *testing.T, paths ...string) []string {
	t.Helper()
	out, err := exec.Command("git", append([]string{"-C", harness.Root(t), "ls-files", "--"}, paths...)...).Output()
	if err != nil || len(paths) == 0 && len(out) == 0 {
		harness.Skip(t, "the source is not in a git repository")
	}
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == '\n' })
}

func readSource(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(harness.Root(t), path))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}
