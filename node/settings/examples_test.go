package settings

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var secretExampleForm = regexp.MustCompile("^```sh\nexport (\\w+)=\"\\$\\(cat [\\w/]+\\)\"\n```\n$")

func settingsWithSections() []setting {
	return slices.DeleteFunc(ownSettings(new(Config)), func(s setting) bool { return slices.Contains(tuningSettings, s.key) })
}

// TestEachExampleIsAValidConfiguration loads each example alone. Load opens none of the files and addresses in it.
func TestEachExampleIsAValidConfiguration(t *testing.T) {
	path := filepath.Join(t.TempDir(), "example.toml")
	defaults, err := load(t, Serve, []string{"--data-dir=d", "--auth-keys=k"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range settingsWithSections() {
		t.Run(s.key, func(t *testing.T) {
			example := s.documentExample()
			if example == "" && s.def != "" {
				return
			}
			file, source := strings.TrimSuffix(strings.TrimPrefix(example, "```toml\n"), "```\n"), path
			var environ []string
			if m := secretExampleForm.FindStringSubmatch(example); m != nil {
				file, source, environ = "", m[1], []string{m[1] + "=" + strings.Repeat("5f", 32)}
			}
			if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
				t.Fatal(err)
			}
			args := []string{"--config", path}
			if s.key != dataDirKey {
				args = append(args, "--data-dir=d")
			}
			l, err := load(t, Serve, args, environ)
			if !l.Auth.required() && !l.Auth.AllowAnonymous {
				l, err = load(t, Serve, append(args, "--auth-keys=k"), environ)
			}
			if err != nil {
				t.Fatalf("%v\n%s", err, example)
			}
			key := s.key
			if !strings.Contains(l.sources[key], source) || l.texts[key] == "" {
				t.Fatalf("the example does not set %s; add one to its row\n%s", key, example)
			}
			if l.texts[key] == defaults.texts[key] {
				t.Errorf("the example repeats the default; remove it, or choose another value\n%s", example)
			}
			for _, c := range s.value.columns {
				if !strings.Contains(file, "\n"+c.name+" = ") {
					t.Errorf("the example lacks the key %s", c.name)
				}
			}
			if len(l.Notes) > 0 {
				t.Errorf("the example causes the warnings %q", l.Notes)
			}
		})
	}
}

func TestThePageShowsEachExampleOnce(t *testing.T) {
	page := Document()
	for _, s := range settingsWithSections() {
		if example := s.documentExample(); example != "" && strings.Count(page, example) != 1 {
			t.Errorf("%s: got its example %d times, want once", s.key, strings.Count(page, example))
		}
	}
}
