package apps

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"mainstem/test/harness"
)

func TestEachTestRunsInOnePart(t *testing.T) {
	files, _ := filepath.Glob("*_test.go")
	runs := map[string]int{}
	for _, file := range files {
		for _, match := range regexp.MustCompile(`(?m)^func (Test\w+)`).FindAllStringSubmatch(fileText(t, file), -1) {
			runs[match[1]] = 0
		}
	}
	parts := map[string]bool{"main": true}
	for _, match := range regexp.MustCompile(`(?m)^([^#\s]+) ?(.*)`).FindAllStringSubmatch(fileText(t, "parts.txt"), -1) {
		if _, exists := runs[match[2]]; !exists {
			t.Errorf("the line %q of parts.txt names no test", match[0])
		}
		parts[match[1]] = true
	}
	for part := range parts {
		flag, pattern, _ := strings.Cut(strings.TrimSpace(harness.Output(t, ".", "./part.sh", part)), "=")
		form := regexp.MustCompile(pattern)
		for test := range runs {
			if form.MatchString(test) == (flag == "-run") {
				runs[test]++
			}
		}
	}
	for test, count := range runs {
		if count != 1 {
			t.Errorf("%s runs in %d parts, want 1", test, count)
		}
	}
}
