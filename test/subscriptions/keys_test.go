package subscriptions

import (
	"bytes"
	"encoding/base64"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

// TestEncryptedSigningKey starts a node with, without and again with the key that encrypts the
// signing key of webhooks. Without it, the node cannot sign deliveries and delivers nothing.
func TestEncryptedSigningKey(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	kek := bytes.Repeat([]byte{0x5a, 0xc3}, 16)
	file := filepath.Join(t.TempDir(), "kek")
	if err := os.WriteFile(file, []byte(base64.StdEncoding.EncodeToString(kek)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	n := harness.NewNode(t, harness.Dir(t), "n1")
	n.Args = []string{"--webhooks-allow-insecure", "--webhooks-key-encryption-key-file", file}
	n.Start()
	n.WaitReady()
	calls := subscriptionClient{[]*harness.Node{n}}
	receiver := startReceiver(t, calls, func(w http.ResponseWriter, _ webhookDelivery) {
		_,
			_ = io.WriteString(w, `{"done":true}`)
	})
	calls.must(t, 201, http.MethodPut, subscription("s"), map[string]any{
		"type": "webhook", "streams": []string{"work/1"}, "webhook": map[string]string{"url": receiver.url}})
	if a, err := n.Client().Create("wake/pool", harness.Headers("Content-Type", "application/json"),
		""); err != nil || a.Status != 201 {
		t.Fatalf("create the wake stream: %s (%v)", a, err)
	}
	calls.must(t, 201, http.MethodPut, subscription("p"), map[string]any{
		"type": "pull-wake", "streams": []string{"work/1"}, "wake_stream": "wake/pool", "lease_ttl_ms": 600_000})
	appendOne := func() {
		t.Helper()
		if a, err := n.Client().Append("work/1", harness.Headers("Content-Type", text), "data"); err != nil ||
			a.Status != 204 {
			t.Fatalf("append: %s (%v)", a, err)
		}
	}
	delivered := func(want int) {
		t.Helper()
		harness.Eventually(t, 10*time.Second, "deliveries", func() error {
			if got := len(receiver.received()); got != want {
				return io.ErrNoProgress
			}
			return nil
		})
	}
	restart := func(args ...string) {
		t.Helper()
		n.Stop()
		n.Args = args
		n.Start()
		n.WaitReady()
	}
	if a, err := n.Client().Create("work/1", harness.Headers("Content-Type", text), "data"); err != nil || a.Status != 201 {
		t.Fatalf("create: %s (%v)", a, err)
	}
	delivered(1)

	restart("--webhooks-allow-insecure")
	appendOne()
	time.Sleep(time.Second)
	delivered(1)
	if keys, err := receiver.fetchKeys(t.Context()); err != nil || len(keys) != 1 {
		t.Errorf("got %d public keys (error %v), want 1 also without the key-encryption key", len(keys), err)
	}
	worker := map[string]string{"worker": "w1"}
	if status, _, err := calls.try(t.Context(), n, http.MethodPost, subscription("p")+"/claim", "",
		worker); err != nil || status != 503 {
		t.Errorf("claim at a node that cannot create tokens: got status %d (error %v), want 503", status, err)
	}
	if log := n.Log(); !strings.Contains(log, "this node cannot sign") || strings.Count(log, "this node cannot sign") > 1 {
		t.Errorf("the log must contain one message that the node cannot sign:\n%s", log)
	}

	restart("--webhooks-allow-insecure", "--webhooks-key-encryption-key-file", file)
	delivered(2)
	calls.must(t, 200, http.MethodPost, subscription("p")+"/claim",
		worker) // fails if the earlier claim had taken the lease
	sent := receiver.received()
	if sent[0].kid != sent[1].kid {
		t.Errorf("deliveries are signed with the keys %s and %s, want one key", sent[0].kid, sent[1].kid)
	}
	receiver.check(t)
	for _, secret := range []string{string(kek), base64.StdEncoding.EncodeToString(kek)} {
		found, err := filesContaining(n.Dir, secret)
		if err != nil {
			t.Fatal(err)
		}
		if len(found) > 0 || strings.Contains(readLog(t, n), secret) {
			t.Errorf("the key-encryption key is in the log or in the files %v", found)
		}
	}
}

// filesContaining returns the files in dir that contain text.
func filesContaining(dir, text string) (found []string, err error) {
	err = filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if bytes.Contains(data, []byte(text)) {
			found = append(found, path)
		}
		return err
	})
	return found, err
}

func readLog(t *testing.T, n *harness.Node) string {
	t.Helper()
	b, err := os.ReadFile(n.LogPath)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
