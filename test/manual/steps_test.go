package manual

import "mainstem/test/harness"

// steps change the previous release's manual as the changelog tells its readers to. Each release begins with none.
var steps = harness.UpgradeSteps{
	step("`auth.allow_anonymous`", "docs/guides/tls.md", "--data-dir n$1", "--data-dir n$1 --allow-anonymous"),
	step("`auth.allow_anonymous`", "docs/guides/proxies.md", "--data-dir data", "--data-dir data --allow-anonymous"),
	step("empty secret", "docs/guides/install.md",
		"$ DS_AUTH__API_KEY= mainstem config check --data-dir data\nnote: auth.api_key (DS_AUTH__API_KEY): the value is empty, so the node has no access …",
		"$ mainstem config check --data-dir data"),
}

func step(changelog, page, before, after string) harness.UpgradeStep {
	return harness.UpgradeStep{Edit: harness.Edit{File: page, Before: before, After: after}, Changelog: changelog}
}
