// Package bench measures servers that implement the Durable Streams protocol.
//
//	Run ──▶ scenario ──▶ writers and readers ──▶ client (one HTTP/1.1 connection)
//	Compare ──▶ Run for two alternating servers ──▶ ratios of the medians
//
// Each run reads the messages back. Its result is invalid if the server has lost, duplicated,
// reordered or rejected messages, so that a server cannot look fast by losing data. Each message contains
// its writer, its number and its time for this. k6, wrk and vegeta cannot check which messages a stream
// must contain. The benchmark is a part of the program, so that operators find it and can repeat each
// measurement.
//
// Writers that wait for each response hide delays. The scenarios with live readers therefore send at a
// fixed rate, and report the largest delay of a writer.
//
// The package must not import other packages of Mainstem, so that it treats all servers in the same
// way.
package bench
