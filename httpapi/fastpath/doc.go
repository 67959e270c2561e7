// Package fastpath serves small POST requests with less CPU time than net/http. It calls the same handler.
//
// Each connection begins in net/http. After several successful requests in a row, the fast path takes the
// connection over. It serves only simple requests that it has received completely. At any other input, and after
// an error response, it returns the connection and the unused bytes to net/http. So it never rejects a request itself.
//
//	net/http ── Server.takeOver ──▶ conn.serve ── conn.handBack ──▶ net/http
//
// A simple request has a Content-Length and at most 8 KiB, including its header. Its URL has no query, and its path
// has only letters, digits and the characters /-_.~:@.
//
// A handler sees three differences. The context of the request does not end when the client disconnects. The
// response is sent after the handler has returned. The next request reuses the memory of the request and of its
// header map.
//
// A handler can also take a shorter way. The method Direct of the response writer has the headers without maps, and the body
// is a body.Received. docs/design/http.md has the reasons.
package fastpath
