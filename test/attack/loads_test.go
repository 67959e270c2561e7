package attack

import (
	"bufio"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"mainstem/test/harness"
)

// load is work of one client whose cost depends on a size. Only run is measured. prepare may be nil.
type load struct {
	usual        int
	prepare, run func(c *loadClient, size int)
}

const (
	largeAppendBytes = 10 << 20 // the default of limits.max_body_bytes
	loadConnections  = 16
	// stallTime is how long readers receive nothing. It is shorter than the timeout of slow readers.
	stallTime = 3 * time.Second
	// patience is how long a client waits for a response, or repeats a request that is refused for memory.
	patience   = 2 * time.Minute
	retryPause = 250 * time.Millisecond
	chainForks = 128 // the longest chain that a node accepts
)

var loads = map[string]load{
	"forks within a large append": {usual: 30, prepare: createLargeAppend, run: func(c *loadClient, n int) {
		c.each(n, n, func(i int) bool {
			return c.must("PUT", fmt.Sprint("f", i), "", "Stream-Forked-From", loadPath("large"), "Stream-Fork-Sub-Offset", "1",
				"Stream-Fork-Offset", "0000000000000000_0000000000000000")
		})
	}},
	"SSE readers of a large append": {usual: 15, prepare: createLargeAppend, run: func(c *loadClient, n int) {
		c.stall(n, func(int) string { return "large?offset=-1&live=sse" })
	}},
	"live readers of a large append": {usual: 15, run: followLargeAppend},
	"stalled readers": {usual: 50, prepare: createLargeStreams(10, largeAppendBytes), run: func(c *loadClient, n int) {
		c.stall(n, func(i int) string { return fmt.Sprint(i/10, "?offset=-1", []string{"", "&live=sse"}[i/5%2]) })
	}},
	"chains of forks and their delete": {usual: 8 * chainForks, run: deleteForkChains},
	"erases": {usual: 400, prepare: createDeletedSources, run: func(c *loadClient, n int) {
		c.each(n, loadConnections, func(i int) bool { return c.must("PATCH", fmt.Sprint("s", i), "", "Stream-Erase", "true") })
		if data := c.get(loadPath(fmt.Sprint("f", n-1))); data != "" {
			c.t.Errorf("a fork of an erased stream has the data %q", data)
		}
	}},
	"split characters": {usual: 3000, prepare: createSplitText, run: func(c *loadClient, n int) {
		if text := c.get(loadPath("text") + "?offset=-1&live=sse"); strings.Count(text, "\xc3") != n {
			c.t.Errorf("got %d of %d characters", strings.Count(text, "\xc3"), n)
		}
	}},
	"listings of large streams": {usual: 20, prepare: createLargeStreams(1, 2<<20), run: func(c *loadClient, n int) {
		c.each(50, loadConnections, func(int) bool {
			if got := strings.Count(c.get("/v1/streams?prefix=load/&limit=1000"), "last_write_at"); got != n {
				c.t.Errorf("got %d of %d streams", got, n)
			}
			return true
		})
	}},
	"many streams": {usual: 3000, run: func(c *loadClient, n int) {
		c.each(n, loadConnections, func(i int) bool { return c.must("PUT", fmt.Sprintf("%0900d", i), "") })
	}},
	"many producers": {usual: 3000, run: func(c *loadClient, n int) {
		c.must("PUT", "s", "")
		c.each(n, loadConnections, func(i int) bool {
			return c.must("POST", "s", "x", "Producer-Id", fmt.Sprintf("%0900d", i), "Producer-Epoch", "0", "Producer-Seq", "0")
		})
		a, err := c.send("HEAD", loadPath("s"), "")
		if tail := a.Header.Get("Stream-Next-Offset"); err != nil || !strings.HasSuffix(tail, fmt.Sprintf("_%016d", n)) {
			c.t.Errorf("got the tail %q after %d appends of one byte: %v", tail, n, err)
		}
	}},
}

func noise(n int) string {
	b := make([]byte, n)
	rand.Read(b)
	return string(b)
}

func createLargeAppend(c *loadClient, _ int) { c.must("PUT", "large", noise(largeAppendBytes)) }

