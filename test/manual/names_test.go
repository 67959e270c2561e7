package manual

import (
	"cmp"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
)

var (
	codeSpanForm     = regexp.MustCompile("`([^`\n]+)`")
	flagForm         = regexp.MustCompile(`(?:^|\s)--([a-z][a-z0-9-]*)`)
	commandEndForm   = regexp.MustCompile(`\s(?:\||&&|;|>>?|2>>?|#)\s|[)\n]`)
	commandNameForm  = regexp.MustCompile(`(?m)^  ([a-z][a-z0-9-]*) {2,}[A-Z]`)
	programForm      = regexp.MustCompile(`(?:^|[\s(])(?:bin/|/)?mainstem ([a-z][^\n]*)`)
	wordForm         = regexp.MustCompile(`^[a-z][a-z-]+$`)
	variableForm     = regexp.MustCompile(`\bDS_[A-Z_]*[A-Z]\b`)
	settingForm      = regexp.MustCompile("`((?:server|storage|cluster|raft|http|transport|proxy|auth|limits|webhooks|observability)\\.[a-z_.]*[a-z])(?: = [^`]*)?`")
	metricForm       = regexp.MustCompile(`\bmainstem_[a-z_]*[a-z]\b`)
	messageForm      = regexp.MustCompile("`([a-z][A-Za-z ,:…]*)`")
	joinedForm       = regexp.MustCompile("\" \\+\\s*\"")
	reasonForm       = regexp.MustCompile("`([A-Z]+(?:_[A-Z]+)+)`")
	programVariables = []string{"DS_URL", "DS_TOKEN", "DS_CONTEXT", "DS_PROFILE", "DS_SECTION__KEY"}
	otherNames       = []string{"AWS_PROFILE", "AWS_ROLE_ARN", "AWS_ENDPOINT_URL_STS", "http.request.method", "http.response.status_code",
		"HTTP_PROXY", "NO_PROXY", "OTEL_SERVICE_NAME", "OTEL_RESOURCE_ATTRIBUTES", "OTEL_TRACES_SAMPLER", "ATOMIC_REQUESTS", // of libraries
		"RUN_STARTED", "RUN_FINISHED", "RUN_ERROR", "TOOL_CALL_END", "TOOL_CALL_RESULT", // of AG-UI
		"server.ts", "server.py", // of the examples
		"server.js", "NEXT_MANUAL_SIG_HANDLE", // of Next.js
		"mainstem_server", "mainstem_node", // of the wheel
		"transport.follow", "transport.stop", // of the JavaScript package
		"no space left on device", "input/output error", "freeze of the leader"}
)

// TestNamesInTheDocumentationExist checks the commands, flags, variables, settings, metrics and reasons on
// all pages, also those in examples that no test can run.
func TestNamesInTheDocumentationExist(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	settings, metrics := readDoc(t, "docs/configuration.md"), readDoc(t, "docs/metrics.md")
	sources := readSources(t) + readDoc(t, "sdk/python/src/mainstem/_chats/format/refusals.py") // the reasons of the chat routes
	program := &helpTexts{t: t, texts: map[string]string{}}
	for _, page := range docPages(t) {
		text := readDoc(t, page)
		for _, name := range variableForm.FindAllString(text, -1) {
			if !strings.Contains(settings, "`"+name+"`") && !slices.Contains(programVariables, name) {
				t.Errorf("%s: there is no variable %s", page, name)
			}
		}
		for _, m := range settingForm.FindAllStringSubmatch(text, -1) {
			if !strings.Contains(settings, "`"+m[1]+"`") && !slices.Contains(otherNames, m[1]) {
				t.Errorf("%s: there is no setting %s", page, m[1])
			}
		}
		for _, name := range metricForm.FindAllString(text, -1) {
			isSum := strings.Contains(metrics, "`"+strings.TrimSuffix(name, "_sum")+"` | histogram")
			if !strings.Contains(metrics, "`"+name+"`") && !isSum && !slices.Contains(otherNames, name) {
				t.Errorf("%s: there is no metric %s", page, name)
			}
		}
		for _, m := range reasonForm.FindAllStringSubmatch(text, -1) {
			if !strings.Contains(sources, `"`+m[1]+`"`) && !slices.Contains(otherNames, m[1]) && !strings.HasPrefix(m[1], "DS_") {
				t.Errorf("%s: no source contains %s", page, m[1])
			}
		}
		for _, m := range messageForm.FindAllStringSubmatch(text, -1) {
			if !isMessage(m[1], sources) {
				t.Errorf("%s: no source contains the message %q", page, m[1])
			}
		}
		for _, call := range programCalls(t, page, text) {
			if err := program.check(call); err != "" {
				t.Errorf("%s: %s: %s", page, call, err)
			}
		}
	}
}

