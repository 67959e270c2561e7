package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const regionRoundTrip = 80 * time.Millisecond

// TestLostRegion runs the commands of "A region is lost" in the recovery guide. With -v, it reports the voters' latency,
// the lost appends and the failover time.
func TestLostRegion(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	far := harness.NewCluster(t, 1)
	far.SetDistance(regionRoundTrip) // The leader replicates over connections that it opens to the replica.
	standby := far.Nodes[0]
	standby.ID = "standby"
	dir := filepath.Dir(standby.Dir)
	token := []string{"--join-token-file", harness.JoinTokenIn(t, dir)}
	voters := harness.StartCluster(t, 3, token...)
	guide := readRegionGuide(t, voters, standby, "")

	l := startLineWriters(t, voters.URLs())
	t.Log("append latency without the replica:", appendLatency(t, voters.Leader()))
	guide.start(guide.setUp)
	t.Log("append latency with the replica:", appendLatency(t, voters.Leader()))
	createOrders(t, voters.Leader(), "")
	appendOrder(t, voters.Leader(), "false")
	replicated := l.waitAcks(t, appendsBeforeKill)
	l.read(t, standby) // A read waits until the replica has these lines.
	began, before := time.Now(), l.total()
	l.waitAcks(t, 10*appendsBeforeKill)
	rate := float64(l.total()-before) / time.Since(began).Seconds()

	far.DropInFlight()
	for _, n := range voters.Nodes { // Kill waits, and the other voters would continue meanwhile.
		n.Pause()
	}
	voters.Kill()
	close(l.stop)
	l.wait.Wait()
	began = time.Now()
	standby.Stop()
	stopped := time.Since(began)
	harness.Output(t, dir, "sh", "-ec", guide.promote)
	guide.start(guide.serve)
	took := time.Since(began)

	held, lost := l.read(t, standby), int64(0) // read fails unless each stream is a prefix of its writer's lines.
	for w := range held {
		acked := l.acked[w].Load()
		if held[w] < replicated[w] || held[w] > acked+1 {
			t.Fatalf("stream %d: got %d lines, want %d to %d", w, held[w], replicated[w], acked+1)
		}
		lost += max(0, acked-held[w])
	}
	appendOrder(t, standby, "true")
	t.Logf("lost %d of %d acknowledged appends: %.0f ms of writes at %.0f appends/s", lost, l.total(), 1000*float64(lost)/rate, rate)
	t.Logf("the failover took %v, including %v to stop the replica", took.Round(time.Millisecond), stopped.Round(time.Millisecond))

	old := voters.Nodes[0]
	checkOldNodeRejected(t, old)
	runCommand(t, "recover", "resync", "--data-dir", old.Dir, "--yes")
	fresh := harness.NewNode(t, dir, "fresh")
	for _, n := range []*harness.Node{old, fresh} {
		n.Join, n.Args = []string{standby.GossipAddr}, token
		n.Start()
		n.WaitReady()
		waitForVoter(t, standby, n.ID)
		if got := l.read(t, n); got != held {
			t.Fatalf("%s: got %v lines, want %v", n.ID, got, held)
		}
	}
	a, err := fresh.Client().Append(lineStream(0), harness.Headers("Content-Type", text), "more\n")
	if err != nil || a.Status != http.StatusNoContent {
		t.Fatalf("append after the failover: %s, %v", a, err)
	}
}

// appendOrder appends with the same message ID in each call.
func appendOrder(t *testing.T, n *harness.Node, wantDuplicate string) {
	t.Helper()
	a, err := n.Client().Append("orders", harness.Headers("Content-Type", text, "Stream-Message-Id", "order-1"), "paid")
	if err != nil || a.Header.Get("Stream-Duplicate") != wantDuplicate {
		t.Fatalf("%s: got %s, %v, want Stream-Duplicate: %s", n.ID, a, err, wantDuplicate)
	}
}

// regionGuide has the blocks of commands in "A region is lost", with the paths, addresses and access setting of a test.
type regionGuide struct {
	t                                     *testing.T
	standby                               *harness.Node
	setUp, promote, serve, copy, rehearse string
}

func readRegionGuide(t *testing.T, voters *harness.Cluster, standby *harness.Node, bucket string) regionGuide {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(harness.Root(t), "docs/guides/recovery.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## A region is lost\n")
	section, _, _ = strings.Cut(section, "\n## ")
	local := strings.NewReplacer("$ mainstem", "'"+harness.Binary(t)+"'", "$ ", "", "/var/lib/mainstem", "'"+standby.Dir+"'",
		"10.1.0.1:4438", standby.PeerAddr, "10.1.0.1:4439", standby.GossipAddr, "s3://BUCKET/PREFIX", bucket,
		"10.0.0.1:4439,10.0.0.2:4439,10.0.0.3:4439", strings.Join(voters.Nodes[0].Join, ","),
		"--auth-keys keys.toml", "--allow-anonymous")
	var blocks []string
	for _, m := range regexp.MustCompile("(?s)```console check\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, strings.TrimSpace(local.Replace(m[1])))
	}
	if len(blocks) != 5 || regexp.MustCompile(`\b10(\.\d+){3}|s3:`).MatchString(strings.Join(blocks, " ")) {
		t.Fatalf("got %q, want five blocks with only local addresses", blocks)
	}
	return regionGuide{t, standby, blocks[0], blocks[1], blocks[2], blocks[3], blocks[4]}
}

// start runs a serve command of the guide as the standby, and waits until it is ready.
func (g regionGuide) start(command string) {
	g.t.Helper()
	n := g.standby
	p, err := harness.StartProcess(n.LogPath, nil, "sh", "-c", fmt.Sprintf("cd '%s' && exec %s --addr %s %s",
		filepath.Dir(n.Dir), command, n.Addr, strings.Join(n.Args, " ")))
	if err != nil {
		g.t.Fatal(err)
	}
	n.RunIn(p)
	n.WaitReady()
}

// appendLatency describes the latency of sequential appends.
func appendLatency(t *testing.T, n *harness.Node) string {
	t.Helper()
	client, header := n.Client(), harness.Headers("Content-Type", text)
	client.Create("latency", header, "")
	times := make([]time.Duration, 500)
	for i := range times {
		began := time.Now()
		if a, err := client.Append("latency", header, "x"); err != nil || a.Status != http.StatusNoContent {
			t.Fatalf("append: %s, %v", a, err)
		}
		times[i] = time.Since(began).Round(10 * time.Microsecond)
	}
	slices.Sort(times)
	return fmt.Sprintf("p50 %v, p99 %v", times[len(times)/2], times[len(times)*99/100])
}
