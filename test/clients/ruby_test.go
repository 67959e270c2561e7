package clients

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	rubyTimeout = 4 * time.Minute
	// railsSecret is the secret with which the application signs URLs and the nodes verify them. Like a
	// key that Rails derives, it has 64 binary bytes.
	railsSecret = "\x00\xff\n\r#\x80 a key for signed URLs with bytes that are not valid text\n"
)

// TestRubyClient runs test/ruby/rails.rb, which sends the requests of the Ruby client and the Rails
// gem to a follower. Meanwhile, the test kills the leader.
func TestRubyClient(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	harness.Need(t, "ruby")
	c, key := startWithAPIKey(t, 3, "create,append,read,delete,admin")
	follower := c.Followers()[0]
	var errors bytes.Buffer
	cmd := exec.Command("ruby", filepath.Join(harness.Root(t), "test", "ruby", "rails.rb"), follower.URL(),
		strings.Join(c.URLs(), ","), key, hex.EncodeToString([]byte(railsSecret)))
	cmd.Stderr = &errors
	cmd.SysProcAttr = harness.OwnGroup()
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	late := time.AfterFunc(rubyTimeout, func() { syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) })
	defer late.Stop()
	killed := ""
	var last string
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if last = lines.Text(); last != "producing" {
			continue
		}
		dead := c.Leader()
		if dead == follower {
			dead = c.Followers()[0] // the follower has become the leader: kill another node
		}
		killed = dead.ID
		dead.Kill()
		if _, err := in.Write([]byte("killed\n")); err != nil {
			t.Error(err)
		}
		c.Leader() // wait for a new leader
		dead.Start()
		dead.WaitReady()
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%v\n%s\n%s", err, last, errors.Bytes())
	}
	var got struct {
		Provisioned, Messages, Signed int
		Produced                      struct{ Acknowledged, Retries, Repeats, Reconnects int }
	}
	if err := json.Unmarshal([]byte(last), &got); err != nil {
		t.Fatalf("%v in %s", err, last)
	}
	if killed == "" || got.Provisioned != 12*15 || got.Messages != 30*31/2 || got.Signed != 8 ||
		got.Produced.Acknowledged != 1200 {
		t.Fatalf("killed %q, got %+v", killed, got)
	}
	t.Logf("follower %s served the client while %s was killed: %+v; replicas are equal: %+v", follower.ID, killed,
		got, c.WaitEqual())
}

// startWithAPIKey starts a cluster that accepts an API key and signed URLs. It returns the key.
func startWithAPIKey(t *testing.T, n int, scopes string, args ...string) (*harness.Cluster, string) {
	t.Helper()
	dir := t.TempDir()
	var entry, shown bytes.Buffer
	make := exec.Command(harness.Binary(t), "auth", "new-key", "--name", "app", "--scopes", scopes)
	make.Stdout, make.Stderr = &entry, &shown
	if err := make.Run(); err != nil {
		t.Fatalf("%v: %s", err, shown.String())
	}
	keys, secrets := filepath.Join(dir, "keys.toml"), filepath.Join(dir, "secrets")
	secret := "hex:" + hex.EncodeToString([]byte(railsSecret)) + "\n"
	for path, content := range map[string]string{keys: entry.String(), secrets: secret} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	key := strings.TrimSpace(shown.String())
	c := harness.NewCluster(t, n, append([]string{"--auth-keys", keys, "--auth-signed-url-secrets", secrets}, args...)...)
	c.Start()
	c.WaitReady()
	return c, key
}
