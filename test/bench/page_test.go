package bench

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/cmd/mainstem/bench"
	"mainstem/test/harness"
)

// introduction is the text before the tables. ´ stands for a backquote.
const introduction = `# Benchmarks

This page reports throughput, latency and resource usage. ´make bench´ regenerates all but the long runs, and
´make bench SECTIONS=Consumers´ regenerates one section, so each section says when and where it ran. Do not
compare figures across machines; [measure your own](guides/capacity.md#measure-your-cluster) instead.
´make bench BASELINE=COMMIT´ compares two Mainstem versions.

## Method

**Compare the ratios.** Absolute values depend on the machine, whose CPUs and disk are shared by the client
and all nodes. Its cores are virtual, and their speed can change by a factor of two during a run. Unless stated
otherwise, there is no network latency, and connections use HTTP/1.1 without TLS or credentials.

- Servers run one at a time, in reverse order each round, and always start empty. Results are medians across
  rounds.
- Short runs take %v, after a warm-up of 1s. That is too short for compactions, so plan with the [steady state](#steady-state).
- Messages are 256 bytes of JSON with varied words, unless stated otherwise.
- The client reads all messages back. A run is valid only if no message is lost, duplicated or
  reordered.
- A ratio divides Mainstem's first figure by that row's. Above 1 is better for throughput, and worse for
  latency and memory. The range across rounds is in parentheses. Differences below 10 %% are noise, and single
  rounds can vary by 50 %%.
- If a workload has several Mainstem rows, ratios use the first.
- Fsync latency is the median from ´mainstem bench disk´, just before the run.
- CPU time is summed over all nodes, unless a column says otherwise.

| server | what it is | when it acknowledges an append |
|---|---|---|
| Mainstem | default settings, without a tier | after an fsync; with three nodes, on a quorum |
| NATS | nats-server 2.15.3 with JetStream, file storage and three replicas | *durable*, with ´sync_interval: always´: after an fsync on a quorum; *default*: before an fsync |
| etcd | etcd 3.7.4 with default settings; three nodes | after an fsync on a quorum |
| Rust server | the crate durable-streams 0.1.5 with ´--durability wal´; one node | after an fsync |
`

// page has the measured sections of docs/benchmarks.md.
type page struct {
	sections []section
	origin   string // when and where they were measured
	rounds   int
	results  map[string][]series // by the name of the row
}

// update returns the text of the page with a new introduction and the measured sections. Other sections stay.
func (p page) update(text string) string {
	parts := []string{fmt.Sprintf(introduction, measured)}
	for _, part := range strings.Split(text, "\n## ")[1:] {
		if !strings.HasPrefix(part, "Method\n") {
			parts = append(parts, part)
		}
	}
	for _, s := range p.sections {
		if s.script != "" {
			continue
		}
		rounds := p.rounds
		if len(s.rows) == 1 && s.rows[0].once {
			rounds = 1
		}
		part := fmt.Sprintf("%s\n\n%s\n\n%s Rounds: %d.\n\n%s", s.title, s.text, p.origin, rounds, s.table(p.results))
		if at := indexOf(s.title, parts); at >= 0 {
			parts[at] = part
		} else {
			parts = slices.Insert(parts, placeOf(s.title, parts), part)
		}
	}
	return strings.ReplaceAll(strings.Join(parts, "\n## "), "´", "`")
}

// placeOf returns the index for a new section: before the first of the parts that follows it in the list of sections.
func placeOf(title string, parts []string) int {
	follows := false
	for _, s := range sections() {
		if at := indexOf(s.title, parts); follows && at >= 0 {
			return at
		}
		follows = follows || s.title == title
	}
	return len(parts)
}

func indexOf(title string, parts []string) int {
	return slices.IndexFunc(parts, func(part string) bool { return strings.HasPrefix(part, title+"\n") })
}

