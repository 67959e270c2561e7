package peertls_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/cluster/peer"
	"mainstem/cluster/peer/peertls"
	"mainstem/test/harness"
)

// loopback is a network of one listener.
type loopback struct{}

func (loopback) Listen() (net.Listener, error) { return net.Listen("tcp", "127.0.0.1:0") }
func (loopback) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

// noTLS is the mode of an end without a Layer, such as a node of the previous release in mode off.
const noTLS peertls.Mode = ""

// end is one node.
type end struct {
	id      string
	network peer.Network
	layer   *peertls.Layer // nil for noTLS
	log     *harness.LogBuffer
	files   harness.Credentials
	metrics *prometheus.Registry
}

// offered is what an end shows and trusts.
type offered struct {
	ca     *harness.Authority        // that has signed
	trusts *harness.Authority        // nil: ca
	names  []string                  // nil: the id and 127.0.0.1
	change func(c *x509.Certificate) // of the certificate
	later  time.Duration             // by which the end's clock is ahead
}

func newEnd(t *testing.T, id string, mode peertls.Mode, o offered) *end {
	t.Helper()
	e, err := tryEnd(t, id, mode, o)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func tryEnd(t *testing.T, id string, mode peertls.Mode, o offered) (*end, error) {
	t.Helper()
	e := &end{id: id, network: loopback{}, log: &harness.LogBuffer{}, metrics: prometheus.NewPedanticRegistry()}
	if mode == noTLS {
		return e, nil
	}
	if o.trusts == nil {
		o.trusts = o.ca
	}
	if o.names == nil {
		o.names = []string{id, "127.0.0.1"}
	}
	e.files = harness.CredentialsIn(t, filepath.Join(t.TempDir(), id))
	cert, key := o.ca.Issue(o.change, o.names...)
	e.files.Write(t, cert, key, o.trusts.PEM())
	var err error
	e.layer, err = peertls.Open(peertls.Config{
		Mode: mode, CertPath: e.files.Cert, KeyPath: e.files.Key, CAPath: e.files.CA, NodeID: id, Host: "127.0.0.1",
		Now: func() time.Time { return time.Now().Add(o.later) },
		Log: slog.New(slog.NewTextHandler(e.log, nil)), Metrics: e.metrics,
	})
	if err != nil {
		return nil, err
	}
	e.network = e.layer.Wrap(e.network)
	return e, nil
}

// prove calls Proves, as package peer does.
func prove(c net.Conn, id string, hosts ...string) error {
	if p, ok := c.(interface {
		Proves(id string, hosts ...string) error
	}); ok {
		return p.Proves(id, hosts...)
	}
	return nil
}

// result is the error of each end, nil if it accepted the other.
type result struct{ dialler, listener error }

// meet connects two ends and exchanges a message. The dialler claims to be the node called.
func meet(t *testing.T, dialler, listener *end, called string) (m result) {
	t.Helper()
	l, err := listener.network.Listen()
	if err != nil {
		t.Fatal(err)
	}
	accepted := make(chan error, 1)
	defer func() {
		l.Close()
		for range accepted { // wait until the listener has ended
		}
	}()
	go func() {
		defer close(accepted)
		for range cap(accepted) {
			c, err := l.Accept()
			if err != nil {
				return
			}
			accepted <- answer(c, called)
		}
	}()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	m.dialler = greet(ctx, dialler, listener, l.Addr().String())
	m.listener = <-accepted
	if m.dialler == nil && m.listener != nil { // the successful attempt is the last
		m.listener = <-accepted
	}
	return m
}

const hello, welcome = "mainstem hello", "welcome"

func answer(c net.Conn, called string) error {
	defer c.Close()
	c.SetDeadline(time.Now().Add(5 * time.Second))
	b := make([]byte, len(hello))
	if _, err := io.ReadFull(c, b); err != nil {
		return err
	}
	if string(b) != hello {
		return io.ErrUnexpectedEOF
	}
	err := prove(c, called, "127.0.0.1")
	word := welcome
	if err != nil {
		word = "refused"
	}
	if _, err := io.WriteString(c, word); err != nil {
		return err
	}
	return err
}

type refusal string

func (r refusal) Error() string { return string(r) }

func greet(ctx context.Context, dialler, listener *end, addr string) error {
	c, err := dialler.network.Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(5 * time.Second))
	if err := prove(c, listener.id, "127.0.0.1"); err != nil {
		return err
	}
	if _, err := io.WriteString(c, hello); err != nil {
		return err
	}
	b := make([]byte, len(welcome))
	if _, err := io.ReadFull(c, b); err != nil {
		return err
	}
	if string(b) != welcome {
		return refusal("the other end has " + string(b))
	}
	return nil
}

