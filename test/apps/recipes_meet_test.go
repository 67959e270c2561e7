package apps

// These tests take each recipe of the manual through an erase, a trim, a restore and a rebuild.

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mainstem/client"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// workerRecipe is a program of a guide that prints each message. The messages contain the markers m1, m2 and so on.
type workerRecipe struct {
	guide, file, interpreter string
	subscription, folder     string
	message                  string // a format for the marker
	create                   string // the flags of `subscription create`, if the program does not create its own
	success                  string // precedes a marker, if the program also prints refused messages
	trimsItself              bool
}

var workerRecipes = map[string]workerRecipe{
	"confirm": {guide: "subscriptions.md", file: "confirm.mjs", subscription: "confirm", folder: "orders/", message: `{"to":%q}`},
	"audit":   {guide: "subscriptions.md", file: "audit.py", interpreter: python, subscription: "audit", folder: "orders/", message: `%q`},
	"resize":  {guide: "subscriptions.md", file: "resize.mjs", subscription: "resize", folder: "photos/", message: `%q`},
	"drain":   {guide: "retention.md", file: "drain.mjs", subscription: "drain", folder: "inbox/", message: `%q`, trimsItself: true},
	"timer": {guide: "timers.md", file: "remind.mjs", subscription: "remind", folder: "reminders/", message: `{"to":%q,"seconds":1}`,
		trimsItself: true},
	"mail": {guide: "consumer-recipes.md", file: "mail.mjs", subscription: "mail", folder: "mails/", message: `{"to":%q}`,
		success: "200 "},
	"envelope": {guide: "envelopes.md", file: "ship.mjs", subscription: "ship", folder: "orders/", message: `{"type":%q,"data_base64":""}`},
	"webhook": {guide: "webhooks.md", file: "receiver.mjs", subscription: "mailer", folder: "orders/", message: `%q`,
		create: "--webhook http://ADDR/hook"},
	"ruby": {guide: "other-languages.md", file: "worker.rb", interpreter: "ruby", subscription: "labels", folder: "parcels/",
		message: `{"to":%q}`, create: "--from start"},
}

var (
	marker      = regexp.MustCompile(`\bm\d+\b`)
	refusedMail = regexp.MustCompile(`(?m)^429 .*`)
)

func TestWorkerRecipesSurviveEraseTrimRestoreAndRebuild(t *testing.T) {
	tiers.Require(t, tiers.Release)
	t.Parallel()
	for name, recipe := range workerRecipes {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t, harness.Waiting)
			config := writeScript(t, t.TempDir(), "node.toml", "[webhooks]\nallow_insecure = true\n")
			node := harness.StartCluster(t, 1, "--config", config).Leader()
			worker, backups := recipe.start(t, node), t.TempDir()
			run := func(command string, args ...string) { t.Helper(); commandAt(t, node, command, args...) }
			stream := recipe.folder + "1"
			write := func(m string) {
				t.Helper()
				run("stream append --create --content-type json", stream, fmt.Sprintf(recipe.message, m))
			}
			var want []string
			expect := func(markers ...string) {
				t.Helper()
				want = append(want, markers...)
				worker.waitOutput(t, recipe.success+want[len(want)-1])
				awaitIdle(t, node, recipe.subscription)
				log := refusedMail.ReplaceAllString(fileText(t, worker.logPath), "")
				if got := marker.FindAllString(log, -1); !slices.Equal(got, want) {
					t.Fatalf("got the messages %v, want %v", got, want)
				}
			}
			write("m1")
			expect("m1")

			run("subscription pause", recipe.subscription)
			write("m2")
			run("stream delete --erase --yes", "--prefix", recipe.folder)
			write("m3")
			write("m4")
			run("stream trim", stream, "index:1")
			run("subscription resume", recipe.subscription)
			expect("m4")

			run("backup create", backups)
			write("m5")
			expect("m5")
			restoreInPlace(t, node, backups)
			write("m6") // It has the index of the lost m5.
			expect("m6")

			run("subscription rewind --all", recipe.subscription)
			write("m7")
			if !recipe.trimsItself {
				want = append(want, "m4", "m6")
			}
			expect("m7")
		})
	}
}

