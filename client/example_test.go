package client_test

// Tests of this package must not import the server, because go mod tidy would then download its dependencies for
// every user of the client.
import (
	"context"
	"fmt"
	"log"

	"mainstem/client"
)

// A unit test calls a handler as if its message had crashed three workers.
func ExampleWithCounts() {
	resize := func(ctx context.Context, photo string, info client.MessageInfo) error {
		if client.Crashes(ctx) >= 3 {
			fmt.Println("giving up on", photo, "at attempt", client.Attempt(ctx))
		}
		return nil
	}
	ctx := client.WithCounts(context.Background(), 4, 3)
	if err := resize(ctx, "huge.png", client.MessageInfo{Stream: "photos/1"}); err != nil {
		log.Fatal(err)
	}
	// Output: giving up on huge.png at attempt 4
}

// The program reads a stream from a running node. Package embed has an example that also writes.
func Example() {
	c, err := client.New(client.Config{URL: "http://127.0.0.1:4437/v1/stream"})
	if err != nil {
		log.Fatal(err)
	}
	for chunk, err := range c.Read(context.Background(), "chat/room-1", client.Start) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s\n", chunk.Data)
	}
}
