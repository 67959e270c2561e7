// Package httpapi serves the Durable Streams protocol over HTTP.
//
// This package has Config, the routes, and the handlers of single streams. A handler parses the request, calls a package
// below, and writes the response. The rules of the protocol are in the packages stream and subs. Nothing here depends on
// Raft or on files.
//
// # Packages
//
// Each package imports only later ones, and none of them sees Server:
//
//	folders        listings, usage and the deletion of folders
//	subscriptions  the subscription API
//	live           long-polls and SSE: one wait loop, which ends with a named reason
//	request        the steps that all requests share: credential, limits, permissions, errors, log
//	attempts       finds the clients whose attempts nearly all fail
//	replica        writes and reads, without net/http
//	body           reads the body of a request
//	admit          the limits of the load
//	header         the names of the headers, and their forms without a map
//	problem        the table of all refusals
//
// # Files
//
//	server.go       connects the packages; start and shutdown
//	config.go       Config; with interfaces.go, rules.go (rules and quotas) and erase_status.go
//	routes.go       each route with its permissions and its bound; access.go computes the permissions
//	alias.go        other paths of the same streams
//	create.go       PUT; fork.go
//	append.go       POST; append_batched.go and ticket.go for many streams; lease.go
//	delete.go       DELETE and PATCH; policy.go for the lifetime, the retention and the labels
//	read.go         GET; read_query.go, read_live.go, position.go, etag.go, compress.go, compress_shared.go
//	read_shared.go  many live reads in one request
//	head.go         HEAD; extensions.go
//	condition.go    If-Match and the other conditions
//	openapi.go      the description of the API
//
// # Where to find an answer
//
//	Why did this request get 429?        problem/table.go has the row; admit/places.go and admit/rate.go decide
//	What happens to an append?           append.go, replica/write.go; then replica/rule.go and replica/quota_write.go
//	Why did this SSE connection end?     live/end.go; live/reader.go, live/sse_conn.go and live/fanout_conn.go decide
//
// docs/design/http.md has the reasons.
package httpapi
