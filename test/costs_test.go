package test

import (
	"bufio"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/httpapi/fastpath"
	"mainstem/test/harness"
)

// The costs of a small append of a single writer on a single node. They do not depend on the machine.
const (
	switchesMax    = 6 // to the connection, to the batch, to Raft, to the state machine, and back through the batch
	allocationsMax = 70
)

func TestCostsOfAnAppend(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	n, admin := harness.NewNode(t, harness.Dir(t), "a"), harness.FreeAddr(t)
	n.Args = []string{"--admin-addr", admin, "--idle-timeout", "1h"} // The go tool may have to build its command trace.
	n.Start()
	n.WaitReady()
	token, err := os.ReadFile(filepath.Join(n.Dir, "admin-token"))
	if err != nil {
		t.Fatal(err)
	}
	get := func(path string) []byte {
		a, err := harness.NewClient("http://"+admin).Get(path,
			harness.Headers("Authorization", "Bearer "+strings.TrimSpace(string(token))))
		if err != nil || a.Status != http.StatusOK {
			t.Errorf("%s: %s, %v", path, a, err)
		}
		return a.Body
	}
	c := dialFastPath(t, n)

	const appends = 2000
	allocations := func() (count int) {
		_, value, _ := strings.Cut(string(get("/debug/pprof/heap?debug=1")), "# Mallocs = ")
		if _, err := fmt.Sscan(value, &count); err != nil {
			t.Fatal(err)
		}
		return count
	}
	// The periodic tasks of the node allocate as much in a second as 30 appends, and a round can take ten seconds. So
	// each round subtracts what the idle node allocates in the same time.
	perAppend := math.MaxInt
	for round := 0; round < 5 && perAppend > allocationsMax; round++ {
		before, start := allocations(), time.Now()
		c.append(appends)
		took, busy := time.Since(start), allocations()
		time.Sleep(took)
		idle := allocations() - busy
		perAppend = (busy - before - idle) / appends
	}

	var switches []int
	for end := time.Now().Add(harness.Limit(time.Minute)); len(switches) < 100; {
		if time.Now().After(end) {
			t.Fatal("the traces contain too few appends")
		}
		trace := make(chan []byte, 1)
		go func() { trace <- get("/debug/pprof/trace?seconds=0.3") }()
		for len(trace) == 0 {
			c.append(1)
		}
		switches = append(switches, switchesBetweenFsyncs(t, <-trace)...)
	}
	slices.Sort(switches)
	usual := switches[len(switches)/10] // Timers and the garbage collector add switches to some appends.
	t.Logf("an append needs %d allocations and %d goroutine switches (median %d)",
		perAppend, usual, switches[len(switches)/2])
	if perAppend > allocationsMax || usual > switchesMax || usual == 0 {
		t.Errorf("want at most %d allocations and 1 to %d switches", allocationsMax, switchesMax)
	}
}

// switchesBetweenFsyncs counts how often a goroutine starts, wakes up or yields between two fsyncs of the log. It
// ignores preemptions and slow system calls, because they depend on the machine.
func switchesBetweenFsyncs(t *testing.T, trace []byte) (counts []int) {
	path := filepath.Join(t.TempDir(), "trace")
	if err := os.WriteFile(path, trace, 0o600); err != nil {
		t.Fatal(err)
	}
	text, err := exec.Command("go", "tool", "trace", "-d=parsed", path).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %.500s", err, text)
	}
	isSwitch, count := regexp.MustCompile(`(Waiting|NotExist)->Runnable|"runtime.Gosched"`), 0
	for event := range strings.SplitSeq(string(text), "\nM=") {
		switch line, stack, _ := strings.Cut(event, "\n"); {
		case isSwitch.MatchString(line):
			count++
		case strings.Contains(line, "Running->Syscall") && strings.Contains(stack, "raftlog.(*segmentFile).Sync") &&
			!strings.Contains(stack, "Watched.Check"): // Sync also checks the name of its file.
			counts, count = append(counts, count), 0
		}
	}
	return counts[min(1, len(counts)):] // The first count is incomplete.
}

func TestAConnectionChangesFromTheFastPathToSSE(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	n := harness.NewNode(t, harness.Dir(t), "a")
	n.Start()
	n.WaitReady()
	writer, reader := dialFastPath(t, n), dialFastPath(t, n)
	reader.append(1)
	events := bufio.NewScanner(reader.request("GET", "?offset=now&live=sse", "").Body)
	if res := writer.request("POST", "", `{"text":"Hello"}`); res.Header.Get("Stream-Next-Index") == "" {
		t.Errorf("the response of the fast path has no number: %v", res.Header)
	}
	for !strings.Contains(events.Text(), "Hello") {
		if !events.Scan() {
			t.Fatal("the message has not arrived:", events.Err())
		}
	}
	if got, err := metric(n, "mainstem_http_fast_path_requests_total"); got != 2 || err != nil {
		t.Errorf("the fast path has served %v requests, want 2; %v", got, err)
	}
	if n.Stop(); strings.Contains(n.Log(), "cannot be taken") || strings.Contains(n.Log(), "interrupted") {
		t.Error("the node has logged a problem with a connection")
	}
}

// streamConn is one connection for requests to one stream.
type streamConn struct {
	t   *testing.T
	out io.Writer
	in  *bufio.Reader
}

// dialFastPath returns a connection that the fast path has taken over.
func dialFastPath(t *testing.T, n *harness.Node) streamConn {
	conn, err := net.Dial("tcp", n.Addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	c := streamConn{t, conn, bufio.NewReader(conn)}
	c.request("PUT", "", "")
	c.append(fastpath.TakeOverAfter)
	return c
}

func (c streamConn) append(count int) {
	for range count {
		c.request("POST", "", `{"text":"Hello"}`)
	}
}

func (c streamConn) request(method, query, body string) *http.Response {
	fmt.Fprintf(c.out, "%s /v1/stream/s%s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"+
		"Content-Length: %d\r\n\r\n%s", method, query, len(body), body)
	res, err := http.ReadResponse(c.in, nil)
	if err != nil || res.StatusCode >= http.StatusMultipleChoices {
		c.t.Fatalf("%s: %+v, %v", method, res, err)
	}
	return res
}
