package apps

import (
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

var update = flag.Bool("update", false, "write the screenshots in docs/console and docs/chat")

// startConsole runs a script of the directory console against a cluster.
func startConsole(t *testing.T, script string, c *harness.Cluster, env ...string) program {
	t.Helper()
	env = append(env, "NODES="+strings.Join(c.URLs(), ","), "MAINSTEM="+harness.Binary(t), "SCRATCH="+t.TempDir(),
		"TOKEN_FILE="+filepath.Join(c.Nodes[0].Dir, harness.AdminTokenFile))
	env = append(env, fmt.Sprint("SCREENSHOTS=", *update), fmt.Sprint("SOAK=", tiers.Includes(tiers.Soak)))
	return startWithChromium(t, env, filepath.Join("console", script))
}

// waitPassed waits for the end of a script, and logs its measurements.
func (p program) waitPassed(t *testing.T) {
	t.Helper()
	if code, err := p.Wait(4 * stepTimeout); code != 0 || err != nil {
		t.Fatalf("exit code %d, %v", code, err)
	}
	p.waitOutput(t, "passed")
	t.Log(harness.LogTail(p.logPath, 10))
}

func TestConsoleCreatesAndTailsStreams(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	startConsole(t, "streams.mjs", harness.StartCluster(t, 1)).waitPassed(t)
}

func TestConsoleCopesWithTabsReloadsAndDoubleClicks(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	startConsole(t, "everyday.mjs", harness.StartCluster(t, 1)).waitPassed(t)
}

func TestConsoleShowsChatsAnswersAndLabels(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	startConsole(t, "chats.mjs", harness.StartCluster(t, 1)).waitPassed(t)
}

func TestConsoleListsAndStopsRuns(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	startConsole(t, "runs.mjs", harness.StartCluster(t, 1)).waitPassed(t)
}

func TestConsoleShowsBacklogsAndPausesSubscriptions(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	startConsole(t, "subscriptions.mjs", harness.StartCluster(t, 1)).waitPassed(t)
}

func TestConsoleExplainsDeadWorkersAndWaits(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	startConsole(t, "workers.mjs", harness.StartCluster(t, 1)).waitPassed(t)
}

func TestConsoleFindsSortsAndMeasuresStreams(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	startConsole(t, "lists.mjs", harness.StartCluster(t, 1)).waitPassed(t)
}

func TestConsoleOpensTheManual(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	startConsole(t, "manual.mjs", harness.StartCluster(t, 1)).waitPassed(t)
}

func TestConsoleShowsAllPagesAndSurvivesItsNode(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	const token = "DS_CLUSTER__ADMIN_TOKEN=the-admin-token-of-this-test"
	c := harness.NewCluster(t, 3, "--webhooks-allow", "127.0.0.0/8")
	for _, n := range c.Nodes {
		n.Wrap = []string{"env", token}
	}
	c.Start()
	c.WaitReady()
	p := startConsole(t, "cluster.mjs", c, token)
	for _, step := range []string{"the history is recorded", "the pages are checked", "kill the first node"} {
		p.waitOutput(t, step)
	}
	c.Nodes[0].Kill()
	p.waitOutput(t, "kill the third node")
	c.Nodes[2].Kill()
	p.waitPassed(t)
}

func TestConsoleShowsOnlyWhatIsPermitted(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	operator, path := harness.FreeAddr(t), filepath.Join(t.TempDir(), "keys.toml")
	env := []string{"OPERATOR=http://" + operator}
	var file []byte
	for _, k := range [][3]string{
		{"reader", "read", "chat/**"}, {"writer", "create,append,delete", "**"}, {"app", "read,create,append", "chat/**"},
	} {
		var key strings.Builder
		cmd := exec.Command(harness.Binary(t), "auth", "new-key", "--name", k[0], "--scopes", k[1], "--streams", k[2])
		cmd.Stderr = &key
		entry, err := cmd.Output()
		if err != nil {
			t.Fatal(err, key.String())
		}
		file, env = append(file, entry...), append(env, strings.ToUpper(k[0])+"="+strings.TrimSpace(key.String()))
	}
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	c := harness.StartCluster(t, 1, "--auth-keys", path, "--admin-addr", operator)
	startConsole(t, "access.mjs", c, env...).waitPassed(t)
}

func TestConsoleBrowsesLongStreamsAndFolders(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	c := harness.StartCluster(t, 1)
	replica := harness.NewNode(t, harness.Dir(t), "read-0")
	replica.Join, replica.Args = []string{c.Nodes[0].GossipAddr}, []string{"--read-replica"}
	replica.Start()
	startConsole(t, "browse.mjs", c).waitPassed(t)
}

func TestConsoleSeparatesUsers(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	const secret = "the secret of the login provider in this test"
	key, config := filepath.Join(t.TempDir(), "key.pem"), filepath.Join(t.TempDir(), "grants.toml")
	err := errors.Join(
		os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "SECRET", Bytes: []byte(secret)}), 0o600),
		os.WriteFile(config, []byte(`
[auth.jwt]
algorithms = ["HS256"]
[[auth.jwt.grants]]
streams = ["users/{sub}/**"]
scopes = ["read", "create", "append", "delete"]
`), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	c := harness.StartCluster(t, 1, "--auth-jwt-key", key, "--config", config)
	startConsole(t, "users.mjs", c, "SECRET="+secret).waitPassed(t)
}