// summary returns only the measured rows.
func (p page) summary() (text string) {
	for _, s := range p.sections {
		if slices.ContainsFunc(s.rows, func(r row) bool { return len(p.results[r.name]) > 0 }) {
			text += "\n" + s.table(p.results)
		}
	}
	return text
}

// unavailable is the result of a server or a load that this machine cannot run.
const unavailable = "not available on this machine"

func (p page) isComplete() bool {
	for _, s := range p.sections {
		for _, r := range s.rows {
			all := p.results[r.name]
			if len(all) < len(r.servers) || slices.ContainsFunc(all, func(s series) bool { return s.problem == unavailable }) {
				return false
			}
		}
	}
	return true
}

// headlines are the lines of the table in the README. Their loads use the client libraries, as users do.
var headlines = []struct {
	load, row string
	value     int // index in the values of the row
	rivals    []string
}{
	{"the pipeline: message IDs, an age limit, a consumer group and live readers", everythingOn, 0, []string{natsUndelayed}},
	{"the pipeline with a 2 ms fsync and 64 writers", withSlowFsync, 0, []string{natsUndelayed}},
	{"the pipeline with a stream per order", streamPerOrder, 0, []string{natsUndelayed}},
	{"appends to 10,000 streams", "appends to 10,000 streams", 0, []string{natsUndelayed}},
	{"three nodes, a consumer of 10,000 streams with 10 messages each", "backlog of 10 messages in each of 10,000 streams", 0,
		[]string{natsDurable}},
	{"three nodes, median latency to a consumer", "light load of 3 messages/s", 0, []string{natsDurable}},
}

// updateHeadlines returns the text of the README with those figures of its table that were measured. A new line precedes
// that of the next headline.
func (p page) updateHeadlines(readme string) string {
	for i, h := range slices.Backward(headlines) {
		r := rowNamed(h.row)
		v := r.values[h.value]
		var rivals []string
		for _, name := range h.rivals {
			if rival, found := resultOf(p.results[h.row], name); found {
				rivals = append(rivals, strings.TrimSuffix(name, ", three nodes")+": "+number(rival.median(v), v.unit))
			}
		}
		own, found := resultOf(p.results[h.row], r.servers[0])
		if !found || len(rivals) < len(h.rivals) { // All figures of a line must come from the same measurement.
			continue
		}
		line := tableLine([]string{h.load, number(own.median(v), v.unit), strings.Join(rivals, "; ")})
		if !strings.Contains(readme, "| "+h.load+" |") && i+1 < len(headlines) {
			next := "| " + headlines[i+1].load + " |"
			readme = strings.Replace(readme, next, line+next, 1)
		}
		readme = regexp.MustCompile(`\| `+h.load+` \|.*\n`).ReplaceAllLiteralString(readme, line)
	}
	return readme
}

