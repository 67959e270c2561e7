package main

import (
	"context"
	"crypto/rand"
	"errors"
	"log"

	library "mainstem/client"
)

// libraryClient appends, follows and consumes through the Go client with its defaults, as an application does.
type libraryClient struct {
	mainstemClient
	conn *library.Client
}

func dialLibrary(base string) libraryClient {
	conn, err := library.New(library.Config{URL: base, Authorization: "Bearer " + *token})
	check("create a client", err)
	return libraryClient{dialMainstem(base, false), conn}
}

func (c libraryClient) append(ctx context.Context, stream int, message []byte) error {
	options := library.AppendOptions{ContentType: "application/json"}
	if *ids {
		options.ID = rand.Text()
	}
	info, err := c.conn.AppendWithInfo(ctx, nameOf(stream), message, options)
	if err == nil && info.Duplicate {
		return errors.New("a new message counts as a duplicate")
	}
	return err
}

func (c libraryClient) follow(ctx context.Context, stream int, got func([]byte)) error {
	go func() {
		for chunk, err := range c.conn.FollowSSE(ctx, nameOf(stream), library.Start) {
			check("follow a stream", err)
			got(chunk.Data)
		}
	}()
	return nil
}

func (c libraryClient) consume(ctx context.Context, _ int, handle func(head)) error {
	go func() {
		err := library.Consume(ctx, c.conn, "bench", "orders/*", func(_ context.Context, h head, _ library.MessageInfo) error {
			handle(h)
			return nil
		}, library.ConsumeOptions{Shared: *workers > 1})
		log.Fatal("a worker has ended: ", err)
	}()
	return nil
}
