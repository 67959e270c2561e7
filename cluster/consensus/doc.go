// Package consensus runs one Raft group. A Group writes commands to the replicated log, confirms
// that reads are current, and runs the tasks of the leader.
//
//	Group ─▶ proposer ────────▶ entryWriter ─▶ raftNode ─▶ transport, log and snapshot wrappers
//	      ─▶ reader ──────────▶ quorumCheck ─▶ raftNode
//	      ─▶ commitNotifier, candidacy ───────▶ raftNode
//
// A command passes through two batchers. The proposer combines the commands of its node into one
// envelope. The entryWriter of the leader combines the envelopes of several nodes into one log
// entry, a bundle:
//
//	Submit ─▶ batcher ─▶ proposer.send ─▶ (leader: Serve) ─▶ batcher ─▶ entryWriter.send ─▶ Raft
//
// When the leader has applied the entry, Applied sends the commit index to followers that need it.
//
// The files, by topic:
//
//	API           group.go, config.go, stores.go, members.go, leader.go (who leads, and the tasks of a leader)
//	commands      batcher.go, commitdelay.go, pace.go, propose.go, proposal.go, session.go, entrywriter.go, clock.go
//	reads         readindex.go, quorum.go, notify.go
//	Raft          raftnode.go, futures.go, candidacy.go, compact.go and trailing.go (when and where the log is truncated),
//	              reports.go, timeouts.go and writetimes.go (waits that follow the disks)
//	its stores    log.go (the stack of wrappers), backlog.go, outline.go, snapshots.go, heartbeat.go, votes.go, loglevel.go
//	its network   transport.go, pipeline.go, feeder.go (requests for a member that is behind), streams.go,
//	              transfers.go and receiver.go (the two ends of a snapshot)
//	observation   metrics.go, trace.go, raftlogger.go
//
// The package has no knowledge of the meaning of a command, of the addresses of members, or of
// gossip. Package cluster decides about membership.
package consensus