// createLargeStreams returns a function that creates one stream for each group of the size. The streams
// have numbers as their names, and one append.
func createLargeStreams(group, bytes int) func(*loadClient, int) {
	return func(c *loadClient, n int) {
		data := noise(bytes)
		for i := range n / group {
			c.must("PUT", fmt.Sprint(i), "")
			c.must("POST", fmt.Sprint(i), data)
		}
	}
}

// followLargeAppend sends a large append to n waiting SSE readers. Half of them have a cursor, as after a
// reconnect. Each must receive the whole append on its first connection.
func followLargeAppend(c *loadClient, n int) {
	c.must("PUT", "live", "")
	var readers sync.WaitGroup
	defer readers.Wait()
	for i := range n {
		conn, res, err := c.open(fmt.Sprint("live?offset=-1&live=sse&cursor=", i%2*(1e9+i)))
		if err != nil {
			c.t.Error(err)
			return
		}
		readers.Go(func() {
			defer conn.Close()
			body := bufio.NewReader(res.Body)
			err := skipToData(body)
			if err == nil {
				_, err = io.CopyN(io.Discard, body, int64(base64.StdEncoding.EncodedLen(largeAppendBytes)))
			}
			if err != nil {
				c.t.Errorf("reader %d did not get the append: %v", i, err)
			}
		})
	}
	c.must("POST", "live", noise(largeAppendBytes))
}

// deleteForkChains creates n forks without own data, in chains of the greatest length. It deletes the
// last fork of a chain after all others, which frees the whole chain.
func deleteForkChains(c *loadClient, n int) {
	c.each(n/chainForks, loadConnections, func(chain int) bool {
		name := func(i int) string { return fmt.Sprint(chain, "/", i) }
		ok := c.must("PUT", name(0), "x")
		for i := 1; ok && i <= chainForks; i++ {
			ok = c.must("PUT", name(i), "", "Stream-Forked-From", loadPath(name(i-1)))
		}
		for i := 0; ok && i <= chainForks; i++ {
			ok = c.must("DELETE", name(i), "")
		}
		return ok && c.must("PUT", name(0), "") // The name is free only if the chain is gone.
	})
}

// createDeletedSources creates deleted streams whose data is kept for a fork.
func createDeletedSources(c *loadClient, n int) {
	c.each(n, loadConnections, func(i int) bool {
		source := fmt.Sprint("s", i)
		return c.must("PUT", source, "x") && c.must("PUT", fmt.Sprint("f", i), "", "Stream-Forked-From", loadPath(source)) &&
			c.must("DELETE", source, "")
	})
}

// createSplitText creates a closed text in which each append ends within a character.
func createSplitText(c *loadClient, n int) {
	c.must("PUT", "text", "\xc3", "Content-Type", "text/plain")
	c.each(n-1, loadConnections, func(int) bool { return c.must("POST", "text", "\xa4\xc3", "Content-Type", "text/plain") })
	c.must("POST", "text", "\xa4", "Content-Type", "text/plain", "Stream-Closed", "true")
}

// loadClient sends the requests of a load. Its methods are safe for concurrent use.
type loadClient struct {
	t      *testing.T
	target *target
	http   *http.Client // waits longer than a harness.Client, because the requests of a load queue up
	dialer net.Dialer   // for open
}

func loadPath(name string) string { return harness.StreamPath("load/" + name) }

// each calls f with 0 to n-1 on several goroutines. It fails the test unless f returns true n times. A
// goroutine ends when f returns false.
func (c *loadClient) each(n, goroutines int, f func(i int) bool) {
	var next, successes atomic.Int64
	var running sync.WaitGroup
	for range goroutines {
		running.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && f(i); i = int(next.Add(1)) - 1 {
				successes.Add(1)
			}
		})
	}
	running.Wait()
	if got := int(successes.Load()); got != n {
		c.t.Errorf("%d of %d steps succeeded", got, n)
	}
}

func (c *loadClient) send(method, path, body string, headers ...string) (harness.Answer, error) {
	h := http.Header(c.target.bearer("loader", headers...))
	if h.Get("Content-Type") == "" {
		h.Set("Content-Type", "application/octet-stream")
	}
	r, err := http.NewRequestWithContext(c.t.Context(), method, "http://"+c.target.Nodes[0].Addr+path,
		strings.NewReader(body))
	if err != nil {
		return harness.Answer{}, err
	}
	r.Header = h
	return c.do(r)
}

