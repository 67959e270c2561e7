// Package bench measures Mainstem and compares it with other servers. `make bench` runs it and
// writes docs/benchmarks.md from that one run.
//
//	rows_test.go        the loads, and the servers that each load measures
//	servers_test.go     starts the servers; raftstores_test.go has etcd and NATS
//	measure_test.go     measures one load on several servers in alternating rounds
//	paced_test.go       paced answers; writers_test.go has their writers, and redis_test.go their rival
//	capacity_test.go    the loads that read profiles, metrics or the data directory
//	soak_test.go        the long run
//	bench_test.go       runs all of this; page_test.go has the text and the tables of the page
//	compare_test.go     make bench-compare
//	tier_test.go        make bench-tier
//
// sdk/js/test/turns.bench.ts adds the section on the turn of a chat; rival/recipe has its rival.
//
// To print only some rows: make bench ROWS="answers|expiry" ROUNDS=7. A pattern has _ in place of a space.
// SERVERS="one_node|Redis" selects their servers in the same way.
// To try a change in a minute or two: make bench FLAGS="-short -out /tmp/benchmarks.md".
package bench
