package main

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"mainstem/test/tiers"
)

// TestIdleLiveReaderNeedsLittleMemory checks that a waiting SSE connection needs no goroutine and no
// buffers. With net/http it would need about 24 KB and two goroutines. The measured memory includes the
// client.
func TestIdleLiveReaderNeedsLittleMemory(t *testing.T) {
	tiers.Require(t, tiers.Release)
	if runtime.GOOS != "linux" {
		t.Skip("only on Linux, SSE connections are hijacked from net/http")
	}
	const readers, maxBytes, maxGoroutines = 1000, 6 << 10, 50
	_, base := dev(t, "--sse-reconnect-interval=1h")
	put(t, base+"/idle", "[0]")
	usage := func() (bytes, goroutines int) {
		runtime.GC()
		runtime.GC() // a sync.Pool keeps its objects for one collection
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc + m.StackInuse), runtime.NumGoroutine()
	}
	beforeBytes, before := usage()
	addr, path, _ := strings.Cut(strings.TrimPrefix(base, "http://"), "/")
	var conns []net.Conn
	for range readers {
		conns = append(conns, follow(t, addr, "/"+path+"/idle"))
	}
	eventually(t, "the connections to be hijacked", func() bool { return runtime.NumGoroutine() < before+maxGoroutines })
	after, _ := usage()
	if each := (after - beforeBytes) / readers; each > maxBytes {
		t.Errorf("an idle reader needs %d bytes, want at most %d", each, maxBytes)
	}
	put(t, base+"/idle", "[1]")
	for _, c := range conns { // the connections still work
		if err := c.SetDeadline(time.Now().Add(readyWithin)); err != nil {
			t.Fatal(err)
		}
		in := bufio.NewReader(c)
		for line := ""; line != "data:[1]\n"; {
			var err error
			if line, err = in.ReadString('\n'); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// follow opens an SSE connection and reads until the stream is up to date.
func follow(t *testing.T, addr, path string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if err := c.SetDeadline(time.Now().Add(readyWithin)); err != nil {
		t.Fatal(err)
	}
	fmt.Fprintf(c, "GET %s?offset=-1&live=sse HTTP/1.1\r\nHost: x\r\n\r\n", path)
	var head [4096]byte
	for n := 0; !strings.Contains(string(head[:n]), "upToDate"); {
		k, err := c.Read(head[n:])
		if err != nil {
			t.Fatal(err)
		}
		n += k
	}
	return c
}

// put creates a stream, or appends to an existing one.
func put(t *testing.T, url, body string) {
	t.Helper()
	for _, method := range []string{http.MethodPut, http.MethodPost} {
		r, err := http.NewRequest(method, url, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Content-Type", "application/json")
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode == http.StatusCreated || res.StatusCode == http.StatusNoContent {
			return
		}
	}
	t.Fatal("neither created nor appended")
}
