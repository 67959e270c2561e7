package deploy

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// object is a rendered Kubernetes object.
type object map[string]any

func (o object) String() string { return fmt.Sprintf("%v %v", o["kind"], o.at("metadata", "name")) }

// at returns a nested field, or nil if it does not exist.
func (o object) at(path ...string) any {
	var v any = map[string]any(o)
	for _, key := range path {
		m, ok := v.(map[string]any)
		if !ok {
			return nil
		}
		v = m[key]
	}
	return v
}

func parse(t *testing.T, rendered string) (objects []object) {
	t.Helper()
	d := yaml.NewDecoder(strings.NewReader(rendered))
	for {
		var o map[string]any
		if err := d.Decode(&o); err != nil {
			if len(objects) == 0 {
				t.Fatalf("the chart rendered no object: %v", err)
			}
			return objects
		}
		if o != nil {
			objects = append(objects, o)
		}
	}
}

func findKind(t *testing.T, objects []object, kind string) object {
	t.Helper()
	for _, o := range objects {
		if o["kind"] == kind {
			return o
		}
	}
	t.Fatalf("the chart rendered no %s", kind)
	return nil
}

// TestChartRenders checks the chart with helm lint, and that it renders each object once.
func TestChartRenders(t *testing.T) {
	helm := tool(t, "helm")
	for name, values := range validValues {
		t.Run(name, func(t *testing.T) {
			if out, err := run(values, helm, "lint", "--strict", "--quiet", "--kube-version", kubeVersion, chart,
				"--values", "-"); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			seen := map[string]bool{}
			objects := parse(t, render(t, values))
			for _, o := range objects {
				if seen[o.String()] {
					t.Errorf("the chart renders %s twice", o)
				}
				seen[o.String()] = true
				if o.at("metadata", "namespace") != "streams" {
					t.Errorf("%s is not in the namespace of the release", o)
				}
			}
			set := findKind(t, objects, "StatefulSet")
			if service := fmt.Sprintf("Service %v", set.at("spec", "serviceName")); !seen[service] {
				t.Errorf("the StatefulSet refers to %s, which does not exist; got %v", service,
					slices.Sorted(maps.Keys(seen)))
			}
			checkPod(t, set)
		})
	}
}

// checkPod checks what must be true for the pods of the nodes with all values.
func checkPod(t *testing.T, set object) {
	t.Helper()
	pod := object(set.at("spec", "template", "spec").(map[string]any))
	container := object(pod["containers"].([]any)[0].(map[string]any))
	env := map[string]string{}
	for _, e := range container["env"].([]any) {
		e := e.(map[string]any)
		name := e["name"].(string)
		if _, twice := env[name]; twice {
			t.Errorf("%s is set twice", name)
		}
		env[name] = fmt.Sprint(e["value"])
	}
	var timeout int
	if _, err := fmt.Sscanf(env["DS_SERVER__SHUTDOWN_TIMEOUT"], "%ds", &timeout); err != nil {
		t.Fatalf("got shutdown timeout %q", env["DS_SERVER__SHUTDOWN_TIMEOUT"])
	}
	if grace := pod["terminationGracePeriodSeconds"].(int); grace < timeout+5 {
		t.Errorf("got a grace period of %d s with a shutdown timeout of %d s", grace, timeout)
	}
	if host := env["DS_CLUSTER__ADVERTISE_HOST"]; !strings.HasPrefix(host, "$(POD_NAME).") {
		t.Errorf("got advertised host %q, want the DNS name of the pod", host)
	}
	if joins := strings.Count(env["DS_CLUSTER__JOIN"], ":4439"); fmt.Sprint(joins) != env["DS_CLUSTER__BOOTSTRAP_EXPECT"] {
		t.Errorf("got %d addresses to join, but bootstrap_expect is %s", joins, env["DS_CLUSTER__BOOTSTRAP_EXPECT"])
	}
	if root := container.at("securityContext", "readOnlyRootFilesystem"); root != true {
		t.Errorf("got readOnlyRootFilesystem %v", root)
	}
	if liveness := container.at("livenessProbe", "httpGet", "path"); liveness != "/livez" {
		t.Errorf("got liveness probe %v, want /livez, which does not depend on other nodes", liveness)
	}
}

