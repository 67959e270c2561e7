package promises

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
)

var codeSpanForm = regexp.MustCompile("`([^`\n]+)`")

var (
	conditionForm = regexp.MustCompile(`(?m)^### (\w+)$`)
	indexForm     = regexp.MustCompile(`\[\d+\]`)
	metricRowForm = regexp.MustCompile("(?m)^\\| `(mainstem_\\w+)` \\| (\\w+) \\|([^|]*)\\|")
	metricTypeRow = regexp.MustCompile(`(?m)^# TYPE (\w+) (\w+)$`)
	labelForm     = regexp.MustCompile(`(\w+)="`)
)

// inventedNames exist in no version. They show that each check can fail.
var inventedNames = []string{
	"admin-route GET /debug/pprof/invented", "command invented", "command stream invented", "condition invented",
	"field DELETE /v1/streams?unblock=names/invented/ .invented",
	"field GET /v1/cluster/status .invented", "flag serve --invented=1", "flag stream read --invented",
	"metric mainstem_build_info gauge invented", "metric mainstem_invented gauge", "route GET /invented",
	"route GET /v1/cluster/invented", "route POST /v1/stream/__ds/subscriptions/x/invented", "route PUT /metrics",
	"setting server.invented", "table-key streams.invented ttl", "table-key streams.rules invented",
	"variable DS_SERVER__INVENTED",
}

func isProgramName(name string) bool {
	return !isGoName(name) && !isJavaScriptName(name) && !isPythonName(name)
}

// TestPromisesOfNames checks that today's program has the recorded names of the releases.
func TestPromisesOfNames(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	releases := readReleases(t)
	today := releases[len(releases)-1].inspect(t, harness.Binary(t), harness.Root(t))
	var all []string
	for _, r := range releases {
		all = append(all, r.newNames(t, isProgramName)...)
	}
	missing := today.missing(all)
	for _, r := range releases {
		r.checkNothingMissing(t, r.newNames(t, func(name string) bool { return slices.Contains(missing, name) }), isProgramName)
	}
	if got := today.missing(inventedNames); !slices.Equal(got, inventedNames) {
		t.Errorf("of the invented names, only these are missing: %q", got)
	}
}

// checkSettings checks that today's program accepts a file with all settings of the release.
func (r *release) checkSettings(t *testing.T) {
	today := &inspector{t: t, program: harness.Binary(t), dir: t.TempDir()}
	settings := harness.Output(t, today.dir, r.program, "config", "show", "--data-dir", "data")
	harness.Output(t, today.dir, today.program, "config", "check", "--config", today.write(settings))
}

// inspector finds out which names a program has. It uses the program as a user does, so it does not
// depend on how an alias is implemented.
type inspector struct {
	t       *testing.T
	program string
	source  string              // directory with the source code of the program
	dir     string              // working directory of commands
	node    *harness.Node       // has a dataset
	admin   harness.Node        // another node, with the address of its admin port
	helps   map[string]string   // by command
	fields  map[string][]string // by argument of fieldsOf
}

func (r *release) inspect(t *testing.T, program, source string) *inspector {
	i := &inspector{t: t, program: program, source: source, dir: t.TempDir(),
		helps: map[string]string{}, fields: map[string][]string{}}
	// Some fields of the doctor exist only in a warning, such as that of a disk that is nearly full.
	args := append(r.serveArgs(t, harness.Dir(t)), "--disk-soft-free=99%")
	if r.since(t, "82e47314") { // A setting without effect causes a condition of the node on each machine.
		args = append(args, "--max-user-requests=100")
	}
	i.node = startProgram(t, program, 1, args).Nodes[0]
	r.eraseFolder(t, r.store(t, i.node, "names"))()
	address := harness.FreeAddr(t)
	i.admin = *startProgram(t, program, 1, append(r.serveArgs(t, harness.Dir(t)), "--admin-addr="+address)).Nodes[0]
	i.admin.Addr = address
	// The history is empty during the first seconds of a node, and an empty list shows no fields.
	harness.Eventually(t, settleTimeout, "the first point of the history", func() error {
		a, err := i.node.Operate(http.MethodGet, "/v1/cluster/overview")
		if err == nil && jsonFields(a.Body)[".history"] == "[]" {
			err = fmt.Errorf("got %s", a)
		}
		return err
	})
	if r.since(t, "f94f4d4c") { // A lease is listed only after some seconds without progress.
		d := &dataset{t: t, prefix: "names", client: i.node.Client()}
		defer d.client.CloseIdle()
		d.awaitFact(question{method: "GET", path: subscriptionPath(d.group())}, ".stuck[1].worker", `"host/1"`)
	}
	return i
}

