package sim

import (
	"flag"
	"strings"
	"testing"
)

// shortTests are the simulation of make test: one run with random faults, and the basic guarantees of reads,
// snapshots, expiry and the tier.
var shortTests = []string{
	"TestGuaranteesHoldUnderRandomFaults", "TestEveryNodeAcceptsAllRequests", "TestDataSurvivesCrashesOfAllNodes",
	"TestReadsSeeAcknowledgedWrites", "TestIsolatedNodeNeverClaimsToBeCurrent", "TestLaggingNodeIsRestoredFromASnapshot",
	"TestReadsRenewTTLWithSkewedClocks", "TestFailuresOfTheTierAreExplained", "TestDeletionWaitsForMembersAndBackups",
	"TestOnlyFencedObjectsOfThisClusterAreOrphans", "TestARestartAfterAFailedFsyncLosesNothingInAPowerCut",
}

// TestMain selects shortTests if the flag -short is set and -run is not.
func TestMain(m *testing.M) {
	flag.Parse()
	run := flag.Lookup("test.run").Value
	if testing.Short() && run.String() == "" {
		run.Set("^(" + strings.Join(shortTests, "|") + ")$")
	}
	m.Run()
}
