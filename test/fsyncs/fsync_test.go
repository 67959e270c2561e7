package fsyncs

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

const text = "text/plain"

// longElectionTimeouts are flags for tests that need a node to remain a follower.
var longElectionTimeouts = []string{"--raft-heartbeat-timeout", "3s", "--raft-election-timeout", "3s",
	"--raft-leader-lease-timeout", "2s"}

const (
	tracedAppends = 40
	tracedPause   = 10 * time.Millisecond
	errorsShown   = 3
	tracedCalls   = "fsync,fdatasync,sync_file_range,read,readv,recvfrom,recvmsg,write,writev,pwrite64,pwritev,pwritev2,sendto,sendmsg," +
		"openat,open,creat,rename,renameat,renameat2,link,linkat,unlink,unlinkat,mkdir,mkdirat"
	// Directories in the data directory of a node.
	logDir      = "log"
	databaseDir = "database"
)

func TestFsyncBeforeResponseSingleNode(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	checkFsync(t, 1, 1)
}

func TestFsyncBeforeResponseThreeNodes(t *testing.T) {
	harness.Parallel(t, harness.Busy)
	checkFsync(t, 3, 2)
}

// checkFsync runs new nodes with strace and sends appends one by one. Before the response to each
// append, a quorum of nodes must have written it to the Raft log and synced the file and its
// directories.
func checkFsync(t *testing.T, count, quorum int) {
	c := harness.NewCluster(t, count, longElectionTimeouts...)
	trace := filepath.Join(t.TempDir(), "trace")
	p := startTraced(t, c, trace)
	c.WaitReady()
	markers := appendMarkers(t, c)
	// The trace is read before the kill. For a call that the kill interrupts, strace can write results such as
	// "? <unavailable>".
	lines, err := os.ReadFile(trace)
	if err != nil {
		t.Fatal(err)
	}
	p.Kill()

	calls, err := parseTrace(bytes.NewReader(lines))
	if err != nil {
		t.Fatal(err)
	}
	var nodes []tracedNode
	for _, n := range c.Nodes {
		nodes = append(nodes, tracedNode{id: n.ID, addr: n.Addr, dir: n.Dir,
			log: filepath.Join(n.Dir, logDir), skip: filepath.Join(n.Dir, databaseDir)})
	}
	a := analyzeTrace(calls)
	verdicts, err := a.checkAppends(nodes, markers)
	if err != nil {
		t.Fatal(err)
	}
	byCount := map[int]int{}
	unsafe := 0
	for _, v := range verdicts {
		byCount[len(v.durable)]++
		if len(v.durable) < quorum {
			unsafe++
		}
		if len(v.durable) < quorum && unsafe <= errorsShown {
			t.Errorf("%s was acknowledged when it was durable on %q, want %d of %d nodes: %s",
				v.marker, v.durable, quorum, count, strings.Join(v.missing, "; "))
		}
	}
	t.Logf("%d appends were acknowledged; the trace has %d calls and syncs of %d files and directories; number of "+
		"nodes that were durable before the response: %v (quorum %d)",
		len(verdicts), len(calls), len(a.syncs), byCount, quorum)
}

// startTraced starts all nodes with one strace process. Therefore the order of the lines is the
// order of cause and effect, also between nodes.
func startTraced(t *testing.T, c *harness.Cluster, trace string) *harness.Process {
	t.Helper()
	harness.NeedLinux(t)
	harness.Need(t, "strace")
	var script strings.Builder
	for _, n := range c.Nodes {
		fmt.Fprintf(&script, "%s %s >>%s 2>&1 &\n", harness.Binary(t), strings.Join(n.ServeArgs(), " "), n.LogPath)
	}
	script.WriteString("wait\n")
	log := filepath.Join(t.TempDir(), "strace.log")
	p, err := harness.StartProcess(log, nil, "strace", "-f", "--seccomp-bpf", "-yy", "-ttt", "-T", "-s", "8192",
		"-e", "signal=none", "-e", "trace="+tracedCalls, "-o", trace, "sh", "-c", script.String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Kill()
		harness.PrintOnFailure(t, "strace", harness.LogTail(log, 10))
	})
	for _, n := range c.Nodes {
		n.RunIn(p)
	}
	return p
}

// appendMarkers appends messages with unique text, one after the other, to each node in turn. It
// returns the texts of the acknowledged ones.
func appendMarkers(t *testing.T, c *harness.Cluster) []string {
	t.Helper()
	var clients []*harness.Client
	for _, n := range c.Nodes {
		clients = append(clients, n.Client())
	}
	plain := harness.Headers("Content-Type", text)
	// Each attempt has its own name or text, because the one before it may have taken effect.
	var name string
	sent := 0
	repeat(t, "create", http.StatusCreated, func() (harness.Answer, error) {
		sent++
		name = fmt.Sprint("traced-", sent)
		return clients[0].Create(name, plain, "")
	})
	var markers []string
	for i := range tracedAppends {
		var marker string
		repeat(t, "append", http.StatusNoContent, func() (harness.Answer, error) {
			sent++
			marker = fmt.Sprintf("marked-append-%04d;", sent)
			return clients[i%len(clients)].Append(name, plain, marker)
		})
		markers = append(markers, marker)
		time.Sleep(tracedPause)
	}
	// A client can receive a response before strace has recorded the end of its write. The node serves the next
	// request of the connection only afterwards.
	for _, client := range clients {
		repeat(t, "head", http.StatusOK, func() (harness.Answer, error) { return client.Head(name, nil) })
	}
	return markers
}

// repeat sends a request again after each 503, and then expects the status want. All nodes wait whenever strace waits
// for a processor, so on a busy machine their timeouts can expire. A 503 acknowledges nothing.
func repeat(t *testing.T, what string, want int, send func() (harness.Answer, error)) {
	t.Helper()
	harness.Eventually(t, time.Minute, what, func() error {
		a, err := send()
		if a.Status == http.StatusServiceUnavailable {
			t.Logf("%s is repeated after %s", what, a)
			return &harness.Refused{Answer: a}
		}
		if err != nil || a.Status != want {
			t.Fatalf("%s: %s, %v", what, a, err)
		}
		return nil
	})
}
