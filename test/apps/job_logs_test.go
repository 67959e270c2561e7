package apps

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// noisyJob writes progress bars, CRLF and invalid UTF-8 until the file $0/end exists. It saves a copy in $0/$1.
const noisyJob = `{
	i=0
	while [ ! -e "$0/end" ]; do i=$((i+1)); printf '50%%\r'; sleep 0.05; printf 'line %d ü\377\r\n' $i; done
	printf 'no newline'
} | tee "$0/$1"; exit 3`

// TestLogsOfJobsAreWholeAndEnd runs examples/job-logs while the leader and one job are killed.
func TestLogsOfJobsAreWholeAndEnd(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	harness.NeedChromium(t)
	c, dir, addr := harness.StartCluster(t, 3), t.TempDir(), harness.FreeAddr(t)
	leader, followers := c.Leader(), c.Followers()
	if err := os.Symlink(harness.Binary(t), filepath.Join(dir, "mainstem")); err != nil {
		t.Fatal(err)
	}
	env := func(more ...string) []string { // All clients begin at the leader.
		return append(more, "PATH="+dir+":"+os.Getenv("PATH"), "DS_URL="+leader.URL()+","+followers[0].URL()+","+followers[1].URL())
	}
	client := followers[0].Client()
	waitLines := func(id string, more int) {
		want := -1
		harness.Eventually(t, stepTimeout, "further lines of "+id, func() error {
			content, err := client.ReadAll("jobs/"+id, "-1", nil)
			got := strings.Count(string(content.Bytes()), "\n")
			if err == nil && want < 0 {
				want = got + more
			}
			if err != nil || got < want && !content.Closed {
				return fmt.Errorf("got %d of %d lines, %v", got, want, err)
			}
			return nil
		})
	}
	jobs, readers := map[string]program{}, map[string]program{}
	for id, lease := range map[string]string{"a": "1h", "b": "1h", "c": "1h", "killed": "10s"} {
		jobs[id] = startProgram(t, env("LEASE="+lease), "examples/job-logs/run-job.sh", id, "sh", "-c", noisyJob, dir, id)
		waitLines(id, 1)
		readers[id] = startProgram(t, env(), harness.Binary(t), "stream", "tail", "jobs/"+id, "--offset=-1",
			"--output", filepath.Join(dir, id+".read"))
	}
	startProgram(t, env(portVariable(addr)), "node", "../../examples/job-logs/server.mjs").waitOutput(t, addr)
	pages := startWithChromium(t, nil, "job-logs.mjs", "http://"+addr, dir)
	pages.waitOutput(t, "the pages are live")

	leader = c.Leader() // A busy machine can have caused an election.
	client = c.Nodes[(slices.Index(c.Nodes, leader)+1)%len(c.Nodes)].Client()
	leader.Kill()
	for id := range jobs {
		waitLines(id, 10)
	}
	jobs["killed"].Kill()
	if err := os.WriteFile(filepath.Join(dir, "end"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for id, reader := range readers {
		if id != "killed" {
			outputAfterSuccess(t, reader)
		} else if code, err := reader.Wait(stepTimeout); code != 1 {
			t.Fatalf("got the exit code %d and %v from the reader of the killed job, want 1", code, err)
		}
		code, _ := jobs[id].Wait(stepTimeout)
		got, written := fileText(t, filepath.Join(dir, id+".read")), fileText(t, filepath.Join(dir, id))
		// tee writes its copy last, so the log of the killed job can be longer than the copy.
		if id == "killed" && (got == "" || !strings.HasPrefix(written, got) && !strings.HasPrefix(got, written)) ||
			id != "killed" && (code != 3 || got != written+"\n[exit status 3]\n") {
			t.Fatalf("%s: got the exit code %d and %q, want %q", id, code, got, written)
		}
	}
	pages.waitOutput(t, "all checks passed")
	harness.Eventually(t, stepTimeout, "the TTL of seven days", func() error {
		if got, err := client.Head("jobs/a", nil); err != nil || got.Header.Get("Stream-TTL") != "604800" {
			return fmt.Errorf("got %v, %v", got, err)
		}
		return nil
	})
}

func TestDocumentedJobLogsAreTheExample(t *testing.T) {
	root := harness.Root(t)
	page := fileText(t, filepath.Join(root, "docs/guides/job-logs.md"))
	for _, name := range []string{"run-job.sh", "page.mjs"} {
		if !strings.Contains(page, "\n"+fileText(t, filepath.Join(root, "examples/job-logs", name))+"```") {
			t.Errorf("docs/guides/job-logs.md differs from examples/job-logs/%s; copy the file into the page", name)
		}
	}
}
