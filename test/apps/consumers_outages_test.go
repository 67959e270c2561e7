package apps

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"mainstem/client"
	"mainstem/test/harness"
)

// The consumers keep running while their node is replaced. In each language, one of them is idle. The other one has a
// stream that always fails, so its retries are part of the backup.
func TestConsumersOutlastARestore(t *testing.T) {
	harness.Parallel(t, harness.Busy)
	cluster := harness.StartCluster(t, 1)
	node, backups := cluster.Nodes[0], t.TempDir()
	c, err := client.New(client.Config{URL: node.URL() + "/v1/stream", RetryTimeout: stepTimeout})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	run := func(args ...string) {
		t.Helper()
		if out, err := exec.Command(harness.Binary(t), args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	logs := map[string]*consumerLog{}
	awaitKeys := func(message int) map[string]bool {
		t.Helper()
		keys := map[string]bool{}
		for _, log := range logs {
			keys[log.awaitSuccess(t, message).Key] = true
		}
		return keys
	}
	appendNumbers(t, c, "orders/1", 1)
	appendNumbers(t, c, "orders/bad", -1)
	for _, language := range consumerLanguages {
		process := startConsumerProcess(t, language)
		for name, fails := range map[string]bool{language + "-idle": false, language + "-busy": true} {
			logs[name] = new(consumerLog)
			s := consumerSettings{Name: name, Pattern: "orders/*", URLs: cluster.URLs(), LeaseSeconds: 10}
			process.start(t, logs[name], s, func(e consumerEvent) bool { return fails && e.Message == -1 })
		}
	}
	awaitKeys(1)
	run("backup", "create", backups, "--url", node.URL())
	appendNumbers(t, c, "orders/1", 2)
	keys := awaitKeys(2)
	appendNumbers(t, c, "orders/lost", 4) // The queue gets more positions than it has after the restore.
	awaitKeys(4)

	node.Stop()
	node.Dir = filepath.Join(t.TempDir(), "restored")
	run("backup", "restore", backups, "--data-dir", node.Dir, "--node-id", node.ID, "--peer-addr", node.PeerAddr)
	node.Start()
	appendNumbers(t, c, "orders/1", 3) // It gets the index of the lost message.
	for key := range awaitKeys(3) {
		keys[key] = true
	}
	if len(keys) != 2 {
		t.Errorf("got the keys %v for two messages", keys)
	}
}

// In these languages, a handler can keep the consumer from renewing its lease.
func TestConsumersAdvanceIfEachCallOutlastsTheLease(t *testing.T) {
	harness.Parallel(t, harness.Busy)
	cluster := harness.StartCluster(t, 1)
	c, err := client.New(client.Config{URL: cluster.URLs()[0] + "/v1/stream"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	appendNumbers(t, c, "orders/1", 1)
	end := appendNumbers(t, c, "orders/1", 2, 3)
	var scenes []scene
	for _, language := range []string{"javascript", "async"} {
		s := scene{T: t, consumerLog: new(consumerLog), name: language, url: cluster.URLs()[0], client: c}
		s.process = startConsumerProcess(t, language)
		s.start(consumerSettings{Pattern: "orders/*", LeaseSeconds: 2, BlockSeconds: 4}, nil)
		scenes = append(scenes, s)
	}
	for _, s := range scenes {
		s.awaitError(t, "was blocked")
		for message := 1; message <= 3; message++ {
			s.awaitSuccess(t, message)
		}
		s.awaitCursor("orders/1", end)
	}
}

func (s scene) proxyWithoutNodes() {
	var hasNoNode atomic.Bool
	through := s.behindProxy(func(r *http.Request) int {
		if hasNoNode.Load() && isFetch(r) {
			return http.StatusNotFound
		}
		return 0
	})
	s.append("s", 0)
	through.start(consumerSettings{}, func(e consumerEvent) bool {
		hasNoNode.Store(e.Message == 0)
		return false
	})
	s.awaitError(s.T, "404")
	hasNoNode.Store(false)
	s.append("s", 1)
	s.equal("the messages", messagesOf(s.await(s.T, 2, "success", "")), []int{0, 1})
}

// behindProxy returns the scene with the URL of a proxy, which responds by itself if status returns one. The proxy sends
// serviceCredential, so fetch responses contain no messages.
func (s scene) behindProxy(status func(*http.Request) int) scene {
	target, err := url.Parse(s.url)
	s.check(err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ErrorHandler = badGateway
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if code := status(r); code != 0 {
			http.Error(w, http.StatusText(code), code)
			return
		}
		r.Header.Set("Authorization", serviceCredential)
		proxy.ServeHTTP(w, r)
	}))
	s.Cleanup(server.Close)
	s.Cleanup(server.CloseClientConnections) // Close would wait for a long-poll.
	s.url = server.URL
	return s
}

func badGateway(w http.ResponseWriter, _ *http.Request, _ error) {
	w.WriteHeader(http.StatusBadGateway)
}

func isFetch(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, "/fetch") }

func (l *consumerLog) awaitSuccess(t *testing.T, message int) consumerEvent {
	t.Helper()
	for count := 1; ; count++ {
		found := l.await(t, count, "success", "")
		if i := slices.Index(messagesOf(found), message); i >= 0 {
			return found[i]
		}
		if count > 50 {
			t.Fatalf("message %d is missing in %v", message, messagesOf(found))
		}
	}
}