// missing returns the names that the program does not have, sorted. Each name begins with its kind.
func (i *inspector) missing(names []string) (missing []string) {
	each := func(has func(string) bool) func([]string) []string {
		return func(names []string) []string { return slices.DeleteFunc(names, has) }
	}
	checks := map[string]func(names []string) (missing []string){
		"admin-route": each(func(route string) bool { return hasRoute(i.t, &i.admin, route) }),
		"command":     each(i.hasCommand),
		"condition":   each(func(kind string) bool { return slices.Contains(i.documentedConditions(), kind) }),
		"field":       each(i.hasField),
		"flag":        i.missingFlags,
		"metric":      i.missingMetrics,
		"route":       each(func(route string) bool { return hasRoute(i.t, i.node, route) }),
		"setting":     i.missingSettings,
		"table-key":   each(i.hasTableKey),
		"variable":    i.missingVariables,
	}
	byKind := map[string][]string{}
	for _, line := range slices.Sorted(slices.Values(names)) {
		kind, name, _ := strings.Cut(line, " ")
		if checks[kind] == nil {
			i.t.Fatalf("%q has an unknown kind", line)
		}
		byKind[kind] = append(byKind[kind], name)
	}
	for _, kind := range slices.Sorted(maps.Keys(byKind)) { // Fields come before routes, which change the node.
		for _, name := range checks[kind](byKind[kind]) {
			missing = append(missing, kind+" "+name)
		}
	}
	slices.Sort(missing)
	return missing
}

// help returns the help of a command. The program parses the flags, but does not run the command.
func (i *inspector) help(command string, flags ...string) (string, error) {
	return output(i.dir, i.program, slices.Concat(strings.Fields(command), []string{"--help"}, flags)...)
}

// hasCommand compares two helps, because the help of an unknown command is that of its parent.
func (i *inspector) hasCommand(command string) bool {
	parent := command[:max(0, strings.LastIndex(command, " "))]
	for _, c := range []string{command, parent} {
		if i.helps[c] == "" {
			i.helps[c], _ = i.help(c)
		}
	}
	return i.helps[command] != "" && i.helps[command] != i.helps[parent]
}

// missingFlags checks names such as "stream read --offset=1".
func (i *inspector) missingFlags(names []string) (missing []string) {
	byCommand := map[string][]string{}
	for _, name := range names {
		at := strings.LastIndex(name, " ")
		command := name[:max(0, at)]
		byCommand[command] = append(byCommand[command], name[at+1:])
	}
	for command, flags := range byCommand {
		for _, flag := range i.rejectedFlags(command, flags) {
			missing = append(missing, strings.TrimSpace(command+" "+flag))
		}
	}
	return missing
}

// rejectedFlags returns the flags that a command rejects. A process for each flag would take too long, so it tries
// all of them together, and then each half.
func (i *inspector) rejectedFlags(command string, flags []string) []string {
	if _, err := i.help(command, flags...); err == nil {
		return nil
	}
	if len(flags) <= 1 {
		return flags
	}
	half := len(flags) / 2
	return slices.Concat(i.rejectedFlags(command, flags[:half]), i.rejectedFlags(command, flags[half:]))
}

func (i *inspector) missingSettings(keys []string) []string {
	return i.unknown(keys, nil, "--config", i.write(strings.Join(keys, " = \"\"\n")+" = \"\"\n"))
}

// hasTableKey checks a name such as "streams.rules ttl": a setting that is a list of tables, and a key of a table.
func (i *inspector) hasTableKey(name string) bool {
	setting, key, _ := strings.Cut(name, " ")
	_, err := output(i.dir, i.program, "config", "check", "--config", i.write(fmt.Sprintf("%s = [{%s = \"\"}]", setting, key)))
	return err == nil || !strings.Contains(err.Error(), ": unknown")
}

func (i *inspector) missingVariables(names []string) []string {
	var empty []string
	for _, name := range names {
		empty = append(empty, name+"=")
	}
	return i.unknown(names, empty)
}

