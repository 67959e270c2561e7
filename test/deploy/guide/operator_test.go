package guide

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"mainstem/test/harness"
)

const (
	timeout = 10 * time.Minute
	kubectl = "kubectl -n streams "
	upgrade = "helm upgrade mainstem " + chart + " --namespace streams --reuse-values "
	voters  = " -l app.kubernetes.io/component=node "
	status  = kubectl + "exec mainstem-0 -- /mainstem cluster status "
	rollout = kubectl + "rollout status statefulset/mainstem"
)

var kubeconfig = flag.String("kubeconfig", "", "kubeconfig of a disposable cluster; there is no default")

// operator is a reader of the manual with a shell. All state is in the working directory and in the cluster, so a
// later run can continue with another step.
type operator struct{ *testing.T }

func (o operator) must(err error) {
	o.Helper()
	if err != nil {
		o.Fatal(err)
	}
}

func (o operator) path(name string) string { return filepath.Join(*dir, name) }

func (o operator) write(name, content string) {
	o.must(os.MkdirAll(filepath.Dir(o.path(name)), 0o755))
	o.must(os.WriteFile(o.path(name), []byte(content), 0o600))
}

func (o operator) read(name string) string {
	content, err := os.ReadFile(o.path(name))
	o.must(err)
	return string(content)
}

// shell returns a command that sees neither the user's kubeconfig nor any cloud credentials. It skips docker, because
// TestPrepare has built the images.
func (o operator) shell(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", "docker() { :; }\n"+script)
	cmd.Dir, cmd.SysProcAttr = *dir, harness.OwnGroup()
	cmd.Env = []string{"PATH=" + o.path("bin") + ":" + os.Getenv("PATH"), "HOME=" + *dir, "KUBECONFIG=" + *kubeconfig,
		"REGISTRY=" + registry, "CONTAINERD_NAMESPACE=k8s.io", "AWS_EC2_METADATA_DISABLED=true"}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

func (o operator) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	out, err := o.shell(ctx, script).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out)), err
}

func (o operator) run(script string) string {
	o.Helper()
	out, err := o.try(script)
	o.must(err)
	for line := range strings.SplitSeq(script, "\n") {
		executed[line] = true
	}
	return out
}

// start runs a server until the step ends.
func (o operator) start(script string) {
	var log harness.LogBuffer
	cmd := o.shell(o.Context(), script)
	cmd.Stdout, cmd.Stderr = &log, &log
	o.must(cmd.Start())
	o.Cleanup(func() {
		_ = cmd.Wait()
		harness.PrintOnFailure(o, script, log.String())
	})
}

func (o operator) want(got, part string) {
	o.Helper()
	if !strings.Contains(got, part) {
		o.Fatalf("got\n%s\nwant %q in it", got, part)
	}
}

func (o operator) wantRefusal(script, message string) {
	o.Helper()
	out, err := o.try(script)
	if err == nil {
		o.Fatalf("%s succeeded:\n%s", script, out)
	}
	o.want(out, message)
}

// await repeats a script until its output contains part.
func (o operator) await(script, part string) {
	o.Helper()
	for end := time.Now().Add(timeout); ; time.Sleep(2 * time.Second) {
		if out, _ := o.try(script); strings.Contains(out, part) || time.Now().After(end) {
			o.want(out, part)
			return
		}
	}
}

// awaitMembers waits until the cluster has exactly these members, and reaches each by its DNS name.
func (o operator) awaitMembers(voters, replicas int) {
	o.Helper()
	o.await(status+`--json | jq -c '[.failure_tolerance, (.members | length, (map(select(.voter)) | length),
		all(.node_id as $id | .reachable and (.peer_addr | startswith($id + ".mainstem-"))))]'`,
		fmt.Sprintf("[%d,%d,%d,true]", (voters-1)/2, voters+replicas, voters))
}

// podIDs returns a text that changes when one of the first three pods is replaced.
func (o operator) podIDs() string {
	return o.run(kubectl + "get pod mainstem-{0..2} -o jsonpath='{.items[*].metadata.uid}'")
}

// ownAddress returns the address at which pods reach this machine. Connecting a UDP socket sends nothing.
func (o operator) ownAddress() string {
	conn, err := net.Dial("udp", o.run("kubectl -n default get service kubernetes -o jsonpath={.spec.clusterIP}")+":443")
	o.must(err)
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).IP.String()
}

// deleteNamespace kills the pods first, as a disaster does. Otherwise the last nodes would wait for a quorum.
func (o operator) deleteNamespace() {
	o.run(kubectl + "delete statefulset --all --cascade=orphan\n" + kubectl + "delete pod --all --now\n" +
		"kubectl delete namespace streams")
}

// recreateNamespace leaves only the Secrets and ConfigMaps that the operator has created.
func (o operator) recreateNamespace() {
	o.run(kubectl + `get secret,configmap -l '!owner,!helm.sh/chart' -o json | jq '.items[].metadata |= {name}' > own.json`)
	o.deleteNamespace()
	o.run("kubectl create namespace streams\n" +
		"kubectl label namespace streams pod-security.kubernetes.io/enforce=restricted\n" +
		kubectl + "apply --server-side --force-conflicts -f own.json")
}
