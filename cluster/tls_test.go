package cluster_test

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/peer"
	"mainstem/cluster/peer/peertls"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// secured provides nodes with certificates.
type secured struct {
	t     *testing.T
	now   time.Time // the time at which certificates are checked
	ca    *harness.Authority
	names map[string]string // names in the certificates, by node ID; default: the node ID
	modes map[string]peertls.Mode
	log   harness.LogBuffer
}

func newSecured(t *testing.T) *secured {
	return &secured{t: t, now: time.Now(), ca: harness.NewAuthority(t), names: map[string]string{},
		modes: map[string]peertls.Mode{}}
}

func (s *secured) options() clustertest.Options {
	o := options()
	dir := s.t.TempDir()
	o.Network = func(id string, n peer.Network) peer.Network {
		switch s.modes[id] {
		case "": // a node without a join token
			return n
		case peertls.Off:
			g, err := peertls.Open(peertls.Config{Mode: peertls.Off, Log: slog.New(slog.DiscardHandler)})
			if err != nil {
				s.t.Fatal(err)
			}
			return g.Wrap(n)
		}
		files := harness.CredentialsIn(s.t, filepath.Join(dir, id))
		name := id
		if s.names[id] != "" {
			name = s.names[id]
		}
		cert, key := s.ca.Issue(nil, name)
		files.Write(s.t, cert, key, s.ca.PEM())
		g, err := peertls.Open(peertls.Config{
			Mode: s.modes[id], CertPath: files.Cert, KeyPath: files.Key, CAPath: files.CA, NodeID: name,
			Now: func() time.Time { return s.now }, Log: slog.New(slog.NewTextHandler(&s.log,
				&slog.HandlerOptions{Level: slog.LevelWarn})),
		})
		if err != nil {
			s.t.Fatal(err)
		}
		return g.Wrap(n)
	}
	return o
}

func (s *secured) all(mode peertls.Mode) {
	for _, id := range []string{"n1", "n2", "n3", "n4"} {
		s.modes[id] = mode
	}
}

func TestARollingRestartAddsAndRemovesCertificates(t *testing.T) {
	tiers.Require(t, tiers.CI)
	s := newSecured(t)
	s.all(peertls.Off)
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, s.options())
		written := 0
		for _, mode := range []peertls.Mode{peertls.Permissive, peertls.Required, peertls.Permissive, peertls.Off} {
			for _, id := range c.IDs() {
				c.Stop(id)
				s.modes[id] = mode
				c.Start(id, 3, "n1", "n2", "n3")
				c.WaitReady(c.IDs()...)
				for _, through := range c.IDs() {
					written++
					submit(t, c.Node(through), fmt.Sprint(written))
					current(t, c.Node(through))
				}
			}
		}
		for _, id := range c.IDs() {
			current(t, c.Node(id))
			if got := len(logOf(c.Node(id))); got != written {
				t.Errorf("%s has %d commands, want %d", id, got, written)
			}
		}
		c.Close()
	})
	// In mode permissive, a node warns of those that have no certificate yet.
	for line := range strings.Lines(s.log.String()) {
		if !strings.Contains(line, "with cluster.tls.mode = required it would be refused") {
			t.Errorf("unexpected warning: %s", line)
		}
	}
}

func TestNewNodesCreateAndJoinAClusterWithTLS(t *testing.T) {
	s := newSecured(t)
	s.all(peertls.Required)
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, s.options())
		c.Start("n4", 1, "n1", "n2", "n3")
		c.WaitReady("n1", "n2", "n3", "n4")
		submit(t, c.Node("n4"), "from the fourth")
		leader := c.WaitLeader(c.IDs()...)
		if err := leader.Transfer(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		submit(t, c.Node("n4"), "after a transfer")
		c.Close()
	})
	if said := s.log.String(); said != "" {
		t.Errorf("unexpected warning: %s", said)
	}
}