// In the soak tier, the test has a million streams, and follows 10,000 messages per second for one minute.
func TestConsoleUnderLoad(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	const folders, writers = 10, 200
	streams, seconds := 2000, 2
	if tiers.Includes(tiers.Soak) {
		streams, seconds = 1_000_000, 60
	}
	c := harness.StartCluster(t, 1)
	var g errgroup.Group
	for writer := range writers {
		g.Go(func() error {
			client := c.Nodes[0].Client()
			defer client.CloseIdle()
			for i := writer; i < streams; i += writers {
				a, err := client.Create(fmt.Sprintf("tenant-%d/%07d", i%folders, i), nil, "")
				if err != nil || a.Status != http.StatusCreated {
					return fmt.Errorf("create stream %d: got %s, %v", i, a, err)
				}
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
	startConsole(t, "load.mjs", c, fmt.Sprint("STREAMS=", streams), fmt.Sprint("DURATION=", seconds)).waitPassed(t)
}

func TestANodeServesTheManualUnlessStreamsUseItsPath(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	keyPath, _ := newServerToken(t)
	guarded := harness.StartCluster(t, 1, "--auth-jwt-key", keyPath).Nodes[0].Client()
	for path, want := range map[string]string{"/llms.txt": "(docs/runbooks/NoLeader.md)", "/docs/errors.md": "STREAM_CLOSED"} {
		if a, err := guarded.Get(path, nil); err != nil || !strings.Contains(string(a.Body), want) {
			t.Errorf("%s: got %s, %v, want %q", path, a, err, want)
		}
	}
	aliased := harness.StartCluster(t, 1, "--stream-aliases=/docs").Nodes[0].Client()
	if a, err := aliased.Get("/docs/errors.md", nil); err != nil || a.Status != http.StatusNotFound {
		t.Errorf("got %s, %v, want a missing stream", a, err)
	}
}

func TestConsoleIsOptionalAndHostsAreChecked(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	operator := harness.FreeAddr(t)
	clients := harness.StartCluster(t, 1, "--console=false", "--allowed-hosts", "a.example", "--admin-addr", operator,
		"--public-url", "https://b.example").Nodes[0].Addr
	for _, c := range []struct {
		target, host string
		want         int
	}{
		{clients + "/", "localhost", 404},
		{clients + "/ui/", "localhost", 404},
		{clients + "/llms.txt", "localhost", 404},
		{operator + "/ui/session", "localhost", 404},
		{clients + "/v1/streams", "a.example:8080", 200},
		{clients + "/v1/streams", "b.example", 200},
		{clients + "/v1/streams", "evil.example", 403},
		{operator + "/v1/cluster/overview", "evil.example", 403},
		{clients + "/readyz", "evil.example", 200},
		{operator + "/metrics", "evil.example", 200},
	} {
		r, _ := http.NewRequest(http.MethodGet, "http://"+c.target, nil)
		r.Host, r.Header = c.host, harness.Headers("Accept", "text/html", "X-Forwarded-Host", "localhost")
		res, err := http.DefaultTransport.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		if res.Body.Close(); res.StatusCode != c.want {
			t.Errorf("%s as %s: got %d, want %d", c.target, c.host, res.StatusCode, c.want)
		}
	}
}
