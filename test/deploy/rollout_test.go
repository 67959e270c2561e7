package deploy

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"mainstem/test/harness"
)

const (
	readyTimeout = 3 * time.Minute
	unreadyTime  = 8 * time.Second
)

// TestRelease installs the chart with helm, and upgrades, scales and restarts the release under
// load. During this, a quorum of nodes must always be active, and no append can fail.
func TestRelease(t *testing.T) {
	harness.ReleaseTier(t)
	c := startControlPlane(t)
	binary, err := filepath.Abs("../../bin/mainstem")
	if err != nil {
		t.Fatal(err)
	}
	k := startKubelet(c, binary)
	c.helm("install", release, chart, "--set", holdLevel, "--wait", "--timeout", "3m")
	k.waitForVoters(t, 3)
	k.journal.setQuorum(2)
	steps := []struct {
		name string
		do   func(*testing.T, *kubelet)
	}{
		{"way back", wayBack}, {"rolling upgrade", rollingUpgrade}, {"upgrade with an unready pod", upgradeWithUnreadyPod},
		{"TLS between nodes", enablePeerTLS}, {"scale up and down", scaleUpAndDown},
		{"delete all pods", deleteAllPods}, {"disruption budget", disruptionBudget}, {"helm test", helmTest},
	}
	for _, step := range steps {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, k) }) {
			return
		}
		k.journal.report(t)
	}
}

// disruptionBudget asks the controller how many of the three voters a drain may evict at the same time.
func disruptionBudget(t *testing.T, k *kubelet) {
	var allowed string
	k.eventually(readyTimeout, "the budget counts three healthy pods", func() error {
		out, err := k.kubectl("", "get", "poddisruptionbudget", release, "--output",
			"jsonpath={.status.currentHealthy} {.status.disruptionsAllowed}")
		var found bool
		if allowed, found = strings.CutPrefix(out, "3 "); err != nil || !found {
			return errors.Join(fmt.Errorf("got %q", out), err)
		}
		return nil
	})
	if allowed != "1" {
		t.Errorf("Kubernetes may evict %s voters, want 1", allowed)
	}
}

// rollingUpgrade makes the upgrade to today's version final, which restarts each pod with a new address.
func rollingUpgrade(t *testing.T, k *kubelet) {
	l := startLoad(t, k, "rolling")
	before := k.nodePods(t)
	token, err := k.secret(release+"-join", "join-token")
	if err != nil {
		t.Fatal(err)
	}
	k.helm("upgrade", release, chart, "--reset-values", "--wait", "--timeout", "5m")
	if now, err := k.secret(release+"-join", "join-token"); err != nil || now != token {
		t.Errorf("the upgrade replaced the join token: %v", err)
	}
	rendered, err := run("", tool(t, "helm"), "template", release, chart, "--namespace", namespace,
		"--kube-version", kubeVersion,
		"--show-only", "templates/join-secret.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := k.kubectl(rendered, "apply", "-f", "-"); err == nil || !strings.Contains(out, "immutable") {
		t.Errorf("`helm template` replaced the join token: %s, %v", out, err)
	}
	after := k.nodePods(t)
	for name, p := range after {
		if p.Metadata.UID == before[name].Metadata.UID || p.Status.PodIP == before[name].Status.PodIP {
			t.Errorf("%s was not replaced: it still has UID %s and address %s", name, p.Metadata.UID, p.Status.PodIP)
		}
	}
	k.waitForVoters(t, 3)
	l.waitForAppends(appendsPerStep)
	t.Logf("longest time without an acknowledged append: %v; fewest active nodes: %d", l.longestGap(), k.journal.report(t))
	l.check(k.network)
}

// upgradeWithUnreadyPod upgrades while one pod is unready. The controller deletes another pod
// although the cluster then has no quorum. The deleted node must continue to serve until the first
// one is back.
func upgradeWithUnreadyPod(t *testing.T, k *kubelet) {
	before := k.nodePods(t)
	first, last := release+"-0", release+"-2"
	k.blockStart(first, true)
	k.crash(t, first)
	k.eventually(readyTimeout, first+" is unready", func() error {
		if k.nodePods(t)[first].ready() {
			return errors.New("the pod is ready")
		}
		if n := len(k.network.lookup(serviceHost)); n != 2 {
			return fmt.Errorf("the Service has %d ready pods", n)
		}
		return nil
	})
	l := startLoad(t, k, "unready")
	k.helm("upgrade", release, chart, "--reuse-values", "--set-string", "podAnnotations.round=2")
	k.eventually(readyTimeout, "the controller deletes "+last, func() error {
		if k.nodePods(t)[last].Metadata.DeletionTimestamp == nil {
			return errors.New("the pod is not deleted")
		}
		return nil
	})
	time.Sleep(unreadyTime) // a node that does not wait for the quorum would stop in this time
	if got := k.activeNodes(); !slices.Contains(got, last) {
		t.Fatalf("%s stopped while %s was unavailable; active nodes: %v", last, first, got)
	}
	l.waitForAppends(appendsPerStep)
	k.blockStart(first, false)
	k.eventually(readyTimeout, "all pods are replaced and ready", func() error {
		for name, p := range k.nodePods(t) {
			if p.Metadata.UID == before[name].Metadata.UID || !p.ready() {
				return fmt.Errorf("%s has UID %s, ready %v", name, p.Metadata.UID, p.ready())
			}
		}
		return nil
	})
	k.waitForVoters(t, 3)
	l.waitForAppends(appendsPerStep)
	t.Logf("longest time without an acknowledged append: %v; fewest active nodes: %d", l.longestGap(), k.journal.report(t))
	l.check(k.network)
}