// counted returns the connections that the ends have counted, for example "a out verified, b in verified".
func counted(t *testing.T, ends ...*end) string {
	t.Helper()
	var words []string
	for _, e := range ends {
		families, err := e.metrics.Gather()
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range families {
			for _, m := range f.Metric {
				for range int(m.Counter.GetValue()) {
					words = append(words, e.id+" "+m.Label[0].GetValue()+" "+m.Label[1].GetValue())
				}
			}
		}
	}
	return strings.Join(words, ", ")
}

func TestNodesWithAdjacentModesConnect(t *testing.T) {
	ca := harness.NewAuthority(t)
	for name, c := range map[string]struct {
		dialler, listener peertls.Mode
		refused           bool
		want              string
	}{
		"none to off":              {noTLS, peertls.Off, true, "b in refused"},
		"off to none":              {peertls.Off, noTLS, true, "a out refused"},
		"none to permissive":       {noTLS, peertls.Permissive, true, "b in refused"},
		"permissive to none":       {peertls.Permissive, noTLS, true, "a out refused"},
		"off to off":               {peertls.Off, peertls.Off, false, "a out unverified, b in unverified"},
		"off to permissive":        {peertls.Off, peertls.Permissive, false, "a out unverified, b in unverified"},
		"permissive to off":        {peertls.Permissive, peertls.Off, false, "a out unverified, b in unverified"},
		"permissive to permissive": {peertls.Permissive, peertls.Permissive, false, "a out verified, b in verified"},
		"permissive to required":   {peertls.Permissive, peertls.Required, false, "a out verified, b in verified"},
		"required to permissive":   {peertls.Required, peertls.Permissive, false, "a out verified, b in verified"},
		"required to required":     {peertls.Required, peertls.Required, false, "a out verified, b in verified"},
		"off to required":          {peertls.Off, peertls.Required, true, "a out unverified, b in refused"},
		"required to off":          {peertls.Required, peertls.Off, true, "a out refused"},
		"none to required":         {noTLS, peertls.Required, true, "b in refused"},
		"required to none":         {peertls.Required, noTLS, true, "a out refused"},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := newEnd(t, "a", c.dialler, offered{ca: ca}), newEnd(t, "b", c.listener, offered{ca: ca})
			m := meet(t, a, b, "a")
			if (m.dialler != nil) != c.refused || (m.listener != nil) != c.refused {
				t.Errorf("got %v at the dialler and %v at the listener, want refused %v", m.dialler, m.listener, c.refused)
			}
			if errors.Is(m.dialler, peer.ErrNoTLS) != (c.listener == noTLS) {
				t.Errorf("got %v, want ErrNoTLS only from a node without TLS", m.dialler)
			}
			if c.dialler == noTLS && !errors.As(m.dialler, new(refusal)) {
				t.Errorf("got %v, want a refusal that arrives", m.dialler)
			}
			if got := counted(t, a, b); got != c.want {
				t.Errorf("counted %q, want %q", got, c.want)
			}
			if c.refused && c.listener != noTLS && !strings.Contains(a.log.String()+b.log.String(), "cluster.tls.mode") {
				t.Errorf("the log names no setting: %s%s", a.log, b.log)
			}
		})
	}
}

