package apps

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// outboxApp is examples/outbox with its database and one node.
type outboxApp struct {
	*postgres
	node *harness.Node
}

func startOutboxApp(t *testing.T) outboxApp {
	harness.Parallel(t, harness.Waiting)
	app := outboxApp{startPostgres(t), harness.StartCluster(t, 1).Leader()}
	app.install("schema.sql")
	return app
}

func (a outboxApp) install(file string) {
	a.query(fileText(a.t, filepath.Join(harness.Root(a.t), "examples", "outbox", file)))
}

func (a outboxApp) start(script string) program {
	return startScript(a.t, a.node.URL(), "examples/outbox/"+script, "DATABASE_URL="+a.url())
}

// add inserts events. Each row of the query has an account, a version and an amount.
func (a outboxApp) add(rows string) {
	a.query("INSERT INTO outbox (stream, event) SELECT 'deposits/' || account || '/events', to_jsonb(e) FROM (" + rows +
		") e (account, version, amount)")
}

// checkVersions waits for an empty outbox, and checks that an account has the versions 1 to last, in order.
func (a outboxApp) checkVersions(account string, last int) {
	a.t.Helper()
	a.await("SELECT count(*) = 0 FROM outbox")
	var events []struct{ Version int }
	text := commandAt(a.t, a.node, "stream read -q deposits/"+account+"/events")
	if err := json.Unmarshal([]byte(text), &events); err != nil || len(events) != last {
		a.t.Fatalf("got %v, %v, want %d events", events, err, last)
	}
	for i, event := range events {
		if event.Version != i+1 {
			a.t.Fatalf("got %v, want rising versions", events)
		}
	}
}

// commandAt runs a CLI command against a node.
func commandAt(t *testing.T, n *harness.Node, command string, args ...string) string {
	t.Helper()
	return harness.Output(t, t.TempDir(), harness.Binary(t), append(strings.Fields(command+" --url "+n.URL()), args...)...)
}

// restoreInPlace replaces a single node with its backup, at the same address.
func restoreInPlace(t *testing.T, n *harness.Node, backups string) {
	t.Helper()
	n.Kill()
	if err := os.RemoveAll(n.Dir); err != nil {
		t.Fatal(err)
	}
	harness.Output(t, t.TempDir(), harness.Binary(t), "backup", "restore", backups,
		"--data-dir", n.Dir, "--node-id", n.ID, "--peer-addr", n.PeerAddr)
	n.Start()
	n.WaitReady()
}

func TestOutboxKeepsDigitsAndIsolatesBadStreams(t *testing.T) {
	tiers.Require(t, tiers.Release)
	app := startOutboxApp(t)
	relay, worker := app.start("relay.mjs"), app.start("projection.mjs")
	app.add("VALUES ('big', 1, 1234567890123456789), ('gap', 1, 10), ('gap', 3, 20), ('gap', 2, 50)")
	app.checkVersions("big", 1)
	if got := commandAt(t, app.node, "stream read -q deposits/big/events"); !strings.Contains(got, "1234567890123456789") {
		t.Errorf("got %s, want every digit", got)
	}
	worker.waitOutput(t, "not a safe integer")
	worker.waitOutput(t, "Version 2 of gap is missing")
	if got := app.query("SELECT account, total FROM totals"); got != "gap|10" {
		t.Errorf("got the totals %q, want only the event before the gap", got)
	}
	worker.Kill()

	commandAt(t, app.node, "stream create deposits/text/events --content-type text/plain")
	app.add("SELECT 'text', generate_series(1, 600), 1")
	app.add("VALUES ('ada', 1, 5)")
	app.await("SELECT count(*) = 600 FROM outbox")
	commandAt(t, app.node, "stream delete deposits/text/events")
	app.checkVersions("text", 600)
	if log := fileText(t, relay.logPath); strings.Count(log, "deposits/text/events is blocked") != 1 {
		t.Errorf("got the log %q, want one line for the refusing stream", log)
	}
}

// A stopped backend is as silent as the host of a database that has failed over.
func TestOutboxRelayLeavesASilentConnection(t *testing.T) {
	tiers.Require(t, tiers.Release)
	app := startOutboxApp(t)
	app.start("relay.mjs")
	app.add("VALUES ('ada', 1, 10)")
	app.checkVersions("ada", 1)
	backends := app.query("SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()")
	if backends == "" {
		t.Fatal("the relay has no connection")
	}
	for backend := range strings.FieldsSeq(backends) {
		pid, _ := strconv.Atoi(backend)
		_ = syscall.Kill(pid, syscall.SIGSTOP) // It can have ended.
		t.Cleanup(func() { _ = syscall.Kill(pid, syscall.SIGCONT) })
	}
	app.add("VALUES ('ada', 2, 20)")
	app.checkVersions("ada", 2)
}

