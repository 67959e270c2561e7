package client

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestMistakenDurationsAreRefusedWithoutARequest(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("got the request %s %s", r.Method, r.URL)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer server.Close()
	c, err := New(Config{URL: server.URL, RetryTimeout: -1})
	if err != nil {
		t.Fatal(err)
	}
	ctx, handler := t.Context(), func(context.Context, int, MessageInfo) error { return nil }
	errorOf := func(_ any, err error) error { return err }
	create := func(o CreateOptions) error {
		_, _, err := c.Create(ctx, "s", o)
		return err
	}
	block := func(d time.Duration) error {
		for _, err := range c.DeleteFolder(ctx, "f/", DeleteFolderOptions{Block: d}) {
			return err
		}
		return nil
	}
	for want, err := range map[string]error{
		"as in 3600 * time.Second":    create(CreateOptions{TTL: 3600}),
		"TTL is 2.592s":               create(CreateOptions{TTL: 30 * 24 * 3600 * 1000}),
		"TTL is -1h":                  create(CreateOptions{TTL: -time.Hour}),
		"TTLAfterClose is 60ns":       create(CreateOptions{TTLAfterClose: 60}),
		"RetentionAge is 500ms":       create(CreateOptions{RetentionAge: 500 * time.Millisecond}),
		"TTL is 61ns":                 errorOf(c.Append(ctx, "s", []byte("x"), AppendOptions{Create: true, TTL: 61})),
		"TTL is 62ns":                 errorOf(c.NewWriter(ctx, "s", WriterOptions{Create: CreateOptions{TTL: 62}})),
		"TTL is 63ns":                 errorOf(c.Update(ctx, "s", UpdateOptions{TTL: new(time.Duration(63))})),
		"WriterOptions.Lease is 10ns": errorOf(c.NewWriter(ctx, "s", WriterOptions{Lease: 10})),
		"RetryTimeout is 30ns":        errorOf(New(Config{URL: server.URL, RetryTimeout: 30})),
		"Lease is 30ns":               Consume(ctx, c, "n", "s", handler, ConsumeOptions{Lease: 30}),
		"Timeout is 5ns":              Consume(ctx, c, "n", "s", handler, ConsumeOptions{Timeout: 5}),
		"TimeLimit is 20ns":           errorOf(Webhook(c, "n", handler, WebhookOptions{TimeLimit: 20})),
		"Block is 600ns":              block(600),
		"Block is negative":           block(-time.Second),
	} {
		if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
