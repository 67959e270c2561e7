package bench

import (
	"fmt"
	"maps"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

const searchText = `Three nodes and an application with %d processes serve more and more chats, until the second readers are more than a
second behind. [Capacity planning](guides/capacity.md#cluster-throughput) interprets the result.

The application uses a client library's chat defaults, and loads history from the store. Each answer has %d tokens in
%d seconds. Its second reader joins after a second, through another client and another node. The model only yields the tokens, and
the application has neither an AI framework nor an HTTP server. A real application therefore needs more CPU time.

- Each row uses a fresh cluster. Turns start at a fixed rate, and the measurement takes %d seconds after the first answer has ended.
- Latency is measured from when a token is due. The sender's tokens bypass the nodes. A load is too high if
  the second readers' p99 exceeds a second, or a turn fails.
- *Commit* is the mean time to replicate an entry to a quorum. *Applying* is the utilisation of the leader's
  serial apply loop. Both include waiting for a CPU.
- Fsyncs are for the leader's log, memory is for the largest node, and connections are summed over all nodes.`

func searchSection() section {
	return section{title: "Answers of one cluster", search: searchAnswers,
		text: fmt.Sprintf(searchText, runtime.NumCPU(), chatTokens, answerMs/1000, windowMs/1000)}
}

// searchAnswers returns the table of all loads that it has tried, or "" if the flag -run has excluded one.
func searchAnswers(t *testing.T) string {
	js, python := filepath.Join(harness.Root(t), "sdk", "js"), filepath.Join(harness.Root(t), "sdk", "python")
	head := []string{"package", "answers", "second reader, p50", "p99", "sender, p99", "cores of the application",
		"cores of the leader", "of the followers", "commands/s", "commit", "applying", "fsyncs/s", "memory", "connections"}
	table, isComplete := tableLine(head)+"|"+strings.Repeat("---|", len(head))+"\n", true
	for _, app := range []struct {
		language, script string
		printProgram     []string
	}{
		{"JavaScript", js + "/test/chats.bench.ts", []string{js + "/setup.sh", "node"}},
		{"Python", python + "/tests/bench_chats.py", []string{python + "/run.sh", "which", "python"}},
	} {
		loads := map[int]chatLoad{}
		t.Run(app.language, func(t *testing.T) {
			command := []string{output(t, app.printProgram[0], app.printProgram[1:]...), app.script}
			keepsUp := func(answers int) bool {
				// The end of the subtest stops the cluster.
				t.Run(strconv.Itoa(answers), func(t *testing.T) {
					l := runChats(t, command, answers)
					loads[answers] = l
					t.Log(l.cells(), l.failures[:min(3, len(l.failures))])
				})
				l, measured := loads[answers]
				isComplete = isComplete && measured
				return measured && l.keepsUp()
			}
			if testing.Short() {
				keepsUp(10)
			} else {
				searchLimit(keepsUp)
			}
		})
		name := "**" + app.language + "**"
		for _, answers := range slices.Sorted(maps.Keys(loads)) {
			table, name = table+tableLine(append([]string{name}, loads[answers].cells()...)), ""
		}
		isComplete = isComplete && len(loads) > 0
	}
	if !isComplete {
		return ""
	}
	return table
}

// searchLimit doubles the number of answers until it is too high, and then halves the remaining interval twice.
func searchLimit(keepsUp func(answers int) bool) {
	low, high := 0, 200
	for keepsUp(high) {
		low, high = high, 2*high
	}
	for range 2 {
		if middle := (low + high) / 2; keepsUp(middle) {
			low = middle
		} else {
			high = middle
		}
	}
}

// usage has the counters of a cluster and its application at one moment.
type usage struct {
	at          time.Time
	application time.Duration
	nodes       []nodeUsage // The leader is first.
}

type nodeUsage struct {
	cpu     time.Duration
	memory  float64 // in MiB
	metrics string
}

func usageOf(t *testing.T, cluster running, application []int) usage {
	u := usage{at: time.Now(), application: cpuTimeOf(application)}
	for _, pid := range cluster.pids {
		u.nodes = append(u.nodes, nodeUsage{cpu: cpuTimeOf([]int{pid}), memory: residentMiB([]int{pid})})
	}
	for i, n := range cluster.nodes {
		u.nodes[i].metrics = string(download(t, n, "/metrics"))
	}
	if leader := slices.IndexFunc(u.nodes, func(n nodeUsage) bool { return sumOf(n.metrics, "mainstem_raft_is_leader") == 1 }); leader > 0 {
		u.nodes[0], u.nodes[leader] = u.nodes[leader], u.nodes[0]
	}
	return u
}

// cells returns the line of a load, without the language.
func (l chatLoad) cells() []string {
	seconds := l.last.at.Sub(l.first.at).Seconds()
	cores := func(first, last time.Duration) string { return fmt.Sprintf("%.2f", (last-first).Seconds()/seconds) }
	nodeCores := func(i int) string { return cores(l.first.nodes[i].cpu, l.last.nodes[i].cpu) }
	perSecond := func(i int, metric string) float64 {
		return (sumOf(l.last.nodes[i].metrics, metric) - sumOf(l.first.nodes[i].metrics, metric)) / seconds
	}
	delay := func(sorted []int, percent int) string {
		if ms := percentile(sorted, percent); ms <= behindMsMax {
			return fmt.Sprint(ms, " ms")
		}
		return "over 1 s"
	}
	var commands, memory, connections float64
	for i, n := range l.last.nodes {
		commands += perSecond(i, "mainstem_batch_commands_sum")
		memory = max(memory, n.memory)
		connections += sumOf(n.metrics, "mainstem_connections")
	}
	answers := strconv.Itoa(l.answers)
	if !l.keepsUp() {
		answers += ", too high"
	}
	if len(l.failures) > 0 {
		answers += fmt.Sprintf("; %d failed", len(l.failures))
	}
	return []string{answers, delay(l.reader, 50), delay(l.reader, 99), delay(l.sender, 99),
		cores(l.first.application, l.last.application), nodeCores(0), nodeCores(1) + ", " + nodeCores(2), fmt.Sprintf("%.0f", commands),
		number(1000*perSecond(0, "mainstem_raft_commit_seconds_sum")/perSecond(0, "mainstem_raft_commit_seconds_count"), "ms"),
		fmt.Sprintf("%.1f %%", 100*perSecond(0, "mainstem_apply_seconds_sum")),
		fmt.Sprintf("%.0f", perSecond(0, `mainstem_fsync_seconds_count{store="log"}`)), number(memory, "MiB"), fmt.Sprint(connections)}
}

func TestSearchEnclosesTheLimit(t *testing.T) {
	var tried []int
	searchLimit(func(answers int) bool {
		tried = append(tried, answers)
		return answers <= 530
	})
	if want := []int{200, 400, 800, 600, 500}; !slices.Equal(tried, want) {
		t.Errorf("got %v, want %v", tried, want)
	}
}
