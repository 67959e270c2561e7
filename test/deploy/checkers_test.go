package deploy

import (
	"strings"
	"testing"

	"mainstem/test/tiers"
)

// TestKubeScore checks the chart with kube-score. The chart deliberately breaks two of its rules. It sets no
// CPU limit, because throttling delays all appends. It does not always pull the image, because a restart must not
// depend on the registry.
func TestKubeScore(t *testing.T) {
	tiers.Require(t, tiers.Release)
	score := tool(t, "kube-score")
	for name, values := range validValues {
		if name == "disabled parts" { // kube-score requires these parts
			continue
		}
		t.Run(name, func(t *testing.T) {
			out, err := run(render(t, values), score, "score", "--output-format", "ci", "--kubernetes-version", "v1.34",
				"--ignore-container-cpu-limit", "--ignore-test", "container-image-pull-policy",
				"--exit-one-on-warning", "-")
			if err != nil {
				t.Errorf("%v\n%s", err, problems(out))
			}
			if !strings.Contains(out, "[OK]") {
				t.Errorf("kube-score checked nothing:\n%s", out)
			}
		})
	}
}

// problems returns the lines of kube-score that are neither OK nor skipped.
func problems(out string) string {
	var b strings.Builder
	for line := range strings.Lines(out) {
		if !strings.HasPrefix(line, "[OK]") && !strings.HasPrefix(line, "[SKIPPED]") {
			b.WriteString(line)
		}
	}
	return b.String()
}
