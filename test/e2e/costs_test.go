package e2e

import (
	"bufio"
	"fmt"
	"io"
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
	"mainstem/test/tiers"
)

// The costs of a small append of a single writer on a single node. They do not depend on the machine.
const (
	switchesMax    = 4 // to the connection, to Raft, to the state machine, and back to the connection
	allocationsMax = 58
)

// ownAllocationsMax limits the allocations of an append that shares its log entry, without those of the entry.
const ownAllocationsMax = 8

func TestCostsOfAnAppend(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	n, admin := harness.NewNode(t, harness.Dir(t), "a"), harness.FreeAddr(t)
	n.Args = []string{"--admin-addr", admin, "--idle-timeout", "1h"} // The go tool may have to build its command trace.
	n.Wrap = []string{"env", "GODEBUG=traceallocfree=1"}             // A trace then has an event for each allocation.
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

	var switches, allocations []int
	for end := time.Now().Add(harness.Limit(time.Minute)); len(switches) < 100; {
		if time.Now().After(end) {
			t.Fatal("the traces contain too few appends")
		}
		trace := make(chan []byte, 1)
		go func() { trace <- get("/debug/pprof/trace?seconds=1") }()
		for i := 0; i < 300 && len(trace) == 0; i++ {
			c.append(1)
		}
		s, a := costsBetweenFsyncs(t, <-trace)
		switches, allocations = append(switches, s...), append(allocations, a...)
	}
	check := func(what string, counts []int, most int) {
		slices.Sort(counts)
		usual := counts[len(counts)/10] // Periodic tasks and the garbage collector add to some appends.
		t.Logf("an append needs %d %s (median %d)", usual, what, counts[len(counts)/2])
		if usual == 0 || usual > most {
			t.Errorf("want 1 to %d %s", most, what)
		}
	}
	check("goroutine switches", switches, switchesMax)
	check("allocations", allocations, allocationsMax)
}

// The size of a batch depends on the machine. So each batch may need as much as an append of a single writer.
func TestCostsOfAnAppendAmongMany(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	n := harness.NewNode(t, harness.Dir(t), "a")
	n.Start()
	n.WaitReady()
	writers := make([]streamConn, 64)
	for i := range writers {
		writers[i] = dialFastPath(t, n)
	}
	counter := func(name string) float64 {
		value, err := metric(n, name)
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
	const rounds = 50
	var own []float64
	for range 10 {
		batches := counter("mainstem_batch_commands_count")
		allocations := counter("go_memstats_mallocs_total")
		ofScrape := counter("go_memstats_mallocs_total") - allocations
		for range rounds {
			for _, c := range writers {
				c.send("POST", "", `{"text":"Hello"}`)
			}
			for _, c := range writers {
				c.receive()
			}
		}
		allocations = counter("go_memstats_mallocs_total") - allocations - 2*ofScrape
		batches = counter("mainstem_batch_commands_count") - batches
		own = append(own, (allocations-batches*allocationsMax)/float64(rounds*len(writers)))
	}
	least := slices.Min(own) // Periodic tasks add to some rounds.
	t.Logf("an append needs %.1f allocations of its own: %.1f", least, own)
	if least > ownAllocationsMax {
		t.Errorf("want at most %d", ownAllocationsMax)
	}
}

// costsBetweenFsyncs counts what happens between two fsyncs of the log. With a switch, a goroutine starts, wakes up or
// yields. Preemptions and slow system calls do not count, because they depend on the machine.
func costsBetweenFsyncs(t *testing.T, trace []byte) (switches, allocations []int) {
	path := filepath.Join(t.TempDir(), "trace")
	if err := os.WriteFile(path, trace, 0o600); err != nil {
		t.Fatal(err)
	}
	text, err := exec.Command("go", "tool", "trace", "-d=parsed", path).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %.500s", err, text)
	}
	isSwitch := regexp.MustCompile(`(Waiting|NotExist)->Runnable|"runtime.Gosched"`)
	var switched, allocated int
	for event := range strings.SplitSeq(string(text), "\nM=") {
		switch line, stack, _ := strings.Cut(event, "\n"); {
		case strings.Contains(line, "HeapObjectAlloc"):
			allocated++
		case isSwitch.MatchString(line):
			switched++
		case strings.Contains(line, "Running->Syscall") && strings.Contains(stack, "raftlog.(*segmentFile).Sync") &&
			!strings.Contains(stack, "Watched.Check"): // Sync also checks the name of its file.
			switches, allocations = append(switches, switched), append(allocations, allocated)
			switched, allocated = 0, 0
		}
	}
	first := min(1, len(switches)) // The first counts are incomplete.
	return switches[first:], allocations[first:]
}

func TestAConnectionChangesFromTheFastPathToSSE(t *testing.T) {
	tiers.Require(t, tiers.Release)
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
	c.send(method, query, body)
	return c.receive()
}

func (c streamConn) send(method, query, body string) {
	fmt.Fprintf(c.out, "%s /v1/stream/s%s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"+
		"Content-Length: %d\r\n\r\n%s", method, query, len(body), body)
}

func (c streamConn) receive() *http.Response {
	res, err := http.ReadResponse(c.in, nil)
	if err != nil || res.StatusCode >= http.StatusMultipleChoices {
		c.t.Fatalf("%+v, %v", res, err)
	}
	return res
}
