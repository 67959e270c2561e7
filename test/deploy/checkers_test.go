package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// TestKubeScore checks the chart with kube-score. The chart deliberately breaks two of its rules. It sets no
// CPU limit, because throttling delays all appends. It does not always pull the image, because a restart must not
// depend on the registry.
func TestKubeScore(t *testing.T) {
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

// TestKubectlValidate checks all fields with the schemas of kubectl-validate.
func TestKubectlValidate(t *testing.T) {
	validate := tool(t, "kubectl-validate")
	dir := t.TempDir()
	files := 0
	for name, values := range validValues {
		for i, o := range parse(t, render(t, values)) {
			if o["apiVersion"] == operatorAPI {
				continue
			}
			text, err := yaml.Marshal(map[string]any(o))
			if err != nil {
				t.Fatal(err)
			}
			file := fmt.Sprintf("%s-%02d.yaml", strings.ReplaceAll(name, " ", "-"), i)
			if err := os.WriteFile(filepath.Join(dir, file), text, 0o600); err != nil {
				t.Fatal(err)
			}
			files++
		}
	}
	out, err := run("", validate, "--version", validateVersion, dir)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Logf("checked %d objects of %d combinations of values", files, len(validValues))
	broken := strings.Replace(render(t, ""), "podManagementPolicy:", "podManagementPolice:", 1)
	if err := os.WriteFile(filepath.Join(dir, "broken.yaml"), []byte(statefulSetOf(t, broken)), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := run("", validate, "--version", validateVersion, filepath.Join(dir, "broken.yaml")); err == nil {
		t.Error("kubectl-validate accepted an unknown field")
	}
}

func statefulSetOf(t *testing.T, rendered string) string {
	t.Helper()
	out, err := yaml.Marshal(map[string]any(findKind(t, parse(t, rendered), "StatefulSet")))
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

// validateVersion is the newest Kubernetes version for which kubectl-validate has schemas.
const validateVersion = "1.30"
