package server

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestARenewalMustKeepItsIntermediate(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	keyOf := func(name string) ed25519.PrivateKey {
		if name == "node" {
			return key
		}
		return ed25519.NewKeyFromSeed([]byte(strings.Repeat(name, ed25519.SeedSize))[:ed25519.SeedSize])
	}
	issue := func(name, issuer string) []byte {
		template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, BasicConstraintsValid: true, IsCA: name != "node"}
		parent := &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}
		der, err := x509.CreateCertificate(rand.Reader, template, parent, keyOf(name).Public(), keyOf(issuer))
		if err != nil {
			t.Fatal(err)
		}
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	}
	alone, fromRoot := issue("node", "middle"), issue("node", "root")
	chain := slices.Concat(alone, issue("middle", "root"))
	for name, tt := range map[string]struct {
		old, renewed []byte
		isRefused    bool
	}{
		"without the intermediate": {chain, alone, true},
		"with the intermediate":    {chain, chain, false},
		"from another issuer":      {chain, fromRoot, false},
		"alone from the start":     {alone, alone, false},
		"without the root":         {slices.Concat(fromRoot, issue("root", "root")), fromRoot, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := &clientTLS{metrics: newCertificateMetrics(prometheus.NewRegistry(), "clients")}
			keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
			if err := c.load([][]byte{tt.old, keyPEM}); err != nil {
				t.Fatal(err)
			}
			before := c.current.Load()
			err := c.load([][]byte{tt.renewed, keyPEM})
			if isKept := c.current.Load() == before; isKept != tt.isRefused || (err != nil) != tt.isRefused {
				t.Fatalf("got %v, and the old certificate is kept: %t; want a refusal: %t", err, isKept, tt.isRefused)
			}
			if err != nil && !strings.Contains(err.Error(), "CN=middle") {
				t.Errorf("got %v, want the name of the intermediate", err)
			}
		})
	}
}
