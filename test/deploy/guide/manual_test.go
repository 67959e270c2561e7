package guide

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"mainstem/test/harness"
)

var (
	blockForm   = regexp.MustCompile("(?s)```[^\n]*\n(.*?)```")
	commandForm = regexp.MustCompile(`(?m)^.*\b(helm|kubectl) .*$`)
	promptForm  = regexp.MustCompile(`(?m)^ *\$ `)
	wrapForm    = regexp.MustCompile(`\\\n *`)
)

// executed has each line that a step has run.
var executed = map[string]bool{}

// blocks returns the code blocks of a text, with one command per line and without prompts.
func blocks(text string) (found []string) {
	for _, m := range blockForm.FindAllStringSubmatch(text, -1) {
		script := wrapForm.ReplaceAllString(promptForm.ReplaceAllString(m[1], ""), "")
		found = append(found, strings.ReplaceAll(script, "BUCKET", bucket))
	}
	return found
}

func (o operator) page(name string) string {
	text, err := os.ReadFile(filepath.Join(harness.Root(o), name))
	o.must(err)
	return string(text)
}

// section returns the code blocks below a heading of the Kubernetes guide or the backup guide.
func (o operator) section(heading string) []string {
	o.Helper()
	_, text, found := strings.Cut(o.page("docs/guides/kubernetes.md")+o.page("docs/guides/backup.md"), "# "+heading+"\n")
	if !found {
		o.Fatalf("the guides have no section %q", heading)
	}
	text, _, _ = strings.Cut(text, "\n#")
	return blocks(text)
}

// follow runs all commands of a section.
func (o operator) follow(heading string) string {
	o.Helper()
	return o.run(strings.Join(o.section(heading), ""))
}

func (o operator) wantAllCommandsExecuted() {
	pages := harness.Output(o, harness.Root(o), "find", "README.md", "docs", chart, "-name", "*.md")
	for _, name := range strings.Fields(pages) {
		for _, command := range commandForm.FindAllString(strings.Join(blocks(o.page(name)), ""), -1) {
			if !executed[command] {
				o.Errorf("%s: no step runs %s", name, command)
			}
		}
	}
}