func TestChartRejectsInvalidValues(t *testing.T) {
	for name, c := range invalidValues {
		t.Run(name, func(t *testing.T) {
			out, err := tryRender(t, c.values)
			if err == nil {
				t.Fatalf("the chart accepted %s:\n%.300s", c.values, out)
			}
			if !strings.Contains(err.Error(), c.message) {
				t.Errorf("got error %v, want one with %q", err, c.message)
			}
		})
	}
}

func TestSettingsBecomeEnvironmentVariables(t *testing.T) {
	rendered := render(t, validValues["settings"]) +
		render(t, `config: {streams: {rules: [{pattern: "runs/**", retention_bytes: 10000000, ttl: 24h}]}}`) +
		render(t, `config: {cluster: {max_feature_level: 14}}`)
	for _, want := range []string{
		"- name: DS_CLUSTER__MAX_FEATURE_LEVEL\n              value: \"14\"",
		`value: "[{\"pattern\":\"runs/**\",\"retention_bytes\":10000000,\"ttl\":\"24h\"}]"`,
		"- name: DS_LIMITS__MAX_BODY_BYTES\n              value: \"20MiB\"",
		"- name: DS_LIMITS__MAX_LIVE_READERS\n              value: \"1000000\"",
		"- name: DS_HTTP__CORS_ORIGINS\n              value: \"a.example,b.example\"",
		"- name: DS_AUTH__ALLOW_ANONYMOUS\n              value: \"true\"",
	} {
		if !strings.Contains(rendered, want) {
			t.Errorf("the chart does not render\n%s", want)
		}
	}
}

// TestScalingUpDoesNotChangePods checks that scaling up does not restart the existing pods.
func TestScalingUpDoesNotChangePods(t *testing.T) {
	pod := func(values string) string {
		out, err := yaml.Marshal(findKind(t, parse(t, render(t, values)), "StatefulSet").at("spec", "template"))
		if err != nil {
			t.Fatal(err)
		}
		return string(out)
	}
	if three, five := pod("replicaCount: 3"), pod("replicaCount: 5"); three != five {
		t.Errorf("got different pods with three nodes\n%s\nand with five\n%s", three, five)
	}
}

