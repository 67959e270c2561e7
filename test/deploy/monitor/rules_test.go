package monitor

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// rulesFile contains the fields of a rules file that the tests use.
type rulesFile struct {
	Groups []struct {
		Name  string
		Rules []rule
	}
}

type rule struct {
	Record, Alert, Expr string
	Labels, Annotations map[string]string
}

func rules(t *testing.T) (all []rule) {
	t.Helper()
	var f rulesFile
	if err := yaml.Unmarshal([]byte(read(t, "deploy", "prometheus", "mainstem.rules.yml")), &f); err != nil {
		t.Fatal(err)
	}
	for _, g := range f.Groups {
		all = append(all, g.Rules...)
	}
	return all
}

// alertNames are the names of all alerts without the prefix.
var alertNames = []string{"AllNodesDown", "AppendErrorBudgetBurn", "ApplyLag", "BackupStale", "CertificateExpiry",
	"ClockSkew", "Condition", "CorruptionDetected", "DeliveryLag",
	"DiskWatermark", "DiskWillFill", "FsyncSlow", "LeaderFlapping", "LimitUsage", "MemberDown", "MessagesLost", "NoLeader", "NoWorkers",
	"QuorumAtRisk", "ReplicaDivergence", "RunsNotTaken", "ScrapeFailed", "StreamsStuck", "TargetsAbsent", "TaskStuck", "TierBacklog",
	"TierDamaged", "TierUnavailable"}

// sharedRunbooks has the alerts whose page in docs/runbooks has another name.
var sharedRunbooks = map[string]string{"MessagesLost": "Consumers", "NoWorkers": "Consumers", "StreamsStuck": "Consumers"}

func TestAlertsHaveRunbooks(t *testing.T) {
	var seen []string
	for _, r := range rules(t) {
		if r.Alert == "" {
			continue
		}
		name := strings.TrimPrefix(r.Alert, "Mainstem")
		seen = append(seen, name)
		runbook := cmp.Or(sharedRunbooks[name], name)
		if want := "{{ $externalURL }}/user/runbooks/" + runbook + ".md"; r.Annotations["runbook_url"] != want {
			t.Errorf("%s: got runbook %q, want %q", name, r.Annotations["runbook_url"], want)
			continue
		}
		page := read(t, "docs", "runbooks", runbook+".md")
		for _, part := range []string{"# " + runbook + "\n", name, "\n## Check\n", "\n## Fix\n"} {
			if !strings.Contains(page, part) {
				t.Errorf("the runbook of %s does not contain %q", name, part)
			}
		}
		if r.Annotations["summary"] == "" || r.Annotations["description"] == "" ||
			!slices.Contains([]string{"warning", "critical"}, r.Labels["severity"]) {
			t.Errorf("%s: got annotations %v and labels %v", name, r.Annotations, r.Labels)
		}
	}
	slices.Sort(seen)
	if got := slices.Compact(seen); !slices.Equal(got, alertNames) {
		t.Errorf("got alerts %q, want %q", got, alertNames)
	}
}

// TestAlertsAreTested checks that the tests for promtool contain a case in which each alert fires,
// and one in which it does not.
func TestAlertsAreTested(t *testing.T) {
	fires, silent := map[string]bool{}, map[string]bool{}
	for _, file := range ruleTests {
		var f struct {
			Tests []struct {
				Expr []struct {
					Expr    string
					Samples []any `yaml:"exp_samples"`
				} `yaml:"promql_expr_test"`
			}
		}
		if err := yaml.Unmarshal([]byte(read(t, "deploy", "prometheus", file)), &f); err != nil {
			t.Fatal(err)
		}
		for _, test := range f.Tests {
			for _, e := range test.Expr {
				name := regexp.MustCompile(`alertname="Mainstem(\w+)"`).FindStringSubmatch(e.Expr)[1]
				(map[bool]map[string]bool{true: fires, false: silent})[len(e.Samples) > 0][name] = true
			}
		}
	}
	for _, name := range alertNames {
		if !fires[name] || !silent[name] {
			t.Errorf("%s: a test expects it to fire: %v; a test expects it not to fire: %v", name, fires[name],
				silent[name])
		}
	}
}

var ruleTests = []string{"mainstem.rules.test.yml", "mainstem.rules.slow.test.yml", "mainstem.rules.consumers.test.yml"}

func TestPromtool(t *testing.T) {
	promtool := tool(t, "promtool")
	run(t, "", promtool, "check", "rules", inRepository(t, "deploy", "prometheus", "mainstem.rules.yml"))
	for _, file := range ruleTests {
		run(t, "", promtool, "test", "rules", inRepository(t, "deploy", "prometheus", file))
	}
	dir := t.TempDir() // the files have this layout in the container
	for _, path := range []string{"deploy/compose/prometheus.yml", "deploy/prometheus/mainstem.rules.yml"} {
		if err := os.WriteFile(filepath.Join(dir, filepath.Base(path)), []byte(read(t, path)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, file := range []string{
		filepath.Join(dir, "prometheus.yml"), inRepository(t, "deploy", "prometheus", "prometheus.yml"),
	} {
		if out := run(t, "", promtool, "check", "config", file); !strings.Contains(out, "rules found") {
			t.Errorf("%s has no rules: %s", file, out)
		}
	}
}
