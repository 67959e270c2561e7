package previous

import (
	"encoding/json"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

// releasedWorker prints its messages and errors until its input ends.
const releasedWorker = `import { Mainstem } from "./src/index.ts"
const [url, token] = process.argv.slice(1), stop = new AbortController()
process.stdin.on("end", () => stop.abort()).resume()
await new Mainstem({ url, token }).consume("jobs", "jobs/*", (job) => console.log(job), {
  signal: stop.signal, onError: (error) => console.log(String(error)),
})`

// The libraries of 0.5.0 and 0.6.0 know nothing of require_subscribe, pauses or a changed lease period.
func TestReleasedWorkersFollowAnOperator(t *testing.T) {
	harness.Require(t)
	harness.NeedHistory(t)
	harness.Parallel(t, harness.Waiting)
	for _, commit := range []string{"f8ea14a8", "f94f4d4c"} {
		dir := t.TempDir()
		mustRun(t, harness.Root(t), "git", "archive", "--output", filepath.Join(dir, "sdk.tar"), commit+":sdk/js", "src", "package.json")
		mustRun(t, dir, "tar", "-xf", "sdk.tar")
		t.Log("the library of", commit)
		record(t, func(s *session) { operateReleasedWorker(s, dir) }, session{program: harness.Binary(t)})
	}
}

func operateReleasedWorker(s *session, library string) {
	const path = "__ds/subscriptions/jobs"
	operator, operatorEntry := s.newKey("operator", "admin,read,append,create")
	worker, workerEntry := s.newKey("worker", "read,append,create,subscribe")
	s.serve("--auth-keys=" + writeFile(s.t, filepath.Join(s.dir, "keys.toml"), operatorEntry+"\n"+workerEntry))
	s.token = operator
	s.prepare("PUT "+path, asJSON, `{"type":"pull-wake","pattern":"jobs/*","wake_stream":"_wakes/jobs","require_subscribe":true}`)
	awaitAcknowledgement := func() {
		harness.Eventually(s.t, time.Minute, "the acknowledgement", func() error {
			if body := string(s.prepare("GET "+path+"?view=lag", "", "").Body); !strings.Contains(body, `"lag":0`) {
				return errors.New(body)
			}
			return nil
		})
	}

	stop := s.startWorker(library, worker)
	s.prepare("PUT jobs/a", asJSON, "1")
	awaitAcknowledgement()
	s.prepare("POST "+path+"/lease", asJSON, `{"lease_ttl_ms":20000}`)
	s.prepare("POST "+path+"/pause", "", "")
	s.prepare("POST jobs/a", asJSON, "2")
	time.Sleep(time.Second) // A worker that ignores the pause gets time to show it.
	stop("1")
	s.node.Kill()
	s.node.Start()
	s.node.WaitReady()
	s.client.CloseIdleConnections()

	stop = s.startWorker(library, worker)
	time.Sleep(2 * time.Second)
	if body := string(s.prepare("GET "+path+"?view=lag", "", "").Body); !strings.Contains(body, `"lag":1`) ||
		!strings.Contains(body, `"paused_at"`) || !strings.Contains(body, `"lease_ttl_ms":20000`) {
		s.t.Fatalf("after the restart, got %s", body)
	}
	s.prepare("POST "+path+"/resume", "", "")
	awaitAcknowledgement()
	stop("2")
}

// startWorker returns a function that stops the worker, and checks its output.
func (s *session) startWorker(library, token string) (stop func(want string)) {
	cmd := command(library, nodeJS(s.t), "--input-type=module", "-e", releasedWorker, s.node.URL(), token)
	var output, errs strings.Builder
	cmd.Stdout, cmd.Stderr = &output, &errs
	input, err := cmd.StdinPipe()
	if err = errors.Join(err, cmd.Start()); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = cmd.Process.Kill() })
	return func(want string) {
		s.t.Helper()
		if err := errors.Join(input.Close(), cmd.Wait()); err != nil || strings.TrimSpace(output.String()) != want {
			s.t.Fatalf("the worker printed %q, want %q: %v\n%s", &output, want, err, &errs)
		}
	}
}

// newKey returns an API key for all streams, and its entry for the file of keys.
func (s *session) newKey(name, scopes string) (key, entry string) {
	output, _ := s.execute("", "auth", "new-key", "--json", "--name="+name, "--scopes="+scopes, "--streams=**")
	var created struct{ Key, Entry string }
	if err := json.Unmarshal(output, &created); err != nil {
		s.t.Fatal(err)
	}
	return created.Key, created.Entry
}
