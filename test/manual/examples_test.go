package manual

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"mainstem/test/harness"
)

// clientPackages has the official JavaScript client.
const clientPackages = "test/conformance/node_modules"

const (
	docCommandWithin = 5 * time.Minute
	docOutputWithin  = 30 * time.Second
	docOutputEnd     = "--- end of the output of a command ---"
	notFound         = "127" // exit code of a shell that does not find a program
)

// optionalPrograms are used by some pages and need not be installed. All other programs must exist, so that
// a page with a mistyped name fails.
var optionalPrograms = []string{"go", "node", "openssl", "ruby"}

// guidesThatCannotRun need more than a shell. Other tests cover their topics.
var guidesThatCannotRun = []string{
	"agents.md",           // needs an application with runs; see cmd/mainstem/runs_test.go
	"attachments.md",      // needs both packages; see their tests
	"chats.md",            // needs the AI SDK; see sdk/js/test and test/apps
	"database.md",         // needs both packages; see their tests
	"deploys.md",          // needs both packages; see test/apps
	"fastapi.md",          // needs the Python package; see test/apps
	"frameworks.md",       // needs the Python package; see sdk/python/tests
	"jobs.md",             // needs the Python package; see sdk/python/tests
	"kubernetes.md",       // needs a cluster; see test/deploy
	"nextjs.md",           // needs Next.js; see test/apps
	"object-stores.md",    // needs a bucket; see test/s3
	"outbox.md",           // needs PostgreSQL; see test/apps
	"recovery.md",         // needs a destroyed cluster; practice.md runs its steps
	"resumable.md",        // needs both packages; see their tests
	"sessions.md",         // needs both packages; see their tests
	"several-clusters.md", // needs HAProxy and both packages; see test/apps
	"troubleshooting.md",  // needs faults; practice.md runs its steps
}

// TestExamplesInTheDocumentation runs the commands of all pages, and compares their output with the page.
// The comment of example describes how pages mark their commands.
func TestExamplesInTheDocumentation(t *testing.T) {
	harness.Require(t)
	t.Parallel()
	for _, page := range docPages(t) {
		text := readDoc(t, page)
		if !isRunnable(parseExamples(t, page, text)) {
			isGuide := strings.HasPrefix(page, "docs/guides/")
			if isGuide && !slices.Contains(guidesThatCannotRun, filepath.Base(page)) {
				t.Errorf("%s has no command that this test can run", page)
			}
			continue
		}
		t.Run(page, func(t *testing.T) {
			harness.Parallel(t, harness.Waiting)
			runPage(t, page, text, libraries{source: harness.Root(t)})
		})
	}
}

func isRunnable(examples []example) bool {
	return slices.ContainsFunc(examples, func(e example) bool { return e.language == "console" && e.mode != "check" })
}

// libraries are the client libraries that the programs of a page use.
type libraries struct {
	source  string // the tree with the Go and Python packages
	modules string // a node_modules with the npm package; "" for that of the examples
}

func runPage(t *testing.T, page, text string, libs libraries) {
	r := newDocRun(t, page, text, libs)
	for _, e := range parseExamples(t, page, text) {
		r.run(e)
	}
}

// docRun runs the examples of one page. Each page has a directory and ports of its own, so that it does
// not disturb other programs.
type docRun struct {
	t         *testing.T
	page      string
	dir       string
	env       []string
	toTest    *strings.Replacer // ports of the page to free ports, and the path of the Go module
	toPage    *strings.Replacer // free ports to ports of the page
	input     io.Writer         // of the main terminal
	output    chan string       // its lines
	terminals int               // number of background terminals
}

var portForm = regexp.MustCompile(`(?:127\.0\.0\.1:|listen )(\d{4,5})\b`)

func newDocRun(t *testing.T, page, text string, libs libraries) *docRun {
	r := &docRun{t: t, page: page, dir: harness.Dir(t), output: make(chan string, 1000)}
	ports := map[string]string{}
	for _, m := range portForm.FindAllStringSubmatch(text+" 127.0.0.1:4437 127.0.0.1:4438 127.0.0.1:4439", -1) {
		if ports[m[1]] == "" {
			ports[m[1]] = harness.FreeAddr(t)[len("127.0.0.1:"):]
		}
	}
	there, back := []string{"../mainstem", libs.source}, []string(nil)
	for onPage, free := range ports {
		there, back = append(there, onPage, free), append(back, free, onPage)
	}
	r.toTest, r.toPage = strings.NewReplacer(there...), strings.NewReplacer(back...)
	r.prepare(text, libs, ports)
	r.openTerminal()
	return r
}

