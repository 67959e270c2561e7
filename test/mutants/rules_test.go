package mutants

var ruleMutants = []mutant{
	{
		name:   "fork count not decreased",
		breaks: "a deleted stream remains after its last fork is deleted, and its name stays in use",
		edits:  []edit{{"stream/pins.go", "\ts.ForkCount--\n", ""}},
		caught: []catcher{inUnit("stream", "TestDeletingTheLastForkRemovesItsSources"), inUnit("stream", "TestRulesMatchASimpleModel")},
	},
	{
		name:   "trim ignores the forks",
		breaks: "a trim removes data that a fork inherits",
		edits:  []edit{{"stream/pins.go", "\t\tr.From = max(r.From, p.To)\n", "\t\tr.From = max(r.From, p.From)\n"}},
		caught: []catcher{inUnit("stream", "TestPinsKeepWhatRandomForksInherit")},
	},
	{
		name:   "erase misses copies of copies",
		breaks: "a fork with a sub-offset returns erased data that it has copied from another fork",
		edits:  []edit{{"fsm/erase.go", "\t\t\twork = append(work, stream.Copy{Holder: c.Fork})\n", ""}},
		caught: []catcher{inUnit("fsm", "TestAnEraseRemovesTheCopiesOfForks")},
	},
	{
		name:   "late write proposed",
		breaks: "the body of a write to a blocked folder is refused, and reaches the disks",
		edits:  []edit{{"httpapi/replica/write.go", "late.reject(ctx, cmd); err != nil", "late.reject(ctx, cmd); err != nil && false"}},
		caught: []catcher{inUnit("test/sim", "TestRefusedWritesOfAnErasedFolderReachNoDisk")},
	},
	{
		name:   "stale replica rejects a write",
		breaks: "a follower refuses a stream after the block of its folder was lifted",
		edits:  []edit{{"httpapi/replica/late.go", "\tif rejection, _ = r.lateRejection(cmd); rejection == nil {", "\tif rejection == nil {"}},
		caught: []catcher{inUnit("httpapi", "TestAReplicaThatHasMissedTheEndOfABlockRefusesNothing")},
	},
	{
		name:   "late write causes no round",
		breaks: "a refused write of an erased user stays in the Raft log",
		edits:  []edit{{"fsm/late.go", "t.batch.NoteLateWrite(block.Since, t.tier.index)", "_ = block"}},
		caught: []catcher{inUnit("test/sim", "TestALateWriteInTheLogCausesAnotherRound")},
	},
	{
		name:   "late write forgotten early",
		breaks: "an erase is complete although a stopped member has a refused write",
		edits:  []edit{{"node/latewrites.go", "ForgetLateWrites(clean)", "ForgetLateWrites(max(clean, local{n}.CleanIndex()))"}},
		caught: []catcher{inUnit("test/sim", "TestALateWriteCountsUntilAStoppedMemberHasRemovedIt")},
	},
	{
		name:   "body of a creation copied",
		breaks: "an erase writes the attachments of all other users again",
		edits:  []edit{{"stream/packed.go", "\t\tc.Body = pack(c.Body)\n\t\tif loaded", "\t\tif loaded"}},
		caught: []catcher{inUnit("test/sim", "TestLargeBodiesOfCreationsStayInTheSegmentsOfTheLog")},
	},
	{
		name:   "rejected fork counted",
		breaks: "a rejected fork keeps its deleted source forever",
		edits: []edit{{"stream/decide_create.go", "\tpos, rej := d.forkPoint(c.Fork, source)\n",
			"\tkept := *source\n\tkept.ForkCount++\n\td.put(c.Fork.Source, kept)\n\tpos, rej := d.forkPoint(c.Fork, source)\n"}},
		caught: []catcher{inUnit("stream", "TestRejectedForkLeavesNoReference")},
	},
	{
		name:   "duplicate check after Stream-Seq",
		breaks: "a repeated append of a producer gets status 409",
		edits: []edit{{"stream/decide_append.go", "\tif c.Producer != nil {\n\t\tlast, known",
			"\tif c.Seq != \"\" && c.Seq <= s.Seq {\n\t\treturn Outcome{}, &Rejection{Code: SeqConflict}\n\t}\n\tif " +
				"c.Producer != nil {\n\t\tlast, known"}},
		caught: []catcher{inUnit("stream", "TestAppendCheckOrder")},
	},
	{
		name:   "old epoch accepted",
		breaks: "a producer can write after it was replaced",
		edits:  []edit{{"stream/producer.go", "case p.Epoch < last.Epoch:", "case p.Epoch < last.Epoch && false:"}},
		caught: []catcher{inUnit("stream", "TestProducerRules"), inBattery("TestKillSingleNode")},
	},
	{
		name:   "closed flag not stored",
		breaks: "after a restart, a closed stream accepts appends",
		edits:  []edit{{"stream/state_codec.go", "\tif s.Closed {\n\t\tf |= stateClosed\n\t}\n", ""}},
		caught: []catcher{inUnit("stream", "TestStateBytesAreGolden"), inChaos("TestKillsAndFreezesLoseNothing", "1")},
	},
	{
		name:   "offsets used twice",
		breaks: "a stream that is deleted and created again has the same offsets as before",
		edits:  []edit{{"stream/decide_create.go", "\td.change.Allocated = s.Incarnation\n", ""}},
		caught: []catcher{inUnit("stream", "TestOffsetsGrowAfterRecreation"), inBattery("TestReadYourWrites")},
	},
	{
		name:   "rewind invents an ID table",
		breaks: "a repair of the log's time corrupts a stream's message IDs",
		edits:  []edit{{"stream/deduplication.go", "\t\tif record.exists() {\n\t\t\trecord.At", "\t\tif record.exists() || true {\n\t\t\trecord.At"}},
		caught: []catcher{inUnit("stream", "TestARewindCreatesNoIDTable")},
	},
	{
		name:   "labels of an append not stored",
		breaks: "an append changes only the end of the stream, and its labels are lost",
		edits:  []edit{{"stream/state.go", " && s.Labels == o.Labels", ""}},
		caught: []catcher{inUnit("stream", "TestEqualExceptEndComparesAllOtherFields")},
	},
	{
		name:   "reason of a close stored too early",
		breaks: "during an upgrade, old and new nodes store different states",
		edits:  []edit{{"stream/close_reason.go", "< LabelsFeatureLevel:", "< LabelsFeatureLevel && false:"}},
		caught: []catcher{inUnit("stream", "TestOnlyTheFirstCloseRecordsItsReason")},
	},
}
