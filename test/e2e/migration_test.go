package e2e

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

func TestMigrationFromMainstem(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	migrateWithKills(t, harness.StartCluster(t, 1).Leader().URL())
}

func TestMigrationFromTheReferenceServer(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	harness.Need(t, "test/bench/rival/node_modules")
	addr, log := harness.FreeAddr(t), filepath.Join(t.TempDir(), "log")
	_, port, _ := net.SplitHostPort(addr)
	server, err := harness.StartProcess(log, os.Environ(), "node",
		filepath.Join(harness.Root(t), "test", "bench", "rival", "server.mjs"), port)
	if err != nil {
		t.Fatal(err)
	}
	defer server.Kill()
	harness.Eventually(t, time.Minute, "the reference server responds", func() error {
		if !server.Running() {
			t.Fatalf("the reference server has ended\n%s", harness.LogTail(log, 20))
		}
		_, err := harness.NewClient("http://"+addr).Head("any", nil)
		return err
	})
	migrateWithKills(t, "http://"+addr)
}

// migrateWithKills kills the importer each time the target has stored an append, before the response
// arrives. The source grows meanwhile, so its responses end at other positions after each restart.
func migrateWithKills(t *testing.T, from string) {
	node, source, dir := harness.StartCluster(t, 1).Leader(), harness.NewClient(from), t.TempDir()
	ok := func(a harness.Answer, err error) harness.Answer {
		t.Helper()
		source.CloseIdle() // The reference server closes a connection after five idle seconds.
		if err != nil || a.Status >= 300 {
			t.Fatalf("got %v, %v", a, err)
		}
		return a
	}
	const jsonType, binaryType = "application/json", "application/octet-stream"
	ok(source.Create("json", harness.Headers("Content-Type", jsonType, "Stream-TTL", "3600"), ""))
	ok(source.Create("a/b",
		harness.Headers("Content-Type", binaryType, "Stream-Expires-At", "2100-01-01T00:00:00Z"), ""))
	ok(source.Create("empty", harness.Headers("Content-Type", jsonType, "Stream-Closed", "true"), ""))
	names := []string{"json", "a/b", "empty"}
	args := append([]string{"import", "--from", from}, names...)
	complete := func(flags ...string) string {
		flags = append(flags, "--url", node.URL())
		out, err := exec.Command(harness.Binary(t), append(args, flags...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return string(out)
	}
	resume := "--resume=" + filepath.Join(dir, "positions")
	for round := range 8 {
		// Equal messages cannot be distinguished from duplicates by their content.
		messages := strings.Repeat(`{"text":"the same message"},[1,"],"],`, 1+round%3*16_000)
		ok(source.Append("json", harness.Headers("Content-Type", jsonType), fmt.Sprintf("[%s%d]", messages, round)))
		ok(source.Append("a/b", harness.Headers("Content-Type", binaryType),
			strings.Repeat("\x00\xff,", 1+round%3*200_000)))
		if round == 4 { // Later rounds start from these positions, which become outdated.
			complete(resume)
			continue
		}
		killAfterAppend(t, node.URL(), append(args, resume, "--follow"))
	}
	ok(source.Append("json", harness.Headers("Stream-Closed", "true"), ""))
	complete(resume)
	if out := complete(); !strings.Contains(out, "3 of 3 streams up to date") || !strings.Contains(out, "copied 0 B") {
		t.Fatalf("the comparison of all data printed %s", out)
	}
	for _, name := range names {
		data := harness.Content.JSON
		if name == "a/b" {
			data = harness.Content.Bytes
		}
		got, err1 := node.Client().ReadAll(name, "-1", nil)
		want, err2 := source.ReadAll(name, "-1", nil)
		if err1 != nil || err2 != nil || !bytes.Equal(data(got), data(want)) {
			t.Fatalf("%s: got %d bytes (%v), want %d (%v)", name, len(data(got)), err1, len(data(want)), err2)
		}
		copied, original := ok(node.Client().Head(name, nil)), ok(source.Head(name, nil))
		for _, h := range []string{"Content-Type", "Stream-TTL", "Stream-Expires-At", "Stream-Closed"} {
			if got, want := copied.Header.Get(h), original.Header.Get(h); got != want {
				t.Fatalf("%s of %s: got %q, want %q", h, name, got, want)
			}
		}
	}
}

// killAfterAppend runs a command until the target has stored one of its appends.
func killAfterAppend(t *testing.T, target string, args []string) {
	u, _ := url.Parse(target)
	forward, stored := httputil.NewSingleHostReverseProxy(u), make(chan struct{})
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	forward.ModifyResponse = func(res *http.Response) error {
		if killed := res.Request.Context().Done(); res.Request.Method == http.MethodPost && res.StatusCode < 300 {
			select {
			case stored <- struct{}{}:
				<-killed
			case <-killed:
			}
		}
		return nil
	}
	proxy := httptest.NewServer(forward)
	defer proxy.Close()
	log := filepath.Join(t.TempDir(), "log")
	importer, err := harness.StartProcess(log, nil, harness.Binary(t), append(args, "--url", proxy.URL)...)
	if err != nil {
		t.Fatal(err)
	}
	defer importer.Kill()
	select {
	case <-stored:
	case <-time.After(2 * time.Minute):
		t.Fatalf("the importer has appended nothing:\n%s", harness.LogTail(log, 20))
	}
}
