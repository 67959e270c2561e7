package admit

import "context"

// A listener accepts a reserve above its limit of connections. The reserve has equal steps, and the less a request can wait, the
// further it may go. A client may go one step further if another one has more connections.
//
//	steps above the limit    0             1        2         3    4
//	                         live reads    reads    writes         operators, who do not pass this package
const (
	liveExcessMax = iota
	readExcessMax
	writeExcessMax
	// ExcessMax is the highest excess of any request.
	ExcessMax
)

// Connection is a connection of a listener with a limit.
type Connection interface {
	// Excess returns the step of the reserve that the connection uses, or 0 if it is within the limit.
	Excess() int
	// Claim reports whether the caller is the first request since the connection was idle. The connection counts for its client.
	Claim() bool
	// CountRefusal counts a request that was refused for the excess.
	CountRefusal()
}

type connectionKey struct{}

// WithConnection returns the context for the requests of a connection.
func WithConnection(ctx context.Context, c Connection) context.Context {
	return context.WithValue(ctx, connectionKey{}, c)
}

// ConnectionOf returns nil if the listener of a request has no limit.
func ConnectionOf(ctx context.Context) Connection {
	c, _ := ctx.Value(connectionKey{}).(Connection)
	return c
}
