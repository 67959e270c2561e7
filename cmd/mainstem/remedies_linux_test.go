package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mainstem/cmd/mainstem/cli"
)

// mailer is a node with the subscription "mailer" for orders/*, on which a test follows our own advice.
type mailer struct {
	*testing.T
	base   string
	expect func(args, want string)
}

// newMailer leaves orders/1 with three unhandled messages, of which the first has failed, and orders/2 with a timer.
func newMailer(t *testing.T, environ ...string) mailer {
	_, base := devWith(t, environ, "--storage-mode=memory")
	m := mailer{t, base, expectOutputOf(t, base)}
	eventually(t, "the subscription", func() bool {
		_, _, code := runWith(t, nil, "subscription", "create", "mailer", "--pattern=orders/*", "--url", base)
		return code == 0
	})
	mustDo(t, "PUT", base+"/orders/1", "application/json", "[0,1,2,3,4]", 201)
	failThirdMessage(t, m.url()+"/fetch")
	mustDo(t, "PUT", base+"/orders/2", "application/json", "[0]", 201)
	var got struct {
		Streams []struct {
			Stream       string
			Lease, Index uint64
		}
	}
	if err := json.Unmarshal([]byte(m.send("POST", "/fetch", `{"worker":"pod/1","max_streams":2}`)), &got); err != nil {
		t.Fatal(err)
	}
	var acks []string
	for _, s := range got.Streams {
		result := map[string]string{"orders/1": `"error":"no address"`, "orders/2": `"error":"","retry_after_ms":3600000`}[s.Stream]
		acks = append(acks, fmt.Sprintf(`{"stream":%q,"lease":%d,"next_index":%d,%s}`, s.Stream, s.Lease, s.Index, result))
	}
	m.send("POST", "/fetch", `{"worker":"pod/1","stop":true,"acks":[`+strings.Join(acks, ",")+"]}")
	m.expectCursors()
	return m
}

func (m mailer) url() string { return m.base + "/__ds/subscriptions/mailer" }

func (m mailer) send(method, action, body string) string {
	m.Helper()
	_, text := request(m.T, method, m.url()+action, body)
	return text
}

func (m mailer) output(args string) string {
	out, errOut, _ := runWith(m.T, nil, append(strings.Fields(args), "--url", strings.TrimSuffix(m.base, "/v1/stream"))...)
	return out + errOut
}

func (m mailer) expectCursors() {
	m.Helper()
	m.expect("subscription show mailer", `orders/1 2 3 \d+ failure.* orders/2 0 1 waiting`)
}

// commandIn returns the arguments of the command of a remedy that begins with name.
func (m mailer) commandIn(remedy, name string) string {
	m.Helper()
	found := regexp.MustCompile("`mainstem (" + name + "[^`]*)`").FindStringSubmatch(remedy)
	if found == nil {
		m.Fatalf("%q does not recommend %s", remedy, name)
	}
	return strings.NewReplacer("'", "", " ID", " mailer", " STREAM", " orders/1").Replace(found[1])
}

// answer runs a command on a terminal. It fails unless the command asks the question, and succeeds exactly after a yes.
func (m mailer) answer(args, question, answer string) {
	m.Helper()
	tty, written := terminalWithInput(m.T, answer+"\n")
	code := run(m.Context(), cli.Invocation{Args: slices.Concat(strings.Fields(args), []string{"--url", m.base}),
		Stdin: tty, Stdout: tty, Stderr: tty})
	out := written()
	if !strings.Contains(out, question) || !strings.Contains(out, "Continue? [y/N]") || (code == 0) != (answer == "y") {
		m.Fatalf("%s, answered with %q: exit %d with %q, want the question %q", args, answer, code, out, question)
	}
}

func TestTheRemedyForOtherPatternsDropsNothingUnasked(t *testing.T) {
	m := newMailer(t)
	wider := m.send("PUT", "", `{"type":"fetch","patterns":["orders/*","returns/*"],"from":"start"}`)
	if !strings.Contains(wider, "keeps all cursors") {
		t.Fatalf("got %s for a wider list", wider)
	}
	m.expect(m.commandIn(wider, "subscription set-patterns"), "^changed the patterns")
	m.expectCursors()

	typo := m.send("PUT", "", `{"type":"fetch","pattern":"order/*","from":"start"}`)
	if !strings.Contains(typo, "drops the backlog and the timers") {
		t.Fatalf("got %s for a typo", typo)
	}
	const loss = `2 streams, such as "orders/1", so the subscription would drop their cursors, 4 unhandled messages and 1 timer`
	command := m.commandIn(typo, "subscription set-patterns")
	m.expect(command, loss+"; nothing was changed; add --yes")
	m.answer(command, loss, "")
	m.expectCursors()
	m.answer(command, loss, "y")
	m.expect("subscription show mailer", `backlog 0 streams pattern order/\* lease \S+$`)
}

