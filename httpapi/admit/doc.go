// Package admit applies the limits of one node to its clients. All clients have the same rule:
//
//   - A client may hold three times as much of a limit as remains free.
//   - A request that does not fit waits, and the client that holds least goes first. Large bodies keep their order.
//   - Live readers may fill their limit, because the node can end one to make room for another client.
//
// A request calls Limits.Admit before its body is read. It gets a Permit, or the row of package problem for
// the limit that has refused it. Through the permit, the request then takes what else it needs.
//
//	admit.go     the permit, and the steps of Admit
//	pool.go      the first two sentences of the rule; pool.wait is the only place where a request waits
//	memory.go    the pools for bodies and responses, which can also abort a stalled client
//	body.go      how a body gets its memory while it arrives
//	response.go  how a read uses its memory
//	work.go      the pools for the processors, the log and the tier
//	places.go    the third sentence, for connections and live readers
//	heap.go      orders the clients of a pool and of the places
//	rate.go      requests and bytes per second, if a setting, a key or a grant limits them
//	client.go    what counts as one client
//	describe.go  the limits for operators and for the clients themselves
//
// The rule keeps the requests of others from failing, but a flood still slows them down. The soak tests in
// test/attack measure by how much.
//
// docs/design/http.md has the reasons.
package admit
