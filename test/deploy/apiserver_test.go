package deploy

import (
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"mainstem/test/tiers"
)

// applicable returns the rendered objects that the API server can check: it omits objects of the
// Prometheus Operator and the Secrets in existing. It omits hooks unless hooks is true, because
// helm creates them again and does not update them.
func applicable(t *testing.T, rendered string, hooks bool, existing ...string) string {
	t.Helper()
	var b strings.Builder
	for _, o := range parse(t, rendered) {
		if name, _ := o.at("metadata", "name").(string); o["kind"] == "Secret" && slices.Contains(existing, name) {
			continue
		}
		if o["apiVersion"] == operatorAPI || !hooks && o.at("metadata", "annotations", "helm.sh/hook") != nil {
			continue
		}
		text, err := yaml.Marshal(map[string]any(o))
		if err != nil {
			t.Fatal(err)
		}
		b.WriteString("---\n" + string(text))
	}
	return b.String()
}

// TestAPIServerAcceptsTheChart sends the chart to an API server with each combination of values,
// first as an installation and then as an upgrade of the default installation. The API server
// rejects unknown fields and pods that break the restricted Pod Security Standard.
func TestAPIServerAcceptsTheChart(t *testing.T) {
	tiers.Require(t, tiers.Release)
	c := startControlPlane(t)
	c.createDependencies()
	var existing []string // Secrets that `helm upgrade` looks up and does not change; `helm template` cannot do this
	apply := func(values string, hooks bool, more ...string) (string, error) {
		// Without --openapi-patch=false, kubectl parses the schemas of the server for each object.
		args := append([]string{"apply", "--namespace", namespace, "--validate=strict", "--openapi-patch=false",
			"-f", "-"}, more...)
		return c.kubectl(applicable(t, render(t, values), hooks, existing...), args...)
	}
	applyAll := func(t *testing.T, hooks bool, rejected map[string]string) {
		for name, values := range validValues {
			out, err := apply(values, hooks, "--dry-run=server")
			if message := rejected[name]; message != "" {
				if err == nil || !strings.Contains(out, message) {
					t.Errorf("%s: got error %v, want one with %q:\n%s", name, err, message, out)
				}
				continue
			}
			if err != nil || strings.Contains(out, "Warning") {
				t.Errorf("%s: %v\n%s", name, err, out)
			}
		}
	}
	t.Run("installation", func(t *testing.T) { applyAll(t, true, nil) })
	t.Run("upgrade", func(t *testing.T) {
		if out, err := apply("", false); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		delete(renderings, "") // Each run of helm creates another token.
		if out, err := apply("", false, "--dry-run=server"); err == nil || !strings.Contains(out, "immutable") {
			t.Errorf("`helm template` could replace the join token of a running cluster: %v\n%s", err, out)
		}
		existing = []string{"mainstem-join", "mainstem-admin"}
		applyAll(t, false, map[string]string{"storage": "updates to statefulset spec"})
	})
	broken := strings.Replace(applicable(t, render(t, ""), false), "podManagementPolicy:", "podManagementPolice:", 1)
	if out, err := c.kubectl(broken, "apply", "--namespace", namespace, "--validate=strict", "--dry-run=server",
		"-f", "-"); err == nil {
		t.Errorf("the API server accepted an unknown field:\n%s", out)
	}
}

// TestOlderAPIServerAcceptsTheChart finds fields that only newer versions of Kubernetes know.
func TestOlderAPIServerAcceptsTheChart(t *testing.T) {
	tiers.Require(t, tiers.Release)
	c := startAPIServer(t, "older-kube-apiserver")
	c.createDependencies()
	apply := func(objects string) (string, error) {
		return c.kubectl(objects, "apply", "--namespace", namespace, "--validate=strict", "--openapi-patch=false",
			"--dry-run=server", "-f", "-")
	}
	for name, values := range validValues {
		if out, err := apply(applicable(t, render(t, values), true)); err != nil {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
	const newer = "{apiVersion: v1, kind: Service, metadata: {name: newer}, spec: {ports: [{port: 1}], trafficDistribution: PreferClose}}"
	if out, err := apply(newer); err == nil || !strings.Contains(out, "trafficDistribution") {
		t.Errorf("the API server accepted a field of Kubernetes 1.30: %v\n%s", err, out)
	}
}

// createDependencies creates the objects that pods of the chart refer to. A dry run does not create
// them, but the API server needs them to check a pod.
func (c *controlPlane) createDependencies() {
	c.t.Helper()
	const objects = "{apiVersion: v1, kind: ServiceAccount, metadata: {name: mainstem}}\n---\n" +
		"{apiVersion: v1, kind: ServiceAccount, metadata: {name: streams}}\n---\n" +
		"{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: high}, value: 1000}\n"
	if out, err := c.kubectl(objects, "apply", "--namespace", namespace, "-f", "-"); err != nil {
		c.t.Fatalf("%v\n%s", err, out)
	}
}
