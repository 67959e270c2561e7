package manual

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"mainstem/test/harness"
)

const chatWalks = "docs/design/chat-walks.md"

// TestCodeInTheWalksOfChatsExists checks that each cell of a walk names a file, and then only names that it defines.
func TestCodeInTheWalksOfChatsExists(t *testing.T) {
	chats := readDoc(t, chatWalks)
	steps := regexp.MustCompile(`(?m)^\| \d+\. [^|]+\|([^|]*)\|([^|]*)\|$`).FindAllStringSubmatch(chats, -1)
	if len(steps) < 20 {
		t.Fatalf("found %d steps: the test looks at the wrong place", len(steps))
	}
	languages := []struct{ folder, definition string }{
		{"sdk/js/src/chats", `(?m)^ *(?:(?:export|async|static|function|class) |\*)*NAME\b[(< ]`},
		{"sdk/python/src/mainstem/_chats", `(?m)^ *(?:async )?(?:def|class) NAME\b`},
	}
	for _, step := range steps {
		for i, language := range languages {
			spans := codeSpanForm.FindAllStringSubmatch(step[1+i], -1)
			if len(spans) == 0 {
				continue
			}
			source, err := os.ReadFile(filepath.Join(harness.Root(t), language.folder, spans[0][1]))
			if err != nil {
				t.Errorf("%s: %v", chatWalks, err)
				continue
			}
			for _, span := range spans[1:] {
				for name := range strings.SplitSeq(span[1], ".") {
					if !regexp.MustCompile(strings.Replace(language.definition, "NAME", name, 1)).Match(source) {
						t.Errorf("%s: %s does not define %s", chatWalks, spans[0][1], name)
					}
				}
			}
		}
	}
}

// TestArchitectureNamesTheFilesOfAttempts checks the table that compares this folder in both languages.
func TestArchitectureNamesTheFilesOfAttempts(t *testing.T) {
	chats := readDoc(t, chatWalks)
	_, table, _ := strings.Cut(chats, "\n## The files of attempts\n")
	table, _, _ = strings.Cut(table, "\n## ")
	for extension, folder := range map[string]string{".ts": "sdk/js/src/chats", ".py": "sdk/python/src/mainstem/_chats"} {
		root := os.DirFS(filepath.Join(harness.Root(t), folder))
		files, err := fs.Glob(root, "attempts/[^_]*"+extension)
		if err != nil || len(files) == 0 {
			t.Fatalf("found no files in %s/attempts: %v", folder, err)
		}
		for _, file := range files {
			if !strings.Contains(table, "`"+file+"`") {
				t.Errorf("add %s to the files of attempts in %s", file, chatWalks)
			}
		}
		for _, span := range codeSpanForm.FindAllStringSubmatch(table, -1) {
			if _, err := fs.Stat(root, span[1]); err != nil && strings.HasSuffix(span[1], extension) {
				t.Errorf("%s: %v", chatWalks, err)
			}
		}
	}
}