func TestCommandsAskBeforeTheyDropOrRepeatMessages(t *testing.T) {
	m := newMailer(t)
	for args, question := range map[string]string{
		"subscription skip mailer orders/1":                      "mailer would drop the next message of orders/1",
		"subscription skip mailer orders/2 --offset=now":         "messages and timers in orders/2 up to now",
		"subscription skip mailer --prefix=orders/ --offset=now": "messages and timers in orders/ up to now",
		"subscription rewind mailer orders/1":                    "mailer would repeat messages that it has handled in orders/1",
		"subscription rewind mailer --all":                       "handled in all its streams",
		"subscription delete mailer --force":                     "drop its backlog of 1 stream (and 1 timer)",
		"stream delete orders/1 orders/2":                        "would delete orders/1, orders/2, including messages",
		"stream delete --prefix=orders/":                         "would delete 2 streams",
		"stream trim orders/1 index:5":                           "would delete the data of orders/1 before index:5",
		"stream erase orders/1":                                  "from all its forks",
		"tier release h":                                         "that backup can lose archived data",
	} {
		m.answer(args, question, "n")
		m.expectCursors()
	}
	for _, args := range []string{
		"subscription skip mailer --prefix=orders/ --offset=now", "subscription delete mailer --force", "stream delete --prefix=orders/",
	} {
		m.expect(args, "nothing was changed; add --yes")
		m.expectCursors()
	}

	m.answer("subscription rewind mailer orders/1", "would repeat", "y")
	m.expect("subscription show mailer", `orders/1 0 5 pending`)
	m.answer("stream trim orders/1 index:5", "cannot be undone", "y")
	m.answer("stream delete orders/2", "cannot be undone", "y")
	m.expect("subscription show mailer", `STATE orders/1 5 0 pending$`) // The worker is told of the trim.
	m.answer("subscription delete mailer", "would handle all messages again", "y")
	m.expect("subscription show mailer", "does not exist")
}

func TestTheRemediesOfDoctorForAFailingHandler(t *testing.T) {
	m := newMailer(t)
	report := m.output("doctor")
	m.expect(m.commandIn(report, "subscription pause"), "^paused")
	m.expect(m.commandIn(m.output("subscription show mailer"), "subscription resume"), "^resumed")
	m.expectCursors()
	m.answer(m.commandIn(report, "subscription skip"), "would drop the next message", "y")
	m.expect("subscription show mailer", `orders/1 3 2 pending.* orders/2 0 1 waiting`)
	eventually(t, "a new report", func() bool { return strings.Contains(m.output("doctor"), "no subscription fails") })
}

func TestTheRemedyForAnUnreadableStreamKeepsItsData(t *testing.T) {
	m := newMailer(t)
	const row = `{"type":"t","key":"k","value":1,"headers":{"operation":"insert"}}`
	m.expect("stream create orders/rows --content-type=json --compact=state "+row, "created")
	var batches string
	eventually(t, "the batch", func() bool {
		batches = m.send("POST", "/fetch", `{"worker":"pod/2","max_streams":2,"wait_ms":0}`)
		return strings.Contains(batches, "compacted")
	})
	m.answer(m.commandIn(batches, "subscription set-patterns")+" mailer --pattern=orders/* --exclude=orders/rows --from=now",
		`1 stream, such as "orders/rows"`, "y")
	m.expectCursors()
	m.expect("subscription show mailer", `backlog 1 stream `)
	m.expect("stream read orders/rows", `"key":"k"`)
}

func TestDoctorReportsLostMessages(t *testing.T) {
	m := newMailer(t)
	if report := m.output("doctor"); strings.Contains(report, "unhandled data") {
		t.Fatalf("got %s before a loss", report)
	}
	m.expect("stream create orders/3 --content-type=json --ttl=1s [1]", "created")
	for _, args := range []string{"doctor", "doctor --on-server"} {
		eventually(t, "the loss", func() bool { return strings.Contains(m.output(args), "unhandled data") })
		m.expect(args, `warning subscriptions: subscription "mailer": A TTL or retention removed \d+ B .* raise the TTL`)
	}
}

func TestTheRemediesThatDeleteStreams(t *testing.T) {
	m := newMailer(t, "DS_LIMITS__MAX_TOTAL_BYTES=100KiB")
	large := "stream create %s --content-type=text/plain " + strings.Repeat("x", 60<<10)
	m.expect(fmt.Sprintf(large, "a"), "created")
	m.expect(fmt.Sprintf(large, "b"), "max_total_bytes.* delete")
	m.answer("stream delete a", "including messages that subscriptions have not handled", "y")
	m.expect(fmt.Sprintf(large, "b"), "created")

	m.expect("stream create c --content-type=json [1] --closed", "created")
	m.expect("stream create c --content-type=json", "delete the stream first")
	m.expect("stream fork c fork", "fork")
	m.answer("stream delete c", "cannot be undone", "y")
	m.expect("stream create c --content-type=json", "erase")
	m.answer("stream erase c", "from all its forks", "y")
	m.expect("stream create c --content-type=json", "created")
	m.expectCursors()
}

func TestTheRemediesThatRepeatMessages(t *testing.T) {
	m := newMailer(t)
	m.expect("stream read orders/1 --offset=0000000000000999_0000000000000000", "-1, which can repeat messages")
	m.expect("stream read orders/1 --offset=-1 --quiet", `^\[0,1,2,3,4\]$`)

	resume := filepath.Join(t.TempDir(), "resume")
	if err := os.WriteFile(resume, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	m.expect("stream read orders/1 --quiet --resume="+resume, "delete it to begin at --offset, which can repeat")
	if err := os.Remove(resume); err != nil {
		t.Fatal(err)
	}
	m.expect("stream read orders/1 --quiet --resume="+resume, `^\[0,1,2,3,4\]$`)

	m.expect("subscription create mailer --pattern=orders/* --lease=1m", "send the configuration .* skip or repeat messages")
	m.expect("subscription create mailer --pattern=orders/*", "^created")
	m.expectCursors()

	m.send("POST", "/fetch", `{"worker":"killed","wait_ms":0}`)
	m.expect("subscription delete mailer", "repeat all its messages.* add --force")
	m.answer("subscription delete mailer --force", "would handle all messages again", "y")
	m.expect("subscription create mailer --pattern=orders/*", "^created")
	m.expect("subscription show mailer", "orders/1 0 5 pending")
}
