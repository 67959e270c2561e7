package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
	"mainstem/test/writers"
)

// TestChangePeerTLS changes TLS between nodes on a running cluster, from off to required and back,
// with a restart of each node for each step. No append can fail.
func TestChangePeerTLS(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	c, token := newClusterWithToken(t)
	c.Start()
	c.WaitReady()
	ca := harness.NewAuthority(t)
	dir := harness.Dir(t)
	files := map[string]harness.Credentials{}
	for _, n := range c.Nodes {
		f := harness.CredentialsIn(t, filepath.Join(dir, n.ID))
		cert, key := ca.Issue(nil, n.ID)
		f.Write(t, cert, key, ca.PEM())
		files[n.ID] = f
	}
	l := writers.StartPlain(t, c.URLs())
	roll := func(mode string) {
		for _, n := range c.Nodes {
			l.WaitAcks(appendsPerStep)
			n.Stop()
			n.Args = []string{"--join-token-file", token}
			if mode != "off" {
				f := files[n.ID]
				n.Args = append(n.Args, "--peer-tls", mode, "--peer-tls-cert", f.Cert, "--peer-tls-key", f.Key,
					"--peer-tls-ca", f.CA)
			}
			n.Start()
			n.WaitReady()
			l.WaitAcks(appendsPerStep)
		}
		t.Logf("TLS %s on all nodes: %d appends acknowledged, longest time without an acknowledgement %v",
			mode, l.Acked.Load(), l.Gap.Longest().Round(time.Millisecond))
		l.Gap.Reset()
	}
	roll("permissive")
	roll("required")

	// Since the last restarts, all connections must use verified TLS.
	for _, n := range c.Nodes {
		for _, direction := range []string{"in", "out"} {
			if got := connectionCount(t, n, direction, "unverified"); got != 0 {
				t.Errorf("%s has %v connections (%s) without verified TLS", n.ID, got, direction)
			}
			if got := connectionCount(t, n, direction, "verified"); got == 0 {
				t.Errorf("%s has no connection (%s) with verified TLS", n.ID, direction)
			}
		}
		f := files[n.ID] // replace the certificate of each running node
		cert, key := ca.Issue(nil, n.ID)
		f.Write(t, cert, key, ca.PEM())
	}
	for _, n := range c.Nodes {
		harness.Eventually(t, reloadTimeout, "new certificate of "+n.ID,
			func() error { return checkLog(n, "certificate files for other nodes reloaded") })
	}
	leader := c.Leader()
	l.WaitAcks(appendsPerStep)
	leader.Stop() // so that the nodes connect again with the new certificates
	leader.Start()
	leader.WaitReady()
	l.WaitAcks(appendsPerStep)

	roll("permissive")
	roll("off")
	l.Finish()
	l.Check(c)
}

const reloadTimeout = 15 * time.Second

// connectionCount returns the number of connections with other nodes since the start of a node.
func connectionCount(t *testing.T, n *harness.Node, direction, security string) (count float64) {
	t.Helper()
	a, err := n.Client().Get("/metrics", nil)
	if err != nil || a.Status != http.StatusOK {
		t.Fatalf("metrics of %s: %s, %v", n.ID, a, err)
	}
	line := regexp.MustCompile(`(?m)^mainstem_peer_connections_total\{direction="` + direction + `",security="` +
		security + `"\} (\S+)$`).FindSubmatch(a.Body)
	if line == nil {
		t.Fatalf("%s has no metric for connections %s %s", n.ID, direction, security)
	}
	if _, err := fmt.Sscan(string(line[1]), &count); err != nil {
		t.Fatal(err)
	}
	return count
}

// checkLog returns an error if the log of a node does not contain text.
func checkLog(n *harness.Node, text string) error {
	b, err := os.ReadFile(n.LogPath)
	if err != nil {
		return err
	}
	if !strings.Contains(string(b), text) {
		return fmt.Errorf("the log does not contain %q", text)
	}
	return nil
}

// TestNodeWithoutCertificateIsRejected checks that a node that requires certificates rejects a node without
// one, and that the logs of both nodes contain the reason.
func TestNodeWithoutCertificateIsRejected(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	c := harness.NewCluster(t, 2)
	ca := harness.NewAuthority(t)
	dir := harness.Dir(t)
	f, token := harness.CredentialsIn(t, filepath.Join(dir, "one")), harness.JoinTokenIn(t, dir)
	cert, key := ca.Issue(nil, "n1")
	f.Write(t, cert, key, ca.PEM())
	one, two := c.Nodes[0], c.Nodes[1]
	one.Args = []string{"--peer-tls=required", "--peer-tls-cert", f.Cert, "--peer-tls-key", f.Key, "--peer-tls-ca",
		f.CA, "--join-token-file", token}
	one.Expect, one.Join = 1, nil
	one.Start()
	one.WaitReady()
	two.Expect = 1
	two.Args = []string{"--log-level=debug", "--join-token-file", token}
	two.Start()
	harness.Eventually(t, reloadTimeout, "the reason in the log of the member",
		func() error { return checkLog(one, "it has shown no certificate; set its cluster.tls.mode") })
	harness.Eventually(t, reloadTimeout, "the reason in the log of the other node",
		func() error { return checkLog(two, "it has shown no certificate; set its cluster.tls.mode") })
	if s, err := one.Status(); err != nil || len(s.Members) != 1 {
		t.Errorf("got %+v, %v; want one member", s, err)
	}
}
