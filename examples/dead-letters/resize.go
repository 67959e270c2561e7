//go:build ignore

// The dead-letter recipe of docs/guides/subscriptions.md in Go: go run resize.go [redrive]
package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"mainstem/client"
)

const jsonType = "application/json"

// errPermanent marks the errors that no retry can fix.
var errPermanent = errors.New("permanent failure")

type letter struct {
	Stream string `json:"stream"`
	Key    string `json:"key"`
	Error  string `json:"error"`
}

type worker struct {
	client     *client.Client
	crashesMax int
}

// resize does the work. Use key as the idempotency key. It decodes the message itself, because Consume would retry a
// message of the wrong type without ever calling the handler.
func resize(message json.RawMessage, key string) error {
	var photo *string
	if err := json.Unmarshal(message, &photo); err != nil || photo == nil {
		return fmt.Errorf("%w: not a file name", errPermanent)
	}
	if *photo == "huge.png" && os.Getenv("FIXED") == "" {
		os.Exit(1) // Simulates running out of memory.
	}
	fmt.Println("resized", *photo)
	return nil
}

func (w worker) handle(ctx context.Context, message json.RawMessage, info client.MessageInfo) error {
	if crashes := client.Crashes(ctx); crashes >= w.crashesMax {
		return w.giveUp(ctx, info, fmt.Errorf("crashed %d times", crashes))
	}
	err := resize(message, info.Key)
	if errors.Is(err, errPermanent) {
		return w.giveUp(ctx, info, err)
	}
	return err
}

func (w worker) giveUp(ctx context.Context, info client.MessageInfo, cause error) error {
	body, err := json.Marshal(letter{info.Stream, info.Key, fmt.Sprintf("%.1000s", cause)})
	if err != nil {
		return err
	}
	deadLetters := info.Stream + "/dead"
	_, _, err = w.client.Create(ctx, deadLetters, client.CreateOptions{ContentType: jsonType})
	if err != nil && !errors.Is(err, client.ErrConflict) { // An operator may have changed the stream's retention.
		return err
	}
	id := fmt.Sprintf("%x", sha256.Sum256([]byte(info.Key))) // A key can exceed the size limit of an ID.
	_, err = w.client.Append(ctx, deadLetters, body, client.AppendOptions{ContentType: jsonType, ID: id})
	return err
}

func (w worker) redrive(ctx context.Context, l letter, _ client.MessageInfo) error {
	for message, err := range client.Messages[json.RawMessage](w.client.Read(ctx, l.Stream, client.AtKey(l.Key))) {
		if errors.Is(err, client.ErrNotFound) || errors.Is(err, client.ErrGone) || errors.Is(err, client.ErrConflict) {
			break
		} else if err != nil {
			return err
		}
		return resize(message, l.Key)
	}
	log.Println(l.Key, "no longer exists.")
	return nil
}

func main() {
	c, err := client.New(client.Config{URL: os.Getenv("DS_URL") + "/v1/stream"})
	if err != nil {
		log.Fatal(err)
	}
	ctx, w := context.Background(), worker{c, setting("CRASHES", 5)}
	options := client.ConsumeOptions{Shared: true, Lease: time.Duration(setting("LEASE", 30)) * time.Second}
	if len(os.Args) > 1 && os.Args[1] == "redrive" {
		log.Fatal(client.Consume(ctx, c, "resize-redrive", "photos/*/dead", w.redrive, options))
	}
	log.Fatal(client.Consume(ctx, c, "resize", "photos/*", w.handle, options))
}

func setting(name string, fallback int) int {
	if value, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return value
	}
	return fallback
}