func tableLine(cells []string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// table returns the results of a section, with one line for each server of a row.
func (s section) table(results map[string][]series) string {
	head := []string{"load", "server", "result"}
	if s.columns {
		head = head[:2]
		for _, v := range s.rows[0].values {
			head = append(head, v.name)
		}
	}
	if s.variants {
		head = append(head, "this line / the first")
	} else if slices.ContainsFunc(s.rows, func(r row) bool { return len(r.servers) > 1 }) {
		head = append(head, "Mainstem / this server")
	}
	text := tableLine(head) + "|" + strings.Repeat("---|", len(head)) + "\n"
	for _, r := range s.rows {
		load := "**" + r.name + "**"
		if r.once {
			load += ", one round"
		}
		for _, result := range results[r.name] {
			cells := make([]string, len(head))
			copy(cells, append([]string{load, result.server}, s.cells(r, result, results[r.name])...))
			text, load = text+tableLine(cells), ""
		}
	}
	return text
}

// cells returns the figures of one of all results of a row.
func (s section) cells(r row, result series, all []series) []string {
	if result.problem != "" {
		return []string{result.problem}
	}
	cells := []string{r.describe(result.median)}
	if s.columns {
		cells = nil
		for _, v := range r.values {
			cells = append(cells, number(result.median(v), v.unit))
		}
	}
	ratio := ""
	if ours, found := resultOf(all, r.servers[0]); found && !isMainstem(result.server) {
		ratio = ours.ratio(r.values[r.compared], result)
	}
	if first, found := resultOf(all, r.servers[0]); found && s.variants && result.server != first.server {
		ratio = result.ratio(r.values[r.compared], first)
	}
	return append(cells, ratio)
}

// resultOf returns the series of a server, unless it has a problem.
func resultOf(all []series, server string) (series, bool) {
	at := slices.IndexFunc(all, func(s series) bool { return s.server == server && s.problem == "" })
	if at < 0 {
		return series{}, false
	}
	return all[at], true
}

// describe returns the values of a row that were measured.
func (r row) describe(figureOf func(value) float64) string {
	var figures []string
	for _, v := range r.values {
		if figure := figureOf(v); !math.IsNaN(figure) {
			figures = append(figures, v.describe(figure))
		}
	}
	return strings.Join(figures, ", ")
}

// describe returns a figure with the name and the unit of the value.
func (v value) describe(figure float64) string {
	return strings.TrimSpace(v.name + " " + number(figure, v.unit))
}

func number(v float64, unit string) string {
	switch {
	case math.IsNaN(v):
		return ""
	case v >= 1e6:
		return fmt.Sprintf("%.2fM %s", v/1e6, unit)
	case v >= 10_000:
		return fmt.Sprintf("%.1fk %s", v/1e3, unit)
	case v >= 100:
		return fmt.Sprintf("%.0f %s", v, unit)
	case v >= 10:
		return fmt.Sprintf("%.1f %s", v, unit)
	}
	return strings.TrimSpace(fmt.Sprintf("%.2f %s", v, unit))
}

// origin describes the date, the program, the machine and its disk.
func origin(t *testing.T) string {
	model := "unknown processor"
	if data, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		for l := range strings.Lines(string(data)) {
			if name, value, ok := strings.Cut(l, ":"); ok && strings.TrimSpace(name) == "model name" {
				model = strings.TrimSpace(value)
				break
			}
		}
	}
	// Both values stay 0 on a system without these files.
	var memoryKiB uint64
	var load float64
	data, _ := os.ReadFile("/proc/meminfo")
	_, _ = fmt.Sscanf(string(data), "MemTotal: %d", &memoryKiB)
	data, _ = os.ReadFile("/proc/loadavg")
	_, _ = fmt.Sscan(string(data), &load)
	commit := "unknown"
	if out, err := exec.Command("git", "describe", "--always", "--exclude", "*").Output(); err == nil {
		commit = strings.TrimSpace(string(out))
	}
	// The results of an earlier section do not change the program.
	if exec.Command("git", "diff", "--quiet", "HEAD", "--", ":/", ":(top,exclude)*.md").Run() != nil {
		commit += " with changes"
	}
	disk := "unknown"
	if out, err := exec.Command("findmnt", "-n", "-o", "FSTYPE", "-T", os.TempDir()).Output(); err == nil {
		disk = strings.TrimSpace(string(out))
	}
	return fmt.Sprintf("Measured on %s with commit %s: %s, %d processors, %d GiB, load average %.1f at the start.\n"+
		"The disk has %s, and an fsync takes %s.", time.Now().UTC().Format(time.DateOnly), commit, model, runtime.NumCPU(),
		memoryKiB>>20, load, disk, number(fsyncMs(t), "ms"))
}

// fsyncMs returns the median time of a small write and its fsync on the disk of the servers.
func fsyncMs(t *testing.T) float64 {
	var result struct {
		Latency struct{ P50 float64 } `json:"latency_microseconds"`
	}
	// The command also fails after a measurement of a slow disk.
	out, err := exec.Command(harness.Binary(t), "bench", "disk", os.TempDir(), "--duration", "1s", "--json").Output()
	if json.Unmarshal(out, &result) != nil {
		t.Fatalf("mainstem bench disk: %v: %s", err, out)
	}
	return result.Latency.P50 / 1000
}