// In mode permissive, such a node is accepted with a warning.
func TestANodeWithoutAProofOfIdentityIsRefused(t *testing.T) {
	ca, other := harness.NewAuthority(t), harness.NewAuthority(t)
	valid := offered{ca: ca}
	for name, c := range map[string]struct {
		a, b   offered
		called string // the node ID that a claims to have; default: a
		want   string // in a log, and in the error of one of the ends
	}{
		"the dialler's authority is another": {a: offered{ca: other, trusts: ca}, b: valid, want: "unknown authority"},
		"the listener's is":                  {a: valid, b: offered{ca: other, trusts: ca}, want: "unknown authority"},
		"the dialler has another name": {a: offered{ca: ca, names: []string{"c"}}, b: valid,
			want: "for none of the names of this node: a, 127.0.0.1"},
		"the listener has": {a: valid, b: offered{ca: ca, names: []string{"c"}},
			want: "for none of the names of this node: b, 127.0.0.1"},
		"a name that is not an alternative": {a: offered{ca: ca, names: []string{},
			change: func(c *x509.Certificate) { c.Subject.CommonName = "a" }}, b: valid, want: "no alternative name"},
		"another's id": {a: offered{ca: ca, names: []string{"a"}}, b: valid, called: "c",
			want: "for none of the names of this node: c"},
		"the certificate of the dialler has expired": {a: offered{ca: ca, change: expired}, b: valid, want: "expired"},
		"that of the listener has":                   {a: valid, b: offered{ca: ca, change: expired}, want: "expired"},
		"not for clients": {a: offered{ca: ca,
			change: func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[:1] }}, b: valid, want: "incompatible key usage"},
		"not for servers": {a: valid, b: offered{ca: ca,
			change: func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[1:] }}, want: "incompatible key usage"},
	} {
		t.Run(name, func(t *testing.T) {
			if c.called == "" {
				c.called = "a"
			}
			// The end with the invalid certificate is permissive: it would not start with mode required.
			modes := func(a, b peertls.Mode) (*end, *end) {
				return newEnd(t, "a", a, c.a), newEnd(t, "b", b, c.b)
			}
			invalidListener := c.b.ca != ca || c.b.names != nil || c.b.change != nil
			dialler, listener := peertls.Permissive, peertls.Required
			if invalidListener {
				dialler, listener = listener, dialler
			}
			a, b := modes(dialler, listener)
			m := meet(t, a, b, c.called)
			if m.dialler == nil {
				t.Errorf("the dialler accepted the other node: %+v", m)
			}
			got := a.log.String() + b.log.String()
			if !strings.Contains(got, c.want) || !strings.Contains(got, "refused") && !strings.Contains(got, "no connection") {
				t.Errorf("the log does not say %q: %s", c.want, got)
			}

			a, b = modes(peertls.Permissive, peertls.Permissive)
			if m := meet(t, a, b, c.called); m != (result{}) {
				t.Errorf("permissive: got %+v, want no error", m)
			}
			if got := a.log.String() + b.log.String(); !strings.Contains(got, c.want) || !strings.Contains(got, "would be refused") {
				t.Errorf("permissive: the log does not say %q: %s", c.want, got)
			}
			if got := counted(t, a, b); !strings.Contains(got, "unverified") || strings.Contains(got, "plain") {
				t.Errorf("permissive: counted %q", got)
			}
		})
	}
}

func expired(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }

// Otherwise only the other nodes would log the error.
func TestModeRequiredNeedsAValidCertificate(t *testing.T) {
	ca, other := harness.NewAuthority(t), harness.NewAuthority(t)
	for name, c := range map[string]struct {
		o    offered
		want string
	}{
		"another authority": {offered{ca: other, trusts: ca}, "unknown authority"},
		"another name":      {offered{ca: ca, names: []string{"c"}}, "for none of the names of this node: a, 127.0.0.1"},
		"expired":           {offered{ca: ca, change: expired}, "expired"},
		"expires tomorrow":  {offered{ca: ca, later: 24 * time.Hour}, "expired"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := tryEnd(t, "a", peertls.Required, c.o); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("required: got %v, want %q", err, c.want)
			}
			if e := newEnd(t, "a", peertls.Permissive, c.o); !strings.Contains(e.log.String(), c.want) {
				t.Errorf("permissive: the log does not say %q: %s", c.want, e.log)
			}
		})
	}
}

// Nodes can share one certificate, or have one each.
func TestACertificateIsValidForTheNodeIDTheHostOrAWildcard(t *testing.T) {
	ca := harness.NewAuthority(t)
	b := newEnd(t, "b", peertls.Required, offered{ca: ca, names: []string{"*.peers.example", "b"}})
	for name, names := range map[string][]string{"id": {"a"}, "address": {"127.0.0.1"}} {
		a := newEnd(t, "a", peertls.Required, offered{ca: ca, names: names})
		if m := meet(t, a, b, "a"); m != (result{}) {
			t.Errorf("%s: got %+v", name, m)
		}
	}
	l, err := b.network.Listen()
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		if c, err := l.Accept(); err == nil {
			answer(c, "a")
		}
	}()
	a := newEnd(t, "a", peertls.Required, offered{ca: ca})
	c, err := a.network.Dial(t.Context(), l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := prove(c, "none", "b-0.peers.example"); err != nil {
		t.Errorf("wildcard: %v", err)
	}
	if err := prove(c, "none", "b-0.other.example"); err == nil {
		t.Error("a wildcard fits a host of another domain")
	}
}

