package subscriptions

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

// subscriptionClient sends requests for subscriptions to random nodes. If a node does not respond,
// it sends the request to another one.
type subscriptionClient struct{ nodes []*harness.Node }

// subscriptionResponse contains the fields of all responses that the tests use.
type subscriptionResponse struct {
	WakeID     string         `json:"wake_id"`
	Generation uint64         `json:"generation"`
	Token      string         `json:"token"`
	Streams    []linkedStream `json:"streams"`
	Status     any            `json:"status"` // text for a subscription, number for an error
	OK         bool           `json:"ok"`
	NextWake   bool           `json:"next_wake"`
	Webhook    struct {
		Signing struct {
			Kid string `json:"kid"`
		} `json:"signing"`
	} `json:"webhook"`
	Error struct {
		Code          string `json:"code"`
		CurrentHolder string `json:"current_holder"`
		Generation    uint64 `json:"generation"`
	} `json:"error"`
}

type linkedStream struct {
	Path        string `json:"path"`
	LinkType    string `json:"link_type"`
	AckedOffset string `json:"acked_offset"`
	TailOffset  string `json:"tail_offset"`
	HasPending  bool   `json:"has_pending"`
}

// try sends a request to a node.
func (c subscriptionClient) try(ctx context.Context, node *harness.Node, method, path, token string, body any) (int,
	subscriptionResponse, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return 0, subscriptionResponse{}, err
	}
	h := harness.Headers("Content-Type", "application/json")
	if token != "" {
		h.Set("Authorization", "Bearer "+token)
	}
	client := node.Client()
	defer client.CloseIdle()
	a, err := client.Do(ctx, method, harness.StreamPath("__ds/"+path), h, strings.NewReader(string(text)))
	if err != nil {
		return 0, subscriptionResponse{}, err
	}
	var answer subscriptionResponse
	if len(a.Body) > 0 {
		if err := json.Unmarshal(a.Body, &answer); err != nil {
			return a.Status, answer, fmt.Errorf("%w in %s", err, a)
		}
	}
	return a.Status, answer, nil
}

// do sends a request to random nodes until it gets a response below 500 or ctx ends.
func (c subscriptionClient) do(ctx context.Context, method, path, token string, body any) (int,
	subscriptionResponse, error) {
	for {
		status, answer, err := c.try(ctx, c.nodes[rand.IntN(len(c.nodes))], method, path, token, body)
		if err == nil && status < 500 || ctx.Err() != nil {
			return status, answer, err
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
		}
	}
}

// must sends a request and fails the test if the response has another status.
func (c subscriptionClient) must(t *testing.T, want int, method, path string, body any) subscriptionResponse {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Limit(20*time.Second))
	defer cancel()
	status, answer, err := c.do(ctx, method, path, "", body)
	if err != nil || status != want {
		t.Fatalf("%s %s: %d %+v (%v), want %d", method, path, status, answer, err, want)
	}
	return answer
}

func subscription(id string) string { return "subscriptions/" + url.PathEscape(id) }

// tails returns the tail of each stream.
func (c subscriptionClient) tails(t *testing.T, names []string) map[string]string {
	t.Helper()
	tails := map[string]string{}
	for _, name := range names {
		harness.Eventually(t, 20*time.Second, "HEAD of "+name, func() error {
			client := c.nodes[rand.IntN(len(c.nodes))].Client()
			defer client.CloseIdle()
			a, err := client.Head(name, nil)
			if err == nil && a.Status != http.StatusOK {
				err = &harness.Refused{Answer: a}
			}
			tails[name] = a.Next()
			return err
		})
	}
	return tails
}

// checkCursors checks that the cursors of a subscription are at the tails of the streams.
func (c subscriptionClient) checkCursors(ctx context.Context, id string, tails map[string]string) error {
	status, answer, err := c.do(ctx, http.MethodGet, subscription(id), "", nil)
	if err != nil || status != http.StatusOK {
		return fmt.Errorf("%s: %d (%v)", id, status, err)
	}
	acked := map[string]string{}
	for _, link := range answer.Streams {
		acked[link.Path] = link.AckedOffset
	}
	for name, tail := range tails {
		if acked[name] != tail {
			return fmt.Errorf("%s: the cursor of %s is at %q, but the tail is %s", id, name, acked[name], tail)
		}
	}
	return nil
}
