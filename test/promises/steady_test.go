package promises

import (
	"testing"

	"mainstem/test/harness"
	"mainstem/test/writers"
)

// Release 0.6.0 schedules and searches trims differently, uses no tail notes for commands, and packs only large bodies.
func TestRetentionAndPackingAgreeWithAnEarlierRelease(t *testing.T) {
	requireHistory(t)
	harness.NeedLinux(t)
	harness.ReleaseTier(t)
	harness.Parallel(t, harness.Waiting)
	r := &release{commit: "f94f4d4c"}
	r.build(t)
	c := harness.NewCluster(t, 3, patientRaft...)
	for _, n := range c.Nodes {
		n.Wrap = r.holding(t)
	}
	load := writers.NewRetained(t, startWith(c, r.program))
	restart := func(n *harness.Node) {
		n.Kill()
		n.Start()
		c.WaitReady()
		load.Append(30)
		load.Check()
		load.Append(3)
	}
	for _, n := range c.Nodes {
		n.Program, n.Args = harness.Binary(t), append([]string{writers.WriteOnceFlag}, n.Args...)
		restart(n)
	}
	for _, n := range c.Nodes {
		n.Program, n.Args = r.program, n.Args[1:]
		restart(n)
	}
}
