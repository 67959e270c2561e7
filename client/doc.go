// Package client is a client for the Durable Streams protocol.
//
//	c, err := client.New(client.Config{URL: "http://127.0.0.1:4437/v1/stream"})
//	if err != nil {
//		return err
//	}
//	defer c.Close()
//	options := client.AppendOptions{ContentType: "application/json"}
//	_, err = c.Append(ctx, "chat/room-1", []byte(`{"text":"hello"}`), options)
//	if err != nil {
//		return err
//	}
//	for chunk, err := range c.Follow(ctx, "chat/room-1", client.Start) {
//		if err != nil {
//			return err
//		}
//		fmt.Printf("%s\n", chunk.Data)
//		if err := chunk.Err(); err != nil { // The writer has failed.
//			return err
//		}
//	}
//
// Messages decodes the chunks of a JSON stream. A Writer stores a sequence of messages exactly once, and lets the
// server close its stream if the process dies. Consume calls a handler for each message of many streams, and
// continues where it was after a crash.
//
// The client works with every server that implements the protocol. List, Usage, Trim, Erase,
// DeleteFolder, UnblockFolder, Labels, Consume, Webhook and the lease of a Writer use extensions of Mainstem.
//
// # Errors
//
// Test errors with errors.Is and ErrNotFound, ErrClosed, ErrUnavailable and the others.
// If the server rejects a request, the error contains an *Error with the status code and the reason.
// If an append ends without a definite response, the error matches ErrOutcomeUnknown.
//
// # Connections
//
// A burst of calls uses about 64 connections for reads and 64 for writes. Live reads, writers and the fetches of a
// consumer never wait for them.
//
// # Retries
//
// The client repeats a failed request for up to Config.RetryTimeout if that is safe. Reads, creations
// and deletions are always safe to repeat. So are appends: one without a Producer or an ID gets a temporary
// producer, which the server remembers for a limited time. Its retries therefore end 5 minutes after the first
// attempt that may be stored, even with a longer RetryTimeout. The delay between two attempts grows from 100 ms
// to 5 s, and is at least the Retry-After of the server.
//
// All timers count time without progress. The retry timeout begins with the first failure, and does not run while an
// upload moves or a live read waits for data. An attempt fails if it moves no byte for 90 s. This includes the time
// for which a busy node lets an upload wait for memory. If the body has not left completely, the client repeats the append.
//
// With several nodes, the client probes a node every 2 s while a request waits. If a probe has no response for
// 3 s and another node responds, the request fails and the client changes the node. The first node may still
// execute the request later, so the client does not repeat a deletion.
package client
