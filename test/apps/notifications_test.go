package apps

import (
	"path/filepath"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// TestNotificationsArriveOnce uses examples/notifications in Chromium. One tab is offline for 90 s.
func TestNotificationsArriveOnce(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	harness.NeedChromium(t)
	harness.Need(t, "openssl")
	dir := t.TempDir()
	harness.Output(t, dir, "sh", "-ec", `
		"$0" auth new-key --name backend --scopes append,create --streams 'users/*/notifications' >keys.toml 2>backend.key
		openssl genpkey -algorithm ed25519 -out private.pem
		openssl pkey -in private.pem -pubout -out public.pem`, harness.Binary(t))
	c := harness.StartCluster(t, 3, "--config", filepath.Join(harness.Root(t), "examples/notifications/grants.toml"),
		"--auth-keys", filepath.Join(dir, "keys.toml"), "--auth-jwt-key", filepath.Join(dir, "public.pem"),
		"--auth-jwt-leeway", "1s")
	urls := []string{c.Leader().URL()} // All clients begin at the leader.
	for _, n := range c.Followers() {
		urls = append(urls, n.URL())
	}
	key := strings.TrimSpace(fileText(t, filepath.Join(dir, "backend.key")))
	env := []string{"DS_URL=" + strings.Join(urls, ","), "DS_TOKEN=" + key, portVariable(harness.FreeAddr(t))}
	p := startWithChromium(t, env, "notifications.mjs", dir)
	p.waitOutput(t, "the test can kill the leader")
	c.Leader().Kill()
	p.waitOutput(t, "the open tabs have all notifications")
	p.waitOutput(t, "all checks passed")
}

func TestDocumentedNotificationsAreTheExample(t *testing.T) {
	root := harness.Root(t)
	page := fileText(t, filepath.Join(root, "docs/guides/notifications.md"))
	for _, name := range []string{"grants.toml", "notify.mjs", "send.mjs", "page.mjs"} {
		if !strings.Contains(page, "\n"+fileText(t, filepath.Join(root, "examples/notifications", name))+"```") {
			t.Errorf("docs/guides/notifications.md differs from examples/notifications/%s; copy the file into the page", name)
		}
	}
}
