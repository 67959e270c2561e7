package apps

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// backlog is a number of streams, each with the same number of rows.
type backlog struct{ streams, rows int }

func TestBatchesDrainABacklogTenTimesAsFast(t *testing.T) {
	tiers.Require(t, tiers.Release)
	size := backlog{4, 2000}
	if tiers.Includes(tiers.Soak) {
		size.rows = 25000
	}
	speedup := compareLedgerWith(t, "test/apps/outbox-single-rows.mjs", size)
	if tiers.Includes(tiers.Soak) && speedup < 10 {
		t.Errorf("got %.1f times the rate of single rows, want at least 10", speedup)
	}
}

func TestBatchesAcrossStreamsNeedATenthOfTheCommits(t *testing.T) {
	tiers.Require(t, tiers.Release)
	compareLedgerWith(t, "test/apps/outbox-single-streams.mjs", backlog{10_000, 4})
}

// compareLedgerWith checks that the example needs a tenth of the commits of a baseline. It returns the ratio of their rates.
func compareLedgerWith(t *testing.T, baseline string, size backlog) float64 {
	app := startOutboxApp(t)
	app.fillStreams(size, nil)
	app.query("ALTER TABLE ledger ADD at timestamptz DEFAULT clock_timestamp()")
	drain := func(script string) (rate, commits float64) {
		app.query("TRUNCATE ledger")
		worker := startScript(t, app.node.URL(), script, "DATABASE_URL="+app.url())
		defer worker.Kill()
		app.await(fmt.Sprintf("SELECT count(*) = %d FROM pg_sleep(0.5), ledger WHERE version = %d", size.streams, size.rows))
		app.checkLedger(size, "false")
		figures := app.query("SELECT count(*) / extract(epoch FROM max(at) - min(at)), count(DISTINCT xmin::text) FROM ledger")
		if _, err := fmt.Sscanf(figures, "%f|%f", &rate, &commits); err != nil {
			t.Fatal(err)
		}
		return rate, commits
	}
	baseRate, baseCommits := drain(baseline)
	rate, commits := drain("examples/outbox/ledger.mjs")
	t.Logf("baseline: %.0f rows/s in %.0f commits; ledger.mjs: %.0f rows/s in %.0f commits", baseRate, baseCommits, rate, commits)
	if commits > baseCommits/10 {
		t.Errorf("got %.0f commits, want at most a tenth of %.0f", commits, baseCommits)
	}
	return rate / baseRate
}

// slowLedger keeps each statement open, so that a killed worker leaves rows that are committed but not acknowledged. It
// counts how often a stored row is offered again.
const slowLedger = `CREATE SEQUENCE repeats;
CREATE FUNCTION watch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  IF TG_LEVEL = 'STATEMENT' THEN PERFORM pg_sleep(0.3);
  ELSE PERFORM nextval('repeats') FROM ledger WHERE account = NEW.account AND version = NEW.version;
  END IF;
  RETURN NEW;
END $$;
CREATE TRIGGER slow AFTER INSERT ON ledger EXECUTE FUNCTION watch();
CREATE TRIGGER repeated BEFORE INSERT ON ledger FOR EACH ROW EXECUTE FUNCTION watch()`

func TestBatchesStoreEachValidRowOnceThroughKills(t *testing.T) {
	tiers.Require(t, tiers.Release)
	t.Run("long streams", func(t *testing.T) { fillLedgerThroughKills(t, backlog{4, 5000}, 1234) })
	t.Run("short streams", func(t *testing.T) { fillLedgerThroughKills(t, backlog{10_000, 4}, 3) })
}

// fillLedgerThroughKills makes the version bad of the first stream invalid.
func fillLedgerThroughKills(t *testing.T, size backlog, bad int) {
	app := startOutboxApp(t)
	app.fillStreams(size, func(stream, version int) bool { return stream == 0 && version == bad })
	app.query(slowLedger)
	for kills := range 3 {
		before := app.query("SELECT count(*) FROM ledger")
		worker := app.start("ledger.mjs")
		app.await("SELECT count(*) > " + before + " FROM ledger")
		if kills == 0 {
			commandAt(t, app.node, "subscription set-lease ledger 3s")
		}
		app.await("SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
		worker.Kill()
		app.await("SELECT count(*) = 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
	}
	app.query("DROP TRIGGER slow ON ledger")
	app.start("ledger.mjs")
	app.start("ledger.mjs")

	harness.Eventually(t, stepTimeout, "the bad row to fail alone", func() error {
		stuck := stuckStreams(t, app.node, "ledger")
		if len(stuck) != 1 || stuck[0].Stream != "deposits/a0" || stuck[0].Index != bad-1 || !strings.Contains(stuck[0].Error, "oops") {
			return fmt.Errorf("got %v", stuck)
		}
		return nil
	})
	app.checkLedger(size, fmt.Sprintf("account = 'a0' AND version >= %d", bad))
	commandAt(t, app.node, "subscription skip ledger deposits/a0")
	app.checkLedger(size, fmt.Sprintf("account = 'a0' AND version = %d", bad))
	if app.query("SELECT is_called FROM repeats") != "t" {
		t.Error("no kill caused a redelivery")
	}
}

// fillStreams appends deposits whose amount is their version, 100 at a time. isBad can be nil.
func (a outboxApp) fillStreams(size backlog, isBad func(stream, version int) bool) {
	c, json := a.node.Client(), harness.Headers("Content-Type", "application/json")
	defer c.CloseIdle()
	for stream := range size.streams {
		var events []string
		send := c.Create
		for version := 1; version <= size.rows; version++ {
			amount := strconv.Itoa(version)
			if isBad != nil && isBad(stream, version) {
				amount = `"oops"`
			}
			events = append(events, fmt.Sprintf(`{"account":"a%d","version":%d,"amount":%s}`, stream, version, amount))
			if len(events) < 100 && version < size.rows {
				continue
			}
			answer, err := send(fmt.Sprint("deposits/a", stream), json, "["+strings.Join(events, ",")+"]")
			if err != nil || answer.Status >= http.StatusMultipleChoices {
				a.t.Fatalf("got %s, %v", answer, err)
			}
			events, send = nil, c.Append
		}
	}
}

// checkLedger waits until the table has exactly the rows of fillStreams, except those that match a condition.
func (a outboxApp) checkLedger(size backlog, missing string) {
	a.t.Helper()
	a.await(fmt.Sprintf(`WITH
		every AS (SELECT 'a' || s AS account, version, version FROM generate_series(0, %d) s, generate_series(1, %d) version),
		want AS (SELECT * FROM every e (account, version, amount) WHERE NOT (%s)),
		got AS (SELECT account, version, amount FROM ledger)
		SELECT NOT EXISTS ((TABLE want EXCEPT ALL TABLE got) UNION ALL (TABLE got EXCEPT ALL TABLE want))`, size.streams-1, size.rows, missing))
}
