package promises

import (
	"flag"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
)

var flagForm = regexp.MustCompile(`(?:^|\s)--([a-z][a-z0-9-]*)`)

var update = flag.Bool("update", false, "record the missing names and fixtures in test/releases")

var (
	aliasesForm = regexp.MustCompile(`Aliases: +\[\]string\{"([^}]*)"\}`)
	parentForm  = regexp.MustCompile(`(?m)^  mainstem.* (COMMAND|\[command\])`)
	pathForm    = regexp.MustCompile(`"(/(?:v1/cluster/)?[a-z][a-z/-]*)"`)
	flagRowForm = regexp.MustCompile(`(?m)^(?:  | {6})((?:-\w, )?--[a-z0-9-]+)( \S+(?: or \S+)?)?(?:  | \(default|$)`)
)

// These match the settings and the keys of tables in docs/configuration.md: as sections, or as rows until 0.2.0.
var (
	documentedSettingForm  = regexp.MustCompile("(?m)^(?:###|\\|) `([a-z_.]+)`(?:\n\nType: .*\n\n| \\|).*?`(DS_[A-Z_]+)`")
	documentedTableKeyForm = regexp.MustCompile("(?m)^(?:####|\\|) `([a-z_.]+)\\[\\]\\.([a-z_]+)`(?:$| \\|)")
)

// composedPaths are the paths that the source code does not contain as one string.
var composedPaths = []string{
	"/v1/stream/names/empty", "/streams/names/text", "/v1/streams/names/binary", "/v1/streams", "/v1/appends",
	"/v1/stream/__ds/jwks.json", "/ui/session",
	"/v1/stream/__ds/subscriptions", "/v1/stream/__ds/subscriptions/names-orders",
	"/v1/stream/__ds/subscriptions/x/ack", "/v1/stream/__ds/subscriptions/x/callback",
	"/v1/stream/__ds/subscriptions/x/claim", "/v1/stream/__ds/subscriptions/x/release",
	"/v1/stream/__ds/subscriptions/x/streams", "/v1/stream/__ds/subscriptions/x/streams/y",
	"/v1/cluster/members/x", "/v1/cluster/members/n1/config", "/v1/cluster/members/n1/log", "/debug/pprof/heap",
	"/v1/stream/__ds/access", "/v1/stream/__ds/subscriptions/x/rewind", "/v1/stream/__ds/subscriptions/x/wake",
	"/v1/stream/__ds/subscriptions/names-answers", "/v1/cluster/members/n1/metrics", "/v1/cluster/members/n1/status",
	"/v1/stream/__ds/subscriptions/x/skip", "/v1/stream/__ds/subscriptions/x/webhook",
	"/v1/stream/__ds/subscriptions/x/fetch", "/v1/stream/__ds/subscriptions/names-group",
	"/v1/reads", "/llms.txt", "/llms-full.txt", "/docs", "/docs/", "/docs/http-api.md",
}

// jsonQueries select other forms of a response. A release need not have all of them.
var jsonQueries = []string{
	"/v1/streams?name=names/produced", "/v1/streams?name=names/jobs/1", "/v1/streams?name=names/ruled/run",
	"/v1/streams?prefix=names/&delimiter=/", "/v1/streams?prefix=names/&usage=true", "/v1/streams?erase_id=last",
	"/v1/stream/names/json?before=now&view=appends", "/v1/streams?name=names/abandoned",
	"/v1/streams?prefix=names/&label=title&actions=true", "/v1/streams?prefix=names/&without_label=title",
	"/v1/streams?name=names/failed", "/v1/streams?blocks=true", "/v1/streams?blocks=true&limit=1",
	"/v1/streams?prefix=names/&closed_or_label=paused",
}

// jsonChanges are other requests than GET. The fields of a refusal count too.
var jsonChanges = []string{
	"DELETE /v1/streams?prefix=names/blocked/&block=1", "DELETE /v1/streams?unblock=names/unblocked/",
	"PUT /v1/stream/names/blocked/late",
}

