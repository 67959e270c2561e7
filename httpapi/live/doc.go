// Package live serves the reads that wait: long-polls, and server-sent events of streams and of folders.
//
// Each of them is a sequence of steps that never wait for a change. reader.run waits between the steps, and
// each read ends with a named reason. Over plain HTTP/1.1 and on Linux, the fan-out takes an SSE connection from
// net/http when its client has caught up, and then runs the same steps without a goroutine for the connection.
//
//	end.go             why a live read ends
//	reader.go          the wait loop, and the checks that can end it
//	readers.go         Config, and what all readers share: the drain and the changes of access
//	follower.go        the reads of one stream for a reader
//	poll.go            the steps of a long-poll
//	feed.go            the steps of a folder
//	parts.go           many SSE reads in one response
//	sse.go             the start of an SSE connection
//	keep_alive.go      the writes between events
//	sse_conn.go        its steps
//	sse_characters.go  events that would end within a UTF-8 character
//	sse_encoding.go    the text of events
//	sse_shared.go      one encoding for all readers of a chunk
//	sse_writer.go      events on their way to the network
//	fanout.go          idle connections: their groups, the queue and the workers
//	fanout_conn.go     one such connection
//	cursor.go          cursors, which keep caches from repeating a response
//
// docs/design/http.md has the reasons.
package live