func TestACallerWithoutACertificateOrWithAnotherProtocolIsRefused(t *testing.T) {
	ca := harness.NewAuthority(t)
	pair, err := tls.X509KeyPair(ca.Issue(nil, "a"))
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		config *tls.Config
		want   string
	}{
		"no certificate": {&tls.Config{NextProtos: []string{"mainstem-peer"}}, "shown no certificate"},
		"no protocol":    {&tls.Config{Certificates: []tls.Certificate{pair}}, "ALPN"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newEnd(t, "b", peertls.Required, offered{ca: ca})
			l, err := b.network.Listen()
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			done := make(chan error, 1)
			go func() {
				c, err := l.Accept()
				if err == nil {
					err = answer(c, "a")
				}
				done <- err
			}()
			c.config.InsecureSkipVerify = true
			conn, err := tls.Dial("tcp", l.Addr().String(), c.config)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if _, err := io.WriteString(conn, hello); err != nil {
				t.Fatal(err)
			}
			if err := <-done; err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

// Invalid files are logged and change nothing.
func TestChangedFilesApplyToTheNextConnection(t *testing.T) {
	old, next := harness.NewAuthority(t), harness.NewAuthority(t)
	a, b := newEnd(t, "a", peertls.Required, offered{ca: old}), newEnd(t, "b", peertls.Required, offered{ca: old})
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for _, e := range []*end{a, b} {
		running.Go(func() { e.layer.Run(ctx) })
	}
	replace := func(e *end, ca *harness.Authority, trusts ...*harness.Authority) {
		var bundle []byte
		for _, t := range trusts {
			bundle = append(bundle, t.PEM()...)
		}
		cert, key := ca.Issue(nil, e.id)
		before := strings.Count(e.log.String(), "reloaded")
		e.files.Write(t, cert, key, bundle)
		harness.Eventually(t, 10*time.Second, "changed files are loaded", func() error {
			if strings.Count(e.log.String(), "reloaded") == before {
				return io.ErrNoProgress
			}
			return nil
		})
	}
	// First both nodes trust both authorities, then the certificates change, then the old authority is
	// removed. The nodes can connect after each step.
	for _, step := range []func(){
		func() { replace(a, old, old, next) },
		func() { replace(b, old, old, next) },
		func() { replace(a, next, old, next) },
		func() { replace(b, next, old, next) },
		func() { replace(a, next, next) },
		func() { replace(b, next, next) },
	} {
		step()
		if m := meet(t, a, b, "a"); m != (result{}) {
			t.Fatalf("got %+v", m)
		}
		if m := meet(t, b, a, "b"); m != (result{}) {
			t.Fatalf("got %+v", m)
		}
	}
	if err := os.WriteFile(a.files.Cert, []byte("half written"), 0o600); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, 10*time.Second, "the invalid certificate is logged", func() error {
		if !strings.Contains(a.log.String(), "are invalid") {
			return io.ErrNoProgress
		}
		return nil
	})
	if m := meet(t, a, b, "a"); m != (result{}) {
		t.Fatalf("with an invalid file: got %+v, want the previous certificate", m)
	}
	stranger := newEnd(t, "c", peertls.Required, offered{ca: old})
	if m := meet(t, stranger, b, "c"); m.dialler == nil {
		t.Error("an authority that was removed is still trusted")
	}
}

func TestRepeatedRefusalsAreLoggedOnce(t *testing.T) {
	ca := harness.NewAuthority(t)
	a, b := newEnd(t, "a", noTLS, offered{}), newEnd(t, "b", peertls.Required, offered{ca: ca})
	for range 20 {
		meet(t, a, b, "a")
	}
	if n := strings.Count(b.log.String(), "refused"); n != 1 {
		t.Errorf("20 refusals were logged %d times, want once", n)
	}
	if n := strings.Count(counted(t, b), "b in refused"); n != 20 {
		t.Errorf("%d of 20 refusals were counted", n)
	}
}
