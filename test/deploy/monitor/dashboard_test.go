package monitor

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
)

type dashboard struct {
	Panels      []panel
	Annotations struct {
		List []struct{ Name, Expr string }
	}
}

type panel struct {
	Type, Title, Description string
	Collapsed                bool
	Panels                   []panel // of a collapsed row
	Options                  struct{ Content string }
	Targets                  []struct {
		RefID, Expr string
		Instant     bool
	}
}

func readDashboard(t *testing.T) (board dashboard) {
	t.Helper()
	if err := json.Unmarshal([]byte(read(t, "deploy", "grafana", "mainstem.json")), &board); err != nil {
		t.Fatal(err)
	}
	return board
}

func TestDashboardShowsFiveValuesAndTheProblemsFirst(t *testing.T) {
	var visible []string
	for _, p := range readDashboard(t).Panels[1:] {
		if p.Type == "row" {
			if !p.Collapsed || len(p.Panels) < 2 || p.Panels[0].Options.Content == "" {
				t.Errorf("row %q is not collapsed, or has no description", p.Title)
			}
			continue
		}
		visible = append(visible, p.Title)
		// A range query would show the last good value after all nodes have stopped.
		if p.Description == "" || !p.Targets[0].Instant {
			t.Errorf("panel %q has no description, or no instant query", p.Title)
		}
	}
	want := []string{"Writes accepted", "Nodes that may fail", "Append latency, p99", "Errors", "Free disk",
		"Current conditions", "Firing alerts"}
	if !slices.Equal(visible, want) {
		t.Errorf("got %q, want %q", visible, want)
	}
}

// TestPercentilesOfAPanelHaveOneWindow prevents a p99.9 below the p99. A recording rule has a window of its own.
func TestPercentilesOfAPanelHaveOneWindow(t *testing.T) {
	window := regexp.MustCompile(`\[[^]]+\]|:p\d+_rate\w+`)
	for _, row := range readDashboard(t).Panels {
		for _, p := range row.Panels {
			windows := map[string]bool{}
			for _, target := range p.Targets {
				if strings.Contains(target.Expr, "histogram_quantile") || strings.Contains(target.Expr, ":p9") {
					windows[window.FindString(target.Expr)] = true
				}
			}
			if len(windows) > 1 {
				t.Errorf("panel %q has the windows %q", p.Title, keys(windows))
			}
		}
	}
}

// TestEachQueryFollowsTheSelectedCluster checks each selector, because the labels namespace and job identify a cluster.
func TestEachQueryFollowsTheSelectedCluster(t *testing.T) {
	selector := regexp.MustCompile(`\b(?:(?:mainstem|go|process)[_:][\w:]+|ALERTS|up)\b(\{[^}]*\})?`)
	board := readDashboard(t)
	var expressions []string
	for _, a := range board.Annotations.List {
		expressions = append(expressions, a.Expr)
	}
	for _, row := range board.Panels {
		for _, p := range append(row.Panels, row) {
			for _, target := range p.Targets {
				expressions = append(expressions, target.Expr)
			}
		}
	}
	for _, s := range selector.FindAllString(strings.Join(expressions, "\n"), -1) {
		if !strings.Contains(s, `namespace=~"$namespace`) || !strings.Contains(s, `job=~"$job`) {
			t.Errorf("%s ignores the selected cluster", s)
		}
	}
}

// allExpressions returns the expressions of the rules and of the dashboard, by their location.
func allExpressions(t *testing.T) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, r := range rules(t) {
		all["rule "+r.Alert+r.Record+" "+r.Labels["severity"]+r.Labels["cause"]] = r.Expr
	}
	board := readDashboard(t)
	for _, outer := range board.Panels {
		for _, p := range append(outer.Panels, outer) {
			for _, target := range p.Targets {
				all["panel "+p.Title+" "+target.RefID] = expandVariables(target.Expr)
			}
		}
	}
	for _, a := range board.Annotations.List {
		all["annotation "+a.Name] = expandVariables(a.Expr)
	}
	if len(all) < 80 {
		t.Fatalf("found only %d expressions", len(all))
	}
	return all
}

// expandVariables replaces the variables of Grafana in an expression.
func expandVariables(expr string) string {
	return strings.NewReplacer("$__rate_interval", "1m", "$namespace", ".*", "$job", ".*", "$instance", ".*",
		"$subscription", ".*").Replace(expr)
}

// metricPattern matches the name of a metric.
var metricPattern = regexp.MustCompile(`\b(?:mainstem|go|process)_[a-z0-9_]+`)

// recordPattern matches the name of a recording rule.
var recordPattern = regexp.MustCompile(`\bmainstem:[a-z0-9_:]+`)

func TestRecordingRulesAreUsed(t *testing.T) {
	used, recorded := map[string]bool{}, map[string]bool{}
	for _, expr := range allExpressions(t) {
		for _, name := range recordPattern.FindAllString(expr, -1) {
			used[name] = true
		}
	}
	for _, r := range rules(t) {
		if r.Record != "" {
			recorded[r.Record] = true
		}
	}
	for name := range used {
		if !recorded[name] {
			t.Errorf("%s is used, but there is no such recording rule", name)
		}
	}
	if unused := slices.DeleteFunc(keys(recorded), func(name string) bool { return used[name] }); len(unused) > 1 {
		t.Errorf("unused recording rules: %q", unused)
	}
}

func keys(m map[string]bool) (out []string) {
	for k := range m {
		out = append(out, k)
	}
	slices.Sort(out)
	return out
}