func (c *loadClient) do(r *http.Request) (harness.Answer, error) {
	res, err := c.http.Do(r)
	if err != nil {
		return harness.Answer{}, err
	}
	defer res.Body.Close()
	data, err := io.ReadAll(res.Body)
	return harness.Answer{Status: res.StatusCode, Header: res.Header, Body: data}, err
}

// must fails the test and returns false unless the request succeeds. A PUT must create its stream. The
// request is repeated while the node refuses it for memory.
func (c *loadClient) must(method, name, body string, headers ...string) bool {
	a, err := c.send(method, loadPath(name), body, headers...)
	for end := time.Now().Add(patience); err == nil && lacksMemory(a.Status, a.Body) && time.Now().Before(end); {
		time.Sleep(retryPause)
		a, err = c.send(method, loadPath(name), body, headers...)
	}
	if err != nil || a.Status >= 300 || method == "PUT" && a.Status != 201 {
		c.t.Errorf("%s %.20s: %s, %v", method, name, a, err)
		return false
	}
	return true
}

func lacksMemory(status int, body []byte) bool {
	return status == 503 && strings.Contains(string(body), "TOO_MUCH_")
}

// get returns the body of a response. It fails the test unless the status is 200.
func (c *loadClient) get(path string) string {
	a, err := c.send("GET", path, "")
	if err != nil || a.Status != 200 {
		c.t.Errorf("GET %s: %s, %v", path, a, err)
	}
	return string(a.Body)
}

// stall sends n reads at the same time. Each client receives the start of its data and then nothing. The
// clients that were refused for memory repeat their reads one after the other, until all have got data.
func (c *loadClient) stall(n int, target func(i int) string) {
	conns := make([]net.Conn, n)
	read := func(i int) bool {
		var err error
		if conns[i], err = c.startRead(target(i)); err != nil && !errors.Is(err, errRefused) {
			c.t.Errorf("GET %s: %v", target(i), err)
			return false
		}
		return true
	}
	c.each(n, n, read)
	refused := 0
	for i := range conns {
		if conns[i] == nil {
			refused++
		}
		for end := time.Now().Add(patience); conns[i] == nil && read(i) && conns[i] == nil && time.Now().Before(end); {
			time.Sleep(retryPause)
		}
		if conns[i] == nil {
			c.t.Errorf("reader %d of %d got no data", i, n)
			return
		}
		defer conns[i].Close()
	}
	c.t.Logf("size %d: all readers got data, %d of them after a refusal", n, refused)
	time.Sleep(stallTime)
}

var errRefused = errors.New("the node has no memory for the read")

// startRead returns a connection on which the first data of a stream has arrived.
func (c *loadClient) startRead(target string) (net.Conn, error) {
	conn, res, err := c.open(target)
	if err != nil {
		return nil, err
	}
	body := bufio.NewReader(res.Body)
	if strings.Contains(target, "live=sse") {
		err = skipToData(body)
	} else {
		_, err = body.ReadByte()
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// open sends a read on a new connection, and returns a response with status 200.
func (c *loadClient) open(target string) (net.Conn, *http.Response, error) {
	conn, err := c.dialer.Dial("tcp", c.target.Nodes[0].Addr)
	if err != nil {
		return nil, nil, err
	}
	_ = conn.SetDeadline(time.Now().Add(patience)) // The read reports errors.
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\n\r\n",
		loadPath(target), c.target.keys["loader"])
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err == nil && res.StatusCode != 200 {
		body, _ := io.ReadAll(res.Body) // The status is the error.
		if err = fmt.Errorf("%s: %s", res.Status, body); lacksMemory(res.StatusCode, body) {
			err = errRefused
		}
	}
	if err != nil {
		conn.Close()
		return nil, nil, asRefusal(err)
	}
	return conn, res, nil
}

// skipToData reads SSE events up to the first byte of the data of a stream.
func skipToData(body *bufio.Reader) error {
	for {
		line, err := body.ReadString('\n')
		if err == nil && line == "event: data\n" {
			_, err = body.Discard(len("data:"))
			return asRefusal(err)
		}
		if err != nil {
			return asRefusal(err)
		}
	}
}

// asRefusal returns errRefused if the node has ended the connection. It does so with an SSE reader for
// which it has no memory, and with a reader that seems to be stalled.
func asRefusal(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return errRefused
	}
	return err
}