func TestANodeWithoutAValidCertificateDoesNotJoin(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for name, c := range map[string]struct {
		mode peertls.Mode
		name string
		want string
	}{
		"another node's certificate": {peertls.Required, "n3",
			"the certificate of n3 is for none of the names of this node: n4"},
		"plain": {"", "", "the connection is plain"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSecured(t)
			s.all(peertls.Required)
			s.modes["n4"], s.names["n4"] = c.mode, c.name
			synctest.Test(t, func(t *testing.T) {
				cl := clustertest.Of(t, 3, s.options())
				n4 := cl.Start("n4", 1, "n1", "n2", "n3")
				time.Sleep(30 * time.Second)
				if _, err := n4.Submit(t.Context(), command("x")); err == nil {
					t.Error("it can write")
				}
				if st := cl.Node("n1").Status(t.Context()); len(st.Members) != 3 {
					t.Errorf("%d members, want 3", len(st.Members))
				}
				submit(t, cl.Node("n1"), "through another member")
				cl.Close()
			})
			said := s.log.String()
			if !strings.Contains(said, c.want) {
				t.Errorf("the log does not contain %q: %s", c.want, said)
			}
			if n := strings.Count(said, "\n"); n > 6 {
				t.Errorf("%d warnings in 30 s: %s", n, said)
			}
		})
	}
}

// The certificate is valid, but the node belongs to another cluster.
func TestAValidCertificateOfAnotherClusterIsRefused(t *testing.T) {
	s := newSecured(t)
	s.all(peertls.Required)
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, s.options())
		var network peer.Network = s.options().Network("n4", c.Net.Host("n4"))
		err := cluster.Greet(t.Context(), network, clustertest.Addr("n1"), "n4", "another", nil)
		if err == nil || !strings.Contains(err.Error(), "the caller to cluster another") {
			t.Errorf("got %v, want a refusal that names both clusters", err)
		}
		c.Close()
	})
}

// mainstem recover must not treat a node that requires TLS as lost.
func TestWhoIsNeedsTheJoinToken(t *testing.T) {
	s := newSecured(t)
	s.all(peertls.Required)
	o := s.options()
	o.Config = func(_ string, cfg *cluster.Config) { cfg.JoinKeys = joinKeys("a") }
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 1, o)
		ask := func(keys peer.JoinKeys) (id, clusterID string) {
			t.Helper()
			id, clusterID, err := peer.WhoIs(t.Context(), c.Net.Host("tool"), clustertest.Addr("n1"), "tool", keys)
			if err != nil {
				t.Fatalf("no node responds: %v", err)
			}
			return id, clusterID
		}
		if id, clusterID := ask(joinKeys("a")); id != "n1" || clusterID == "" {
			t.Errorf("with the token: got node %q of cluster %q", id, clusterID)
		}
		for name, keys := range map[string]peer.JoinKeys{"no": nil, "another": joinKeys("b")} {
			if id, clusterID := ask(keys); id != "" || clusterID != "" {
				t.Errorf("with %s token: got node %q of cluster %q, want neither", name, id, clusterID)
			}
		}
		c.Close()
	})
}

func TestANodeThatRefusesPeersHasNoMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refusal, o := errors.New("it needs a join token"), options()
		o.Config = func(id string, cfg *cluster.Config) {
			if id == "n1" {
				cfg.RefusePeers = refusal
			}
		}
		c := clustertest.Of(t, 1, o)
		n2 := c.Start("n2", 1, "n1")
		time.Sleep(10 * time.Second)
		if w := n2.Status(t.Context()).Waiting; w == nil || !strings.Contains(w.Message, refusal.Error()) {
			t.Fatalf("the new node waits for %v, want the refusal", w)
		}
		if err := cluster.Greet(t.Context(), c.Net.Host("n3"), clustertest.Addr("n1"), "n3", c.Node("n1").ClusterID(), nil); err == nil {
			t.Fatal("a caller with the ID of the cluster was accepted")
		}
		c.Stop("n1")
		want := refusal
		refusal = nil
		c.Start("n1", 1)
		c.WaitReady()
		c.Stop("n1")
		refusal = want
		if _, err := c.TryStart("n1", 1); !errors.Is(err, want) {
			t.Fatalf("with another member: got %v, want the refusal", err)
		}
	})
}
