package deploy

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	writers         = 6
	appendPause     = 50 * time.Millisecond // for each writer, so the cluster gets an append each 8 ms
	appendsPerStep  = 100
	appendTimeout   = time.Minute
	serviceHost     = release + "." + namespace + domain
	streamsURL      = "http://" + release + ":4437/v1/stream/"
	messageFormat   = "writer %d, append %d\n"
	responseTimeout = 30 * time.Second
)

// load appends messages to several streams until it is closed. Each message is sent once, so every
// error fails the test, also a rejected connection.
type load struct {
	t      *testing.T
	name   string // prefix of the stream names
	stop   chan struct{}
	wait   sync.WaitGroup
	acked  [writers]atomic.Int64
	failed atomic.Pointer[error]
	logf   func(string, ...any)

	mu      sync.Mutex // guards all fields below
	lastAck time.Time
	maxGap  time.Duration
}

// serviceClient returns a client that connects to a random ready pod of the Service.
func serviceClient(n *network) *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		addresses := n.lookup(serviceHost)
		if len(addresses) == 0 {
			return nil, fmt.Errorf("%s has no ready endpoint", serviceHost)
		}
		return new(net.Dialer).DialContext(ctx, "tcp", addresses[rand.IntN(len(addresses))]+":4437")
	}
	return &http.Client{Timeout: responseTimeout, Transport: &http.Transport{DialContext: dial}}
}

func startLoad(t *testing.T, k *kubelet, name string) *load {
	t.Helper()
	l := &load{t: t, name: name, stop: make(chan struct{}), logf: k.journal.logf, lastAck: time.Now()}
	for w := range writers {
		client := serviceClient(k.network)
		if status, body, err := l.send(client, http.MethodPut, w, ""); err != nil || status > 299 {
			t.Fatalf("create a stream: status %d, body %s, error %v", status, body, err)
		}
		l.wait.Go(func() { l.write(client, w) })
	}
	t.Cleanup(l.close)
	l.waitForAppends(appendsPerStep)
	return l
}

func (l *load) send(client *http.Client, method string, writer int, body string) (int, string, error) {
	req, err := http.NewRequest(method, l.url(writer), strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	req.Header.Set("Content-Type", "text/plain")
	res, err := client.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	return res.StatusCode, string(answer), err
}

func (l *load) url(writer int) string { return fmt.Sprintf("%s%s/%d", streamsURL, l.name, writer) }

func (l *load) write(client *http.Client, w int) {
	for {
		select {
		case <-l.stop:
			return
		case <-time.After(appendPause):
		}
		n := l.acked[w].Load()
		status, answer, err := l.send(client, http.MethodPost, w, fmt.Sprintf(messageFormat, w, n))
		if err != nil || status > 299 {
			err = fmt.Errorf("append %d of writer %d: status %d, body %s, error %v", n, w, status, answer, err)
			l.failed.CompareAndSwap(nil, &err)
			return
		}
		l.acked[w].Add(1)
		l.mu.Lock()
		now := time.Now()
		if gap := now.Sub(l.lastAck); gap > l.maxGap {
			l.maxGap = gap
			l.logf("no append was acknowledged for %v", gap)
		}
		l.lastAck = now
		l.mu.Unlock()
	}
}

func (l *load) acknowledged() (n int64) {
	for i := range l.acked {
		n += l.acked[i].Load()
	}
	return n
}

// waitForAppends waits until n more appends are acknowledged.
func (l *load) waitForAppends(n int64) {
	l.t.Helper()
	want := l.acknowledged() + n
	for end := time.Now().Add(appendTimeout); l.acknowledged() < want; time.Sleep(pollInterval) {
		if err := l.failed.Load(); err != nil {
			l.t.Fatalf("append failed: %v", *err)
		}
		if time.Now().After(end) {
			l.t.Fatalf("got %d of %d appends within %v", l.acknowledged(), want, appendTimeout)
		}
	}
}

// longestGap returns the longest time without an acknowledged append since its last call.
func (l *load) longestGap() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	longest := l.maxGap
	l.maxGap = 0
	return longest.Round(time.Millisecond)
}

func (l *load) close() {
	select {
	case <-l.stop:
	default:
		close(l.stop)
	}
	l.wait.Wait()
}

// check closes the load and checks that the streams contain the acknowledged messages, once and in
// order.
func (l *load) check(n *network) {
	l.t.Helper()
	l.close()
	if err := l.failed.Load(); err != nil {
		l.t.Fatalf("append failed: %v", *err)
	}
	client := serviceClient(n)
	for w := range writers {
		got, err := readStream(client, l.url(w))
		if err != nil {
			l.t.Fatal(err)
		}
		var want strings.Builder
		for i := range l.acked[w].Load() {
			fmt.Fprintf(&want, messageFormat, w, i)
		}
		if got != want.String() {
			l.t.Fatalf("stream of writer %d: got %d bytes, want %d; the stream ends with %q", w, len(got),
				want.Len(), got[max(0, len(got)-80):])
		}
	}
	l.t.Logf("%d appends by %d writers succeeded, and the streams contain them once and in order", l.acknowledged(),
		writers)
}

func readStream(client *http.Client, url string) (string, error) {
	var b strings.Builder
	for from := "-1"; ; {
		res, err := client.Get(url + "?offset=" + from)
		if err != nil {
			return "", err
		}
		body, err := io.ReadAll(res.Body)
		res.Body.Close()
		if err != nil || res.StatusCode != http.StatusOK {
			return "", fmt.Errorf("read: %s, %w: %s", res.Status, err, body)
		}
		b.Write(body)
		if res.Header.Get("Stream-Up-To-Date") == "true" {
			return b.String(), nil
		}
		from = res.Header.Get("Stream-Next-Offset")
	}
}