// isMessage reports whether the sources contain a message that a page quotes. Quotes of less than four words are
// names.
func isMessage(quote, sources string) bool {
	if strings.Count(quote, " ") < 3 || strings.HasPrefix(quote, "mainstem ") || slices.Contains(otherNames, quote) {
		return true
	}
	for part := range strings.SplitSeq(quote, "…") {
		if !strings.Contains(sources, strings.Trim(part, " :")) {
			return false
		}
	}
	return true
}

// programCalls returns the calls of mainstem on a page, in examples and within sentences, without the
// name of the program.
func programCalls(t *testing.T, page, text string) (calls []string) {
	var commands []string
	for _, e := range readExamples(t, page) {
		for _, c := range e.commands() {
			commands = append(commands, strings.ReplaceAll(c.text, "\\\n", " "))
		}
	}
	for _, m := range codeSpanForm.FindAllStringSubmatch(text, -1) {
		commands = append(commands, m[1])
	}
	for _, command := range commands {
		if m := programForm.FindStringSubmatch(command); m != nil && !strings.HasPrefix(command, "helm ") {
			calls = append(calls, strings.TrimPrefix(commandEndForm.Split(m[1], 2)[0], "mainstem "))
		}
	}
	return calls
}

// helpTexts contains the help of commands, by their names.
type helpTexts struct {
	t     *testing.T
	texts map[string]string
}

func (h *helpTexts) of(command string) string {
	if text, ok := h.texts[command]; ok {
		return text
	}
	out, err := exec.Command(harness.Binary(h.t), append(strings.Fields(command), "--help")...).CombinedOutput()
	if err == nil && strings.Contains(string(out), "--help-all") {
		out, err = exec.Command(harness.Binary(h.t), append(strings.Fields(command), "--help-all")...).CombinedOutput()
	}
	if err != nil {
		h.t.Fatalf("mainstem %s --help: %v: %s", command, err, out)
	}
	h.texts[command] = string(out)
	return string(out)
}

// subcommands returns the names of the commands below a command.
func (h *helpTexts) subcommands(command string) (names []string) {
	for _, m := range commandNameForm.FindAllStringSubmatch(h.of(command), -1) {
		names = append(names, m[1])
	}
	return names
}

// check returns what is wrong with a call of the program, or "".
func (h *helpTexts) check(call string) string {
	command := ""
	for _, word := range strings.Fields(call) {
		names := h.subcommands(command)
		if !slices.Contains(names, word) {
			if len(names) > 0 && wordForm.MatchString(word) {
				return "there is no command " + word
			}
			break
		}
		command = strings.TrimSpace(command + " " + word)
	}
	for _, m := range flagForm.FindAllStringSubmatch(call, -1) {
		if !regexp.MustCompile(`--` + m[1] + `\b`).MatchString(h.of(command)) {
			return "there is no flag --" + m[1]
		}
	}
	return ""
}

// TestPagesNamedInSourcesExist checks the pages that errors, help texts and comments name.
func TestPagesNamedInSourcesExist(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	for _, page := range regexp.MustCompile(`\bdocs/[\w/.-]+\.md\b`).FindAllString(readSources(t), -1) {
		if _, err := os.Stat(filepath.Join(harness.Root(t), filepath.FromSlash(page))); err != nil {
			t.Errorf("a source names %s: %v", page, err)
		}
	}
}

