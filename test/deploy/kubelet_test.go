package deploy

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	machineName  = "machine"
	pollInterval = 100 * time.Millisecond
)

// kubelet replaces the scheduler, the volume provisioner and the kubelet of Kubernetes. It runs
// each pod that the controllers create: a pod is a network namespace with a new address, and a
// container is a process in this namespace with its own root directory.
type kubelet struct {
	*controlPlane
	binary  string
	network *network
	journal *journal
	stop    chan struct{}
	wait    sync.WaitGroup

	previous atomic.Pointer[string] // the program in images with previousTag

	mu      sync.Mutex         // guards all fields below
	workers map[string]*worker // by UID of the pod
	blocked map[string]bool    // names of the pods whose containers cannot start
	claims  map[string]string  // UID of each PersistentVolumeClaim, by name
}

func startKubelet(c *controlPlane, binary string) *kubelet {
	c.t.Helper()
	k := &kubelet{controlPlane: c, binary: binary, network: newNetwork(c), journal: newJournal(c.t),
		stop:    make(chan struct{}),
		workers: map[string]*worker{}, blocked: map[string]bool{}, claims: map[string]string{}}
	c.must(http.MethodPost, "/api/v1/nodes", map[string]any{"metadata": map[string]any{"name": machineName}})
	k.wait.Go(func() {
		for {
			k.sync()
			select {
			case <-time.After(pollInterval):
			case <-k.stop:
				return
			}
		}
	})
	c.t.Cleanup(k.close)
	return k
}

func (k *kubelet) close() {
	close(k.stop)
	k.wait.Wait()
}

// blockStart sets whether the containers of a pod can start. A missing image has the same effect.
func (k *kubelet) blockStart(pod string, held bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.blocked[pod] = held
}

func (k *kubelet) isBlocked(pod string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.blocked[pod]
}

// sync creates volumes for new claims, runs new pods and terminates deleted ones. It ignores
// errors, because the next call repeats what has failed.
func (k *kubelet) sync() {
	var claims struct{ Items []claim }
	var pods struct{ Items []pod }
	if k.get("/api/v1/namespaces/"+namespace+"/persistentvolumeclaims", &claims) != nil || k.get(podsPath, &pods) != nil {
		return
	}
	for _, c := range claims.Items {
		k.mu.Lock()
		k.claims[c.Metadata.Name] = c.Metadata.UID
		k.mu.Unlock()
		if c.Spec.VolumeName == "" {
			k.createVolume(c)
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range pods.Items {
		w := k.workers[p.Metadata.UID]
		switch {
		case w == nil && p.Metadata.DeletionTimestamp == nil && p.Status.Phase == "Pending":
			w = newWorker(k, p)
			k.workers[p.Metadata.UID] = w
			k.wait.Go(w.run)
		case w != nil && p.Metadata.DeletionTimestamp != nil:
			w.terminate(time.Duration(p.Metadata.DeletionGracePeriodSeconds) * time.Second)
		}
	}
}

// createVolume creates a volume for a claim. The controller of Kubernetes binds the claim to it.
func (k *kubelet) createVolume(c claim) {
	_ = k.do(http.MethodPost, "/api/v1/persistentvolumes", map[string]any{
		"metadata": map[string]any{"name": "pv-" + c.Metadata.UID},
		"spec": map[string]any{
			"capacity": map[string]any{"storage": c.Spec.Resources.Requests.Storage}, "accessModes": c.Spec.AccessModes,
			"persistentVolumeReclaimPolicy": "Retain", "hostPath": map[string]any{"path": "/unused"},
			"claimRef": map[string]any{"namespace": namespace, "name": c.Metadata.Name, "uid": c.Metadata.UID},
		},
	}, nil)
}

// volumeDir returns the directory of a claim. It is empty if the claim is new.
func (k *kubelet) volumeDir(claim string) (string, error) {
	k.mu.Lock()
	uid := k.claims[claim]
	k.mu.Unlock()
	if uid == "" {
		return "", fmt.Errorf("claim %s does not exist", claim)
	}
	return k.makeDir(filepath.Join("volumes", uid))
}

// makeDir creates a directory that belongs to the user of the containers.
func (k *kubelet) makeDir(name string) (string, error) {
	dir := k.path(name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	return dir, os.Chown(dir, containerUser, containerUser)
}

// activeNodes returns the names of the nodes whose process runs and has been ready.
func (k *kubelet) activeNodes() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	names := map[string]bool{}
	for _, w := range k.workers {
		if w.isActiveNode() {
			names[w.pod.Metadata.Name] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}
