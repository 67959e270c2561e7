package apps

import (
	"strings"
	"testing"

	"mainstem/test/harness"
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
		run("subscription", "delete", name)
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

func TestOpenPagesAreRightOrSaySoAfterARestore(t *testing.T) {
	harness.ReleaseTier(t)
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
