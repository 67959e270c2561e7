package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// ticketAgeMax is half the lifetime of a direct ticket.
const ticketAgeMax = 30 * time.Second

// batchingClient lets many writers share one connection to Mainstem. As in the client libraries, the appends that arrive
// during a request share the next one.
type batchingClient struct {
	mainstemClient
	waiting chan waitingAppend

	ticket   string
	ticketAt time.Time
}

type waitingAppend struct {
	stream  int
	message []byte
	done    chan error
}

func newBatchingClient(c mainstemClient) *batchingClient {
	b := &batchingClient{mainstemClient: c, waiting: make(chan waitingAppend, *connections)}
	go b.run()
	return b
}

func (b *batchingClient) append(_ context.Context, stream int, message []byte) error {
	a := waitingAppend{stream, message, make(chan error, 1)}
	b.waiting <- a
	return <-a.done
}

func (b *batchingClient) run() {
	for first := range b.waiting {
		batch, send := []waitingAppend{first}, b.sendForTicket
		if time.Since(b.ticketAt) < ticketAgeMax {
			send = b.sendBatch
			for range len(b.waiting) {
				batch = append(batch, <-b.waiting)
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		err := send(ctx, batch)
		cancel()
		for _, a := range batch {
			a.done <- err
		}
	}
}

// sendForTicket sends one ordinary append.
func (b *batchingClient) sendForTicket(ctx context.Context, one []waitingAppend) error {
	req := b.newRequest(ctx, http.MethodPost, b.urlOf(one[0].stream), one[0].message)
	req.Header.Set("Stream-Message-Id", rand.Text())
	req.Header.Set("Stream-Ticket", "new")
	header, _, err := b.exchange(req)
	if err != nil {
		return err
	}
	if _, b.ticket, _ = strings.Cut(header.Get("Stream-Direct"), " "); b.ticket == "" {
		return errors.New("the response has no direct ticket")
	}
	b.ticketAt = time.Now()
	return nil
}

func (b *batchingClient) sendBatch(ctx context.Context, batch []waitingAppend) error {
	type part struct {
		Stream    string `json:"stream"`
		Ticket    string `json:"ticket"`
		MessageID string `json:"message_id"`
		Body      string `json:"body"`
	}
	parts := make([]part, len(batch))
	for i, a := range batch {
		parts[i] = part{nameOf(a.stream), b.ticket, rand.Text(), string(a.message)}
	}
	body, _ := json.Marshal(parts) // Strings always encode.
	_, results, err := b.exchange(b.newRequest(ctx, http.MethodPost, strings.TrimSuffix(b.base, "stream")+"appends", body))
	if err == nil && bytes.Count(results, []byte(`"duplicate":"false"`)) != len(batch) {
		return fmt.Errorf("an append has failed: %.500s", results)
	}
	return err
}