// unknown returns the names that `mainstem config check` reports as unknown. It ignores invalid values.
func (i *inspector) unknown(names, environ []string, args ...string) []string {
	cmd := exec.Command(i.program, append([]string{"config", "check"}, args...)...)
	cmd.Dir, cmd.Env = i.dir, append(os.Environ(), environ...)
	out, _ := cmd.CombinedOutput()
	return slices.DeleteFunc(names, func(name string) bool {
		return !regexp.MustCompile(` ` + regexp.QuoteMeta(name) + `( \(.*\))?: unknown`).Match(out)
	})
}

// write writes a file with settings and returns its path.
func (i *inspector) write(settings string) string {
	path := filepath.Join(i.dir, "settings.toml")
	if err := os.WriteFile(path, []byte(settings), 0o600); err != nil {
		i.t.Fatal(err)
	}
	return path
}

// hasRoute sends a request without a body. A route exists even if it rejects the request.
func hasRoute(t *testing.T, n *harness.Node, route string) bool {
	method, path, _ := strings.Cut(route, " ")
	a, err := n.Operate(method, path)
	if err != nil {
		t.Fatalf("%s: %v", route, err)
	}
	if a.Status == http.StatusNotFound {
		reason := jsonFields(a.Body)[".reason"]
		return reason != "" && reason != `"NO_ROUTE"`
	}
	return a.Status != http.StatusMethodNotAllowed
}

func (i *inspector) hasField(name string) bool {
	at := strings.LastIndex(name, " .")
	return slices.Contains(i.fieldsOf(name[:at]), name[at+1:])
}

// fieldsOf returns the paths of the JSON fields in the response to "METHOD PATH", or in the output of a
// command. In a command, NODE stands for the URL of the node.
func (i *inspector) fieldsOf(origin string) []string {
	if fields, known := i.fields[origin]; known {
		return fields
	}
	var body json.RawMessage
	if method, path, _ := strings.Cut(origin, " "); !strings.HasPrefix(path, "/") {
		// The exit code of the doctor depends on its findings.
		out, _ := output(i.dir, i.program, strings.Fields(strings.ReplaceAll(origin, "NODE", i.node.URL()))...)
		_ = json.NewDecoder(strings.NewReader(out)).Decode(&body) // Some commands print an object for each line.
	} else if a, _ := i.node.Operate(method, path); a.Status == http.StatusOK || method != http.MethodGet {
		body = a.Body
	}
	fields := map[string]bool{}
	for path := range jsonFields(body) {
		path = indexForm.ReplaceAllString(path, "")
		for ; path != ""; path = path[:strings.LastIndex(path, ".")] {
			fields[path] = true
		}
	}
	i.fields[origin] = slices.Sorted(maps.Keys(fields))
	return i.fields[origin]
}

// missingMetrics checks names of the form "NAME TYPE" and "NAME TYPE LABEL". One node does not show all
// metrics, so those in docs/metrics.md count too. `make test-monitor` compares that page with a cluster.
func (i *inspector) missingMetrics(names []string) []string {
	a, err := i.node.Operate(http.MethodGet, "/metrics")
	if err != nil {
		i.t.Fatal(err)
	}
	found, metric := i.documentedMetrics(), ""
	for line := range strings.Lines(string(a.Body)) {
		if m := metricTypeRow.FindStringSubmatch(line); m != nil {
			metric = m[1] + " " + m[2]
			found = append(found, metric)
		} else if line[0] != '#' {
			for _, label := range labelForm.FindAllStringSubmatch(line, -1) {
				found = append(found, metric+" "+label[1])
			}
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(found, name) })
}

func (i *inspector) documentedMetrics() (names []string) {
	for _, m := range metricRowForm.FindAllStringSubmatch(i.read("docs/metrics.md"), -1) {
		names = append(names, m[1]+" "+m[2])
		for _, label := range codeSpanForm.FindAllStringSubmatch(m[3], -1) {
			names = append(names, fmt.Sprintf("%s %s %s", m[1], m[2], label[1]))
		}
	}
	return names
}

// documentedConditions returns the kinds in docs/conditions.md. A test of internal/conditions compares that page with the code.
func (i *inspector) documentedConditions() (kinds []string) {
	for _, m := range conditionForm.FindAllStringSubmatch(i.read("docs/conditions.md"), -1) {
		kinds = append(kinds, m[1])
	}
	return kinds
}

// read returns a file of the source code.
func (i *inspector) read(path string) string {
	content, err := os.ReadFile(filepath.Join(i.source, path))
	if err != nil {
		i.t.Fatal(err)
	}
	return string(content)
}