func (r workerRecipe) start(t *testing.T, node *harness.Node) program {
	dir, addr, text := t.TempDir(), harness.FreeAddr(t), codeBlock(t, r.guide, r.file)
	if r.file == "ship.mjs" {
		writeScript(t, dir, "setup.mjs", codeBlock(t, r.guide, "setup.mjs"))
	}
	if r.create != "" {
		text = strings.Replace(text, "listen(9000", "listen("+strings.TrimPrefix(portVariable(addr), "PORT="), 1)
		commandAt(t, node, "subscription create "+strings.Replace(r.create, "ADDR", addr, 1), r.subscription, "--pattern", r.folder+"*")
	}
	interpreter := r.interpreter
	if interpreter == "" {
		interpreter = "node"
	}
	return startProgram(t, []string{"DS_URL=" + node.URL()}, interpreter, writeScript(t, dir, r.file, text))
}

// awaitIdle waits until a subscription has acknowledged all messages.
func awaitIdle(t *testing.T, n *harness.Node, subscription string) {
	t.Helper()
	c := n.Client()
	defer c.CloseIdle()
	harness.Eventually(t, stepTimeout, "no pending stream in "+subscription, func() error {
		var status struct {
			Pending int `json:"pending_streams"`
		}
		a, err := c.Get("/v1/stream/__ds/subscriptions/"+subscription, nil)
		if err != nil || a.Status != http.StatusOK || json.Unmarshal(a.Body, &status) != nil || status.Pending > 0 {
			return errors.Join(fmt.Errorf("got %s", a), err)
		}
		return nil
	})
}

func TestFoldRecipeSurvivesEraseTrimRestoreAndRebuild(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	node, backups := harness.StartCluster(t, 1).Leader(), t.TempDir()
	workerRecipe{guide: "consumer-recipes.md", file: "totals.mjs"}.start(t, node)
	click := func(n, want int) {
		t.Helper()
		commandAt(t, node, "stream append --create --content-type json clicks/home", fmt.Sprintf(`{"n":%d}`, n))
		awaitIdle(t, node, "totals")
		if got := commandAt(t, node, "stream read -q -n 1 totals/home"); !strings.Contains(got, fmt.Sprintf(`"total":%d,`, want)) {
			t.Fatalf("got %s, want the total %d", got, want)
		}
	}
	click(1, 1)
	click(2, 3)
	commandAt(t, node, "stream trim clicks/home index:1")
	commandAt(t, node, "backup create", backups)
	click(4, 7)
	restoreInPlace(t, node, backups)
	click(8, 11)
	commandAt(t, node, "subscription rewind --all totals")
	click(16, 27)
	commandAt(t, node, "stream delete --prefix clicks/ --erase --yes")
	click(32, 59)
}

func TestEnvelopeRecipeStoresNoBaggage(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	node, dir := harness.StartCluster(t, 1).Leader(), t.TempDir()
	writeScript(t, dir, "setup.mjs", codeBlock(t, "envelopes.md", "setup.mjs"))
	text := replaceOnce(t, codeBlock(t, "envelopes.md", "order.mjs"), "{ kind: SpanKind.PRODUCER },",
		`{ kind: SpanKind.PRODUCER }, propagation.extract(context.active(), { baggage: "user=ada" }),`)
	outputAfterSuccess(t, startProgram(t, []string{"DS_URL=" + node.URL()}, "node", writeScript(t, dir, "order.mjs", text)))
	if got := commandAt(t, node, "stream read -q orders/1"); !strings.Contains(got, "traceparent") || strings.Contains(got, "ada") {
		t.Errorf("got %s, want a trace context without baggage", got)
	}
}