// enablePeerTLS enables TLS between the nodes of the running cluster with two upgrades.
func enablePeerTLS(t *testing.T, k *kubelet) {
	l := startLoad(t, k, "peers")
	k.createSecret("peers", peerCertificate(t))
	for _, mode := range []string{"permissive", "required"} {
		k.helm("upgrade", release, chart, "--reuse-values", "--set",
			"tls.peer.secretName=peers,tls.peer.mode="+mode, "--wait", "--timeout", "5m")
		k.waitForVoters(t, 3)
		l.waitForAppends(appendsPerStep)
		t.Logf("%s: longest time without an acknowledged append: %v; fewest active nodes: %d", mode, l.longestGap(),
			k.journal.report(t))
	}
	l.check(k.network)
}

// scaleUpAndDown checks that scaling up restarts no pod, and that scaling down first removes the
// members.
func scaleUpAndDown(t *testing.T, k *kubelet) {
	l := startLoad(t, k, "scaling")
	before := k.nodePods(t)
	k.helm("upgrade", release, chart, "--reuse-values", "--set", "replicaCount=5", "--wait", "--timeout", "5m")
	k.waitForVoters(t, 5)
	k.journal.setQuorum(3)
	for name, p := range before {
		if now := k.nodePods(t)[name]; now.Metadata.UID != p.Metadata.UID {
			t.Errorf("scaling up replaced %s", name)
		}
	}
	l.waitForAppends(appendsPerStep)
	k.journal.report(t)
	k.journal.setQuorum(2)
	k.helm("upgrade", release, chart, "--reuse-values", "--set", "replicaCount=3", "--wait", "--timeout", "5m")
	k.waitForVoters(t, 3)
	k.eventually(readyTimeout, "three pods are left", func() error {
		if n := len(k.nodePods(t)); n != 3 {
			return fmt.Errorf("%d pods", n)
		}
		return nil
	})
	l.waitForAppends(appendsPerStep)
	t.Logf("longest time without an acknowledged append: %v; fewest active nodes: %d", l.longestGap(), k.journal.report(t))
	l.check(k.network)
}

// deleteAllPods deletes all pods at the same time. The new pods must have other addresses and the
// same data.
func deleteAllPods(t *testing.T, k *kubelet) {
	k.journal.setQuorum(0)
	l := startLoad(t, k, "deleted")
	l.close()
	before := k.nodePods(t)
	k.must(http.MethodDelete, podsPath+"?labelSelector=app.kubernetes.io/component=node", map[string]any{})
	k.eventually(readyTimeout, "all pods are ready again", func() error {
		nodes := k.nodePods(t)
		for name, p := range before {
			now := nodes[name]
			if now.Metadata.UID == p.Metadata.UID || !now.ready() || now.Status.PodIP == p.Status.PodIP {
				return fmt.Errorf("%s has UID %s and address %s, ready %v", name, now.Metadata.UID,
					now.Status.PodIP, now.ready())
			}
		}
		return nil
	})
	k.waitForVoters(t, 3)
	l.check(k.network)
}

func helmTest(t *testing.T, k *kubelet) {
	k.helm("test", release, "--timeout", "2m")
}

// nodePods returns the pods of the StatefulSet by name.
func (k *kubelet) nodePods(t *testing.T) map[string]pod {
	t.Helper()
	var list struct{ Items []pod }
	if err := k.get(podsPath+"?labelSelector=app.kubernetes.io/component=node", &list); err != nil {
		t.Fatal(err)
	}
	nodes := map[string]pod{}
	for _, p := range list.Items {
		nodes[p.Metadata.Name] = p
	}
	return nodes
}

func (k *kubelet) createSecret(name string, data map[string][]byte) {
	k.t.Helper()
	k.must(http.MethodPost, "/api/v1/namespaces/"+namespace+"/secrets",
		map[string]any{"metadata": map[string]any{"name": name}, "data": data})
}

// crash kills the processes of a pod.
func (k *kubelet) crash(t *testing.T, name string) {
	t.Helper()
	uid := k.nodePods(t)[name].Metadata.UID
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range k.workers[uid].containers {
		r.mu.Lock()
		r.process.signal(syscall.SIGKILL)
		r.mu.Unlock()
	}
}

// waitForVoters waits until the cluster has want reachable voters and no other members. The members
// must know each other by DNS name.
func (k *kubelet) waitForVoters(t *testing.T, want int) {
	t.Helper()
	k.eventually(readyTimeout, fmt.Sprintf("the cluster has %d voters", want), func() error {
		var status struct {
			FailureTolerance int `json:"failure_tolerance"`
			Members          []struct {
				NodeID    string `json:"node_id"`
				PeerAddr  string `json:"peer_addr"`
				Voter     bool   `json:"voter"`
				Reachable bool   `json:"reachable"`
			} `json:"members"`
		}
		res, err := k.client.Get("http://" + k.nodePods(t)[release+"-0"].Status.PodIP + ":4440/v1/cluster/status")
		if err != nil {
			return err
		}
		defer res.Body.Close()
		if err := json.NewDecoder(res.Body).Decode(&status); err != nil {
			return err
		}
		for _, m := range status.Members {
			if !m.Voter || !m.Reachable {
				return fmt.Errorf("%s: voter %v, reachable %v", m.NodeID, m.Voter, m.Reachable)
			}
			if !strings.HasPrefix(m.PeerAddr, m.NodeID+"."+release+"-peers.") {
				t.Fatalf("%s has peer address %s, want its DNS name", m.NodeID, m.PeerAddr)
			}
		}
		if len(status.Members) != want || status.FailureTolerance != (want-1)/2 {
			return fmt.Errorf("got %d members and failure tolerance %d", len(status.Members), status.FailureTolerance)
		}
		return nil
	})
}
