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
// Messages decodes the chunks of a JSON stream. A Writer appends a sequence of messages exactly once, and holds a
// lease so that the server closes the stream if the process dies. Consume calls a handler for each message in many
// streams, and resumes from its last acknowledgement after a crash.
//
// The client works with any server that implements the protocol. List, Usage, Trim, Erase, DeleteFolder,
// UnblockFolder, Labels, Consume, Webhook and a Writer's lease need Mainstem's extensions.
//
// # Errors
//
// Use errors.Is to test for ErrNotFound, ErrClosed, ErrUnavailable and the other sentinel errors. If the server
// rejects a request, the error wraps an *Error with the status code and the reason. If an append ends without a
// definite response, the error matches ErrOutcomeUnknown.
//
// # Connections
//
// A burst of calls uses about 64 connections for reads and 64 for writes. Live reads, writers and a consumer's
// fetch requests never wait for one of these connections.
//
// # Retries
//
// The client retries a failed request for up to Config.RetryTimeout if that is safe. Reads, creations and
// deletions are safe to retry. So are appends, because one without a Producer or an ID is deduplicated by a
// temporary producer. The server remembers such a producer only for a limited time, so these retries end 5 minutes
// after the first attempt that may have been stored, even with a longer RetryTimeout. The backoff between attempts
// grows from 100 ms to 5 s, and is at least the server's Retry-After.
//
// All timeouts measure time without progress. The retry timeout starts at the first failure, and is suspended
// while an upload advances or a live read waits for data. An attempt fails if it transfers nothing for 90 s,
// including any time for which a busy node queues an upload. If the body was not sent completely, the client
// retries the append.
//
// With several nodes, the client probes a node every 2 s while a request to it is waiting. If a probe goes
// unanswered for 3 s and another node responds, the request fails and the client fails over. The first node may
// still execute the request later, so in this case the client does not retry a deletion.
package client
