package chaos

import (
	"testing"
	"time"

	"mainstem/test/tiers"
	"mainstem/test/writers"
)

// TestPowerCutsKeepWhatRetentionKeeps cuts the power while trims release medium-sized appends from kept segments.
func TestPowerCutsKeepWhatRetentionKeeps(t *testing.T) {
	tiers.Require(t, tiers.Release)
	p := require(t)
	rig := newPowerRigWith(t, p, 3, diskMegabytes, writers.WriteOnceFlag, "--raft-segment-bytes=1MiB")
	s := rig.suite
	load := writers.NewRetained(t, s.cluster)
	for n := range p.pick(4, 24) {
		load.Append(60)
		time.Sleep(p.between(0, loadBeforeMax))
		s.fault("power cut")
		affected := s.any(3 - n%3)
		rig.powerOff(affected)
		rig.powerOn(affected)
		s.cluster.WaitReady()
		load.Check()
	}
}
