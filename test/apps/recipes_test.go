package apps

// These tests run the consumer recipes as the guides print them.

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"mainstem/client"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const recipeCrashes = 3

// deadLetterRecipe is the program of one language. Its work fails while the file `outage` exists, and prints its key.
type deadLetterRecipe struct {
	t       *testing.T
	dir     string
	command []string
	node    *harness.Node
	client  *client.Client
	process *harness.Process

	crashesMax int
}

type deadLetter struct{ Stream, Key, Error string }

func (l deadLetter) isAbout(name string, index int) bool {
	return l.Stream == name && strings.HasPrefix(l.Key, name+":") && strings.HasSuffix(l.Key, ":"+strconv.Itoa(index))
}

// longName leaves just enough room for the name of its dead letters.
var longName = "photos/" + strings.Repeat("n", 1010)

func TestDeadLetterRecipeGivesUpOnlyOnPoisonMessages(t *testing.T) {
	tiers.Require(t, tiers.Release)
	t.Parallel()
	for _, language := range []string{"javascript", "python", "go"} {
		t.Run(language, func(t *testing.T) {
			harness.Parallel(t, harness.Waiting)
			r := newDeadLetterRecipe(t, language)
			r.outlastAnOutage()
			crashed := r.isolateACrash()
			r.setAsideInvalidMessages()
			r.redrive(crashed)
		})
	}
}

func TestRedriveRunsOnlyTheMessageOfItsLetter(t *testing.T) {
	tiers.Require(t, tiers.Release)
	t.Parallel()
	for _, language := range []string{"javascript", "python", "go"} {
		t.Run(language, func(t *testing.T) {
			harness.Parallel(t, harness.Waiting)
			r, backups := newDeadLetterRecipe(t, language), t.TempDir()
			run := func(command string, args ...string) { t.Helper(); commandAt(t, r.node, command, args...) }
			r.process.Kill()
			r.crashesMax = 0 // Each message becomes a dead letter.
			r.start(nil)
			for _, name := range []string{"kept", "trimmed", "recreated", "deleted"} {
				r.append("photos/"+name, `"`+name+`-1.png"`, `"`+name+`-2.png"`)
			}
			r.await("the last letter", func() bool {
				_, err := r.client.Head(t.Context(), "photos/deleted/dead")
				return err == nil
			})
			awaitIdle(t, r.node, "resize")
			r.process.Kill()

			run("backup create", backups)
			restoreInPlace(t, r.node, backups)
			run("stream trim photos/trimmed index:2")
			run("stream delete photos/deleted")
			run("stream delete photos/recreated")
			r.append("photos/recreated", `"other-1.png"`, `"other-2.png"`)
			r.command = append(r.command, "redrive")
			r.start(nil)
			r.awaitResized("kept-2.png")
			awaitIdle(t, r.node, "resize-redrive")
			log := fileText(t, r.logPath())
			if !r.hasResized("kept-1.png") || strings.Count(log, "resized ") != 2 || strings.Count(log, "no longer exists") != 6 {
				t.Errorf("got %q, want the two kept photos, and a report of the six others", log)
			}
		})
	}
}

func TestTrimRecipeLosesNothingBesideAWriter(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	url, c := startSingleNode(t)
	script := writeScript(t, t.TempDir(), "drain.mjs", codeBlock(t, "retention.md", "drain.mjs"))
	worker := startProgram(t, []string{"DS_URL=" + url}, "node", script)
	appendNumbers(t, c, "inbox/1", 0)
	worker.waitOutput(t, "handled 0\n")
	want := "handled 0\n"
	for n := 1; n < 200; n++ {
		appendNumbers(t, c, "inbox/1", n)
		want += fmt.Sprintf("handled %d\n", n)
	}
	harness.Eventually(t, stepTimeout, "an empty stream", func() error {
		for n, err := range client.Messages[int](c.Read(t.Context(), "inbox/1", client.Start)) {
			return errors.Join(fmt.Errorf("message %d remains", n), err)
		}
		return nil
	})
	if got := fileText(t, worker.logPath); got != want {
		t.Errorf("got %q, want each message once and no error", got)
	}
}

