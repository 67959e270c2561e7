package deploy

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"mainstem/test/harness"
)

const (
	namespace    = "streams"
	apiURL       = "https://127.0.0.1:16443"
	apiToken     = "test-token"
	startTimeout = 3 * time.Minute
)

var isolated = flag.Bool("isolated", false, "the test has its own network namespace, so its fixed ports are free")

// controlPlane runs etcd, the API server and the controller manager of Kubernetes. It runs no pods.
type controlPlane struct {
	t      *testing.T
	dir    string
	client *http.Client
}

// startControlPlane starts a control plane and creates a namespace that accepts only pods with the
// restricted Pod Security Standard.
func startControlPlane(t *testing.T) *controlPlane {
	t.Helper()
	manager := tool(t, "kube-controller-manager")
	c := startAPIServer(t, "kube-apiserver")
	c.start("kube-controller-manager", manager, "--kubeconfig", c.path("kubeconfig"), "--leader-elect=false",
		"--bind-address", "127.0.0.1",
		"--secure-port", "0", "--controllers", "*,-node-lifecycle-controller,-node-ipam-controller,-taint-eviction-controller",
		"--service-account-private-key-file", c.path("sa.key"))
	return c
}

// startAPIServer is startControlPlane with a certain program as the API server, and without the controllers.
func startAPIServer(t *testing.T, program string) *controlPlane {
	t.Helper()
	etcd, server := tool(t, "etcd"), tool(t, program)
	tool(t, "kubectl")
	if !*isolated {
		harness.Skip(t, "this test needs its own network namespace; run make test SUITE=chart as root")
	}
	harness.Need(t, "ip")
	if err := ip("link", "set", "lo", "up"); err != nil {
		harness.Skip(t, "%v", err)
	}
	c := &controlPlane{t: t, dir: t.TempDir()}
	c.client = &http.Client{Timeout: time.Minute, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, MaxIdleConnsPerHost: 64,
		// the server listens on loopback with a self-signed certificate
	}}
	c.write("token.csv", apiToken+",admin,1,system:masters\n")
	c.write("sa.key", privateKey(t))
	c.write("kubeconfig", fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: test, contexts: [{name: test, context: {cluster: test, user: test, namespace: %s}}],
clusters: [{name: test, cluster: {server: %q, insecure-skip-tls-verify: true}}], users: [{name: test, user: {token: %s}}]}`, namespace, apiURL, apiToken))
	c.start("etcd", etcd, "--data-dir", c.path("etcd"), "--unsafe-no-fsync",
		"--listen-client-urls", "http://127.0.0.1:12379", "--advertise-client-urls", "http://127.0.0.1:12379",
		"--listen-peer-urls", "http://127.0.0.1:12380", "--initial-advertise-peer-urls", "http://127.0.0.1:12380",
		"--initial-cluster", "default=http://127.0.0.1:12380")
	c.start("kube-apiserver", server, "--etcd-servers", "http://127.0.0.1:12379", "--bind-address", "127.0.0.1",
		"--advertise-address", "127.0.0.1",
		"--endpoint-reconciler-type", "none", "--secure-port", "16443", "--cert-dir", c.path("certs"),
		"--service-account-issuer", "https://test.invalid",
		"--service-account-key-file", c.path("sa.key"), "--service-account-signing-key-file", c.path("sa.key"),
		"--token-auth-file", c.path("token.csv"), "--authorization-mode", "RBAC", "--service-cluster-ip-range",
		"10.96.0.0/16")
	c.eventually(startTimeout, "the API server", func() error { return c.get("/readyz", nil) })
	c.must(http.MethodPost, "/api/v1/namespaces", map[string]any{"metadata": map[string]any{
		"name": namespace, "labels": map[string]any{"pod-security.kubernetes.io/enforce": "restricted",
			"pod-security.kubernetes.io/warn": "restricted"},
	}})
	return c
}

func privateKey(t *testing.T) string {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}))
}

func (c *controlPlane) path(name string) string { return filepath.Join(c.dir, name) }

func (c *controlPlane) write(name, content string) {
	c.t.Helper()
	if err := os.WriteFile(c.path(name), []byte(content), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// start runs a program until the test ends. If the test fails, it prints the end of the log.
func (c *controlPlane) start(name, path string, args ...string) {
	c.t.Helper()
	log, err := os.Create(c.path(name + ".log"))
	if err != nil {
		c.t.Fatal(err)
	}
	cmd := exec.Command(path, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = c.dir, log, log
	cmd.SysProcAttr = harness.OwnGroup()
	if err := cmd.Start(); err != nil {
		c.t.Fatalf("start %s: %v", name, err)
	}
	c.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		log.Close()
		harness.PrintOnFailure(c.t, name, harness.LogTail(log.Name(), 15))
	})
}

// apiError is an error response of the API server.
type apiError struct {
	status int
	text   string
}

func (r *apiError) Error() string { return fmt.Sprintf("%d: %.500s", r.status, r.text) }

// do sends a request to the API server and decodes the response into into, which can be nil.
func (c *controlPlane) do(method, path string, body, into any) error {
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	req, err := http.NewRequest(method, apiURL+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+apiToken)
	req.Header.Set("Content-Type", "application/json")
	res, err := c.client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	switch {
	case err != nil:
		return err
	case res.StatusCode > 299:
		return &apiError{res.StatusCode, fmt.Sprintf("%s %s: %s", method, path, answer)}
	case into == nil:
		return nil
	}
	return json.Unmarshal(answer, into)
}

func (c *controlPlane) get(path string, into any) error { return c.do(http.MethodGet, path, nil, into) }

func (c *controlPlane) must(method, path string, body any) {
	c.t.Helper()
	if err := c.do(method, path, body, nil); err != nil {
		c.t.Fatal(err)
	}
}

func (c *controlPlane) eventually(within time.Duration, what string, do func() error) {
	c.t.Helper()
	var err error
	for end := time.Now().Add(within); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if err = do(); err == nil {
			return
		}
	}
	c.t.Fatalf("%s: not done within %v: %v", what, within, err)
}

// kubectl runs kubectl with this control plane. The output includes warnings.
func (c *controlPlane) kubectl(input string, args ...string) (string, error) {
	cmd := exec.Command(tool(c.t, "kubectl"), append([]string{"--kubeconfig", c.path("kubeconfig"), "--cache-dir",
		c.path("cache")}, args...)...)
	cmd.Stdin = bytes.NewReader([]byte(input))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// ip runs the program ip, which configures the network.
func ip(args ...string) error {
	_, err := run("", "ip", args...)
	return err
}