// prepare creates the directory and the environment of the commands. The program is in the PATH and in
// bin, and its default ports are free ones.
func (r *docRun) prepare(text string, libs libraries, ports map[string]string) {
	bin := filepath.Join(r.dir, "bin")
	modules := clientPackages
	if strings.Contains(text, `from "@mainstem/sdk`) {
		modules = cmp.Or(libs.modules, "examples/node_modules")
	}
	temporary := filepath.Join(r.dir, "tmp")
	err := errors.Join(
		os.Mkdir(bin, 0o755),
		os.Mkdir(temporary, 0o755),
		os.Symlink(harness.Binary(r.t), filepath.Join(bin, "mainstem")),
		os.Symlink(harness.Need(r.t, modules), filepath.Join(r.dir, "node_modules")),
		os.WriteFile(filepath.Join(r.dir, "package.json"), []byte(`{"type":"module"}`), 0o644),
		os.WriteFile(filepath.Join(r.dir, ".curlrc"), []byte("silent\nshow-error\n"), 0o644), // as in a terminal
	)
	if err != nil {
		r.t.Fatal(err)
	}
	for _, variable := range os.Environ() {
		if !strings.HasPrefix(variable, "DS_") && !strings.HasPrefix(variable, "STREAM_") {
			r.env = append(r.env, variable)
		}
	}
	// The examples must not use the saved contexts of the user. The go tool keeps its settings.
	if config, err := os.UserConfigDir(); err == nil && os.Getenv("GOENV") == "" {
		r.env = append(r.env, "GOENV="+filepath.Join(config, "go", "env"))
	}
	// In another module, the packages of Mainstem miss the build cache. No page needs their optimised code or their symbols.
	r.env = append(r.env, "GOFLAGS="+os.Getenv("GOFLAGS")+" -ldflags=-s '-gcflags=mainstem/...=-N -l -dwarf=false'")
	r.env = append(r.env, "XDG_CONFIG_HOME="+filepath.Join(r.dir, ".config"))
	path := bin
	if strings.Contains(text, "\n$ python ") {
		path += ":" + filepath.Dir(harness.Need(r.t, "sdk/python/.venv/bin/python"))
		r.env = append(r.env, "PYTHONPATH="+filepath.Join(libs.source, "sdk/python/src"))
	}
	clients := "127.0.0.1:" + ports["4437"]
	r.env = append(r.env, "PATH="+path+":"+os.Getenv("PATH"), "TMPDIR="+temporary, "CURL_HOME="+r.dir, "LC_ALL=C.UTF-8",
		"DS_SERVER__BIND_ADDRESS="+clients, "DS_URL=http://"+clients, "STREAM_URL=http://"+clients+"/v1/stream",
		"DS_CLUSTER__PEER_ADDRESS=127.0.0.1:"+ports["4438"], "DS_CLUSTER__GOSSIP_ADDRESS=127.0.0.1:"+ports["4439"])
}

// openTerminal starts the shell in which the commands run one after the other.
func (r *docRun) openTerminal() {
	shell := exec.Command("bash", "--noprofile", "--norc")
	shell.Dir, shell.Env = r.dir, r.env
	shell.SysProcAttr = harness.OwnGroup()
	input, err := shell.StdinPipe()
	if err != nil {
		r.t.Fatal(err)
	}
	output, to, err := os.Pipe()
	if err != nil {
		r.t.Fatal(err)
	}
	shell.Stdout, shell.Stderr = to, to
	if err := shell.Start(); err != nil {
		r.t.Fatal(err)
	}
	to.Close() // the shell has its own descriptor
	r.input = input
	go func() {
		defer close(r.output)
		for lines := bufio.NewScanner(output); lines.Scan(); {
			r.output <- lines.Text()
		}
	}()
	r.t.Cleanup(func() {
		syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) // also what it has started
		shell.Wait()                                      // ended by the signal
		output.Close()
	})
}

