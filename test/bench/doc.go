// Package bench measures Mainstem and compares it with other servers. `make bench` runs it and
// writes docs/benchmarks.md.
//
//	rows_test.go        the loads, and the servers that each load measures
//	servers_test.go     starts the servers
//	measure_test.go     measures one load on several servers in alternating rounds
//	replicated_test.go  three nodes beside NATS and etcd; the module in load has the clients
//	clusters_test.go    starts these clusters; delays_test.go slows down their links and disks
//	steady_test.go      retention, idle streams and large databases
//	pipeline_test.go    the same with message IDs, a consumer group and live readers
//	gzip_test.go        the price of a compressed read
//	writeonce_test.go   the price of write-once storage
//	paced_test.go       paced answers; writers_test.go has their writers, and redis_test.go their rival
//	whole_test.go       the same answers with their start and their end
//	search_test.go      how many answers one cluster carries; chats_test.go has its load
//	ways_test.go        appends with a key, a quota, TLS or a proxy; batched_test.go has those through /v1/appends
//	wakes_test.go       the cost of a wake
//	consumers_test.go   the throughput and latency of a consumer; rival/nats has its rival
//	capacity_test.go    the loads that read profiles or metrics
//	walk_test.go        du and a backup of a million streams
//	bench_test.go       runs all of this; page_test.go has the text and the tables of the page
//	compare_test.go     make bench-compare
//	tier_test.go        make bench-tier
//
// sdk/js/test/turns.bench.ts adds the section on the turn of a chat; rival/recipe has its rival.
// sdk/js/test/runs.bench.ts adds that on a run with tools; rival/dbos has its rival.
//
// To rewrite only some sections: make bench SECTIONS="Appends|Live".
// To print only some rows: make bench ROWS="answers|in_memory" ROUNDS=7. A pattern has _ in place of a space.
// SERVERS="one_node|Redis" selects their servers in the same way.
// To try a change in a minute or two: make bench FLAGS="-short -out /tmp/benchmarks.md".
// To profile a steady load: make bench ROWS=everything FLAGS="-leader-profile /tmp/leader.prof".
package bench
