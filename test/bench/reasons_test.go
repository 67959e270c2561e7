package bench

// missReasons explains why rows miss their targets, and what was tried.
func missReasons() map[cell]string {
	return map[cell]string{
		{"append, 16 writers", oneNode}: "The rate is 16 divided by the latency, which contains an fsync. Tried: fsyncs " +
			"that write only data (ADR 28), one log entry for several batches (ADR 22), appends that do not write the state " +
			"of the stream (ADR 44), a commit delay (ADR 47: × 1.2), an HTTP fast path (ADR 78: × 1.35).",
		{"append, 256 writers", oneNode}: "The CPU is the limit. Tried: fewer allocations, appends that do not " +
			"write the state of the stream (ADR 44), an HTTP fast path (ADR 78: × 1.35).",
		{"append, 1 writer", oneNode}: "Each append waits for one fsync and one HTTP exchange. A write with its fsync " +
			"alone takes 0.07 to 0.17 ms on this disk. fdatasync in preallocated files reduced this from 0.29 ms.",
		{"append, 16 writers", threeNodes}: "Three nodes and the client share two CPU cores, and a log entry needs as " +
			"much CPU time as 20 appends. Tried: sending entries while the leader writes them (ADR 27: × 1.09), fsyncs " +
			"that write only data (× 1.27), a commit delay (ADR 47: × 1.64). Not tried: another codec for AppendEntries, " +
			"which needs 4 to 5 % of the CPU time.",
		{"append, 64 writers", threeNodes}: "The CPU is the limit. The target comes from an experiment with one " +
			"process, without forwarding.",
		{"append, 256 writers", threeNodes}: "The CPU is the limit. The target leaves 57 µs of CPU time for an append on " +
			"three nodes and for the client. Tried: appends that do not write the state of the stream (ADR 44).",
		{"append, 1 writer", threeNodes}: "Each append waits for a forwarded request, a round of AppendEntries and the " +
			"fsyncs on two disks, which run at the same time (ADR 27).",
		{"append, 256 writers", slowDisks}: "The CPU is the limit, as without the slower fsyncs. Tried: sending entries " +
			"while the leader writes them (ADR 27: × 1.18).",
		{"batches of 100 messages", oneNode}: "The disk writes new blocks with 200 to 540 MB/s, and each byte goes to the " +
			"Raft log and, compressed, to a table. Tried: two batches in flight (no gain), separate tables for busy " +
			"streams (ADR 80: × 1.17), other compression of tables. ADR 78 explains why segments of the Raft log are " +
			"not reused.",
		{"appends of 64 KB, 8 writers", oneNode}: "The node writes each byte to the Raft log, and compresses it for a " +
			"table. Tried: separate tables for busy streams (ADR 80: × 1.07 in 6 s, × 1.77 in 25 s), no compression " +
			"(× 1.2, but twice the disk space), separate files for large values (× 1.3, but they keep erased data; ADR 78).",
		{"catch-up reads, 4 GB, from disk", oneNode}: "Decompression needs two fifths of the CPU time, and system calls a " +
			"quarter. Data that compresses to almost nothing is read with 853 MB/s. Tried: reading ahead (no gain), MinLZ " +
			"(decompresses 1.35 times faster, but compresses less).",
		{"create 300 streams at once", oneNode}: "The result is close to the target, and rounds differ by 7 ms.",
		{"SSE, 100 readers, 100 messages/s", oneNode}: "Each message needs an append with an fsync and 100 writes to " +
			"sockets, on the same CPU cores as the 100 readers of the client. An fsync takes 0.59 ms if the disk was idle " +
			"for 10 ms, as it is here. Tried: encoding events once for all readers, non-blocking connections (ADR 24), " +
			"fewer garbage collections (ADR 45: CPU time × 0.9).",
		{"SSE, 1,000 readers, 20 messages/s", oneNode}: "Each message needs 1,000 writes to sockets, and as many reads in " +
			"the client on the same CPU cores. A delivery needs 9.8 µs of CPU time on the server, and 7 µs of this are the " +
			"system call.",
		{"long-poll, 100 readers, 50 messages/s", oneNode}: "Each message needs 100 responses and 100 new requests through " +
			"net/http, on the same CPU cores as the client. A single reader has a median of 1.41 ms. Tried: notifications " +
			"without a lock, read indexes without a quorum on a single node, fewer garbage collections (ADR 45): CPU time " +
			"× 0.82 in total.",
		{"the same through followers", threeNodes}: "Each message waits for a forwarded request, a round of AppendEntries " +
			"and the fsyncs on two disks.",
	}
}