func seriesOf(server, figure string, values ...float64) series {
	s := series{server: server}
	for _, v := range values {
		s.samples = append(s.samples, &bench.Result{Rates: map[string]float64{figure: v}})
	}
	return s
}

func TestPageShowsMediansAndRatios(t *testing.T) {
	p := page{sections: sections(), results: map[string][]series{"64 MB from memory, 4 readers": {
		seriesOf(oneNode, "MB/s", 1000, 4000, 2000), seriesOf(threeNodes, "MB/s", 500, 500, 500),
		seriesOf(rust, "MB/s", 4000, 4000, 5000), {server: etcd, problem: "not available"},
	}}}
	const want = `| **64 MB from memory, 4 readers** | Mainstem, one node | 2000 MB/s |  |
|  | Mainstem, three nodes | 500 MB/s |  |
|  | Rust server | 4000 MB/s | 0.50 (0.25 to 1.00) |
|  | etcd | not available |  |
`
	if got := p.update(""); !strings.Contains(got, want) {
		t.Errorf("got\n%s\nwant in it\n%s", got, want)
	}
}

func TestOnlyMeasuredHeadlinesChange(t *testing.T) {
	p := page{results: map[string][]series{streamPerOrder: {
		seriesOf(nodesWithRule, throughput.name, 2000), seriesOf(natsUndelayed, throughput.name, 4000),
	}}}
	const other, next = "| three nodes, 1 writer | 7 |  |\n", "| appends to 10,000 streams | 8 |  |\n"
	const line = "| the pipeline with a stream per order | 2000 messages/s | NATS, durable: 4000 messages/s |\n"
	if got := p.updateHeadlines("| the pipeline with a stream per order | 5 | 6 |\n" + other); got != line+other {
		t.Errorf("got the headlines\n%swant only a new first one", got)
	}
	if got := p.updateHeadlines(other + next); got != other+line+next {
		t.Errorf("got the headlines\n%swant one more in the middle", got)
	}
}

func TestVariantsAreComparedWithTheFirstOne(t *testing.T) {
	got := gzipSection().table(map[string][]series{"catch-up read": {
		seriesOf(plainReads, throughput.name, 200), seriesOf(gzipReads, throughput.name, 300),
	}})
	if !strings.Contains(got, "µs |  |\n") || !strings.HasSuffix(got, "µs | 1.50 (1.50 to 1.50) |\n") {
		t.Errorf("got\n%swant only the ratio 1.50, in the last line", got)
	}
}

func TestPageInsertsANewSectionInItsPlace(t *testing.T) {
	got := page{sections: []section{millionSection()}}.update("# Old\n\n## Pipeline\n\nKept.\n\n## Consumers\n\nKept.\n")
	titles := regexp.MustCompile(`(?m)^## .*`).FindAllString(got, -1)
	if want := []string{"## Method", "## Pipeline", "## A million streams", "## Consumers"}; !slices.Equal(titles, want) {
		t.Errorf("got %q, want %q", titles, want)
	}
}

func TestPageKeepsTheSectionsThatWereNotMeasured(t *testing.T) {
	p := page{sections: []section{{title: "B", text: "New."}}, origin: "Today.", rounds: 3}
	got := p.update("# Old\n\n## Method\n\nOld.\n\n## A\n\nKept.\n\n## B\n\nOld.\n\n## B too\n\nKept.\n")
	want := fmt.Sprintf(introduction, measured) + "\n## A\n\nKept.\n\n## B\n\nNew.\n\nToday. Rounds: 3.\n\n" +
		p.sections[0].table(nil) + "\n## B too\n\nKept.\n"
	if want = strings.ReplaceAll(want, "´", "`"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
