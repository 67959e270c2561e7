// Command consumer is the part of consumers_program_test.go that compiles against every release since 0.5.0.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"mainstem/client"
)

type command struct {
	Kind, Name, Subscription, Pattern, Signature, Body string

	URLs                               []string
	Concurrency, LeaseSeconds, Seconds int
	ID                                 int64
	Fails                              bool
}

type event struct {
	Kind, Name, Stream, Text string

	ID              int64
	Message, Status int
}

type program struct {
	replies sync.Map // from the ID of a call to its chan bool
	calls   atomic.Int64
	stops   map[string]func()
	routes  map[string]http.Handler
}

func main() {
	p := &program{stops: map[string]func(){}, routes: map[string]http.Handler{}}
	for commands := json.NewDecoder(os.Stdin); ; {
		var c command
		if commands.Decode(&c) != nil {
			return
		}
		switch c.Kind {
		case "start":
			if err := p.start(c); err != nil {
				log.Fatal(err)
			}
		case "stop":
			p.stops[c.Name]()
		case "reply":
			reply, _ := p.replies.LoadAndDelete(c.ID)
			reply.(chan bool) <- c.Fails
		case "request":
			go serve(p.routes[c.Name], c)
		}
	}
}

func (p *program) start(s command) error {
	c, err := client.New(client.Config{URL: s.URLs[0] + "/v1/stream"})
	if err != nil {
		return err
	}
	handler := func(_ context.Context, message int, info client.MessageInfo) error {
		id, reply := p.calls.Add(1), make(chan bool, 1)
		p.replies.Store(id, reply)
		emit(event{Kind: "call", Name: s.Name, ID: id, Stream: info.Stream, Message: message})
		if <-reply {
			return errors.New("bad message")
		}
		return nil
	}
	onError := func(err error, _ *client.MessageInfo) { emit(event{Kind: "error", Name: s.Name, Text: err.Error()}) }
	if s.Seconds > 0 {
		options := client.WebhookOptions{TimeLimit: time.Duration(s.Seconds) * time.Second, Concurrency: s.Concurrency, OnError: onError}
		p.routes[s.Name], err = client.Webhook(c, s.Subscription, handler, options)
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	p.stops[s.Name] = stop
	go func() {
		options := client.ConsumeOptions{Lease: time.Duration(s.LeaseSeconds) * time.Second, Concurrency: s.Concurrency, OnError: onError}
		if err := client.Consume(ctx, c, s.Subscription, s.Pattern, handler, options); err != nil {
			emit(event{Kind: "end", Name: s.Name, Text: err.Error()})
		}
	}()
	return nil
}

func serve(route http.Handler, c command) {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", strings.NewReader(c.Body))
	r.Header.Set("Webhook-Signature", c.Signature)
	route.ServeHTTP(w, r)
	emit(event{Kind: "response", Name: c.Name, ID: c.ID, Status: w.Code})
}

func emit(e event) {
	_ = json.NewEncoder(os.Stdout).Encode(e) // After an error, the test has ended.
}
