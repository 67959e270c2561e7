package embed_test

import (
	"context"
	"fmt"
	"log"
	"net/http/httptest"

	"mainstem/client"
	"mainstem/embed"
)

// The program uses an embedded node through package client.
func Example_client() {
	node, err := embed.Open(embed.Config{InMemory: true}) // a server in the same process
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	server := httptest.NewServer(node)
	defer server.Close()

	c, err := client.New(client.Config{URL: server.URL + "/v1/stream"})
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	if _, _, err := c.Create(ctx, "chat/room-1", client.CreateOptions{ContentType: "application/json"}); err != nil {
		log.Fatal(err)
	}
	for seq, text := range []string{"hello", "goodbye"} {
		message := fmt.Appendf(nil, `{"text":%q}`, text)
		_, err := c.Append(ctx, "chat/room-1", message, client.AppendOptions{
			ContentType: "application/json",
			Producer:    &client.Producer{ID: "example", Seq: uint64(seq)}, // The client can repeat the append safely.
		})
		if err != nil {
			log.Fatal(err)
		}
	}
	for chunk, err := range c.Read(ctx, "chat/room-1", client.Start) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s\n", chunk.Data)
	}
	// Output: [{"text":"hello"},{"text":"goodbye"}]
}
