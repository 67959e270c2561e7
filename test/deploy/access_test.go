package deploy

import (
	"encoding/base64"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"mainstem/test/tiers"
)

func TestTheChartNeverRendersAnOpenNodeByAccident(t *testing.T) {
	const generated, none = "key:api-key name:mainstem-join", "no single key"
	for _, c := range []struct{ mode, values, want string }{
		{"install", "", generated},
		{"install", "{auth: {generateKey: null}, ingress: {enabled: true, hosts: [{host: a.example}]}}", generated},
		{"install", "config: {auth: {allow_anonymous: false, jwt: {leeway: 1s}}}", generated},
		{"install", "auth: {existingSecret: own, apiKey: k}", "key:k name:own"},
		{"install", "auth: {existingSecret: own, apiKeys: k}", none},
		{"install", "config: {auth: {forward: {url: 'http://a'}}}", none},
		{"install", "extraEnv: [{name: DS_AUTH__API_KEYS_PATH, value: k}]", none},
		{"install", ownTokens, "only together with the join token"},
		{"install", "{cluster: {adminToken: {existingSecret: a}}, auth: {generateKey: false}}", "or neither"},
		{"install", "{cluster: {joinToken: {existingSecret: a}}, auth: {generateKey: false}}", "or neither"},
		{"upgrade", "", "helm diff, use --dry-run=server"},
		{"upgrade", "", "config.auth.allow_anonymous=true"},
		{"upgrade", "config: {auth: {allow_anonymous: true}}", none},
		{"upgrade", "auth: {generateKey: false}", none},
	} {
		out, err := run(c.values, tool(t, "helm"), "template", release, chart, "--kube-version", kubeVersion,
			fmt.Sprint("--is-upgrade=", c.mode == "upgrade"), "--values", "-")
		got := fmt.Sprint(err)
		if err == nil {
			pod := fmt.Sprint(findKind(t, parse(t, out), "StatefulSet").at("spec", "template"))
			if _, got, _ = strings.Cut(pod, "name:DS_AUTH__API_KEY "); got == "" {
				got = none
			}
			if hasKey := strings.Contains(out, "\n  api-key: "); hasKey != (c.want == generated) {
				t.Errorf("%+v: a Secret has a key: %v", c, hasKey)
			}
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %.300s", c, got)
		}
	}
}

// Only a real API server answers lookup.
func TestUpgradesKeepTheKeyAndAddNone(t *testing.T) {
	tiers.Require(t, tiers.Release)
	c := startAPIServer(t, "kube-apiserver")
	t.Setenv("KUBECONFIG", c.path("kubeconfig"))
	t.Setenv("PATH", *tools+":"+os.Getenv("PATH"))
	shell := func(script string) (string, error) { return run("", "bash", "-e", "-o", "pipefail", "-c", script) }
	must := func(script string) string {
		t.Helper()
		out, err := shell(script)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	helm := func(command, name string) string {
		return fmt.Sprintf("helm %s %s %s --namespace %s --no-hooks ", command, name, chart, namespace)
	}
	usesKey := func(name string) bool {
		return strings.Contains(must("kubectl get -o yaml statefulset "+name), "name: DS_AUTH__API_KEY\n")
	}

	export := regexp.MustCompile(`export DS_TOKEN=.*`).FindString(must(helm("install", "mainstem")))
	key := must(export + `; printf %s "$DS_TOKEN"`)
	if len(key) < 32 || !usesKey("mainstem") {
		t.Fatalf("got the key %q from %q", key, export)
	}
	must(helm("upgrade", "mainstem") + "--set auth.existingSecret=own,auth.apiKeys=keys.toml")
	secret := must("kubectl get -o yaml secret mainstem-join")
	if !strings.Contains(secret, base64.StdEncoding.EncodeToString([]byte(key))) || !usesKey("mainstem") {
		t.Fatal("an upgrade has replaced or removed the key")
	}
	if must(helm("upgrade", "mainstem") + "--reuse-values --set auth.generateKey=false"); usesKey("mainstem") {
		t.Fatal("auth.generateKey=false does not revoke the key")
	}

	const open = "--set config.auth.allow_anonymous=true"
	must(helm("install", "open-mainstem") + open)
	if _, err := shell(helm("upgrade", "open-mainstem") + "--reset-values"); !strings.Contains(fmt.Sprint(err), "running release") {
		t.Fatalf("got %v, want a refusal", err)
	}
	if must(helm("upgrade", "open-mainstem") + open); usesKey("open-mainstem") {
		t.Fatal("an open release has got a key")
	}
}