// jsonCommands print JSON. A release need not have all of them.
var jsonCommands = []string{
	"backup create --json --url NODE backups", "backup list --json backups", "backup verify --json backups",
	"cluster status --json --url NODE", "config show --json --data-dir data", "doctor --json --url NODE",
	"stream head names/trimmed --output-json --url NODE/v1/stream", "stream show names/trimmed --json --url NODE",
	"auth check --json --url NODE", "stream erase-status --json --url NODE",
	"stream producers names/produced --json --url NODE", "subscription list --json --url NODE",
	"subscription show names-answers --json --url NODE", "tier status --json --url NODE", "version --json",
	"stream list names/ --json --url NODE", "stream du names/ --json --url NODE",
	"stream delete --prefix names/empty/ --yes --json --url NODE", "stream show names/abandoned --json --url NODE",
	"stream delete --prefix names/blocked/ --block 1s --yes --json --url NODE", "stream unblock names/mistake/ --json --url NODE",
	"stream blocks --json --url NODE", "runs names/runs/ --json --url NODE", "subscription show names-group --json --url NODE",
}

// TestPromisesAreRecorded appends the names of each new release to releases/names.txt, and records each missing fixture.
// It is not parallel, so it ends before the other tests read them.
func TestPromisesAreRecorded(t *testing.T) {
	if !*update {
		t.Skip("this test runs with the flag -update")
	}
	requireHistory(t)
	known := map[string]bool{}
	for _, r := range readReleases(t) {
		t.Run(r.commit+"/names", func(t *testing.T) {
			if _, isRecorded := r.recorded(t); !isRecorded {
				r.build(t)
				r.record(t, slices.DeleteFunc(r.findNames(t), func(name string) bool { return known[name] }))
			}
		})
		for _, l := range r.fixtureLayouts(t) {
			if _, err := os.Stat(r.fixturePath(t, l)); err != nil {
				t.Run(r.commit+"/"+l.name, func(t *testing.T) { r.recordFixture(t, l) })
			}
		}
		lines, _ := r.recorded(t)
		for _, name := range withoutReferences(t, lines) {
			known[name] = true
		}
	}
}

// record appends the new names of the release to the list. A line with only the commit begins them.
func (r *release) record(t *testing.T, names []string) {
	if t.Failed() {
		t.FailNow()
	}
	const file = "test/releases/names.txt"
	lines := withReferences(names)
	if !slices.Equal(withoutReferences(t, lines), slices.Sorted(slices.Values(names))) {
		t.Fatal("the references of the record do not give the names back")
	}
	content := readDoc(t, file) + "\n" + strings.Join(append([]string{r.commit}, lines...), "\n"+r.commit+" ") + "\n"
	if err := os.WriteFile(filepath.Join(harness.Root(t), file), []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}

// findNames returns all names of the release. It collects candidates in the help, the documentation and the source code, and keeps
// those that the program of the release has.
func (r *release) findNames(t *testing.T) []string {
	i := r.inspect(t, r.program, r.source)
	code := i.productCode()
	var aliases []string
	for _, m := range aliasesForm.FindAllStringSubmatch(code, -1) {
		aliases = append(aliases, strings.Split(m[1], `", "`)...)
	}
	names := append(i.commandsAndFlags("", aliases), documentedSettings(i.read("docs/configuration.md"))...)
	for _, metric := range i.documentedMetrics() {
		names = append(names, "metric "+metric)
	}
	if r.since(t, "82e47314") {
		for _, kind := range i.documentedConditions() {
			names = append(names, "condition "+kind)
		}
	}
	paths, origins := slices.Clone(composedPaths), slices.Concat(jsonCommands, jsonChanges)
	for _, query := range jsonQueries {
		origins = append(origins, "GET "+query)
	}
	names = append(names, "route GET /v1/openapi.json") // Its fields are those of OpenAPI.
	for _, m := range pathForm.FindAllStringSubmatch(code, -1) {
		paths = append(paths, m[1])
	}
	for _, path := range paths {
		origins = append(origins, "GET "+path)
		for _, method := range []string{"DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "POST", "PUT"} {
			names = append(names, "route "+method+" "+path, "admin-route "+method+" "+path)
		}
	}
	slices.Sort(origins) // the order of the check, because a backup adds fields to later responses
	for _, origin := range origins {
		for _, field := range i.fieldsOf(origin) {
			names = append(names, "field "+origin+" "+field)
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	missing := i.missing(names)
	names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(missing, name) })
	return slices.Concat(names, r.javaScriptNames(t), r.pythonNames(t))
}

// documentedSettings returns the names of the settings, the variables and the keys of tables in docs/configuration.md.
func documentedSettings(page string) (names []string) {
	for _, m := range documentedSettingForm.FindAllStringSubmatch(page, -1) {
		names = append(names, "setting "+m[1], "variable "+m[2])
	}
	for _, m := range documentedTableKeyForm.FindAllStringSubmatch(page, -1) {
		names = append(names, "table-key "+m[1]+" "+m[2])
	}
	return names
}

// TestTheNextReleaseRecordsAllSettings notices a new form of the page before a release is recorded without its settings.
func TestTheNextReleaseRecordsAllSettings(t *testing.T) {
	page := readDoc(t, "docs/configuration.md")
	got, want := len(documentedSettings(page)), 2*strings.Count(page, "\n### ")+strings.Count(page, "\n#### ")
	if got != want || got == 0 {
		t.Fatalf("got %d names, want %d: two for each setting, and one for each key of a table", got, want)
	}
}

// productCode returns the Go code of the program as one text.
func (i *inspector) productCode() string {
	var code strings.Builder
	err := fs.WalkDir(os.DirFS(i.source), ".", func(path string, _ fs.DirEntry, err error) error {
		if path == "test" || path == "examples" {
			return fs.SkipDir
		}
		if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
			code.WriteString(i.read(path))
		}
		return err
	})
	if err != nil {
		i.t.Fatal(err)
	}
	return code.String()
}

