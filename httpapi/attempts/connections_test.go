package attempts

import (
	"errors"
	"io"
	"log/slog"
	"net/http/httptest"
	"strings"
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

func TestASilentEndOfAHandshakeCountsOnlyForHTTP(t *testing.T) {
	for _, err := range []error{nil, io.EOF, errors.New("connection reset by peer")} {
		for _, offersHTTP := range []bool{false, true} {
			if _, counts := handshakeReason(err, offersHTTP); counts != offersHTTP {
				t.Errorf("%v: got %v, want %v", err, counts, offersHTTP)
			}
		}
	}
}
