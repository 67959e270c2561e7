package apps

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

// stepTimeout limits each wait. It is long enough for a loaded machine.
const stepTimeout = 5 * time.Minute

// site is a cluster of three nodes behind a load balancer.
type site struct {
	*harness.Cluster
	origin      string // URL of the load balancer
	http2Origin string // URL of its port with TLS and HTTP/2
}

// startBehindHAProxy starts three nodes with additional arguments, and HAProxy with the
// configuration of the examples.
func startBehindHAProxy(t *testing.T, args ...string) site {
	t.Helper()
	return startSite(t, args, "haproxy.cfg", "bind 127.0.0.1:8080",
		"bind %s\n bind %s ssl crt %s alpn h2,http/1.1", "haproxy", "-f")
}

// startBehindNginx is startBehindHAProxy for nginx. Without a master process, nginx keeps its user.
func startBehindNginx(t *testing.T, args ...string) site {
	t.Helper()
	return startSite(t, args, "nginx.conf", "listen 127.0.0.1:8081;",
		"listen %s; listen %s ssl http2; ssl_certificate %s; ssl_certificate_key %[3]s;",
		"nginx", "-g", "master_process off;", "-p", t.TempDir(), "-c")
}

// startSite runs command with the path of a configuration as its last argument. The configuration
// differs from the file in examples/load-balancer only in the addresses and in a second port.
// listenFormat replaces the line listen. Its arguments are both addresses and the certificate.
func startSite(t *testing.T, args []string, file, listen, listenFormat string, command ...string) site {
	t.Helper()
	binary := harness.Need(t, command[0])
	config, err := os.ReadFile(filepath.Join(harness.Root(t), "examples", "load-balancer", file))
	if err != nil {
		t.Fatal(err)
	}
	c, addr, tlsAddr := harness.StartCluster(t, 3, args...), harness.FreeAddr(t), harness.FreeAddr(t)
	addresses := strings.NewReplacer(listen, fmt.Sprintf(listenFormat, addr, tlsAddr, writeCertificateAndKey(t)),
		"127.0.0.1:4437", c.Nodes[0].Addr, "127.0.0.1:4447", c.Nodes[1].Addr, "127.0.0.1:4457", c.Nodes[2].Addr)
	path := filepath.Join(t.TempDir(), file)
	if err := os.WriteFile(path, []byte(addresses.Replace(string(config))), 0o600); err != nil {
		t.Fatal(err)
	}
	startProgram(t, nil, binary, append(command[1:], path)...)
	s := site{Cluster: c, origin: "http://" + addr, http2Origin: "https://" + tlsAddr}
	client := harness.NewClient(s.origin)
	defer client.CloseIdle()
	harness.Eventually(t, stepTimeout, command[0]+" is ready", func() error {
		if a, err := client.Get("/readyz", nil); err != nil || a.Status != http.StatusOK {
			return fmt.Errorf("got %s, %v", a, err)
		}
		return nil
	})
	return s
}

// writeCertificateAndKey returns the path of one file with a certificate for 127.0.0.1 and its key.
func writeCertificateAndKey(t *testing.T) string {
	t.Helper()
	cert, key := harness.NewAuthority(t).Issue(nil, "127.0.0.1")
	path := filepath.Join(t.TempDir(), "site.pem")
	if err := os.WriteFile(path, append(cert, key...), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// program is a process that ends with the test. Its output is printed if the test fails.
type program struct {
	*harness.Process
	logPath string
}

func startProgram(t *testing.T, env []string, name string, args ...string) program {
	t.Helper()
	logPath := filepath.Join(t.TempDir(), "output")
	if name == "node" {
		harness.Need(t, "test/apps/node_modules")
	}
	p, err := harness.StartProcess(logPath, env, harness.Need(t, name), args...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Kill()
		harness.PrintOnFailure(t, fmt.Sprint(name, " ", args), harness.LogTail(logPath, 60))
	})
	return program{p, logPath}
}

// waitOutput waits until the program has printed text. It fails the test if the program ends before.
func (p program) waitOutput(t *testing.T, text string) {
	t.Helper()
	harness.Eventually(t, stepTimeout, "output", func() error {
		running := p.Running()
		if out, _ := os.ReadFile(p.logPath); strings.Contains(string(out), text) {
			return nil
		}
		if !running {
			t.Fatalf("the program ended before it printed %q", text)
		}
		return fmt.Errorf("the program has not printed %q", text)
	})
}
