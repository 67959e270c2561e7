package connlimit

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/httpapi/admit"
)

// dial connects to addr and sends a GET request.
func dial(t *testing.T, addr, path string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if err := c.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(c, "GET "+path+" HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	return c
}

// TestANewConnectionIsServedAmongRequestsThatDoNotEnd also checks the excess of each, and that only the last step of the
// reserve is replaced.
func TestANewConnectionIsServedAmongRequestsThatDoNotEnd(t *testing.T) {
	const limit = 3
	for replaceActive, want := range map[bool][]int{false: {limit, stepMin, stepMin, stepMin, 2 * stepMin}, true: {4: 2 * limit}} {
		t.Run(fmt.Sprint(replaceActive), func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			limited := New(l, Config{Max: limit, ReplaceActive: replaceActive, UnackedTimeout: time.Minute,
				Metrics: prometheus.NewRegistry(), MetricsPrefix: "conns"})
			began, ended := make(chan int), make(chan int, 100)
			server := &http.Server{ConnState: limited.Track, ConnContext: limited.ConnContext,
				Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					excess := admit.ConnectionOf(r.Context()).Excess()
					began <- excess
					<-r.Context().Done()
					ended <- excess
				})}
			go server.Serve(limited) //nolint:errcheck // it returns when the test closes the server
			defer server.Close()
			for excess, count := range want {
				for i := range count {
					dial(t, l.Addr().String(), "/")
					if got := <-began; got != excess {
						t.Fatalf("connection %d of step %d has the excess %d", i, excess, got)
					}
				}
			}
			for range want[reserveSteps] / 2 {
				if excess := <-ended; excess != reserveSteps {
					t.Fatalf("a connection with the excess %d was replaced", excess)
				}
			}
		})
	}
}

func TestSilentConnectionsDelayTheQueueOnlyOnce(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	synctest.Test(t, func(t *testing.T) {
		limited := New(l, Config{Max: 2, ReplaceActive: true, UnackedTimeout: time.Minute,
			Metrics: prometheus.NewRegistry(), MetricsPrefix: "conns"})
		for round := range 2 { // The grace applies again after the pause.
			began := time.Now()
			for range 20 {
				silent, err := net.Dial("tcp", l.Addr().String())
				if err != nil {
					t.Fatal(err)
				}
				defer silent.Close()
				accepted, err := limited.Accept()
				if err != nil {
					t.Fatal(err)
				}
				defer accepted.Close()
			}
			if waited := time.Since(began); waited != graceTime {
				t.Fatalf("round %d: the listener has waited for %v, want %v", round, waited, graceTime)
			}
			time.Sleep(gracePause)
		}
	})
}

// TestAddressWithMostConnectionsIsReplacedFirst checks that one client cannot displace the older
// connections of other clients.
func TestAddressWithMostConnectionsIsReplacedFirst(t *testing.T) {
	var conns replaceable
	opened := map[*conn]string{}
	for i, host := range []string{"10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.2", "10.0.0.3", "10.0.0.3"} {
		c := &conn{addr: conns.open(netip.MustParseAddr(host))}
		conns.set(c, true)
		opened[c] = fmt.Sprint(host, " ", i)
	}
	var got []string
	for c := conns.next(); c != nil; c = conns.next() {
		got = append(got, opened[c])
		conns.close(c)
	}
	want := []string{"10.0.0.3 2", "10.0.0.2 1", "10.0.0.3 4", "10.0.0.1 0", "10.0.0.2 3", "10.0.0.3 5"}
	if !slices.Equal(got, want) || len(conns.addrs) > 0 {
		t.Fatalf("got %q, want %q; %d addresses remain", got, want, len(conns.addrs))
	}
}

func TestLimitsBeforeARequestAreCounted(t *testing.T) {
	const short, request = 20 * time.Millisecond, "GET / HTTP/1.1\r\nHost: h\r\n"
	for limit, c := range map[string]struct {
		server *http.Server
		input  string
	}{
		"":                           {&http.Server{}, request + "Connection: close\r\n\r\n"},
		"server.idle_timeout":        {&http.Server{IdleTimeout: short}, request + "\r\n"},
		"server.read_header_timeout": {&http.Server{ReadHeaderTimeout: short}, request},
		"limits.max_header_bytes":    {&http.Server{MaxHeaderBytes: 1}, request + "A: " + strings.Repeat("a", 5000) + "\r\n\r\n"},
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		registry := prometheus.NewRegistry()
		limited := New(l, Config{Max: 1, UnackedTimeout: time.Minute, Metrics: registry, MetricsPrefix: "conns"})
		c.server.ConnState, c.server.Handler = limited.Track, http.NotFoundHandler()
		go c.server.Serve(limited) //nolint:errcheck // it returns when the test closes the server
		defer c.server.Close()
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		io.WriteString(conn, c.input)
		io.Copy(io.Discard, conn)
		families, _ := registry.Gather()
		got := ""
		for _, f := range families {
			for _, m := range f.GetMetric() {
				if f.GetName() == "conns_closed_total" {
					got += strings.Repeat(m.GetLabel()[0].GetValue(), int(m.GetCounter().GetValue()))
				}
			}
		}
		if got != limit {
			t.Errorf("got %q, want %q", got, limit)
		}
	}
}
