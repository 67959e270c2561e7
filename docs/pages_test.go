package docs

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

func TestEachPageForUsersIsFoundByItsNames(t *testing.T) {
	var want []string
	err := fs.WalkDir(os.DirFS("."), ".", func(name string, _ fs.DirEntry, err error) error {
		if path.Ext(name) == ".md" && name != "ARCHITECTURE.md" && path.Dir(name) != "design" {
			want = append(want, name)
		}
		return err
	})
	if got := Pages(); err != nil || !slices.Equal(got, want) {
		t.Fatalf("got %q, %v, want %q; add a new folder to doc.go", got, err, want)
	}
	for _, page := range want {
		text, _ := os.ReadFile(page)
		names := []string{page, "docs/" + page + ".", "/docs/" + page, "../" + strings.ToUpper(page)}
		if short := strings.TrimSuffix(path.Base(page), ".md"); short == "README" {
			names = append(names, path.Dir(page))
		} else {
			names = append(names, short)
		}
		for _, name := range names {
			if got, err := Find(name); got != string(text) {
				t.Errorf("%s: got %q, %v, want %s", name, Title(got), err, page)
			}
		}
	}
}

func TestLinksBetweenPagesCanBeFollowed(t *testing.T) {
	sections := 0
	for _, page := range Pages() {
		text, _ := Read(page)
		for _, m := range linkForm.FindAllStringSubmatch(text, -1) {
			whole, ok := Read(path.Join(path.Dir(page), m[2]))
			_, anchor, _ := strings.Cut(strings.TrimSuffix(m[0], ")"), m[2]+"#")
			if !ok || anchor == "" || path.Base(m[2]) == Contents {
				continue
			}
			sections++
			got, err := Find(m[2] + "#" + anchor)
			if err != nil || !strings.Contains(whole, got) || !strings.HasPrefix(anchor, Anchors(got)[0]) {
				t.Errorf("%s: %s: got %q, %v", page, m[0], Title(got), err)
			}
		}
	}
	if sections == 0 {
		t.Fatal("no link names a section")
	}
}

func TestASectionEndsAtTheNextOneOfItsLevel(t *testing.T) {
	got, err := Find("configuration#storage")
	if err != nil || !strings.Contains(got, "\n### `storage.data_dir`\n") || strings.Contains(got, "\n## ") {
		t.Fatalf("got %q, %v", got, err)
	}
	want := []string{"a---b", "a---b-1"}
	if got := Anchors("# A `--b`\n```sh\n# comment\n```\n## A --b\n"); !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func TestErrorsNameWhatExists(t *testing.T) {
	for target, want := range map[string]string{
		"Leader":                "runbooks/NoLeader.md",
		"../go.mod":             "`mainstem docs` lists",
		"ARCHITECTURE.md":       "no page",
		"../examples/README.md": "no page",
		"command-line#nothing":  "run-a-node",
	} {
		if _, err := Find(target); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", target, err, want)
		}
	}
}

func TestLLMsTextListsEachPageOnce(t *testing.T) {
	index := LLMsText()
	for _, page := range Pages() {
		text, _ := Read(page)
		want := 1
		if page == Contents {
			want = 0
		}
		if got := strings.Count(index, "\n- ["+Title(text)+"](docs/"+page+")"); got != want {
			t.Errorf("%s: got %d links, want %d", page, got, want)
		}
	}
	if strings.Contains(index, "): \n") {
		t.Errorf("a page has no description: %s", index)
	}
	sections := Index()
	for _, section := range sections[:len(sections)-1] {
		for _, e := range section.Entries {
			if e.Topics == "" { // The first sentence of a guide states a problem, so it cannot stand in.
				t.Errorf("README.md does not describe %s; write its topics after the link and a colon", e.Path)
			}
		}
	}
	for _, e := range sections[len(sections)-1].Entries {
		if path.Dir(e.Path) != "runbooks" {
			t.Errorf("README.md has no link to %s", e.Path)
		}
	}
}

func TestLongSectionsOfTheIndexHaveGroups(t *testing.T) {
	const pagesMax = 8
	for _, section := range Index() {
		sizes := map[string]int{}
		for _, e := range section.Entries {
			sizes[e.Group]++
		}
		for group, size := range sizes {
			if size > pagesMax && section.Name != Unlisted {
				t.Errorf("%s: got %d pages in the group %q; divide it with a heading in README.md", section.Name, size, group)
			}
		}
	}
}
