package guide

import (
	"flag"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

const helmTest = "helm test mainstem --namespace streams --logs"

var loadImage = flag.String("load-image", "", "command that loads an image archive into the cluster")

// TestGuide takes a release through its life. Each step leaves three voters, and needs only the step install before
// it, except that restore and mistakes need backup, tokens needs keys, and gitops leaves no Helm release.
func TestGuide(t *testing.T) {
	if *kubeconfig == "" || *dir == "" {
		t.Skip("run make test SUITE=chart")
	}
	steps := []struct {
		name string
		do   func(operator)
	}{
		{"install", install}, {"keys", addKeys}, {"tls", addTLS}, {"scrape", scrape}, {"upgrade", upgradeAndRollBack},
		{"backup", backUp}, {"restore", restore}, {"mistakes", restoreWithMistakes},
		{"recover", recoverQuorum}, {"volume", replaceVolume},
		{"tokens", takeOverTokens}, {"unready", upgradeWithUnreadyPod}, {"scale", scale},
		{"dependency", addAsDependency}, {"gitops", renderAndApply},
	}
	ran := 0
	for _, step := range steps {
		passed := t.Run(step.name, func(t *testing.T) {
			ran++
			o := operator{t}
			step.do(o)
			o.awaitMembers(3, 0)
			o.compareData()
		})
		if !passed {
			out, _ := operator{t}.try(kubectl + "get pod,pvc; " + kubectl + "logs --prefix --tail 20" + voters)
			t.Fatal(out)
		}
	}
	if ran == len(steps) {
		operator{t}.wantAllCommandsExecuted()
	}
}

func install(o operator) {
	o.wantRefusal("kubectl get namespace streams", "not found") // Later steps delete it.
	o.run(*loadImage + " current.tar; " + *loadImage + " previous.tar; rm -f keys.toml")
	o.issueCertificate()
	o.write("key", "")
	o.want(o.follow("Install"), "POD LOGS")
	o.want(o.run(o.section("Control access")[0]+"\necho ${#DS_TOKEN}"), "40")
	o.startLedger()
	o.want(o.follow("If something is wrong"), "1 of 3 nodes may fail")
	o.await(kubectl+"get pdb mainstem -o jsonpath='{.status.disruptionsAllowed} of {.status.currentHealthy}'", "1 of 3")

	diff := o.section("`helm diff` and Helmfile")[0]
	o.wantRefusal(strings.Replace(diff, "--dry-run=server", "", 1), "the nodes need a credential")
	if changes := o.run(diff); changes != "" {
		o.Fatalf("helm diff reports changes directly after the installation:\n%s", changes)
	}
}

func addKeys(o operator) {
	commands := o.section("Control access")[1:]
	key := o.run(commands[0])
	testKey := o.run(kubectl + "exec mainstem-0 -- /mainstem auth new-key --name test --scopes read,append,create,delete >> keys.toml")
	o.underLoad(func() { o.run(commands[1]) })
	refused := o.connect()
	o.write("key", key)
	o.underLoad(func() { o.run(commands[2]) })
	for _, refused.key = range []string{refused.key, ""} {
		_, err := refused.send(http.MethodPut, "refused", "")
		o.want(fmt.Sprint(err), "401 Unauthorized")
	}
	o.run(helmTest)
	o.run(kubectl + "create secret generic test-key --from-literal 'authorization=Bearer " + testKey + "'")
	o.run(upgrade + "--set tests.authSecret=test-key")
	o.run(helmTest)
}

func addTLS(o operator) {
	commands := o.section("TLS")
	o.underLoad(func() { o.run(commands[0]) })
	o.run(commands[1])
	o.want(o.connect().url, "https:")
	o.run(helmTest)
}

func scrape(o operator) {
	for _, kind := range []string{"ServiceMonitor", "PrometheusRule"} {
		o.write("crds/"+kind+".yaml", fmt.Sprintf(`apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[1]ss.monitoring.coreos.com}
spec: {group: monitoring.coreos.com, scope: Namespaced, names: {plural: %[1]ss, kind: %[2]s}, versions: [{name: v1,
  served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}`,
			strings.ToLower(kind), kind))
	}
	o.run("kubectl apply -f crds; kubectl wait --for condition=Established -f crds")
	section := o.section("Scrape metrics")
	o.run(section[0])
	o.want(o.run(kubectl+"get service -o name -l $("+kubectl+`get servicemonitor mainstem -o json |
		jq -r '.spec.selector.matchLabels | to_entries | map(.key + "=" + .value) | join(",")')`), "mainstem-peers")

	o.write("prometheus.yml", section[1]+`global: {scrape_interval: 3s, evaluation_interval: 3s}
rule_files: [mainstem.rules.yml]`)
	o.write("prometheus-pod.yaml", `{apiVersion: v1, kind: Pod, metadata: {name: prometheus}, spec: {
  securityContext: {runAsUser: 65534, runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}},
  volumes: [{name: config, configMap: {name: prometheus}}, {name: data, emptyDir: {}}],
  containers: [{name: prometheus, image: "`+prometheusImage+`",
    command: [/prometheus, --config.file=/config/prometheus.yml, --storage.tsdb.path=/data],
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}},
    volumeMounts: [{name: config, mountPath: /config}, {name: data, mountPath: /data}]}]}}`)
	o.run(*loadImage + " prometheus.tar")
	o.run(kubectl + "create configmap prometheus --from-file prometheus.yml," + chart + "/files/mainstem.rules.yml")
	defer o.run(kubectl + "delete pod,configmap prometheus")
	o.run(kubectl + "create -f prometheus-pod.yaml; " + kubectl + "wait pod/prometheus --for condition=Ready --timeout 5m")
	address := o.run(kubectl+"get pod prometheus -o jsonpath={.status.podIP}") + ":9090"
	for _, query := range []string{"count(up)", "sum(mainstem:up)", `sum(mainstem_raft_has_leader{namespace="streams"})`} {
		o.await("curl -sS "+address+"/api/v1/query --data-urlencode 'query="+query+"'", `,"3"]`)
	}
}

// upgradeAndRollBack starts over with the previous release, and with the values of the steps so far.
func upgradeAndRollBack(o operator) {
	o.run(`helm get values mainstem -n streams -o json | jq 'del(.maintenance, .auth.generateKey) |
		if .auth.existingSecret then . else .config.auth.allow_anonymous = true end' > previous.json`)
	o.recreateNamespace()
	o.run("helm install mainstem previous.tgz -n streams --values previous.json --wait")
	o.startLedger()
	const levels = status + "--json | jq -c '[.members[].level] | unique'"
	previous := o.run(levels)
	for _, step := range []struct {
		section       string
		old, withHold int // numbers of pods
	}{{"Upgrade", 0, 3}, {"Roll back", 3, 0}, {"Upgrade", 0, 3}, {"Finalize the upgrade", 0, 0}} {
		o.underLoad(func() { o.follow(step.section) })
		o.awaitMembers(3, 0)
		o.compareData()
		pods := o.run(kubectl + "get pod" + voters + "-o jsonpath='{.items[*].spec.containers}'")
		old, withHold := strings.Count(pods, "mainstem:previous"), strings.Count(pods, "MAX_FEATURE_LEVEL")
		if old != step.old || withHold != step.withHold {
			o.Fatalf("got %d old pods and %d that hold the level, want %+v", old, withHold, step)
		}
		if withHold > 0 {
			o.await(levels, previous)
		}
	}
	o.await(status+"--json | jq .upgrade_not_final", "null")
}

func takeOverTokens(o operator) {
	o.underLoad(func() { o.follow("Take over the generated tokens") })
}

// upgradeWithUnreadyPod upgrades while the first pod cannot be scheduled. The controller still deletes the last pod,
// whose node must keep serving until the first one is back.
func upgradeWithUnreadyPod(o operator) {
	o.underLoad(func() {
		o.run("kubectl cordon -l kubernetes.io/os; " + kubectl + "delete pod mainstem-0")
		o.run(upgrade + "--set-string podAnnotations.round=$RANDOM")
		o.await(kubectl+"get pod mainstem-2", "Terminating")
		time.Sleep(10 * time.Second) // A node that does not wait for the quorum stops within this time.
		o.want(o.run(kubectl+"exec mainstem-2 -- /mainstem cluster status --url http://mainstem-1.mainstem-peers:4440"),
			"The cluster accepts writes")
		o.run("kubectl uncordon -l kubernetes.io/os; " + rollout)
	})
}

func scale(o operator) {
	commands, before := o.section("Scale"), o.podIDs()
	o.underLoad(func() {
		o.run(commands[0])
		o.awaitMembers(5, 0)
		o.run(upgrade + "--set replicaCount=4 --wait")
		o.awaitMembers(4, 0)
		o.run(commands[1])
		o.awaitMembers(3, 0)
		o.run(upgrade + "--set replicaCount=3 --no-hooks --wait")
		o.run(commands[2])
	})
	o.want(o.podIDs(), before)
}

// addAsDependency enables the chart in an existing release, with IDs like those that OpenShift assigns.
func addAsDependency(o operator) {
	o.write("app/Chart.yaml", "apiVersion: v2\nname: app\nversion: 1.0.0\n"+o.section("Use the chart as a dependency")[0])
	o.write("app/values.yaml", `mainstem: {enabled: false, replicaCount: 1, image: {repository: `+registry+`/mainstem},
  podSecurityContext: {runAsUser: 1000680000, runAsGroup: 0, fsGroup: 1000680000}}`)
	o.run(`helm dependency update app
		kubectl create namespace mainstem-app
		helm install app ./app -n mainstem-app
		helm upgrade app ./app -n mainstem-app --set mainstem.enabled=true --wait
		helm test app -n mainstem-app --logs`)
	o.want(o.run("kubectl -n mainstem-app get pod app-mainstem-0 -o yaml"), "runAsUser: 1000680000")
	o.run("kubectl delete namespace mainstem-app --wait=false")
}

func renderAndApply(o operator) {
	o.deleteNamespace()
	commands := o.section("Argo CD, Flux and `helm template`")
	o.run(commands[0] + commands[1])
	o.write("key", o.run(kubectl+"get secret mainstem-tokens -o jsonpath={.data.api-key} | base64 -d"))
	o.startLedger()
	before := o.podIDs()
	o.underLoad(func() { o.run(commands[1]) })
	o.want(o.podIDs(), before)
}