// The test takes the steps, their order and their SQL from the page.
func TestOutboxRestoreStepsKeepTheOrder(t *testing.T) {
	tiers.Require(t, tiers.Release)
	app, backups := startOutboxApp(t), t.TempDir()
	app.install("history.sql")
	relay := app.start("relay.mjs")
	app.add("VALUES ('ada', 1, 10)")
	app.checkVersions("ada", 1)
	commandAt(t, app.node, "backup create", backups)
	app.add("VALUES ('ada', 2, 50)")
	app.checkVersions("ada", 2)

	_, advice, _ := strings.Cut(fileText(t, filepath.Join(harness.Root(t), "docs/guides/outbox.md")), "## Restore from a backup")
	for _, step := range regexp.MustCompile(`(?m)^\d\. \*\*(\w+)`).FindAllStringSubmatch(advice, -1) {
		switch step[1] {
		case "Stop":
			relay.Kill()
		case "Restore":
			restoreInPlace(t, app.node, backups)
			app.add("VALUES ('ada', 3, 20)")
			if relay.Running() {
				app.await("SELECT count(*) = 0 FROM outbox")
			}
		case "Requeue":
			sql := regexp.MustCompile(`INSERT INTO outbox [^;]+`).FindString(advice)
			app.query(strings.ReplaceAll(sql, ":'since'", "'yesterday'"))
		case "Start":
			relay = app.start("relay.mjs")
		default:
			t.Fatalf("unknown step %q", step[0])
		}
	}
	app.checkVersions("ada", 3)
	app.start("projection.mjs")
	app.await("SELECT total = 80 FROM totals")
}

// After an asynchronous failover, a new deposit takes the version of one that PostgreSQL has lost.
func TestOutboxBlocksAReusedVersionAndIgnoresARepeatedEvent(t *testing.T) {
	tiers.Require(t, tiers.Release)
	app := startOutboxApp(t)
	app.start("relay.mjs")
	app.add("VALUES ('ada', 1, 10), ('ada', 2, 500), ('ada', 3, 1), ('ada', 2, 7), ('bob', 1, 10), ('bob', 1, 10), ('bob', 2, 5)")
	app.start("projection.mjs").waitOutput(t, "one_deposit_per_version")
	app.start("ledger.mjs").waitOutput(t, "one_row_per_version")
	app.await("SELECT total = 15 FROM totals WHERE account = 'bob'")
	app.await("SELECT sum(amount) = 15 FROM ledger WHERE account = 'bob'")
}

// The test takes the command and the SQL of the erase from the page.
func TestOutboxSurvivesEraseTrimAndRebuild(t *testing.T) {
	tiers.Require(t, tiers.Release)
	app := startOutboxApp(t)
	relay := app.start("relay.mjs")
	app.start("projection.mjs")
	app.add("VALUES ('ada', 1, 10), ('bob', 1, 20), ('cy', 1, 30)")
	app.await("SELECT count(*) = 3 FROM totals")
	app.add("VALUES ('cy', 2, 1)")
	app.checkVersions("cy", 2)

	relay.Kill()
	app.add("SELECT 'ada', generate_series(2, 600), 1")
	_, advice, _ := strings.Cut(fileText(t, filepath.Join(harness.Root(t), "docs/guides/outbox.md")), "## Erase a customer")
	commandAt(t, app.node, submatch(t, advice, `mainstem (stream delete .*)`))
	app.start("relay.mjs")
	app.await("SELECT count(*) = 0 FROM outbox")
	app.query(submatch(t, advice, "(?s)```sql\n(.*?)```"))
	commandAt(t, app.node, "stream unblock deposits/ada/")

	commandAt(t, app.node, "stream trim deposits/cy/events index:1")
	app.start("projection.mjs totals-2").waitOutput(t, "Version 1 of cy is missing")
	app.await("SELECT string_agg(account || total, ' ' ORDER BY projection, account) = 'bob20 cy31 bob20' FROM totals")
	if got := commandAt(t, app.node, "stream list deposits/") + app.query("TABLE applied"); strings.Contains(got, "ada") {
		t.Errorf("got %s, want nothing of the erased customer", got)
	}
}
