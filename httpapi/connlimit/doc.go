// Package connlimit limits the number of connections that a listener accepts.
//
// The listener rejects no connection, because only the request shows whether it is that of an operator. It accepts a reserve
// above its limit, and package admit decides which requests may use it. When the reserve is open too, a new connection replaces
// one that is not needed. A client with many connections therefore replaces its own connections first.
package connlimit
