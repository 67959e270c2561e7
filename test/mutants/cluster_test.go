package mutants

var clusterMutants = []mutant{
	{
		name:   "append acknowledged before commit",
		breaks: "a leader counts an entry as stored when it was only sent. If the leader fails, the append is lost",
		edits: []edit{
			// nothing is sent early
			{"cluster/consensus/pipeline.go", "if p.newest == nil || first.Term", "if len(e.entries) > 0 || p.newest == nil || first.Term"},
			{"cluster/consensus/pipeline.go", "\treturn p.AppendPipeline.AppendEntries(q, a)\n",
				"\tf, err := p.AppendPipeline.AppendEntries(q, a)\n\tif err != nil {\n\t\treturn nil, err\n\t}\n\ta.Success, " +
					"a.Term = true, q.Term\n" +
					"\tselect {\n\tcase p.responses <- f:\n\tcase <-p.done:\n\t}\n\treturn f, nil\n"},
			{"cluster/consensus/pipeline.go", "\t\tp.ready = append(p.ready, f)\n\t\treturn true\n", "\t\treturn true\n"},
		},
		caught: []catcher{
			inUnit("cluster/consensus", "TestTheOutcomeIsUnknownAfterTheLossOfTheQuorum"),
			inUnit("test/sim", "TestGuaranteesHoldUnderRandomFaults").seeded("1"),
		},
	},
	{
		name:   "entries sent early count as stored",
		breaks: "the same for entries that the leader sends before it has stored them",
		edits: []edit{{"cluster/consensus/pipeline.go", "\tif end.response != nil {\n",
			"\tif f.response == nil {\n\t\tf.response = &raft.AppendEntriesResponse{Term: q.Term, Success: true}\n\t}\n\tif " +
				"end.response == nil {\n"}},
		caught: []catcher{inUnit("cluster/consensus", "TestEntriesAreSentWhileTheyAreStored")},
	},
	{
		name:   "no read index",
		breaks: "a read misses appends that were acknowledged before it",
		edits: []edit{{"cluster/consensus/readindex.go", "index, err := r.localRounds.wait(ctx)\n\t\tif err == nil {",
			"index, err := uint64(0), error(nil)\n\t\tif err == nil {"}},
		caught: []catcher{inUnit("cluster/consensus", "TestReadsSeeAcknowledgedCommands"),
			inUnit("test/sim", "TestReadsSeeAcknowledgedWrites"), inBattery("TestReadYourWrites")},
	},
	{
		name:   "read index without a quorum",
		breaks: "a leader that does not know its successor returns old data",
		edits: []edit{{"cluster/consensus/readindex.go", "if err := r.quorum.confirm(servers, term, replaced); err != nil {",
			"if err := error(nil); err != nil && replaced != nil && servers != nil {"}},
		caught: []catcher{inUnit("cluster/consensus", "TestReadsFailOnADisconnectedLeader")},
	},
	{
		name:   "every leader acts as the only voter",
		breaks: "a leader that does not know its successor returns old data",
		edits: []edit{
			{"cluster/consensus/readindex.go", "if !r.node.wasOnlyVoter() {", "if !r.node.isLeader() {"},
			{"cluster/consensus/readindex.go", "if !ready || !r.node.isOnlyVoter() {", "if !ready {"},
		},
		caught: []catcher{inUnit("cluster/consensus", "TestReadsFailOnADisconnectedLeader")},
	},
	{
		name:   "read index shared with later reads",
		breaks: "a read misses appends that were acknowledged before it",
		edits: []edit{{"cluster/consensus/readindex.go", "\t\ts.next = nil\n\t\tif r == nil {",
			"\t\tif r != nil && r.index != 0 {\n\t\t\tr, s.next = nil, nil\n\t\t}\n\t\tif r == nil {"}},
		caught: []catcher{inUnit("cluster/consensus", "TestAReadRoundServesOnlyEarlierCallers")},
	},
	{
		name:   "no first entry of a new leader",
		breaks: "reads from a new leader miss acknowledged appends",
		edits:  []edit{{"cluster/consensus/leader.go", "err := g.entries.writeEmpty(ctx)", "err := error(nil)"}},
		caught: []catcher{inUnit("cluster/consensus", "TestANewLeaderFirstAppliesAcknowledgedEntries")},
	},
	{
		name:   "commit notification with the current term",
		breaks: "a former leader reports wrong committed entries to followers",
		edits: []edit{{"cluster/consensus/notify.go", "if !c.node.leadsIn(n.Term) {\n",
			"if n.Term = c.node.term(); n.Term == 0 {\n"}},
		caught: []catcher{inUnit("cluster/consensus", "TestNoNotificationAfterSteppingDown")},
	},
	{
		name:   "repeated batch with a new number",
		breaks: "an append that was repeated after a failover is stored twice",
		edits:  []edit{{"cluster/consensus/propose.go", "\t\tb.unknown = err\n", "\t\tp.session.release(b)\n"}},
		caught: []catcher{inUnit("cluster/consensus", "TestABatchWithALostResponseIsAppliedOnce")},
	},
	{
		name:   "a voter without its data votes",
		breaks: "an empty node can elect a leader that lacks acknowledged appends",
		edits: []edit{{"cluster/memberchanges.go",
			"\t\tif err := c.group.RemoveMember(old.ID); err != nil {\n\t\t\treturn joinResponse{}",
			"\t\tif old.Voter {\n\t\t\treturn joinResponse{ClusterID: clusterID}, nil\n\t\t}\n\t\tif err := " +
				"c.group.RemoveMember(old.ID); err != nil {\n\t\t\treturn joinResponse{}"}},
		caught: []catcher{inUnit("cluster", "TestAVoterWithoutItsDataReturnsAsNonVoter")},
	},
	{
		name:   "ready before it has caught up",
		breaks: "a load balancer sends clients to a node that lacks acknowledged writes",
		edits:  []edit{{"cluster/ready.go", "if !n.catchUp.isCaughtUp() {", "if false {"}},
		caught: []catcher{inUnit("cluster", "TestANodeIsReadyOnlyWhenItHasCaughtUp")},
	},
	{
		name:   "an old address is not released",
		breaks: "a node with the old address of another member does not join, or keeps a wrong address",
		edits:  []edit{{"cluster/consensus/members.go", "if string(s.Address) != m.Address || ", "if true || "}},
		caught: []catcher{inUnit("cluster", "TestMembersTakeOverAddressesOfEachOther")},
	},
	{
		name:   "a vote belongs to an address",
		breaks: "a node with the old address of the leader becomes a second leader of the same term",
		edits:  []edit{{"cluster/consensus/transport.go", "return []byte(withID(string(id), addr))", "return []byte(addr)"}},
		caught: []catcher{inUnit("cluster/consensus", "TestAVoteDoesNotPassToTheNextOwnerOfAnAddress")},
	},
	{
		name:   "a removed node returns with its data",
		breaks: "a removed node becomes a member again",
		edits:  []edit{{"cluster/reporter.go", "removed = r.isRemoved(ctx, theirs.NodeID)", "removed = false"}},
		caught: []catcher{inUnit("cluster", "TestARemovedNodeDoesNotReturnWithItsData")},
	},
	{
		name:   "a leader with a blocked disk remains the leader",
		breaks: "nothing is written while the disk of one node is blocked",
		edits:  []edit{{"cluster/consensus/log.go", "return begun != 0 &&", "return begun < 0 &&"}},
		caught: []catcher{inUnit("cluster/consensus", "TestALeaderWithABlockedDiskIsReplaced")},
	},
	{
		name:   "the term of an outline is not verified",
		breaks: "after damage in the log of the leader, a member commits an outdated entry",
		edits:  []edit{{"cluster/consensus/feeder.go", "if q.PrevLogEntry == 0 || q.PrevLogTerm", "if true || q.PrevLogTerm"}},
		caught: []catcher{inUnit("cluster/consensus", "TestADamagedTermDoesNotConfirmAnOutdatedEntry")},
	},
	{
		name:   "a member discards what it may have acknowledged",
		breaks: "a member deletes entries that a quorum needs",
		edits:  []edit{{"cluster/consensus/receiver.go", "(has.Success || own >= q.LastLogIndex)", "own >= q.LastLogIndex"}},
		caught: []catcher{inUnit("cluster/consensus", "TestANodeDiscardsOnlyDataThatASnapshotMakesUseless")},
	},
	{
		name:   "a stand-in forgets the last entry",
		breaks: "after a restart, a member votes with less than it has acknowledged",
		edits:  []edit{{"cluster/consensus/votes.go", "text = stats[\"last_log_term\"]", "index--"}},
		caught: []catcher{inUnit("cluster/consensus", "TestANodeDiscardsOnlyDataThatASnapshotMakesUseless")},
	},
	{
		name:   "an older snapshot replaces a stand-in",
		breaks: "a member votes with less than it has acknowledged",
		edits:  []edit{{"cluster/consensus/receiver.go", "case q.LastLogIndex < v.awaited:", "case false:"}},
		caught: []catcher{inUnit("cluster/consensus", "TestANodeWithoutItsDataRefusesAnOlderSnapshot")},
	},
	{
		name:   "a member without room accepts a snapshot within its log",
		breaks: "a member deletes entries that a quorum needs",
		edits:  []edit{{"cluster/consensus/receiver.go", "wanted > 0 && hasData {", "wanted > 0 && false {"}},
		caught: []catcher{inUnit("cluster/consensus", "TestANodeWithoutRoomAcceptsOnlyASnapshotAfterItsLog")},
	},
	{
		name:   "a member without a database accepts entries",
		breaks: "a member counts for the quorum without the earlier data",
		edits:  []edit{{"cluster/consensus/receiver.go", "if v.awaited > 0 || ", "if "}},
		caught: []catcher{inUnit("test/sim", "TestAVoterWithoutItsDatabaseReturnsThroughAnotherLeader")},
	},
	{
		name:   "a stalled voter counts",
		breaks: "an operator stops a node that the quorum needs",
		edits:  []edit{{"cluster/commits.go", "m.Voter && m.Reachable && m.Stalled == \"\"", "m.Voter && m.Reachable"}},
		caught: []catcher{inUnit("cluster", "TestAStalledVoterDoesNotCountForTheTolerance")},
	},
	{
		name:   "a removed key still decrypts gossip",
		breaks: "a node with a removed join token finds the other nodes",
		edits:  []edit{{"cluster/gossip/keyring.go", "len(all) > len(keys); all =", "len(all) > len(keys)+1; all ="}},
		caught: []catcher{inUnit("cluster/gossip", "TestKeysAreCompleteWhileTheyChange")},
	},
	{
		name:   "a member reports the level of its version instead of the held one",
		breaks: "an upgrade becomes final although the operator has kept a way back",
		edits:  []edit{{"cluster/reporter.go", "Level: r.levels.offered(),", "Level: *r.cfg.Level,"}},
		caught: []catcher{inUnit("cluster", "TestOneMemberHoldsTheLevel")},
	},
}
