package apps

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"mainstem/client"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

func TestDocumentedOutboxIsTheExample(t *testing.T) {
	root := harness.Root(t)
	page := fileText(t, filepath.Join(root, "docs", "guides", "outbox.md"))
	for _, name := range []string{"schema.sql", "deposit.mjs", "relay.mjs", "projection.mjs", "ledger.mjs", "history.sql"} {
		if !strings.Contains(page, "\n"+fileText(t, filepath.Join(root, "examples", "outbox", name))+"```") {
			t.Errorf("docs/guides/outbox.md differs from examples/outbox/%s; copy the file into the page", name)
		}
	}
}

func TestOutboxSurvivesKillsOfRelayWorkerLeaderAndPostgres(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	db, cluster := startPostgres(t), harness.StartCluster(t, 3)
	db.query(fileText(t, filepath.Join(harness.Root(t), "examples", "outbox", "schema.sql")))
	urls := strings.Join(append([]string{cluster.Leader().URL()}, cluster.URLs()...), ",")
	start := func(script string) program { return startScript(t, urls, script, "DATABASE_URL="+db.url()) }
	const relayScript, workerScript = "examples/outbox/relay.mjs", "examples/outbox/projection.mjs"
	progress := func() {
		t.Helper()
		db.await("SELECT sum(deposits) > 50 + " + db.query("SELECT coalesce(sum(deposits), 0) FROM totals") + " FROM totals")
	}

	// The first relay cannot delete, so it is certain to die with rows that are already in their streams.
	db.query("CREATE RULE keep AS ON DELETE TO outbox DO INSTEAD SELECT pg_sleep(0.2)")
	writer, relay, worker := start("test/apps/outbox.mjs"), start(relayScript), start(workerScript)
	progress()
	relay.Kill()
	db.query("DROP RULE keep ON outbox")
	start(relayScript)
	start(relayScript)
	start(workerScript)
	progress()
	worker.Kill()
	start(workerScript)
	progress()
	cluster.Leader().Kill()
	progress()
	db.control("restart", "--mode=immediate")
	start(workerScript + " totals-2")
	db.await("SELECT sum(version) > 50 + " + db.query("SELECT sum(version) FROM accounts") + " FROM accounts")
	writer.Kill()

	db.await("SELECT count(*) = 0 FROM outbox")
	for _, name := range []string{"totals-1", "totals-2"} {
		db.await("SELECT NOT EXISTS (TABLE accounts EXCEPT SELECT account, deposits, total FROM totals WHERE projection = '" + name + "')")
	}
	c, err := client.New(client.Config{URL: cluster.Leader().URL() + "/v1/stream", RetryTimeout: stepTimeout})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for row := range strings.FieldsSeq(db.query("SELECT id, version FROM accounts")) {
		account, want, _ := strings.Cut(row, "|")
		count := 0
		for event, err := range client.Messages[struct{ Version int }](c.Read(t.Context(), "deposits/"+account+"/events", client.Start)) {
			if count++; err != nil || event.Version != count {
				t.Fatalf("%s: got version %d, %v, want %d", account, event.Version, err, count)
			}
		}
		if strconv.Itoa(count) != want {
			t.Errorf("%s: got %d events, want %s", account, count, want)
		}
	}
	t.Logf("%s rows", db.query("SELECT sum(version) FROM accounts"))
}

// postgres is a server that listens only on a Unix socket in its directory.
type postgres struct {
	t            *testing.T
	dir, program string
	user         *syscall.Credential // nil for the current one
}

func startPostgres(t *testing.T) *postgres {
	programs, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pg_ctl") // Debian keeps it off the PATH.
	db := &postgres{t: t, program: harness.Need(t, append(programs, "pg_ctl")[0])}
	var err error
	db.dir, err = os.MkdirTemp("/tmp", "postgres") // TMPDIR can be private to root, or too long for a socket.
	t.Cleanup(func() { os.RemoveAll(db.dir) })
	if err == nil && os.Geteuid() == 0 { // PostgreSQL refuses to run as root.
		const nobody = 65534
		db.user, err = &syscall.Credential{Uid: nobody, Gid: nobody}, os.Chown(db.dir, nobody, nobody)
	}
	if err != nil {
		t.Fatal(err)
	}
	db.control("init", "-o", "--username=postgres --auth=trust --encoding=UTF8 --no-sync")
	db.control("start", "-o", fmt.Sprintf("-c fsync=%t -h '' -k %s", tiers.Includes(tiers.Soak), db.dir))
	t.Cleanup(func() { db.control("stop", "--mode=immediate") })
	return db
}

func (db *postgres) url() string {
	return "postgres:///postgres?user=postgres&port=5432&host=" + db.dir
}

func (db *postgres) control(args ...string) {
	db.t.Helper()
	cmd := exec.Command(db.program, append([]string{"--pgdata", db.dir + "/data", "--log", db.dir + "/log"}, args...)...)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = db.dir, []string{"PATH=/usr/bin:/bin"}, &syscall.SysProcAttr{Credential: db.user}
	if out, err := cmd.CombinedOutput(); err != nil {
		db.t.Fatalf("pg_ctl %s: %v: %s", args, err, out)
	}
}

func (db *postgres) query(sql string) string {
	db.t.Helper()
	out, err := exec.Command(filepath.Join(filepath.Dir(db.program), "psql"), "-XAtc", sql, db.url()).CombinedOutput()
	if err != nil {
		db.t.Fatalf("%s: %v: %s", sql, err, out)
	}
	return strings.TrimSpace(string(out))
}

// await waits until a query returns true.
func (db *postgres) await(sql string) {
	db.t.Helper()
	harness.Eventually(db.t, stepTimeout, sql, func() error {
		if got := db.query(sql); got != "t" {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
}
