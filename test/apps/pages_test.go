package apps

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

func TestPagesSurviveARestartAndA502(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	addr := harness.FreeAddr(t)
	keyPath, token := newServerToken(t)
	c := harness.StartCluster(t, 3, "--auth-jwt-key", keyPath, "--auth-jwt-cookie", "session",
		"--cors-origins", "*,http://"+addr)
	pages := startWithChromium(t, nil, "pages.mjs", addr, c.Nodes[0].URL(), token)
	pages.waitOutput(t, "the pages are live")
	for _, n := range c.Nodes {
		n.Kill()
	}
	pages.waitOutput(t, "the pages got 502")
	c.Nodes[0].Start() // Without the other nodes, it can only answer with temporary errors.
	pages.waitOutput(t, "the EventSource got a temporary error")
	c.Nodes[1].Start()
	pages.waitOutput(t, "all checks passed")
}

// newServerToken returns the file of a public key, and a JWT that permits everything.
func newServerToken(t *testing.T) (keyPath, token string) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(public)
	if err != nil {
		t.Fatal(err)
	}
	keyPath = filepath.Join(t.TempDir(), "public.pem")
	if err := os.WriteFile(keyPath, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	encode := base64.RawURLEncoding.EncodeToString
	text := encode([]byte(`{"alg":"EdDSA"}`)) + "." +
		encode(fmt.Appendf(nil, `{"server":true,"exp":%d}`, time.Now().Add(time.Hour).Unix()))
	return keyPath, text + "." + encode(ed25519.Sign(private, []byte(text)))
}