// TestImmutableFieldsDoNotChange compares the immutable fields of the StatefulSet with a golden
// file. Never change this file: if one of these fields changes, existing installations cannot be
// upgraded.
func TestImmutableFieldsDoNotChange(t *testing.T) {
	golden, err := os.ReadFile(filepath.Join("testdata", "frozen.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"defaults", "five nodes", "tls", "digest", "settings", "extras", "load balancer",
		"monitoring"} {
		t.Run(name, func(t *testing.T) {
			set := findKind(t, parse(t, render(t, validValues[name])), "StatefulSet")
			frozen := map[string]any{"name": set.at("metadata", "name")}
			for _, field := range []string{"selector", "serviceName", "podManagementPolicy", "volumeClaimTemplates"} {
				frozen[field] = set.at("spec", field)
			}
			got, err := yaml.Marshal(frozen)
			if err != nil {
				t.Fatal(err)
			}
			if string(got) != string(golden) {
				t.Errorf("got\n%s\nwant\n%s", got, golden)
			}
			if labels := fmt.Sprint(frozen); strings.Contains(labels, "version:") ||
				strings.Contains(labels, "helm.sh/chart") {
				t.Error("a label that changes with each release is in an immutable field")
			}
		})
	}
}

func TestChartContainsAlertsAndDashboard(t *testing.T) {
	objects := parse(t, render(t, validValues["monitoring"]))
	source, err := os.ReadFile("../../deploy/prometheus/mainstem.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	var rules map[string]any
	if err := yaml.Unmarshal(source, &rules); err != nil {
		t.Fatal(err)
	}
	if got := findKind(t, objects, "PrometheusRule").at("spec"); !reflect.DeepEqual(got, any(rules)) {
		t.Errorf("the PrometheusRule differs from the file: got\n%v\nwant\n%v", got, rules)
	}
	dashboard, err := os.ReadFile("../../deploy/grafana/mainstem.json")
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(findKind(t, objects, "ConfigMap").at("data",
		"mainstem.json")); strings.TrimSpace(got) != strings.TrimSpace(string(dashboard)) {
		t.Errorf("the dashboard differs from the file: got %d bytes, want %d", len(got), len(dashboard))
	}
}

// TestNodesAuthenticateByDefault checks that a default installation has a join token, and that a
// tool that only renders templates cannot replace the token of a running cluster.
func TestNodesAuthenticateByDefault(t *testing.T) {
	tokens := func(values string) (secrets []object) {
		t.Helper()
		delete(renderings, values) // Each run of helm creates another token.
		for _, o := range parse(t, render(t, values)) {
			if o["kind"] == "Secret" && o.at("metadata", "name") == release+"-join" {
				secrets = append(secrets, o)
			}
		}
		return secrets
	}
	first, second := tokens(""), tokens("")
	if len(first) != 1 || len(second) != 1 || first[0].at("data", "join-token") == nil {
		t.Fatalf("got %v, want one Secret with a join token", first)
	}
	if reflect.DeepEqual(first[0].at("data"), second[0].at("data")) {
		t.Fatal("two installations got the same join token")
	}
	if first[0].at("immutable") != true {
		t.Fatal("the Secret is not immutable: `helm template` could replace the join token of a running cluster")
	}
	if own := tokens(ownTokens); len(own) != 0 {
		t.Fatalf("the chart created %v although a Secret exists", own)
	}
}

// The cluster of kubernetes.sh enforces no policy.
func TestNetworkPolicyOpensEachPortOfTheNodes(t *testing.T) {
	objects := renderByName(t, "networkPolicy: {enabled: true}")
	rules := fmt.Sprint(objects["NetworkPolicy mainstem"].at("spec", "ingress"))
	container := objects["StatefulSet mainstem"].at("spec", "template", "spec", "containers").([]any)[0]
	for _, port := range container.(map[string]any)["ports"].([]any) {
		port := port.(map[string]any)
		protocol := cmp.Or(port["protocol"], any("TCP"))
		if want := fmt.Sprintf("port:%v protocol:%v", port["name"], protocol); !strings.Contains(rules, want) {
			t.Errorf("got the rules %s, want %q in them", rules, want)
		}
	}
}

func TestAlertsLinkToTheDocsURL(t *testing.T) {
	rendered := render(t, validValues["runbooks"])
	if !strings.Contains(rendered, `"https://git.example/docs/runbooks/NoLeader.md"`) ||
		strings.Contains(rendered, "$externalURL") {
		t.Error("the links to the runbooks do not use docsURL")
	}
	if _, err := tryRender(t, `metrics: {prometheusRule: {docsURL: 'https://a/"{{ x }}'}}`); err == nil {
		t.Error("the chart accepts a URL that changes the rules")
	}
}

func TestBackupsGoToAnObjectStore(t *testing.T) {
	job := findKind(t, parse(t, render(t, validValues["backup"])), "CronJob")
	container := fmt.Sprint(job.at("spec", "jobTemplate", "spec", "template", "spec", "containers"))
	for _, want := range []string{"[backup create s3://bucket/main?region=eu-west-1]", "ADMIN_TOKEN", "name:bucket"} {
		if !strings.Contains(container, want) {
			t.Errorf("got %s, want %q in it", container, want)
		}
	}
	if _, err := tryRender(t, "backup: {location: /tmp}"); err == nil {
		t.Error("the chart accepts a directory, which is lost with the pod")
	}
}

func TestNodesGetTheCredentialsOfTheTier(t *testing.T) {
	set := findKind(t, parse(t, render(t, validValues["tier"])), "StatefulSet")
	container := fmt.Sprint(set.at("spec", "template", "spec", "containers"))
	for _, want := range []string{"DS_TIER__URL value:s3://bucket/", "secretRef:map[name:bucket-credentials]"} {
		if !strings.Contains(container, want) {
			t.Errorf("got %s, want %q in it", container, want)
		}
	}
}

func TestIngressAcceptsWildcardHosts(t *testing.T) {
	ingress := findKind(t, parse(t, render(t, validValues["wildcard hosts"])), "Ingress")
	var hosts []any
	for _, rule := range ingress.at("spec", "rules").([]any) {
		hosts = append(hosts, rule.(map[string]any)["host"])
	}
	got := fmt.Sprint(hosts, ingress.at("metadata", "annotations"))
	if want := "[*.streams.example <nil>] map[nginx.ingress.kubernetes.io/backend-protocol:HTTPS]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// names returns the field name of each element of a list.
func names(list any) (names []any) {
	elements, _ := list.([]any)
	for _, e := range elements {
		names = append(names, e.(map[string]any)["name"])
	}
	return names
}

func TestJobsGetTheValuesOfThePods(t *testing.T) {
	const admin = "DS_URL DS_CLUSTER__ADMIN_TOKEN SSL_CERT_DIR HTTPS_PROXY"
	objects := parse(t, render(t, validValues["jobs"]))
	for kind, c := range map[string]struct {
		path                  []string
		env, envFrom, volumes string
	}{
		"CronJob": {[]string{"spec", "jobTemplate", "spec", "template"}, admin, " map[secretRef:map[name:bucket]]", ""},
		"Job":     {[]string{"spec", "template"}, admin + " AWS_ACCESS_KEY_ID", "", ""},
		"Pod":     {nil, "SSL_CERT_FILE SSL_CERT_DIR HTTPS_PROXY AWS_ACCESS_KEY_ID", "", "mainstem-nodes-ca "},
	} {
		pod := object(findKind(t, objects, kind).at(c.path...).(map[string]any))
		containers := pod.at("spec", "containers").([]any)
		last, volumes := containers[len(containers)-1].(map[string]any), "["+c.volumes+"mainstem-trusted-ca ca]"
		for _, field := range []struct {
			got  any
			want string
		}{
			{pod.at("spec", "nodeSelector"), "map[disk:ssd]"},
			{pod.at("spec", "priorityClassName"), "high"},
			{slices.Collect(maps.Keys(pod.at("spec", "affinity").(map[string]any))), "[nodeAffinity]"},
			{pod.at("metadata", "labels", "identity"), "true"},
			{pod.at("metadata", "labels", "app.kubernetes.io/component"), "tool"},
			{pod.at("metadata", "annotations", "role"), "streams"},
			{pod.at("metadata", "annotations", "sidecar"), "false"},
			{names(last["env"]), "[" + c.env + "]"},
			{last["envFrom"], "[map[configMapRef:map[name:more]]" + c.envFrom + "]"},
			{names(last["volumeMounts"]), volumes},
			{names(pod.at("spec", "volumes")), volumes},
		} {
			if got := fmt.Sprint(field.got); got != field.want {
				t.Errorf("%s: got %s, want %s", kind, got, field.want)
			}
		}
	}
}

func TestNodesTrustThePrivateCA(t *testing.T) {
	for values, source := range map[string]string{
		validValues["jobs"]:      "configMap:map[items:[map[key:bundle.pem path:ca.crt]] name:company]",
		"trustedCA: {secret: s}": "secret:map[items:[map[key:ca.crt path:ca.crt]] secretName:s]",
	} {
		pod := fmt.Sprint(findKind(t, parse(t, render(t, values)), "StatefulSet").at("spec", "template", "spec"))
		for _, want := range []string{source, "name:SSL_CERT_DIR value:/etc/ssl/certs:/etc/mainstem/trusted-ca",
			"mountPath:/etc/mainstem/trusted-ca name:mainstem-trusted-ca"} {
			if !strings.Contains(pod, want) {
				t.Errorf("got %s, want %q in it", pod, want)
			}
		}
	}
}

// helm upgrade --reuse-values does not add the defaults of new values.
func TestValuesOfOlderChartsRender(t *testing.T) {
	if got, want := len(parse(t, render(t, "{jobs: null, trustedCA: null}"))), len(parse(t, render(t, ""))); got != want {
		t.Errorf("got %d objects, want %d", got, want)
	}
}

func TestBackupJobResources(t *testing.T) {
	for resources, want := range map[string]string{"{}": "512Mi", "null": "512Mi", "{limits: {memory: 2Gi}}": "2Gi"} {
		job := findKind(t, parse(t, render(t, "backup: {location: 's3://b', resources: "+resources+"}")), "CronJob")
		got := fmt.Sprint(job.at("spec", "jobTemplate", "spec", "template", "spec", "containers"))
		if !strings.Contains(got, "limits:map[ephemeral-storage:64Mi memory:"+want+"] requests:map[cpu:100m") {
			t.Errorf("%s: got %s, want a limit of %s", resources, got, want)
		}
	}
}
