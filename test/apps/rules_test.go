package apps

import (
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

func TestOfficialClientStartsBeforeItsStream(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	n := harness.NewNode(t, harness.Dir(t), "n1")
	n.Args = []string{"--long-poll-timeout", "200ms"}
	n.Wrap = []string{"env", `DS_STREAMS__RULES=[{pattern = "runs/**", create_on_append = true, wait_for_creation = true}]`}
	n.Start()
	n.WaitReady()
	startProgram(t, nil, "node", "rules.mjs", n.URL()).waitOutput(t, "all checks passed")
}
