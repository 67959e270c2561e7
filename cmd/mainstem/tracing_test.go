package main

import (
	"bytes"
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

// receiver is a collector of traces.
type receiver struct {
	*httptest.Server

	mu     sync.Mutex // guards the fields below
	raw    bytes.Buffer
	spans  []received
	reject int // number of requests that get status 503 first
	header http.Header
}

// received is a span and the ID of its node.
type received struct {
	*tracepb.Span
	node string
}

func newReceiver(t *testing.T) *receiver {
	r := &receiver{}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.mu.Lock()
		defer r.mu.Unlock()
		body, err := io.ReadAll(req.Body)
		var data tracepb.TracesData
		if err == nil {
			err = proto.Unmarshal(body, &data)
		}
		if err != nil || req.Method != http.MethodPost || req.URL.Path != "/v1/traces" ||
			req.Header.Get("Content-Type") != "application/x-protobuf" {
			t.Errorf("not a valid request: %s %s, %v", req.Method, req.URL.Path, err)
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		if r.reject > 0 {
			r.reject--
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		r.header = req.Header
		r.raw.Write(body)
		for _, of := range data.ResourceSpans {
			node := ""
			for _, a := range of.Resource.Attributes {
				if a.Key == "service.instance.id" {
					node = a.Value.GetStringValue()
				}
			}
			for _, scope := range of.ScopeSpans {
				for _, s := range scope.Spans {
					r.spans = append(r.spans, received{s, node})
				}
			}
		}
	}))
	t.Cleanup(r.Close)
	return r
}

// of returns the spans of a trace.
func (r *receiver) of(trace string) (found []received) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.spans {
		if hex.EncodeToString(s.TraceId) == trace {
			found = append(found, s)
		}
	}
	return found
}

// named returns the span with a name, of the given node or, if node is "", of any node.
func named(spans []received, name, node string) (received, bool) {
	for _, s := range spans {
		if s.Name == name && (node == "" || s.node == node) {
			return s, true
		}
	}
	return received{}, false
}

func (s received) attribute(key string) string {
	for _, a := range s.Attributes {
		if a.Key == key {
			return a.Value.GetStringValue()
		}
	}
	return ""
}

// TestTraceOfAForwardedAppend checks that the request of a client, the batch of the node that received it,
// and the proposal of the leader form one trace.
func TestTraceOfAForwardedAppend(t *testing.T) {
	spans := newReceiver(t)
	spans.reject = 1
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "100")
	ports := freeAddresses(t, 9)
	clients, peers, gossip := ports[:3], ports[3:6], ports[6:]
	for i, id := range []string{"a", "b", "c"} {
		node := launch(t, "serve", "--node-id", id, "--data-dir", t.TempDir(), "--addr", clients[i], "--peer-addr", peers[i],
			"--gossip-addr", gossip[i], "--join", strings.Join(gossip, ","), "--bootstrap-expect", "3",
			"--otlp-endpoint", spans.URL)
		defer node.signal() // One after the other, the second node would wait 15 s for the return of the first.
	}
	awaitReady(t, clients...)
	mustDo(t, http.MethodPut, "http://"+clients[0]+"/v1/stream/s", "text/plain", "", http.StatusCreated)
	const caller = "00f067aa0ba902b7"
	for i, nodeID := range []string{"a", "b", "c"} {
		trace := strings.Repeat(string("123"[i]), 32)
		req, err := http.NewRequest(http.MethodPost, "http://"+clients[i]+"/v1/stream/s?token=swordfish",
			strings.NewReader("x"))
		if err != nil {
			t.Fatal(err)
		}
		req.Header = http.Header{"Content-Type": {"text/plain"}, "Authorization": {"Bearer swordfish"},
			"Traceparent": {"00-" + trace + "-" + caller + "-01"}}
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode != http.StatusNoContent {
			t.Fatalf("got %d", res.StatusCode)
		}
		var request, batch, proposal received
		eventually(t, "a span of the request, of its batch, and of the leader that proposed it", func() bool {
			found := spans.of(trace)
			var has [3]bool
			request, has[0] = named(found, "append", "")
			if batch, has[1] = named(found, "batch", ""); has[1] {
				proposal, has[2] = named(found, "propose", batch.attribute("mainstem.leader"))
			}
			return has == [3]bool{true, true, true}
		})
		if got := hex.EncodeToString(request.ParentSpanId); got != caller {
			t.Errorf("the request's parent is %s, want the caller's %s", got, caller)
		}
		if !bytes.Equal(batch.ParentSpanId, request.SpanId) || !bytes.Equal(proposal.ParentSpanId, batch.SpanId) {
			t.Errorf("the spans are not a chain: %v, %v, %v", request, batch, proposal)
		}
		if request.node != nodeID || batch.node != nodeID {
			t.Errorf("spans of %s and %s, want both of %s", request.node, batch.node, nodeID)
		}
		if batch.attribute("mainstem.leader") == "" {
			t.Error("the span of the batch does not name the leader")
		}
		for name, want := range map[string]string{"ds.operation": "append", "ds.stream_id": "s",
			"http.request.method": "POST", "url.path": "/v1/stream/s", "url.query": "token=REDACTED"} {
			if got := request.attribute(name); got != want {
				t.Errorf("%s is %q, want %q", name, got, want)
			}
		}
	}
	spans.mu.Lock()
	defer spans.mu.Unlock()
	if spans.reject != 0 {
		t.Error("the collector rejected no request, so no retry was tested")
	}
	if bytes.Contains(spans.raw.Bytes(), []byte("swordfish")) {
		t.Error("a credential is in the spans")
	}
	for _, s := range spans.spans {
		if s.attribute("url.path") == "/readyz" {
			t.Error("a probe is traced")
		}
	}
}

