package attack

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// target is a cluster with production settings, and the credentials of its clients.
type target struct {
	*harness.Cluster
	closedPort string            // the loopback address of all webhooks
	keys       map[string]string // API keys by name
	provider   *provider         // issues JWTs
	started    time.Time
}

// keys lists the API keys. Each attacker has only the rights that its attack needs.
var keys = []struct{ name, scopes, streams string }{
	{"client", "read,append,create,delete", "clients/**"},
	{"operator", "admin", "**"},
	{"forker", "read,append,create", "forker/**"},
	{"loader", "read,append,create,delete", "load/**"},
	{"writer", "append", "shared/writer"},
	{"reader", "read", "shared/reader"},
	{"subscriber", "read,subscribe", "clients/0"}, // a stream to which another client appends
}

// newTarget starts a cluster. wrap is a command that runs each node.
func newTarget(t *testing.T, nodes int, wrap ...string) *target {
	t.Helper()
	dir := harness.Dir(t)
	s := &target{keys: map[string]string{}, provider: newProvider(t), closedPort: harness.FreeAddr(t)}
	keyFile := filepath.Join(dir, "keys.toml")
	var entries strings.Builder
	for _, k := range keys {
		entry, key := newKey(t, "--name", k.name, "--scopes", k.scopes, "--streams", k.streams)
		entries.WriteString(entry)
		s.keys[k.name] = key
	}
	if err := os.WriteFile(keyFile, []byte(entries.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	s.Cluster = newCluster(t, nodes, "--profile", "prod", "--cors-origins", "https://app.example.com",
		"--auth-keys", keyFile, "--auth-jwks-url", s.provider.url, "--webhooks-allow", s.closedPort,
		"--auth-jwt-issuer", "provider", "--auth-jwt-audience", "app",
		"--join-token-file", harness.JoinTokenIn(t, dir))
	for _, n := range s.Nodes {
		n.Wrap = wrap
	}
	s.Start()
	s.WaitReady()
	return s
}

// newCluster is harness.NewCluster for nodes under load. The time limits of writes and reads measure the machine, so
// only the soak keeps their defaults. Beside other suites, a node can get less than a tenth of a processor.
func newCluster(t *testing.T, nodes int, args ...string) *harness.Cluster {
	t.Helper()
	if !tiers.Includes(tiers.Soak) {
		args = append(args, "--submit-timeout", patience.String(), "--no-leader-grace", patience.String())
	}
	return harness.NewCluster(t, nodes, args...)
}

// newKey returns an entry for the key file and the key.
func newKey(t *testing.T, args ...string) (entry, key string) {
	t.Helper()
	var out, err strings.Builder
	cmd := exec.Command(harness.Binary(t), append([]string{"auth", "new-key"}, args...)...)
	cmd.Stdout, cmd.Stderr = &out, &err
	if e := cmd.Run(); e != nil {
		t.Fatalf("create key: %v: %s", e, err.String())
	}
	return out.String(), strings.TrimSpace(err.String())
}

// create creates a stream for an attack.
func (s *target) create(t *testing.T, name string) {
	t.Helper()
	a, err := s.Nodes[0].Client().Create(name, s.bearer("operator", "Content-Type", "application/octet-stream"), "")
	if err != nil || a.Status >= 300 {
		t.Fatalf("create %s: %s, %v", name, a, err)
	}
}

// bearer returns the headers of a request with the named key.
func (s *target) bearer(key string, pairs ...string) map[string][]string {
	return harness.Headers(append(pairs, "Authorization", "Bearer "+s.keys[key])...)
}
