package manual

import "mainstem/test/harness"

// steps change the previous release's manual as the changelog tells its readers to. Each release begins with none.
var steps = harness.UpgradeSteps{}
