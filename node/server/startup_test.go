package server

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"mainstem/internal/closers"
	"mainstem/internal/cors"
	"mainstem/internal/phase"
)

func TestRequestsGet503DuringTheStart(t *testing.T) {
	s := new(startup)
	for _, method := range []string{"GET", "HEAD", "PUT", "POST", "DELETE"} {
		for _, path := range []string{"/v1/stream/a//b", "/v1/stream/gid://app/Room/1", "/readyz", "/metrics",
			"/v1/cluster/status"} {
			w := httptest.NewRecorder()
			s.ServeHTTP(w, httptest.NewRequest(method, path, nil))
			if w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") == "" {
				t.Fatalf("%s %s: got %d with Retry-After %q, want 503 with one", method, path, w.Code,
					w.Header().Get("Retry-After"))
			}
			var problem struct {
				Status                    int
				Type, Title, Code, Detail string
				Instance                  string
			}
			if err := json.Unmarshal(w.Body.Bytes(), &problem); err != nil {
				t.Fatalf("%s %s: %v in %q", method, path, err, w.Body)
			}
			if problem.Status != 503 || problem.Code != "UNAVAILABLE" || problem.Instance != path ||
				problem.Type == "" || problem.Title == "" || problem.Detail == "" {
				t.Fatalf("%s %s: got %+v", method, path, problem)
			}
			if w.Header().Get("X-Content-Type-Options") != "nosniff" ||
				w.Header().Get("Content-Type") != "application/problem+json" {
				t.Fatalf("%s %s: got headers %v", method, path, w.Header())
			}
		}
	}
}

func TestStartingNodeIsAlive(t *testing.T) {
	s := new(startup)
	for path, want := range map[string]int{"/livez": 200, "/healthz": 200, "/readyz": 503, "/startupz": 503,
		"/healthz?cluster": 503, "/healthz?verbose&cluster=1": 503} {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		if w.Code != want {
			t.Errorf("%s: got %d, want %d", path, w.Code, want)
		}
	}
}

func TestFinishPassesRequestsToTheNode(t *testing.T) {
	s := new(startup)
	s.finish(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(http.StatusTeapot) }))
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequest("GET", "/v1/stream/x", nil))
	if w.Code != http.StatusTeapot {
		t.Fatalf("got %d, want the response of the node", w.Code)
	}
}

// TestStartupProbeShowsTheProgress, so that operators can distinguish a long start from one that hangs.
func TestStartupProbeShowsTheProgress(t *testing.T) {
	s := new(startup)
	opened := closers.Stack{Progress: s}
	shows := func(want string) {
		t.Helper()
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest("GET", "/startupz", nil))
		if w.Code != 503 || !strings.Contains(w.Body.String(), want) {
			t.Fatalf("got %d %s, want 503 and %q", w.Code, w.Body, want)
		}
	}
	shows("has not begun")
	s.enter(phase.Open)
	shows("phase open_storage for ")
	shows("open: nothing")
	opened.Push("data directory", func() error { return nil })
	opened.Push("database", func() error { return nil })
	s.enter(phase.Join)
	shows("phase join_cluster for ")
	shows("open: data directory, database")
	s.finish(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {}))
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequest("GET", "/startupz", nil))
	if w.Code != 200 {
		t.Fatalf("after the start: got %d", w.Code)
	}
}

func TestPagesWithCookiesOutlastTheStart(t *testing.T) {
	s := &startup{origins: cors.New([]string{"https://a.example"}, "")}
	for method, want := range map[string]string{"GET": "200 retry: 1000\n", "OPTIONS": "204 "} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(method, "/v1/stream/s?offset=-1&live=sse", nil)
		r.Header = http.Header{"Accept": {"text/event-stream"}, "Cache-Control": {"no-cache"}, "Origin": {"https://a.example"}}
		s.ServeHTTP(w, r)
		if got := fmt.Sprint(w.Code, " ", w.Body); got != want || w.Header().Get("Access-Control-Allow-Credentials") != "true" {
			t.Errorf("%s: got %q with %v, want %q with credentials", method, got, w.Header(), want)
		}
	}
}
