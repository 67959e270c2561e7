package apps

import (
	"slices"
	"testing"

	"mainstem/client"
	"mainstem/test/harness"
)

// startSingleNode returns the URL of a new node, and a client for it.
func startSingleNode(t *testing.T) (string, *client.Client) {
	t.Helper()
	node := harness.StartCluster(t, 1).Leader()
	return node.URL(), clientOf(t, node)
}

// awaitIDs waits for the last of the IDs, and checks that the stream has exactly these.
func awaitIDs(t *testing.T, c *client.Client, name string, want ...string) {
	t.Helper()
	last := want[len(want)-1]
	var got []string
	for _, m := range awaitAccount(t, c, name, last, func(m accountMessage) bool { return m.ID == last }) {
		got = append(got, m.ID)
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s: got the IDs %q, want %q", name, got, want)
	}
}

func TestAReopenedAccountGetsEachReceiptOnce(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	url, c := startSingleNode(t)
	book := func(id string) { outputAfterSuccess(t, startScript(t, url, "examples/events/book.mjs ada 5 "+id)) }
	startScript(t, url, "examples/events/receipts.mjs")
	book("old")
	awaitIDs(t, c, "receipts/ada", "old")

	harness.Output(t, t.TempDir(), harness.Binary(t), "stream", "delete", "accounts/ada", "--url", url)
	book("first")
	book("second")
	awaitIDs(t, c, "receipts/ada", "old", "first", "second")

	harness.Output(t, t.TempDir(), harness.Binary(t), "subscription", "rewind", "receipts", "accounts/ada", "--url", url)
	book("third")
	awaitIDs(t, c, "receipts/ada", "old", "first", "second", "third")
}

func TestANotificationNeedsAnIDAndAcceptsUnicode(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	url, c := startSingleNode(t)
	const send = "examples/notifications/send.mjs ada"
	if code, err := startScript(t, url, send).Wait(stepTimeout); code == 0 || err != nil {
		t.Errorf("got exit code %d, %v, want a failure without an ID", code, err)
	}
	for range 2 {
		outputAfterSuccess(t, startScript(t, url, send+" 注文-17 shipped"))
	}
	awaitIDs(t, c, "users/ada/notifications", "注文-17")
}
