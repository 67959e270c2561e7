package apps

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// Restored copies have no message IDs, like streams after seven days, and consumers get all their events again.
func TestALateReplayDoublesNoReceiptTransferOrBooking(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	url, c := startSingleNode(t)
	backups := t.TempDir()
	run := func(args ...string) { harness.Output(t, t.TempDir(), harness.Binary(t), append(args, "--url", url)...) }
	book := func(args string) { outputAfterSuccess(t, startScript(t, url, "examples/events/book.mjs "+args)) }
	start := func() []program {
		return []program{startScript(t, url, "examples/events/receipts.mjs"), startScript(t, url, "examples/events/transfers.mjs")}
	}
	awaitDeposit := func(amount int) []accountMessage {
		return awaitAccount(t, c, "accounts/bob", "a deposit", func(m accountMessage) bool { return m.Amount == amount })
	}
	consumers := start()
	book("ada 60 pay")
	book("ada -10 gift bob")
	awaitIDs(t, c, "receipts/ada", "pay", "gift")
	awaitDeposit(10)
	for i, name := range []string{"receipts", "transfers"} {
		consumers[i].Kill()
		run("subscription", "delete", name, "--force", "--yes")
	}
	run("backup", "create", backups)
	run("backup", "restore", backups, "--streams", "**", "--on-conflict", "replace")

	// Bob's next booking writes a snapshot, which must remember the transfer.
	run("stream", "append", "accounts/bob", "["+strings.Repeat(`{"amount":0},`, 99)+`{"amount":0}]`)
	book("bob 1 snapshot")
	start()
	book("ada 60 pay")
	book("ada -7 last bob")
	awaitIDs(t, c, "receipts/ada", "pay", "gift", "last")
	balance := 0
	for _, m := range awaitDeposit(7) {
		balance += m.Amount
	}
	if balance != 18 {
		t.Errorf("got the balance %d, want 18", balance)
	}
}

// The steps of event-log.md for the restore of one account.
func TestARestoredAccountGetsOnlyItsLostBookings(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	url, c := startSingleNode(t)
	backups := t.TempDir()
	run := func(args ...string) { harness.Output(t, t.TempDir(), harness.Binary(t), append(args, "--url", url)...) }
	book := func(args string) { outputAfterSuccess(t, startScript(t, url, "examples/events/book.mjs "+args)) }
	awaitDeposit := func(amount int) (amounts []int) {
		for _, m := range awaitAccount(t, c, "accounts/bob", "a deposit", func(m accountMessage) bool { return m.Amount == amount }) {
			amounts = append(amounts, m.Amount)
		}
		return amounts
	}
	worker := startScript(t, url, "examples/events/transfers.mjs")
	book("ada 60 pay")
	book("ada -1 kept bob")
	awaitDeposit(1)
	run("backup", "create", backups)
	book("ada -2 lost bob")
	awaitDeposit(2)
	book("bob -3 paid eve") // Only the lost deposit covers it.
	awaitEve := func(amount int) []accountMessage {
		return awaitAccount(t, c, "accounts/eve", "a deposit", func(m accountMessage) bool { return m.Amount == amount })
	}
	awaitEve(3)
	book("bob 5 cash")

	worker.Kill()
	book("bob -5 unpaid eve")
	book("ada -4 meanwhile bob")
	run("backup", "restore", backups, "--streams", "accounts/bob", "--on-conflict", "replace", "--on-replay", "deliver")
	run("subscription", "rewind", "transfers", "--all")
	startScript(t, url, "examples/events/transfers.mjs")
	if got, want := awaitDeposit(4), []int{1, 2, 4}; !slices.Equal(got, want) {
		t.Errorf("got the deposits %v, want %v", got, want)
	}
	book("bob -3 paid")
	book("bob 5 cash")
	book("bob -5 unpaid eve")
	if got, want := awaitDeposit(-5), []int{1, 2, 4, -3, 5, -5}; !slices.Equal(got, want) || len(awaitEve(5)) != 2 {
		t.Errorf("got the bookings %v, want %v, and two for the recipient", got, want)
	}
}

// An empty recipient would otherwise turn the transfer into a plain withdrawal.
func TestATransferNeedsARecipient(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	url, _ := startSingleNode(t)
	p := startProgram(t, []string{"DS_URL=" + url}, "node", "../../examples/events/book.mjs", "ada", "-1", "gift", "")
	p.waitOutput(t, "needs a recipient")
	p = startProgram(t, []string{"DS_URL=" + url}, "node", "../../examples/events/book.mjs", "ada", "-1", "gift", "..")
	p.waitOutput(t, "InvalidRequestError")
}

func TestJobLogsEndVisiblyAfterARestore(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	n, dir, backups := harness.StartCluster(t, 1).Leader(), t.TempDir(), t.TempDir()
	if err := os.Symlink(harness.Binary(t), filepath.Join(dir, "mainstem")); err != nil {
		t.Fatal(err)
	}
	env := []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "DS_URL=" + n.URL(), "LEASE=1h"}
	start := func(id string) program {
		job := startProgram(t, env, "examples/job-logs/run-job.sh", id, "sh", "-c", "while echo line; do sleep 0.1; done")
		harness.Eventually(t, stepTimeout, "a line of "+id, func() error {
			if content, err := n.Client().ReadAll("jobs/"+id, "-1", nil); err != nil || len(content.Bytes()) == 0 {
				return fmt.Errorf("got no line, error %v", err)
			}
			return nil
		})
		return job
	}
	older := start("older")
	commandAt(t, n, "backup create", backups)
	newer := start("newer")
	restoreInPlace(t, n, backups)

	for _, job := range []program{older, newer} {
		if code, err := job.Wait(stepTimeout); code == 0 || err != nil || fileText(t, job.logPath) == "" {
			t.Errorf("got the exit code %d, error %v and output %q, want a reported failure", code, err, fileText(t, job.logPath))
		}
	}
	tail := startProgram(t, nil, "bin/mainstem", "stream", "tail", "-q", "jobs/older", "--url", n.URL())
	if code, err := tail.Wait(stepTimeout); code != 1 || !strings.Contains(fileText(t, tail.logPath), "the stream is incomplete") {
		t.Errorf("got the exit code %d and error %v from tail, want a reported failure", code, err)
	}
	if got, err := n.Client().Head("jobs/older", nil); err != nil || got.Header.Get("Stream-Close-Reason") != "lease_expired" {
		t.Errorf("got %v, error %v, want the close reason lease_expired", got, err)
	}
	if got, err := n.Client().Head("jobs/newer", nil); err != nil || got.Status != http.StatusNotFound {
		t.Errorf("got %v, error %v, want no log that lacks its first lines", got, err)
	}
}

func TestOpenPagesAreRightOrSaySoAfterARestore(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	n, backups := harness.StartCluster(t, 1).Leader(), t.TempDir()
	notify := func(ids ...string) {
		for _, id := range ids {
			outputAfterSuccess(t, startScript(t, n.URL(), "examples/notifications/send.mjs ada "+id+" "+id))
		}
	}
	notify("one")
	commandAt(t, n, "backup create", backups)
	notify("two")
	pages := startWithChromium(t, nil, "restored-pages.mjs", n.URL())
	pages.waitOutput(t, "the pages are live")
	restoreInPlace(t, n, backups)
	notify("one", "two", "three")
	pages.waitOutput(t, "all checks passed")
}
