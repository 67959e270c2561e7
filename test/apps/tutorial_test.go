package apps

import (
	"strings"
	"testing"

	"mainstem/test/harness"
)

func TestTheTutorialShowsItsMessagesInABrowser(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	harness.Need(t, "python3")
	port := func() string { return strings.TrimPrefix(harness.FreeAddr(t), "127.0.0.1:") }
	startWithChromium(t, nil, "tutorial.mjs", harness.Binary(t), harness.Dir(t), port(), port()).waitOutput(t, "all checks passed")
}