func newDeadLetterRecipe(t *testing.T, language string) *deadLetterRecipe {
	r := &deadLetterRecipe{t: t, dir: t.TempDir(), node: harness.StartCluster(t, 1).Leader(), crashesMax: recipeCrashes}
	example := func(name string) string {
		return fileText(t, filepath.Join(harness.Root(t), "examples", "dead-letters", name))
	}
	outage := strconv.Quote(filepath.Join(r.dir, "outage"))
	switch language {
	case "javascript":
		text := replaceOnce(t, codeBlock(t, "subscriptions.md", "resize.mjs"), `console.log("resized", photo)`,
			`if ((await import("node:fs")).existsSync(`+outage+`)) throw new Error("down"); console.log("resized", photo, key)`)
		r.command = []string{harness.Need(t, "node"), writeScript(t, r.dir, "resize.mjs", text)}
	case "python":
		text := replaceOnce(t, example("resize.py"), `print("resized", photo, flush=True)`,
			"if os.path.exists("+outage+"): raise OSError('down')\n    os.write(1, f'resized {photo} {key}\\n'.encode())")
		r.command = []string{harness.Need(t, python), writeScript(t, r.dir, "resize.py", text)}
	case "go":
		text := replaceOnce(t, example("resize.go"), `fmt.Println("resized", *photo)`,
			`if _, err := os.Stat(`+outage+`); err == nil { return errors.New("down") }; fmt.Println("resized", *photo, key)`)
		r.command = []string{filepath.Join(r.dir, "resize")}
		harness.Output(t, harness.Root(t), "go", "build", "-o", r.command[0], writeScript(t, r.dir, "resize.go", text))
	}
	r.client = clientOf(t, r.node)
	t.Cleanup(func() { harness.PrintOnFailure(t, "the recipe", harness.LogTail(r.logPath(), 30)) })
	r.start(nil)
	return r
}

// outlastAnOutage lets a valid message fail more often than the recipe's limit.
func (r *deadLetterRecipe) outlastAnOutage() {
	outage := writeScript(r.t, r.dir, "outage", "")
	r.append("photos/outage", `"a.png"`, `"b.png"`)
	r.await("more attempts than the limit", func() bool {
		return r.failedAttempts("resize") > recipeCrashes || len(r.letters()) > 0
	})
	if err := os.Remove(outage); err != nil {
		r.t.Fatal(err)
	}
	r.awaitResized("b.png")
	if letters := r.letters(); len(letters) > 0 || !r.hasResized("a.png") {
		r.t.Fatalf("got the dead letters %v, want none after an outage", letters)
	}
}

func (r *deadLetterRecipe) isolateACrash() deadLetter {
	r.append("photos/crash", `"c.png"`, `"huge.png"`, `"d.png"`)
	r.awaitResized("d.png")
	letters := r.letters()
	if len(letters) != 1 || !letters[0].isAbout("photos/crash", 1) || !strings.Contains(letters[0].Error, "3 times") {
		r.t.Fatalf("got the dead letters %v, want only the message that crashes", letters)
	}
	return letters[0]
}

// setAsideInvalidMessages includes messages that a worker could not append again, and a key that is too long for an ID.
func (r *deadLetterRecipe) setAsideInvalidMessages() {
	const bodyBytesMax, depth = 10 << 20, 9990
	invalid := []string{
		"null", "7", "[]", `{"name":"\ud800"}`, "1e999", strings.Repeat("9", 5000),
		`["` + strings.Repeat("x", bodyBytesMax-10) + `"]`, strings.Repeat("[", depth) + strings.Repeat("]", depth),
	}
	for _, message := range append(invalid, `"e.png"`) {
		r.append(longName, message)
	}
	r.awaitResized("e.png")
	letters := r.letters()[1:]
	if len(letters) != len(invalid) {
		r.t.Fatalf("got %d dead letters, want %d", len(letters), len(invalid))
	}
	for i, l := range letters {
		if !l.isAbout(longName, i) || !strings.Contains(l.Error, "a file name") {
			r.t.Fatalf("got %v, want message %d with its stream and error", l, i)
		}
	}
}

// redrive checks that the fixed message runs under its own key, and that the next one, which is still invalid, fails visibly.
func (r *deadLetterRecipe) redrive(crashed deadLetter) {
	r.process.Kill()
	r.command = append(r.command, "redrive")
	r.start([]string{"FIXED=1"})
	r.awaitResized("huge.png")
	r.await("a blocked redrive", func() bool { return r.failedAttempts("resize-redrive") > 0 })
	log := fileText(r.t, r.logPath())
	if !strings.Contains(log, "resized huge.png "+crashed.Key+"\n") || strings.Count(log, "resized d.png") != 1 {
		r.t.Fatalf("got %q, want only huge.png again, with the key %s", log, crashed.Key)
	}
}

