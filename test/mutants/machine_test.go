package mutants

var machineMutants = []mutant{
	{
		name:   "batches of a session must be in order",
		breaks: "if two batches of a session change their order, one is rejected",
		edits:  []edit{{"fsm/sessions.go", "session.Update(now, h.AnsweredBelow)", "session.Update(now, h.Sequence+1)"}},
		caught: []catcher{inUnit("fsm", "TestBatchesOfASessionCanArriveOutOfOrder")},
	},
	{
		name:   "batches of removed sessions applied",
		breaks: "a repeated batch is stored twice if its session was removed",
		edits:  []edit{{"fsm/sessions.go", "return stream.BatchUnknown, nil", "return stream.BatchNew, nil"}},
		caught: []catcher{inUnit("fsm", "TestUnknownBatchIsRejected"), inUnit("fsm", "TestSessionsAreLimited")},
	},
	{
		name:   "repeated batch without results",
		breaks: "an append that was repeated after a failover gets a wrong offset",
		edits: []edit{{"fsm/machine.go", "return results, nil\n\t}\n\tresults = make(",
			"return make([]stream.Result, len(results)), nil\n\t}\n\tresults = make("}},
		caught: []catcher{inUnit("fsm", "TestRepeatedBatchReturnsTheFirstResults")},
	},
	{
		name:   "results of batches not stored",
		breaks: "a restarted replica stores a repeated batch twice, so that the replicas differ",
		edits:  []edit{{"fsm/sessions.go", "\tb.PutSlot(h.Session, byte(h.Sequence%sessionSlots), s.buf)\n", ""}},
		caught: []catcher{inUnit("fsm", "TestRepeatedBatchReturnsTheFirstResults")},
	},
	{
		name:   "producers not stored",
		breaks: "after a restart, a repeated append of a producer is stored twice",
		edits:  []edit{{"fsm/transaction.go", "t.batch.PutProducer(key.incarnation, key.id, t.buf)", "_ = key"}},
		caught: []catcher{inUnit("fsm", "TestProducerStateIsAtomicWithItsData"), inBattery("TestKillSingleNode")},
	},
	{
		name:   "later state stored with a commit",
		breaks: "replicas that group their commits differently store different data, and scrub reports damage",
		edits:  []edit{{"fsm/transaction.go", "next := s.toStore", "next := s.current"}},
		caught: []catcher{inUnit("fsm", "TestCommitGroupingDoesNotChangeTheDatabase")},
	},
	{
		name:   "tail without the last records",
		breaks: "after a restart, the last acknowledged appends are missing",
		edits:  []edit{{"storage/tailreader.go", "if t.End > s.End {", "if t.End > s.End && s.End == 1<<63 {"}},
		caught: []catcher{inUnit("storage", "TestTheTailIsWhereTheLastRecordEnds"), inUnit("fsm", "TestStoredStatesEqualCachedStates")},
	},
	{
		name:   "log time can decrease",
		breaks: "expired streams exist again if the clock of a new leader is late",
		edits:  []edit{{"fsm/transaction.go", "max(t.globals.Now, h.At)", "h.At"}},
		caught: []catcher{inUnit("fsm", "TestLogTimeNeverDecreases")},
	},
	{
		name:   "fork offset at a merged record",
		breaks: "a fork can start at a wrong offset if several appends arrive at the same time",
		edits:  []edit{{"fsm/view.go", "n, ok = r.PrefixBytes(pos, count)", "n, ok = count, pos+count <= r.End()"}},
		caught: []catcher{inUnit("fsm", "TestForkReadsUncommittedAppends")},
	},
	{
		name:   "missed notification",
		breaks: "a live reader does not notice new data",
		edits: []edit{{"fsm/stream_cache.go", "\ts.mu.RUnlock()\n\tif v.state == nil {\n\t\tv.state, err =",
			"\ts.mu.RUnlock()\n\ts.mu.RLock()\n\tif w := s.watched[name]; w != nil {\n\t\tv.changed = " +
				"w.changed\n\t}\n\ts.mu.RUnlock()\n\tif v.state == nil {\n\t\tv.state, err ="}},
		caught: []catcher{inUnit("fsm", "TestAChangeDuringALookupIsNotMissed")},
	},
	{
		name:   "live readers skip data",
		breaks: "a slow live reader misses data that is no longer in memory",
		edits: []edit{
			{"fsm/watched_stream.go", "|| pos < blocks[0].record.Start ||", "||"},
			{"fsm/watched_stream.go", "\tif pos >= blocks[last].record.Start {",
				"\tif pos < blocks[0].record.Start {\n\t\treturn 0, true\n\t}\n\tif pos >= blocks[last].record.Start {"},
			{"fsm/chunk_reader.go", "c.err = &missingData{c.state.Incarnation, c.pos}\n\t\treturn 0, false", "c.pos = r.Start"},
		},
		caught: []catcher{inUnit("fsm", "TestCacheAndDatabaseReturnTheSameData")},
	},
	{
		name:   "entry applied before it is visible",
		breaks: "a read immediately after an acknowledgement does not return the append",
		edits: []edit{
			{"fsm/commit.go", "\tm.applied.set(c.globals.Applied)\n", ""},
			{"fsm/commit.go", "\tc.batch.Reset()\n", "\tc.batch.Reset()\n\tm.applied.set(c.globals.Applied)\n"},
		},
		caught: []catcher{inUnit("fsm", "TestAnEntryIsAppliedOnlyAfterItsPublication")},
	},
	{
		name:   "deleted stream stays in the packed cache",
		breaks: "a deleted stream comes back on a node with many streams",
		edits:  []edit{{"fsm/stream_cache.go", "\t\ts.packed.remove(name)\n", ""}},
		caught: []catcher{inUnit("fsm", "TestCachesAndBackgroundCommitsDoNotChangeTheDatabase")},
	},
	{
		name:   "filter of IDs covers older streams",
		breaks: "a replica stores a duplicate that the others drop",
		edits:  []edit{{"fsm/new_ids.go", "f.above, f.count = lastAllocated, 0", "f.count = 0"}},
		caught: []catcher{inUnit("fsm", "TestReplicasAgreeOnIDsHoweverTheyGroupEntries")},
	},
	{
		name:   "replayed entries applied again",
		breaks: "after a restart, appends are stored twice",
		edits:  []edit{{"fsm/machine.go", "if l.Index <= m.txn.globals.Applied {", "if l.Index == 0 {"}},
		caught: []catcher{inUnit("fsm", "TestReplayedEntriesAreNotAppliedTwice")},
	},
	{
		name:   "old cache after a snapshot",
		breaks: "a replica that has installed a snapshot uses old data for decisions",
		edits: []edit{{"fsm/snapshot.go", "m.load(m.txn.streams.max); err != nil {",
			"error(nil); func() bool { m.txn.globals = m.engine.Globals(); return err != nil }() {"}},
		caught: []catcher{inUnit("fsm", "TestSnapshotRestoresAnotherNode")},
	},
}
