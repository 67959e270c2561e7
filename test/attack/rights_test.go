package attack

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

// createShared returns a function that creates a stream.
func createShared(name string) func(*testing.T, *target) {
	return func(t *testing.T, s *target) { s.create(t, name) }
}

// fillShared returns a function that creates a stream with 16 appends of 1 MiB.
func fillShared(name string) func(*testing.T, *target) {
	return func(t *testing.T, s *target) {
		s.create(t, name)
		for range 16 {
			a, err := s.Nodes[0].Client().Append(name, s.bearer("operator", "Content-Type",
				"application/octet-stream"), strings.Repeat("x", 1<<20))
			if err != nil || a.Status != 204 {
				t.Fatalf("fill %s: %s, %v", name, a, err)
			}
		}
	}
}

func createForker(t *testing.T, s *target) { s.create(t, "forker/0") }

// forkForks creates a chain of forks. Each fork adds one byte.
func forkForks(ctx context.Context, t *testing.T, s *target) {
	client := s.Nodes[0].Client()
	defer client.CloseIdle()
	for i := 1; ctx.Err() == nil; i++ {
		h := s.bearer("forker", "Content-Type", "application/octet-stream", "Stream-Forked-From",
			harness.StreamPath(fmt.Sprintf("forker/%d", i-1)))
		a, err := client.Create(fmt.Sprintf("forker/%d", i), h, "x")
		if err != nil || a.Status >= 300 {
			i-- // The chain has reached its limit. Continue to send requests.
		}
		pause(ctx, 5*time.Millisecond)
	}
}

// subscribeOften creates subscriptions to a stream of another client. Its key has the necessary
// rights.
func subscribeOften(ctx context.Context, t *testing.T, s *target) {
	client := s.Nodes[0].Client()
	defer client.CloseIdle()
	for i := 0; ctx.Err() == nil; i++ {
		body := fmt.Sprintf(`{"type":"webhook","streams":["clients/0"],"webhook":{"url":"http://%s/%d"}}`, s.closedPort, i)
		client.Do(ctx, http.MethodPut, fmt.Sprintf("/v1/stream/__ds/subscriptions/attack-%d", i),
			s.bearer("subscriber", "Content-Type", "application/json"),
			strings.NewReader(body)) // The server rejects some of them.
		pause(ctx, 5*time.Millisecond)
	}
}
