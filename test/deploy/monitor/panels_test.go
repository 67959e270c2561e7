package monitor

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// TestPanelsTellTheTruthInFailures evaluates panels with promtool, in states that are hard to arrange with real nodes.
func TestPanelsTellTheTruthInFailures(t *testing.T) {
	promtool, expressions := tool(t, "promtool"), allExpressions(t)
	// Each metric has the values of the nodes n0, n1 and so on. "_" omits a node.
	for name, c := range map[string]struct {
		panel   string
		metrics map[string]string
		labels  string
		want    float64
	}{
		"the leader cannot commit": {panel: "Writes accepted", want: 0,
			metrics: map[string]string{"up": "1 1 1", "mainstem_raft_has_leader": "1 1 1", "mainstem_accepts_writes": "0 0 0"}},
		"only a replaced leader refuses writes": {panel: "Writes accepted", want: 1,
			metrics: map[string]string{"up": "1 1 1", "mainstem_raft_has_leader": "1 1 1", "mainstem_accepts_writes": "0 1 1"}},
		"no node can be scraped": {panel: "Writes accepted", want: -1, metrics: map[string]string{"up": "0 0 0"}},
		"no target exists":       {panel: "Writes accepted", want: -1},
		"the nodes are too old to answer": {panel: "Writes accepted", want: 0.5,
			metrics: map[string]string{"up": "1 1 1", "mainstem_raft_has_leader": "1 1 1"}},
		"a read replica has an outdated tolerance": {panel: "Nodes that may fail", want: 0,
			metrics: map[string]string{"mainstem_raft_failure_tolerance": "0 0 _ 1", "mainstem_read_replica": "0 0 _ 1"}},
		"a replaced leader still claims its role": {panel: "Leader", want: 1, labels: `mainstem_raft_is_leader{job="m",instance="n1"}`,
			metrics: map[string]string{"mainstem_raft_is_leader": "1 1 0", "mainstem_raft_term": "4 5 5"}},
		"a single node reaches itself": {panel: "Reachable members", want: 1, labels: `{job="m",instance="n0"}`,
			metrics: map[string]string{"mainstem_raft_peers": "1"}},
		"a node that is behind sees a hung call": {panel: "Longest running call", want: 2, labels: `{job="m"}`,
			metrics: map[string]string{"mainstem_subscription_longest_call_seconds": "900 2", "mainstem_raft_applied_index": "10 99"}},
	} {
		t.Run(name, func(t *testing.T) {
			type object = map[string]any
			var input []object
			for metric, values := range c.metrics {
				for i, value := range strings.Fields(values) {
					input = append(input, object{"series": fmt.Sprintf(`%s{job="m",instance="n%d"}`, metric, i), "values": value})
				}
			}
			content, err := yaml.Marshal(object{"tests": []object{{"interval": "1m", "input_series": input, "promql_expr_test": []object{{
				"expr": expressions["panel "+c.panel+" A"], "eval_time": "0m", "exp_samples": []object{{"labels": c.labels, "value": c.want}},
			}}}}})
			if err != nil {
				t.Fatal(err)
			}
			path := filepath.Join(t.TempDir(), "test.yml")
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Fatal(err)
			}
			run(t, "", promtool, "test", "rules", path)
		})
	}
}