func TestEventLogSurvivesEraseTrimRestoreAndRebuild(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	node, backups := harness.StartCluster(t, 1).Leader(), t.TempDir()
	c := clientOf(t, node)
	book := func(args string) { outputAfterSuccess(t, startScript(t, node.URL(), "examples/events/book.mjs "+args)) }
	settle := func() {
		for _, name := range []string{"transfers", "receipts"} {
			awaitIdle(t, node, name)
		}
	}
	startScript(t, node.URL(), "examples/events/receipts.mjs")
	startScript(t, node.URL(), "examples/events/transfers.mjs")
	book("ada 60 deposit")
	book("ada -10 gift bob")
	book("bob 5 private")
	settle()

	commandAt(t, node, "backup create", backups)
	book("ada -20 lost bob")
	settle()
	restoreInPlace(t, node, backups)
	book("ada -1 second bob")
	settle()

	forget := `import("` + filepath.Join(harness.Root(t), "examples/events/accounts.mjs") + `").then(({ forget }) => forget("bob"))`
	outputAfterSuccess(t, startProgram(t, []string{"DS_URL=" + node.URL()}, "node", "-e", forget))
	commandAt(t, node, "stream delete receipts/bob")
	commandAt(t, node, "stream delete --prefix nothing-here/ --erase --yes")
	for _, name := range []string{"transfers", "receipts"} {
		commandAt(t, node, "subscription rewind --all", name)
	}
	settle()

	awaitIDs(t, c, "receipts/ada", "deposit", "gift", "second")
	var bob []accountMessage
	if text := commandAt(t, node, "stream read -q accounts/bob"); json.Unmarshal([]byte(text), &bob) != nil ||
		!slices.Equal(bob, []accountMessage{{Type: "snapshot", Balance: 16}}) || strings.Contains(text, "private") {
		t.Errorf("got %s, want only a snapshot with the balance 16", text)
	}
	if got := commandAt(t, node, "stream list receipts/"); strings.Contains(got, "bob") {
		t.Errorf("got %s, want no receipts of the erased account", got)
	}
}

func TestNotificationsSurviveEraseTrimRestoreAndRebuild(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	node, backups := harness.StartCluster(t, 1).Leader(), t.TempDir()
	send := func(id string) program {
		return startScript(t, node.URL(), "examples/notifications/send.mjs ada "+id+" text")
	}
	sendAll := func(ids ...string) {
		for _, id := range ids {
			outputAfterSuccess(t, send(id))
		}
	}
	const name = "users/ada/notifications"
	sendAll("trimmed", "kept")
	commandAt(t, node, "stream trim", name, "index:1")
	commandAt(t, node, "backup create", backups)
	sendAll("lost")
	restoreInPlace(t, node, backups)
	sendAll("trimmed", "kept", "lost", "new")
	awaitIDs(t, clientOf(t, node), name, "kept", "lost", "new")

	commandAt(t, node, "stream delete --prefix users/ada/ --erase --block 1h --yes")
	if code, err := send("late").Wait(stepTimeout); code == 0 || err != nil {
		t.Errorf("got exit code %d, %v, want a failure for an erased user", code, err)
	}
	commandAt(t, node, "stream unblock users/ada/")
	sendAll("kept")
	awaitIDs(t, clientOf(t, node), name, "kept")
}

// A job log has no consumer, so there is nothing to rebuild.
func TestJobLogsSurviveEraseTrimAndRestore(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	node, dir, backups := harness.StartCluster(t, 1).Leader(), t.TempDir(), t.TempDir()
	if err := os.Symlink(harness.Binary(t), filepath.Join(dir, "mainstem")); err != nil {
		t.Fatal(err)
	}
	env := []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "DS_URL=" + node.URL()}
	runJob := func(id, text string) {
		outputAfterSuccess(t, startProgram(t, env, "examples/job-logs/run-job.sh", id, "echo", text))
	}
	expect := func(id, text string) {
		t.Helper()
		if got, want := commandAt(t, node, "stream tail --offset -1 -q jobs/"+id), text+"\n\n[exit status 0]\n"; got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	commandAt(t, node, "stream create jobs/1 --content-type text/plain --ttl 7d", "queued\n")
	runJob("1", "kept")
	commandAt(t, node, "stream trim jobs/1 index:1")
	commandAt(t, node, "backup create", backups)
	runJob("2", "lost")
	restoreInPlace(t, node, backups)
	runJob("2", "again")
	expect("1", "kept")
	expect("2", "again")
	commandAt(t, node, "stream delete --prefix jobs/ --erase --yes")
	runJob("1", "new")
	expect("1", "new")
}

func clientOf(t *testing.T, n *harness.Node) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{URL: n.URL() + "/v1/stream", RetryTimeout: stepTimeout})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}
