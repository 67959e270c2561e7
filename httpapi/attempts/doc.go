// Package attempts finds clients whose attempts nearly all fail. It decides whose attempt a request or a connection is, why it
// has failed, and whether a stranger can have made it. Package vitals counts the results, and reports the condition.
//
//	requests.go     requests that a handler has served or refused
//	origins.go      requests of web pages, which can also fail in the browser after a successful response
//	connections.go  connections that reach no handler: a wrong port, a wrong scheme, a failed TLS handshake
//	senders.go      whose attempt it is, and the severity
//
// docs/design/operations.md has the reasons for the rules.
package attempts
