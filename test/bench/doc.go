// Package bench measures Mainstem and compares it with other servers. `make bench` runs it and
// writes docs/benchmarks.md.
//
//	rows_test.go        the loads, and the servers that each load measures
//	servers_test.go     starts the servers
//	measure_test.go     measures one load on several servers in alternating rounds
//	replicated_test.go  three nodes beside NATS and etcd; the module in load has the clients
//	clusters_test.go    starts these clusters; delays_test.go slows down their links and disks
//	steady_test.go      many streams, retention and large databases
//	pipeline_test.go    the same with message IDs, a consumer group and live readers
//	consumers_test.go   the throughput and latency of a consumer; rival/nats has its rival
//	backlogs_test.go    the cost of consuming many short streams
//	gzip_test.go        the price of a compressed read
//	bench_test.go       runs all of this; page_test.go has the text and the tables of the page
//	compare_test.go     compares two versions of Mainstem
//	container_test.go   soak tests of a node with little memory; answers_test.go has their load
//
// The appends of the client libraries and the turn of a chat are measured by scripts in sdk/js/test.
//
// To rewrite only some sections: make bench SECTIONS="Consumers|Three".
// Two long loads run only on request: make bench SECTIONS="A_million|Growth".
// To print only some rows: make bench ROWS="(per_order|1_writer)" ROUNDS=7. A pattern has _ in place of a space.
// To compare with another version: make bench BASELINE=COMMIT SECTIONS=Pipeline.
// To check that the loads still run: make bench FLAGS="-short -out /tmp/benchmarks.md".
// To profile a steady load: make bench ROWS=everything FLAGS="-leader-profile /tmp/leader.prof".
package bench
