package apps

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// TestRunsSurviveDeploysAndCrashes runs the servers of docs/guides/deploys.md. In the soak tier, it has more runs and faults at
// other times, and also tries each language alone, and Next.js.
func TestRunsSurviveDeploysAndCrashes(t *testing.T) {
	fleets, runs, deploys, kills, seed := []string{"javascript,python"}, "8", "1", "1", int64(1)
	if tiers.Includes(tiers.Soak) {
		fleets = append(fleets, "javascript,javascript", "python,python", "nextjs,python")
		runs, deploys, kills, seed = "20", "3", "5", time.Now().Unix()
	}
	harness.Parallel(t, harness.Busy)
	harness.Need(t, "sdk/python/.venv/bin/python")
	harness.Need(t, "examples/chat/node_modules")
	for _, kinds := range fleets {
		t.Run(kinds, func(t *testing.T) {
			var env []string
			if strings.Contains(kinds, "nextjs") {
				env = append(env, buildNextjs(t))
			}
			c := harness.StartCluster(t, 3)
			env = append(env, "DS_URL="+strings.Join(c.URLs(), ","))
			p := startWithChromium(t, env, "deploys/faults.mjs", kinds, runs, deploys, kills, fmt.Sprint(seed), freePorts(t, 13))
			p.waitOutput(t, "the servers have started")
			p.waitOutput(t, "the deploys have interrupted no tool")
			p.waitOutput(t, "the test can kill the leader")
			c.Leader().Kill()
			p.waitOutput(t, "all checks passed")
			t.Logf("seed %d: %s", seed, harness.LogTail(p.logPath, 1))
		})
	}
}

// TestRunsSurviveTheirSurroundings runs Celery, and in the soak tier also Hono and uvicorn. TestNextjs has the other hosts.
func TestRunsSurviveTheirSurroundings(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	t.Run("celery", func(t *testing.T) {
		harness.Need(t, "redis-server")
		disturbSurroundings(t, "celery")
	})
	if tiers.Includes(tiers.Soak) {
		t.Run("javascript,python", func(t *testing.T) { disturbSurroundings(t, "javascript,python") })
	}
}

// disturbSurroundings runs some hosts of the guides through their orderly ends, a stalled store, outages of the model, and
// a run that always crashes its server. In the soak tier, the faults last longer.
func disturbSurroundings(t *testing.T, kinds string, env ...string) {
	stallSeconds, maxAttempts := "5", "2"
	if tiers.Includes(tiers.Soak) {
		stallSeconds, maxAttempts = "15", "4"
	}
	harness.Need(t, "sdk/python/.venv/bin/python")
	harness.Need(t, "examples/chat/node_modules")
	node := harness.NewNode(t, harness.Dir(t), "n1")
	node.Start()
	node.WaitReady()
	env = append(env, "DS_URL="+node.URL())
	p := startProgram(t, env, "node", "deploys/surroundings.mjs", kinds, stallSeconds, maxAttempts, freePorts(t, 16))
	for _, step := range []string{
		"the servers have started", "each orderly end has handed over", "the runs have outlasted the store",
		"the runs have outlasted the model", "the crashes have reached the limit", "all checks passed",
	} {
		p.waitOutput(t, step)
	}
}

// TestRunsContinueInFunctions also uses the key and the subscription of the guide.
func TestRunsContinueInFunctions(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	harness.Need(t, "examples/chat/node_modules")
	guide := fileText(t, filepath.Join(harness.Root(t), "docs", "guides", "deploys.md"))
	guide = strings.ReplaceAll(guide, "\\\n", "")
	dir, webhook := t.TempDir(), harness.FreeAddr(t)
	run := func(command string, env ...string) {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", `"$0" `+command, harness.Binary(t))
		cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", command, err, out)
		}
	}
	run(submatch(t, guide, `\$ mainstem (auth new-key .*)`))
	key := submatch(t, fileText(t, filepath.Join(dir, "backend.key")), `(ms_\S+)`)

	node := harness.NewNode(t, harness.Dir(t), "n1")
	node.Args = append(node.Args, "--auth-keys", filepath.Join(dir, "keys.toml"), "--webhooks-allow", webhook)
	node.Start()
	node.WaitReady()
	subscribe := strings.Replace(submatch(t, guide, `\$ mainstem (subscription create .*)`), "https://app.example.com", "http://"+webhook, 1)
	run(subscribe+" --url "+node.URL(), "DS_TOKEN="+key)

	env := []string{"DS_URL=" + node.URL(), "DS_TOKEN=" + key}
	p := startProgram(t, env, "node", "deploys/functions.mjs", strings.TrimPrefix(webhook, "127.0.0.1:"), freePorts(t, 2))
	p.waitOutput(t, "all checks passed")
}

// freePorts returns a list with commas.
func freePorts(t *testing.T, count int) string {
	t.Helper()
	ports := make([]string, count)
	for i := range ports {
		_, ports[i], _ = strings.Cut(harness.FreeAddr(t), ":")
	}
	return strings.Join(ports, ",")
}
