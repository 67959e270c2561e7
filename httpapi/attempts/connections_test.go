package attempts

import (
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/cluster/peer/peertls"
	"mainstem/cluster/vitals"
	"mainstem/httpapi/problem"
	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
)

func TestScannersAndNodesAreNoClientsAtAWrongPort(t *testing.T) {
	hello, get := "\x16\x03\x01"+strings.Repeat("\x00", 200), func(path string) string { return "GET " + path + " HTTP/1.1\r\nHost: a\r\nCook" }
	for name, c := range map[string]struct {
		port   Port
		inputs []string // "" is a request for / that reaches its handler
		want   string
	}{
		"TLS at a plain port":       {PlainPort, []string{hello}, "they use TLS"},
		"TLS at the peer port":      {PeerPort, []string{hello}, "only for other nodes"},
		"a truncated request":       {TLSPort, []string{get("/v1/stream/a")}, "plain HTTP"},
		"a load balancer":           {TLSPort, []string{get("/readyz")}, "plain HTTP"},
		"the PROXY protocol":        {PlainPort, []string{"PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n" + get("/")}, "PROXY"},
		"another node":              {PeerPort, []string{hello + peertls.Protocol, "mainstem"}, ""},
		"a scan with SSH":           {PlainPort, []string{hello, "SSH-2.0-scan\r\n"}, ""},
		"a scan with the home page": {PlainPort, []string{hello, ""}, ""},
		"a scan with false TLS":     {PlainPort, []string{hello[:20]}, ""},
		"a scan of paths":           {TLSPort, []string{get("/"), get("/.env"), get("/readyz"), "\n"}, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			list := conditions.New(conditions.Config{})
			o := &Observer{Base: "/v1/stream/", Monitor: vitals.New(vitals.Config{IsLeader: func() bool { return true },
				Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry(), Conditions: list})}
			home := httptest.NewRequest("GET", "/", nil)
			for range 30 {
				for _, input := range c.inputs {
					if input == "" {
						o.Refused(home, nil, vitals.Operation{}, problem.NoRoute)
					} else if !c.port.Expects([]byte(input)) {
						o.Input(c.port, home.RemoteAddr, []byte(input))
					}
				}
				time.Sleep(time.Second)
			}
			got := conditionstest.Checked(list)()
			if len(got) != min(len(c.want), 1) || c.want != "" && !strings.Contains(got[0].Message, c.want) {
				t.Errorf("%s: got %+v, want %q", name, got, c.want)
			}
		})
	}
}

// The errors and states are those that the real programs cause.
func TestChecksOfAPortAreNoFailedHandshakes(t *testing.T) {
	state := func(version uint16, protocol, name string) tls.ConnectionState {
		return tls.ConnectionState{Version: version, NegotiatedProtocol: protocol, ServerName: name}
	}
	for name, c := range map[string]struct {
		err    error
		state  tls.ConnectionState
		counts bool
	}{
		"a check with TCP":           {err: io.EOF},
		"HAProxy":                    {state: state(tls.VersionTLS13, "", "")},
		"HAProxy with alpn":          {state: state(tls.VersionTLS13, "h2", "a.example")},
		"HAProxy with TLS 1.2":       {state: state(tls.VersionTLS12, "h2", "")},
		"HAProxy with a quick reset": {err: syscall.ECONNRESET, state: state(tls.VersionTLS13, "h2", "")},
		"HAProxy with ssl-hello-chk": {err: errors.New("tls: client offered only unsupported versions: []")},
		"a client with TLS 1.1":      {err: errors.New("tls: client offered only unsupported versions: [302 301]"), counts: true},
		"fetch of Node.js":           {err: io.EOF, state: state(tls.VersionTLS13, "http/1.1", ""), counts: true},
		"https.get of Node.js":       {err: io.EOF, state: state(tls.VersionTLS13, "", ""), counts: true},
		"Node.js with TLS 1.2":       {state: state(tls.VersionTLS12, "http/1.1", "a.example"), counts: true},
	} {
		if _, counts := handshakeReason(c.err, c.state); counts != c.counts {
			t.Errorf("%s: got %v, want %v", name, counts, c.counts)
		}
	}
}
