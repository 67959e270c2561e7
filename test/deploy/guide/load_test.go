package guide

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"mainstem/test/harness"
)

const (
	writers     = 3
	appendPause = 150 * time.Millisecond
	appendsMin  = 10 // per writer, before and after an action
	// ledger is a directory with the acknowledged content of each stream.
	ledger = "acknowledged/"
)

// service is a client of the Service. It does not retry.
type service struct {
	*http.Client
	url, key string
}

func (o operator) connect() service {
	address := o.run(kubectl+"get service mainstem -o jsonpath={.spec.clusterIP}") + ":4437"
	scheme := "http"
	if strings.Contains(o.run(kubectl+"get statefulset mainstem -o json"), "DS_TRANSPORT__MODE") {
		scheme = "https"
	}
	// After an install or a full restart, kube-proxy routes the Service a moment after its first pod is ready.
	o.await("curl -ksS -m 5 -w 'status %{http_code}' "+scheme+"://"+address+"/healthz", "status 200")
	transport := &http.Transport{
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, address)
		},
		TLSClientConfig: &tls.Config{RootCAs: o.roots()}, MaxIdleConnsPerHost: writers,
		IdleConnTimeout: 5 * time.Second, ResponseHeaderTimeout: time.Minute,
	}
	key := o.read("key")
	if key == "" {
		key = o.run(kubectl + "get secret mainstem-join --ignore-not-found -o jsonpath={.data.api-key} | base64 -d")
	}
	return service{&http.Client{Transport: transport}, scheme + "://mainstem" + domain + ":4437/v1/stream/", key}
}

func (s service) open(ctx context.Context, method, target, body string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, s.url+target, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "text/plain")
	if s.key != "" {
		req.Header.Set("Authorization", "Bearer "+s.key)
	}
	res, err := s.Do(req)
	if err != nil || res.StatusCode < 300 {
		return res, err
	}
	defer res.Body.Close()
	problem, _ := io.ReadAll(res.Body)
	return nil, fmt.Errorf("%s %s: %s: %s", method, target, res.Status, problem)
}

func (s service) send(method, target, body string) (string, error) {
	res, err := s.open(context.Background(), method, target, body)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	return string(answer), err
}

// tail follows a stream until ctx ends, and resumes whenever a stopping node ends the response.
func (s service) tail(ctx context.Context, name string, into io.Writer) error {
	for offset := "-1"; ; {
		res, err := s.open(ctx, http.MethodGet, name+"?live=sse&offset="+offset, "")
		if err != nil {
			return err
		}
		var event, pending string
		for lines := bufio.NewScanner(res.Body); lines.Scan(); {
			field, value, _ := strings.Cut(lines.Text(), ":")
			value = strings.TrimSpace(value)
			control, err := harness.Event{Name: event, Data: value}.Control()
			switch {
			case field == "event":
				event = value
			case field == "data" && event == "data":
				pending += value
			case field == "data" && err == nil:
				fmt.Fprint(into, pending)
				offset, pending = control.Next, ""
			}
		}
		res.Body.Close()
	}
}

// underLoad runs an action beside writers and live readers. No request may fail.
func (o operator) underLoad(action func()) {
	o.Helper()
	s := o.connect()
	var started, finished sync.WaitGroup
	var done atomic.Bool
	defer finished.Wait()
	defer done.Store(true)
	for range writers {
		name := rand.Text()
		_, err := s.send(http.MethodPut, name, "")
		o.must(err)
		started.Add(1)
		finished.Go(func() {
			if err := s.exercise(name, o.path(ledger+name), sync.OnceFunc(started.Done), &done); err != nil {
				o.Errorf("at %s: %v", time.Now().Format(time.TimeOnly), err)
			}
		})
	}
	started.Wait()
	action()
}

// exercise appends to a stream until done is set, compares what a live reader got, and saves the content in a file.
func (s service) exercise(name, file string, started func(), done *atomic.Bool) error {
	defer started()
	var sent strings.Builder
	var received harness.LogBuffer
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	go func() { cancel(s.tail(ctx, name, &received)) }()
	for n, left := 0, appendsMin; left > 0; n++ {
		message := fmt.Sprint(n, ";")
		if _, err := s.send(http.MethodPost, name, message); err != nil {
			return err
		}
		sent.WriteString(message)
		if n == appendsMin {
			started()
		}
		if done.Load() {
			left--
		}
		time.Sleep(appendPause)
	}
	for end := time.Now().Add(time.Minute); received.String() != sent.String(); time.Sleep(appendPause) {
		if ctx.Err() != nil || time.Now().After(end) {
			return fmt.Errorf("the live reader got %q and error %v, want %q", &received, context.Cause(ctx), &sent)
		}
	}
	return os.WriteFile(file, []byte(sent.String()), 0o600)
}

// startLedger forgets the streams of the previous cluster, and writes new ones.
func (o operator) startLedger() {
	o.run("rm -rf " + ledger + "; mkdir " + ledger)
	o.awaitMembers(3, 0)
	o.underLoad(func() {})
}

// compareData checks the streams of all steps since startLedger. Each fits into one response.
func (o operator) compareData() {
	o.Helper()
	files, err := os.ReadDir(o.path(ledger))
	o.must(err)
	s, appends := o.connect(), 0
	for _, file := range files {
		got, err := s.send(http.MethodGet, file.Name()+"?offset=-1", "")
		o.must(err)
		if want := o.read(ledger + file.Name()); got != want {
			o.Fatalf("stream %s: got %q, want %q", file.Name(), got, want)
		}
		appends += strings.Count(got, ";")
	}
	o.Logf("%d streams have all %d acknowledged appends, once and in order", len(files), appends)
}