// TestCodeInTheArchitectureExists checks the names of the form Type.method and package.Name in the walks of the server.
func TestCodeInTheArchitectureExists(t *testing.T) {
	declared := declaredNames(t)
	server := readDoc(t, "docs/ARCHITECTURE.md") + readDoc(t, "docs/design/walks.md")
	names := regexp.MustCompile("`(\\w+\\.\\w+)`").FindAllStringSubmatch(server, -1)
	if len(names) < 20 {
		t.Fatalf("found %d names: the test looks at the wrong place", len(names))
	}
	for _, m := range names {
		library := slices.Contains([]string{"io.Reader", "http.DefaultServeMux", "raft.BatchingFSM"}, m[1])
		if !library && filepath.Ext(m[1]) != ".go" && !declared[m[1]] {
			t.Errorf("a walk names %s, which does not exist", m[0])
		}
	}
}

// declaredNames returns the methods of the product as Type.method, and its other declarations as package.Name.
func declaredNames(t *testing.T) map[string]bool {
	declared, pkg := map[string]bool{}, ""
	form := regexp.MustCompile(`(?m)^(package|func|type|var|const) (?:\((?:\w+ )?\*?(\w+)[^)]*\) )?(\w+)|^\t(Err\w+) += `)
	for _, m := range form.FindAllStringSubmatch(readSources(t), -1) {
		if m[1] == "package" {
			pkg = m[3]
		}
		declared[cmp.Or(m[2], pkg)+"."+m[3]+m[4]] = true
	}
	return declared
}

var topFolders = strings.Fields("auth client cluster cmd deploy docs embed fsm httpapi internal node sdk storage stream test")

// TestPathsInTheDesignExist checks the files and packages that the pages for developers name.
func TestPathsInTheDesignExist(t *testing.T) {
	root := os.DirFS(harness.Root(t))
	pages, err := fs.Glob(root, "docs/design/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("found no design pages: %v", err)
	}
	for _, page := range append(pages, "docs/ARCHITECTURE.md") {
		for _, m := range codeSpanForm.FindAllStringSubmatch(readDoc(t, page), -1) {
			if folder, rest, _ := strings.Cut(m[1], "/"); !slices.Contains(topFolders, folder) || rest == "" {
				continue
			}
			if _, err := fs.Stat(root, m[1]); err != nil {
				t.Errorf("%s: %v", page, err)
			}
		}
	}
}

// readSources returns the Go files of the product, without tests.
func readSources(t *testing.T) string {
	t.Helper()
	var sources strings.Builder
	err := filepath.WalkDir(harness.Root(t), func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == "node_modules" || d.Name() == "test" || strings.HasPrefix(d.Name(), ".")) {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		content, err := os.ReadFile(path)
		sources.Write(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return joinedForm.ReplaceAllString(sources.String(), "")
}

// TestErrorsAreDocumented checks that docs/errors.md lists every code and reason of the HTTP API. It also finds
// the reasons of other packages that have no row in package problem.
func TestErrorsAreDocumented(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	page := readDoc(t, "docs/errors.md")
	found := 0
	for _, pattern := range []string{"httpapi/*.go", "httpapi/problem/*.go", "httpapi/adminapi/*.go", "stream/subs/*.go", "auth/*.go",
		"storage/tier/errors.go", "cluster/ready.go", "node/server/gate.go"} {
		files, err := filepath.Glob(filepath.Join(harness.Root(t), pattern))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			content, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range regexp.MustCompile(`"([A-Z]+(?:_[A-Z]+)+)"`).FindAllSubmatch(content, -1) {
				found++
				if !strings.Contains(page, "`"+string(m[1])+"`") {
					t.Errorf("docs/errors.md lacks %s, see %s", m[1], file)
				}
			}
		}
	}
	if found < 40 {
		t.Fatalf("found %d codes and reasons: the test looks at the wrong place", found)
	}
}
