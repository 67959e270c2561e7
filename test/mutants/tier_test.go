package mutants

var tierMutants = []mutant{
	{
		name:   "archived data not verified",
		breaks: "a node serves a damaged object",
		edits:  []edit{{"storage/tier/object.go", " && stream.ExtentChecksum(0, data) == e.Checksum", ""}},
		caught: []catcher{inUnit("test/sim", "TestFailuresOfTheTierAreExplained")},
	},
	{
		name:   "archived data not compared with the replica",
		breaks: "a leader with damaged data makes the other nodes delete their correct copies",
		edits:  []edit{{"fsm/tier.go", " || e.UsedBytes == e.Len() && sum != e.Checksum {", " {"}},
		caught: []catcher{inUnit("fsm", "TestDataStaysLocalUnlessTheUploadIsValid")},
	},
	{
		name:   "archived data deleted during its upload",
		breaks: "the leader deletes an object as an orphan, and then records it",
		edits:  []edit{{"storage/tier/collect.go", "err == nil && fenced && ", "err == nil && (fenced || true) && "}},
		caught: []catcher{inUnit("test/sim", "TestOnlyFencedObjectsOfThisClusterAreOrphans")},
	},
	{
		name:   "archived data deleted too early",
		breaks: "a lagging node refers to a deleted object",
		edits:  []edit{{"storage/tier/collect.go", "o.ReleasedIndex <= applied && ", "applied >= 0 && "}},
		caught: []catcher{inUnit("test/sim", "TestDeletionWaitsForMembersAndBackups")},
	},
	{
		name:   "archived data of a backup deleted",
		breaks: "a backup cannot be restored",
		edits:  []edit{{"fsm/tier.go", "!slices.ContainsFunc(holds, o.IsHeldBy)", "!slices.ContainsFunc(holds[:0], o.IsHeldBy)"}},
		caught: []catcher{inUnit("fsm", "TestAHoldProtectsTheObjectsOfItsInterval")},
	},
}
