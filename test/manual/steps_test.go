package manual

import "mainstem/test/harness"

// steps change the previous release's manual as the changelog tells its readers to. Each release begins with none.
var steps = harness.UpgradeSteps{
	{Changelog: "If you pasted the API key of the install guide", Edit: harness.Edit{File: "docs/guides/install.md",
		Before: "DS_AUTH__API_KEY=use-a-random-text-in-place-of-this-one", After: "DS_AUTH__API_KEY=$(openssl rand -hex 32 | tee api.key)"}},
	{Changelog: "If you pasted the API key of the install guide", Edit: harness.Edit{File: "docs/guides/install.md",
		Before: "$ export DS_URL=http://127.0.0.1:4437 DS_TOKEN=use-a-random-text-in-place-of-this-one",
		After:  "$ until [ -s api.key ]; do sleep 0.1; done\n$ export DS_URL=http://127.0.0.1:4437 DS_TOKEN=$(cat api.key)"}},
}