// commandsAndFlags returns the flags of a command, and all commands below it with their flags.
func (i *inspector) commandsAndFlags(command string, aliases []string) (names []string) {
	help, _ := i.help(command)
	offered := i.complete(command, "-")
	flags := slices.Clone(offered)
	for _, m := range flagForm.FindAllStringSubmatch(help, -1) { // The help also mentions hidden flags.
		flags = append(flags, "--"+m[1])
	}
	slices.Sort(flags)
	// A process for each flag would take minutes, so the flags that the help lists are first tried together.
	samples, rows := map[string]string{}, help
	if slices.Contains(flags, "--help-all") {
		rows += harness.Output(i.t, i.dir, i.program, append(strings.Fields(command), "--help-all")...)
	}
	for _, m := range flagRowForm.FindAllStringSubmatch(rows, -1) {
		for _, flag := range strings.Split(m[1], ", ") {
			samples[flag] = flag
			if m[2] != "" {
				samples[flag] += "=1"
			}
		}
	}
	for _, rejected := range i.rejectedFlags(command, slices.Sorted(maps.Values(samples))) {
		delete(samples, strings.TrimSuffix(rejected, "=1"))
	}
	for _, flag := range slices.Compact(flags) {
		if flag == "-h" || flag == "--help" {
			continue
		}
		sample, ok := samples[flag]
		if !ok {
			sample, ok = i.sample(command, flag)
		}
		if ok {
			names = append(names, strings.Join(strings.Fields("flag "+command+" "+sample), " "))
		} else if slices.Contains(offered, flag) {
			i.t.Errorf("%s %s accepts none of the values of inspector.sample; add one", command, flag)
		}
	}
	if !parentForm.MatchString(help) {
		return names
	}
	words := slices.Concat(i.complete(command, ""), aliases)
	slices.Sort(words)
	for _, word := range slices.Compact(words) {
		if below := strings.TrimSpace(command + " " + word); word != "help" && i.hasCommand(below) {
			names = append(append(names, "command "+below), i.commandsAndFlags(below, aliases)...)
		}
	}
	return names
}

// sample returns a flag with a value that the command accepts, or without a value if it needs none.
func (i *inspector) sample(command, flag string) (string, bool) {
	for _, value := range []string{"", "=1", "=1s", "=skip", "=warn", "=warning", "=none", "=close", "=a=b"} {
		_, err := i.help(command, flag+value)
		if err == nil || strings.Contains(err.Error(), "unknown flag") {
			return flag + value, err == nil
		}
	}
	return "", false
}

// complete returns the words that a shell offers after a command and a prefix.
func (i *inspector) complete(command, prefix string) (words []string) {
	args := slices.Concat([]string{"__complete"}, strings.Fields(command), []string{prefix})
	for line := range strings.Lines(harness.Output(i.t, i.dir, i.program, args...)) {
		if word, _, described := strings.Cut(line, "\t"); described {
			words = append(words, word)
		}
	}
	return words
}