// TestClientsCannotChangeTheShareOfTraces checks that no client gets a trace at a share of 0, and that none
// can hide a request at a share of 1.
func TestClientsCannotChangeTheShareOfTraces(t *testing.T) {
	const trace = "4bf92f3577b34da6a3ce929d0e0e4736"
	for name, c := range map[string]struct {
		share, flags string
		want         int // spans of the trace
	}{
		"0, the client requests a trace": {"0", "01", 0},
		"1, the client requests a trace": {"1", "01", 1},
		"1, the client rejects a trace":  {"1", "00", 1},
	} {
		t.Run(name, func(t *testing.T) {
			spans := newReceiver(t)
			t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "20")
			p, base := devWith(t, []string{"DS_OBSERVABILITY__OTLP_HEADERS=X-Key=swordfish"},
				"--otlp-endpoint", spans.URL, "--trace-sample-ratio", c.share)
			req, err := http.NewRequest(http.MethodHead, base+"/none", nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Traceparent", "00-"+trace+"-00f067aa0ba902b7-"+c.flags)
			res, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			res.Body.Close()
			p.signal()
			p.exit() // sends the remaining spans
			if got := len(spans.of(trace)); got != c.want {
				t.Errorf("got %d spans, want %d", got, c.want)
			}
			spans.mu.Lock()
			defer spans.mu.Unlock()
			if got := spans.header.Get("X-Key"); c.want > 0 && got != "swordfish" {
				t.Errorf("got X-Key %q", got)
			}
		})
	}
}

// TestUnreachableCollectorDelaysNothing checks that requests and the stop do not wait for the collector,
// and that the log has one warning.
func TestUnreachableCollectorDelaysNothing(t *testing.T) {
	collector := httptest.NewServer(http.NotFoundHandler())
	collector.Close()
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "10")
	p, base := dev(t, "--otlp-endpoint", collector.URL, "--log-level", "warn")
	for range 20 {
		responseStatus(t, http.MethodPut, base+"/s", "")
	}
	eventually(t, "a warning", func() bool { return strings.Contains(p.stderr.String(), "spans not sent") })
	p.signal()
	if code := p.exit(); code != 0 {
		t.Errorf("exit %d", code)
	}
	if n := strings.Count(p.stderr.String(), "msg=\"spans not sent\""); n != 1 {
		t.Errorf("got %d warnings, want 1", n)
	}
}