func (r *deadLetterRecipe) start(env []string) {
	env = append(env, "DS_URL="+r.node.URL(), "LEASE=3", "CRASHES="+strconv.Itoa(r.crashesMax))
	var err error
	if r.process, err = harness.StartProcess(r.logPath(), env, r.command[0], r.command[1:]...); err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(r.process.Kill)
}

// await restarts the program whenever it has ended, as a supervisor does.
func (r *deadLetterRecipe) await(what string, holds func() bool) {
	r.t.Helper()
	harness.Eventually(r.t, stepTimeout, what, func() error {
		if !r.process.Running() {
			r.start(nil)
		}
		if !holds() {
			return errors.New("not yet")
		}
		return nil
	})
}

func (r *deadLetterRecipe) awaitResized(photo string) {
	r.t.Helper()
	r.await(photo, func() bool {
		return r.hasResized(photo) || slices.ContainsFunc(r.letters(), func(l deadLetter) bool { return l.Stream == "photos/outage" })
	})
}

func (r *deadLetterRecipe) hasResized(photo string) bool {
	return strings.Contains(fileText(r.t, r.logPath()), "resized "+photo+" ")
}

func (r *deadLetterRecipe) logPath() string { return filepath.Join(r.dir, "log") }

func (r *deadLetterRecipe) append(name string, messages ...string) {
	r.t.Helper()
	_, _, err := r.client.Create(r.t.Context(), name, client.CreateOptions{ContentType: "application/json"})
	if err == nil {
		body := "[" + strings.Join(messages, ",") + "]"
		_, err = r.client.Append(r.t.Context(), name, []byte(body), client.AppendOptions{ContentType: "application/json"})
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *deadLetterRecipe) letters() (letters []deadLetter) {
	r.t.Helper()
	for _, name := range []string{"photos/outage", "photos/crash", longName} {
		for l, err := range client.Messages[deadLetter](r.client.Read(r.t.Context(), name+"/dead", client.Start)) {
			if errors.Is(err, client.ErrNotFound) {
				break
			} else if err != nil {
				r.t.Fatal(err)
			}
			letters = append(letters, l)
		}
	}
	return letters
}

func (r *deadLetterRecipe) failedAttempts(subscription string) int {
	if stuck := stuckStreams(r.t, r.node, subscription); len(stuck) > 0 {
		return stuck[0].Attempts
	}
	return 0
}

type stuckStream struct {
	Stream, Error   string
	Index, Attempts int
}

// stuckStreams returns nil if the subscription does not exist yet.
func stuckStreams(t *testing.T, n *harness.Node, subscription string) []stuckStream {
	t.Helper()
	c := n.Client()
	defer c.CloseIdle()
	var status struct{ Stuck []stuckStream }
	a, err := c.Get("/v1/stream/__ds/subscriptions/"+subscription, nil)
	if err != nil || json.Unmarshal(a.Body, &status) != nil {
		t.Fatalf("got %s, %v, want a subscription", a, err)
	}
	return status.Stuck
}

// codeBlock returns the file that a guide prints.
func codeBlock(t *testing.T, guide, name string) string {
	t.Helper()
	return submatch(t, fileText(t, filepath.Join(harness.Root(t), "docs", "guides", guide)), "(?s)```\\w+ file="+name+"\n(.*?)```")
}

func replaceOnce(t *testing.T, text, old, replacement string) string {
	t.Helper()
	if strings.Count(text, old) != 1 {
		t.Fatalf("got %q, want one %q in it", text, old)
	}
	return strings.Replace(text, old, replacement, 1)
}

// writeScript writes a file and returns its path. A JavaScript file can import the packages of the examples.
func writeScript(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	err := os.WriteFile(path, []byte(text), 0o644)
	if err == nil && filepath.Ext(name) == ".mjs" {
		err = os.Symlink(harness.Need(t, "examples/node_modules"), filepath.Join(dir, "node_modules"))
	}
	if err != nil && !errors.Is(err, os.ErrExist) {
		t.Fatal(err)
	}
	return path
}
