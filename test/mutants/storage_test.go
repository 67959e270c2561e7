package mutants

var storageMutants = []mutant{
	{
		name:   "no fsync of the log",
		breaks: "a power failure of a majority loses acknowledged appends",
		edits: []edit{{"storage/raftlog/segmentfiles.go", "if err := f.WritableFile.Sync(); err != nil {",
			"if err := error(nil); err != nil {"}},
		caught: []catcher{inUnit("storage/raftlog", "TestEachStoreIsSynced"),
			inBattery("TestFsyncBeforeResponseThreeNodes"), inChaos("TestPowerCutsLoseNothing", "1")},
	},
	{
		name:   "failed fsync ignored",
		breaks: "a disk error and a later power failure lose acknowledged appends",
		edits: []edit{{"storage/raftlog/segmentfiles.go", "return f.files.fail(fmt.Errorf(\"fsync raft log segment %s: %w\", f.name, err))",
			"_ = fmt.Sprint(f.name, err)\n\t\treturn nil"}},
		caught: []catcher{inUnit("storage/raftlog", "TestLogRejectsWritesAfterFailedFsync")},
	},
	{
		name:   "applied index stored separately",
		breaks: "after a power failure, the database has a later applied index than its data",
		edits: []edit{{"storage/batch.go", "\tb.put([]byte{prefixGlobals}, b.value)\n\tif b.target != e.current.Load() {",
			"\tb.open()\n\tmust(b.target.db.Set([]byte{prefixGlobals}, b.value, pebble.NoSync))\n\tif b.target != e.current.Load() {"}},
		caught: []catcher{inUnit("storage", "TestPowerCutLeavesPrefixWithItsGlobals")},
	},
	{
		name:   "snapshot without flush",
		breaks: "a snapshot lacks data that was only in memory, and the log no longer has it",
		edits: []edit{{"storage/flush.go", "\tif err := in.flush(); err != nil {\n\t\treturn err\n\t}\n\tsuperseded :=",
			"\tsuperseded :="}},
		caught: []catcher{inUnit("storage", "TestReplaceCrashLeavesOldOrNew"),
			inUnit("test/sim", "TestLaggingNodeIsRestoredFromASnapshot")},
	},
	{
		name:   "bodies cleared before the next snapshot",
		breaks: "a snapshot, or the database after a power failure, lacks large appends",
		edits: []edit{{"storage/segmentsweep.go", "min(snapshot, in.persisted.Load().Applied)",
			"max(snapshot, in.globals.Load().Applied)"}},
		caught: []catcher{inUnit("storage", "TestPowerCutsWhileSegmentsAreKeptClearedAndRemoved")},
	},
	{
		name:   "segment cleared while the log uses it",
		breaks: "entries of the log are lost",
		edits:  []edit{{"storage/segmentsweep.go", "if s.isInLog(id) {", "if s.isInLog(id) && false {"}},
		caught: []catcher{inUnit("storage", "TestSweepChangesOnlyWhatItMust")},
	},
	{
		name:   "small files renamed before fsync",
		breaks: "after a power failure, the files with the node identity or a snapshot can be empty",
		edits:  []edit{{"internal/durable/files.go", "if err := f.Sync(); err != nil {", "if err := error(nil); err != nil {"}},
		caught: []catcher{inUnit("internal/durable", "TestJSONFileHasOldOrNewContentAfterCrash"),
			inUnit("storage", "TestSnapshotCrashLeavesCompleteOnes")},
	},
	{
		name:   "log checksums ignored",
		breaks: "a node applies damaged log entries",
		edits:  []edit{{"storage/raftlog/record.go", "; crc != h.crc {", "; crc != crc {"}},
		caught: []catcher{inUnit("storage/raftlog", "TestLogDetectsFlipsAndTruncations")},
	},
	{
		name:   "lost vote not detected",
		breaks: "a node that has lost its last vote votes again in the same term",
		edits: []edit{{"storage/raftlog/stable.go", "if s.state.Sequence < s.sequence.number {",
			"if s.state.Sequence < s.sequence.number && false {"}},
		caught: []catcher{inUnit("storage/raftlog", "TestStableDetectsEarlierState"),
			inUnit("storage/raftlog", "TestStableDetectsFlipsAndTruncations")},
	},
	{
		name:   "vote not recorded after a crash",
		breaks: "a vote that was stored just before a crash can be lost later without an error",
		edits:  []edit{{"storage/raftlog/stable.go", "if err == nil && s.state.Sequence > s.sequence.number {", "if err == nil && false {"}},
		caught: []catcher{inUnit("storage/raftlog", "TestStableIsValidAfterCrashBetweenItsTwoWrites")},
	},
}
