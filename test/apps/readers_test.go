package apps

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// keepConnections prevents that a reader moves to another node before its node is killed.
const keepConnections = "--sse-reconnect-interval=1h"

func TestReadersSurviveKillsBehindHAProxy(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	rounds := 2
	if tiers.Includes(tiers.Soak) {
		rounds = 10
	}
	killNodesOfReaders(t, startBehindHAProxy(t, keepConnections), rounds)
}

func TestReadersSurviveKillsBehindNginx(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	killNodesOfReaders(t, startBehindNginx(t, keepConnections), 1)
}

// killNodesOfReaders kills and restarts each node once per round. Each reader therefore loses its
// node at least once per round. The metrics of the nodes confirm this.
func killNodesOfReaders(t *testing.T, s site, rounds int) {
	targets := []string{"node=" + s.origin, "chromium=" + s.origin, "chromium=" + s.http2Origin}
	readers := 4 * len(targets)
	d := startDriver(t, []string{"YJS_STORE=" + s.origin}, "./failover.mjs", targets...)
	d.call(t, "start")
	d.call(t, "progress")
	order := slices.Clone(s.Nodes)
	for round := range rounds {
		slices.Reverse(order) // In ascending order, each killed node is usually the leader.
		disconnected := 0
		for _, n := range order {
			leader, served := s.Leader(), waitSSEReaders(t, s, readers)[n]
			t.Logf("round %d: kill %s, which serves %d of %d readers; %s leads", round+1, n.ID, served, readers, leader.ID)
			n.Kill()
			disconnected += served
			waitSSEReaders(t, s, readers) // All readers have moved to the other nodes.
			d.call(t, "progress")
			n.Start()
			n.WaitReady()
		}
		if disconnected < readers {
			t.Fatalf("the killed nodes served %d readers, want at least %d", disconnected, readers)
		}
	}
	d.call(t, "finish")
}

// waitSSEReaders waits until the running nodes have exactly want SSE connections. It returns the
// number for each node.
func waitSSEReaders(t *testing.T, s site, want int) map[*harness.Node]int {
	t.Helper()
	served := map[*harness.Node]int{}
	harness.Eventually(t, stepTimeout, "all readers are connected", func() error {
		total := 0
		for _, n := range s.Nodes {
			if !n.Running() {
				continue
			}
			client := n.Client()
			a, err := client.Get("/metrics", nil)
			client.CloseIdle()
			if err != nil {
				return err
			}
			_, value, _ := strings.Cut(string(a.Body), `mainstem_live_readers{mode="sse"}`)
			var count int
			if _, err := fmt.Sscan(value, &count); err != nil {
				return fmt.Errorf("read the metrics of %s: %w", n.ID, err)
			}
			served[n] = count
			total += count
		}
		if total != want {
			return fmt.Errorf("got %d SSE connections, want %d", total, want)
		}
		return nil
	})
	return served
}

// TestHTTP2ReaderNeedsHelperOnlyAfterKill checks the reason why HTTP/2 is not the default; see docs/design/http.md.
func TestHTTP2ReaderNeedsHelperOnlyAfterKill(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	pem := writeCertificateAndKey(t)
	n := harness.NewCluster(t, 1, keepConnections,
		"--transport-mode=tls", "--tls-cert", pem, "--tls-key", pem, "--http-versions=http1,http2").Nodes[0]
	n.Start()
	d := startDriver(t, nil, "./http2.mjs", "chromium=https://"+n.Addr)
	d.call(t, "start")
	n.Stop()
	n.Start()
	d.call(t, "progress")
	n.Kill()
	n.Start()
	d.call(t, "expectPlainClientFailed")
	d.call(t, "progress")
}

func TestFetchOfThePackageDeliversOnceAfterEveryByte(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	n := harness.StartCluster(t, 1).Nodes[0]
	startProgram(t, nil, "node", "resuming.mjs", n.URL()).waitOutput(t, "all checks passed")
}

func TestWebExampleSurvivesReloadAndKill(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	s, addr := startBehindHAProxy(t, keepConnections), harness.FreeAddr(t)
	_, port, _ := net.SplitHostPort(addr)
	env := []string{"DS_URL=" + s.origin, "PORT=" + port}
	startProgram(t, env, "node", "../../examples/web/server.mjs").waitOutput(t, addr)
	client := harness.NewClient(s.origin)
	a, err := client.Create("answer", harness.Headers("Content-Type", "application/json"), `"before "`)
	if err != nil || a.Status >= http.StatusMultipleChoices {
		t.Fatalf("create: %s, %v", a, err)
	}
	page := startWithChromium(t, nil, "web.mjs", "http://"+addr, s.origin+harness.StreamPath("answer"))
	page.waitOutput(t, "the page is live")
	for n, served := range waitSSEReaders(t, s, 1) {
		if served == 1 {
			n.Kill()
		}
	}
	last := harness.Headers("Content-Type", "application/json", "Stream-Closed", "true",
		"Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", "0")
	harness.Eventually(t, stepTimeout, "the last append", func() error {
		if a, err := client.Append("answer", last, `"after"`); err != nil || !a.Closed() {
			return fmt.Errorf("got %s, %v", a, err)
		}
		return nil
	})
	page.waitOutput(t, "all checks passed")
}