func (r *docRun) run(e example) {
	r.t.Helper()
	if e.file != "" {
		path := filepath.Join(r.dir, filepath.FromSlash(e.file))
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(r.toTest.Replace(e.text)+"\n"), 0o644))
		if err != nil {
			r.t.Fatal(err)
		}
	}
	if e.mode == "check" {
		return
	}
	for _, c := range e.commands() {
		switch e.mode {
		case "":
			if got := r.execute(c); !matchesOutput(c.output, got) {
				r.fail(c, got)
			}
		case "eventually":
			r.await(c, func() string { return r.execute(c) })
		case "background":
			r.await(c, r.start(c))
		default:
			r.t.Fatalf("%s:%d: unknown mode %q", r.page, e.line, e.mode)
		}
	}
}

// execute runs a command in the main terminal and returns its output. It skips the rest of the page if an
// optional program is not installed.
func (r *docRun) execute(c docCommand) string {
	r.t.Helper()
	if _, err := fmt.Fprintf(r.input, "%s\nprintf '\\n%%s %%s\\n' '%s' $?\n", r.toTest.Replace(c.text), docOutputEnd); err != nil {
		r.t.Fatalf("%s:%d: the shell has ended: %v", r.page, c.line, err)
	}
	var lines []string
	late := time.After(docCommandWithin)
	if strings.HasPrefix(c.text, "go ") {
		late = nil // The time of a build depends on its share of the processors. The limit of the suite still applies.
	}
	for {
		select {
		case line, ok := <-r.output:
			if !ok {
				r.t.Fatalf("%s:%d: the shell has ended\n%s", r.page, c.line, strings.Join(lines, "\n"))
			}
			code, ended := strings.CutPrefix(line, docOutputEnd+" ")
			if ended && code == notFound {
				for _, program := range optionalProgramsIn(c.text) {
					harness.Need(r.t, program)
				}
				r.t.Fatalf("%s:%d: %s: no such program\n%s", r.page, c.line, c.text, strings.Join(lines, "\n"))
			}
			if ended {
				return r.toPage.Replace(strings.Join(lines, "\n"))
			}
			if !killedForm.MatchString(line) {
				lines = append(lines, line)
			}
		case <-late:
			r.t.Fatalf("%s:%d: %s: no end within %v\n%s", r.page, c.line, c.text, docCommandWithin, strings.Join(lines, "\n"))
		}
	}
}

// optionalProgramsIn returns the optional programs that a command names.
func optionalProgramsIn(command string) []string {
	words := regexp.MustCompile(`[\w.-]+`).FindAllString(command, -1)
	return slices.DeleteFunc(words, func(word string) bool { return !slices.Contains(optionalPrograms, word) })
}

func TestOnlyOptionalProgramsMayBeMissing(t *testing.T) {
	for command, want := range map[string]string{
		"ruby try.rb":                  "ruby",
		"token=$(node -e 'import()')":  "node",
		"go mod init app 2> go.log":    "go",
		"mainstme dev":                 "",
		"crul -i http://127.0.0.1:443": "",
	} {
		if got := strings.Join(optionalProgramsIn(command), " "); got != want {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}

// killedForm matches the message of a shell about a background process that was killed.
var killedForm = regexp.MustCompile(`^bash: line \d+: +\d+ (Killed|Terminated)`)

// start runs a command in a terminal of its own until the end of the page. The result returns its output
// so far.
func (r *docRun) start(c docCommand) (output func() string) {
	r.t.Helper()
	r.terminals++
	log := filepath.Join(r.dir, fmt.Sprintf("terminal-%d", r.terminals))
	script := fmt.Sprintf("cd '%s'\n%s", r.dir, r.toTest.Replace(c.text))
	p, err := harness.StartProcess(log, r.env, "bash", "--noprofile", "--norc", "-c", script)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(p.Kill)
	return func() string {
		content, err := os.ReadFile(log)
		if err != nil {
			r.t.Fatal(err)
		}
		return r.toPage.Replace(string(content))
	}
}

// await waits until an output matches the page.
func (r *docRun) await(c docCommand, output func() string) {
	r.t.Helper()
	for late := time.Now().Add(harness.Limit(docOutputWithin)); ; time.Sleep(100 * time.Millisecond) {
		got := output()
		if matchesOutput(c.output, got) {
			return
		}
		if time.Now().After(late) {
			r.fail(c, got)
		}
	}
}

func (r *docRun) fail(c docCommand, got string) {
	r.t.Helper()
	r.t.Fatalf("%s:%d: $ %s\ngot:\n%s\nwant:\n%s", r.page, c.line, c.text, got, strings.Join(c.output, "\n"))
}
