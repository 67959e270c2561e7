package apps

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"mainstem/client"
	"mainstem/test/harness"
)

// accountMessage is an event, a snapshot or a receipt of examples/events.
type accountMessage struct {
	Type, ID        string
	Amount, Balance int
}

var bookingResult = regexp.MustCompile(`(?m)^(\S+) (booked|refused)$`)

func TestDocumentedEventLogIsTheExample(t *testing.T) {
	root := harness.Root(t)
	page := fileText(t, filepath.Join(root, "docs", "guides", "event-log.md"))
	for _, name := range []string{"accounts.mjs", "book.mjs", "receipts.mjs", "transfers.mjs"} {
		if !strings.Contains(page, "```js file="+name+"\n"+fileText(t, filepath.Join(root, "examples", "events", name))+"```") {
			t.Errorf("docs/guides/event-log.md differs from examples/events/%s; copy the file into the page", name)
		}
	}
}

func TestEventLogSurvivesKillsOfLeaderWriterAndConsumer(t *testing.T) {
	harness.Parallel(t, harness.Busy)
	cluster := harness.StartCluster(t, 3)
	urls := strings.Join(append([]string{cluster.Leader().URL()}, cluster.URLs()...), ",")
	var bases []string
	for _, url := range cluster.URLs() {
		bases = append(bases, url+"/v1/stream")
	}
	c, err := client.New(client.Config{URL: bases[0], OtherURLs: bases[1:], RetryTimeout: stepTimeout})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	consumer := startScript(t, urls, "examples/events/receipts.mjs")
	first, other := startScript(t, urls, "test/apps/events.mjs a 20"), startScript(t, urls, "test/apps/events.mjs b")
	if _, err := first.Wait(stepTimeout); err != nil || strings.Contains(fileText(t, first.logPath), "Error") {
		t.Fatalf("got %v, want the death of the first writer; output:\n%s", err, fileText(t, first.logPath))
	}
	second := startScript(t, urls, "test/apps/events.mjs a")
	awaitResults(t, second, len(resultsOf(t, first))+20)
	awaitAccount(t, c, "receipts/ada", "a receipt", func(m accountMessage) bool { return m.ID != "" })

	cluster.Leader().Kill()
	awaitResults(t, other, len(resultsOf(t, other))+10)
	consumer.Kill()
	startScript(t, urls, "examples/events/receipts.mjs")
	awaitAccount(t, c, "accounts/ada", "a snapshot", func(m accountMessage) bool { return m.Type == "snapshot" })
	for _, writer := range []program{second, other} {
		awaitResults(t, writer, len(resultsOf(t, writer))+20)
		if err := writer.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		outputAfterSuccess(t, writer)
	}

	stored := slices.Concat(checkAccount(t, c, "ada"), checkAccount(t, c, "bob"))
	if distinct := slices.Compact(slices.Sorted(slices.Values(stored))); len(distinct) != len(stored) {
		t.Errorf("got %d events, want one for each of the %d IDs", len(stored), len(distinct))
	}
	refusals := 0
	for _, writer := range []program{first, second, other} {
		for _, result := range resultsOf(t, writer) {
			id, isBooked := result[1], result[2] == "booked"
			// The second writer can book an ID that was refused for the first.
			if isStored := slices.Contains(stored, id); isStored != isBooked && (isBooked || writer != first) {
				t.Errorf("got the result %q, but stored is %t", result[0], isStored)
			}
			if !isBooked {
				refusals++
			}
		}
	}
	t.Logf("%d events and %d refusals", len(stored), refusals)
	if refusals == 0 {
		t.Error("got no refusal, want withdrawals that exceed the balance")
	}
}

func resultsOf(t *testing.T, writer program) [][]string {
	t.Helper()
	return bookingResult.FindAllStringSubmatch(fileText(t, writer.logPath), -1)
}

func awaitResults(t *testing.T, writer program, count int) {
	t.Helper()
	harness.Eventually(t, stepTimeout, "results of a writer", func() error {
		if !writer.Running() {
			t.Fatal("a writer has ended")
		}
		if got := len(resultsOf(t, writer)); got < count {
			return fmt.Errorf("got %d, want %d", got, count)
		}
		return nil
	})
}

// awaitAccount returns the messages of a stream as soon as one of them matches. It checks each balance and snapshot.
func awaitAccount(t *testing.T, c *client.Client, name, what string, matches func(accountMessage) bool) (all []accountMessage) {
	t.Helper()
	harness.Eventually(t, stepTimeout, what+" in "+name, func() error {
		all = nil
		balance := 0
		for message, err := range client.Messages[accountMessage](c.Read(t.Context(), name, client.Start)) {
			if err != nil {
				return err
			}
			all, balance = append(all, message), balance+message.Amount
			if balance < 0 || message.Type == "snapshot" && message.Balance != balance {
				t.Fatalf("%s: got the balance %d at message %d, which is %+v", name, balance, len(all)-1, message)
			}
		}
		if !slices.ContainsFunc(all, matches) {
			return errors.New("no message matches")
		}
		return nil
	})
	return all
}

// checkAccount checks an account and its receipts. It returns the IDs of the events.
func checkAccount(t *testing.T, c *client.Client, account string) (ids []string) {
	t.Helper()
	for _, m := range awaitAccount(t, c, "accounts/"+account, "an event", func(m accountMessage) bool { return m.ID != "" }) {
		if m.Type == "booked" {
			ids = append(ids, m.ID)
		}
	}
	var receipts []string
	isLast := func(m accountMessage) bool { return m.ID == ids[len(ids)-1] }
	for _, m := range awaitAccount(t, c, "receipts/"+account, "the last receipt", isLast) {
		receipts = append(receipts, m.ID)
	}
	if !slices.Equal(receipts, ids) {
		t.Errorf("%s: got the receipts %v, want %v", account, receipts, ids)
	}
	return ids
}
