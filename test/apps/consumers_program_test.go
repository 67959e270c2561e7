package apps

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/client"
)

const consumerVariable = "RUNS_CONSUMERS"

// goConsumers is consumers.mjs for package client.
type goConsumers struct {
	replies sync.Map // from the ID of a call to its chan bool
	calls   atomic.Int64
	stops   map[string]func()
	routes  map[string]http.Handler
}

// TestConsumerProgram is the process of the consumers in Go. The other tests start it.
func TestConsumerProgram(t *testing.T) {
	if os.Getenv(consumerVariable) == "" {
		t.Skip("the tests of consumers run this function in a process of its own")
	}
	g := &goConsumers{stops: map[string]func(){}, routes: map[string]http.Handler{}}
	for commands := json.NewDecoder(os.Stdin); ; {
		var c consumerCommand
		if commands.Decode(&c) != nil {
			return
		}
		switch c.Kind {
		case "start":
			g.start(t, c.consumerSettings)
		case "stop":
			g.stops[c.Name]()
		case "reply":
			reply, _ := g.replies.LoadAndDelete(c.ID)
			reply.(chan bool) <- c.Fails
		case "request":
			route, w, r := g.routes[c.Name], httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", strings.NewReader(c.Body))
			r.Header.Set("Webhook-Signature", c.Signature)
			go func() {
				route.ServeHTTP(w, r)
				emit(consumerEvent{Kind: "response", Name: c.Name, ID: c.ID, Status: w.Code})
			}()
		}
	}
}

func (g *goConsumers) start(t *testing.T, s consumerSettings) {
	t.Helper()
	cfg := client.Config{URL: s.URLs[0] + "/v1/stream"}
	for _, other := range s.URLs[1:] {
		cfg.OtherURLs = append(cfg.OtherURLs, other+"/v1/stream")
	}
	if s.Token != "" {
		cfg.Token = func(context.Context) (string, error) { return s.Token, nil }
	}
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	handler := func(ctx context.Context, message int, info client.MessageInfo) error {
		return g.call(ctx, s, consumerEvent{Message: message, MessageInfo: info})
	}
	batchHandler := func(ctx context.Context, messages []int, infos []client.MessageInfo) error {
		e := consumerEvent{Message: messages[0], MessageInfo: infos[0], Messages: messages}
		for _, info := range infos {
			e.Indexes, e.Streams = append(e.Indexes, int(info.Index)), append(e.Streams, info.Stream)
		}
		return g.call(ctx, s, e)
	}
	onError := func(err error, info *client.MessageInfo) {
		e := consumerEvent{Kind: "error", Name: s.Name, Text: err.Error()}
		if info != nil {
			e.MessageInfo = *info
		}
		emit(e)
	}
	timeout := time.Duration(s.TimeoutSeconds) * time.Second
	if s.Seconds > 0 {
		limit := time.Duration(s.Seconds * float64(time.Second))
		options := client.WebhookOptions{TimeLimit: limit, Concurrency: s.Concurrency, OnError: onError, Timeout: timeout}
		if g.routes[s.Name], err = client.Webhook(c, s.Subscription, handler, options); err != nil {
			t.Fatal(err)
		}
		return
	}
	ctx, stop := context.WithCancel(t.Context())
	g.stops[s.Name] = stop
	go func() {
		end := consumerEvent{Kind: "end", Name: s.Name}
		options := client.ConsumeOptions{
			FromNow: s.FromNow, WakeOnClose: s.OnClose, Concurrency: s.Concurrency, OnError: onError,
			Lease: time.Duration(s.LeaseSeconds) * time.Second, Shared: s.Shared, Timeout: timeout, StreamsPerCall: s.StreamsPerCall,
			Include: s.Include, Exclude: s.Exclude,
		}
		if s.BatchSize > 0 {
			err = client.ConsumeBatches(ctx, c, s.Subscription, s.Pattern, s.BatchSize, batchHandler, options)
		} else {
			err = client.Consume(ctx, c, s.Subscription, s.Pattern, handler, options)
		}
		if err != nil {
			end.Text = err.Error()
		}
		emit(end)
	}()
}

func (g *goConsumers) call(ctx context.Context, s consumerSettings, e consumerEvent) error {
	id, reply := g.calls.Add(1), make(chan bool, 1)
	g.replies.Store(id, reply)
	e.Kind, e.Name, e.ID, e.Attempt, e.Crashes = "call", s.Name, id, client.Attempt(ctx), client.Crashes(ctx)
	emit(e)
	if s.OnCancel != "" {
		select {
		case fails := <-reply:
			reply <- fails
		case <-ctx.Done():
			emit(consumerEvent{Kind: "cancel", Name: s.Name, ID: id, MessageInfo: e.MessageInfo})
			if s.OnCancel == "end" {
				return ctx.Err()
			}
		}
	}
	if !<-reply {
		return nil
	}
	if s.RetrySeconds > 0 {
		return &client.RetryAfterError{Delay: time.Duration(s.RetrySeconds) * time.Second, Err: errors.New("bad message")}
	}
	if id%2 == 0 {
		panic("bad message")
	}
	return errors.New("bad message")
}

func emit(e consumerEvent) {
	_ = json.NewEncoder(os.Stdout).Encode(e) // A file writes each line as a whole. After an error, the test has ended.
}
