package clients

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

// TestTheRubyWorkerOfTheGuide resumes inside an append, both after a full batch and after a skipped message.
func TestTheRubyWorkerOfTheGuide(t *testing.T) {
	harness.Require(t)
	harness.Parallel(t, harness.Waiting)
	t.Run("batches with messages", func(t *testing.T) {
		c, key := startWithAPIKey(t, 1, "create,append,read,admin")
		checkRubyWorker(t, c.Nodes[0], key)
	})
	t.Run("batches with offsets", func(t *testing.T) { checkRubyWorker(t, startWithOffsets(t), serviceToken) })
	t.Run("a message that Ruby cannot parse", checkUnreadableMessage)
	t.Run("bad data by offset", checkBadDataByOffset)
}

const serviceToken = "of-the-service"

// startWithOffsets starts a node whose fetches return offsets to the holder of serviceToken.
func startWithOffsets(t *testing.T) *harness.Node {
	return harness.StartCluster(t, 1, harness.AuthServiceArgs(t, "Bearer "+serviceToken)...).Nodes[0]
}

// Each of these streams must block visibly at its bad message, and at no earlier one.
func checkBadDataByOffset(t *testing.T) {
	const subscription = "__ds/subscriptions/labels"
	n, authorization := startWithOffsets(t), "Bearer "+serviceToken
	for _, put := range [][3]string{
		{subscription, "application/json", `{"type":"fetch","pattern":"parcels/*"}`},
		{"parcels/deep", "application/json", `[{"to":"ada"},{"to":"bob"},` + strings.Repeat("[", 200) + strings.Repeat("]", 201)},
		{"parcels/text", "text/plain", `[{"to":"cy"},{"to":"dan"}]`},
	} {
		harness.Eventually(t, time.Minute, put[0], func() error {
			return succeeded(n.Client().Create(put[0], harness.Headers("Content-Type", put[1], "Authorization", authorization), put[2]))
		})
	}
	log := startRubyWorker(t, n, serviceToken)
	harness.Eventually(t, 2*time.Minute, "both errors", func() error {
		a, err := n.Client().Get("/v1/stream/"+subscription, harness.Headers("Authorization", authorization))
		for _, want := range []string{`"index":2,`, "too deep", "parcels/text is not JSON"} {
			if !strings.Contains(string(a.Body), want) {
				return fmt.Errorf("got %s, error %v, want %q", a.Body, err, want)
			}
		}
		return nil
	})
	if got, err := os.ReadFile(log); string(got) != "label for ada\nlabel for bob\n" {
		t.Errorf("got %q, error %v", got, err)
	}
}

// The inline message makes the whole fetch response unreadable, and each retry gets its batch again.
func checkUnreadableMessage(t *testing.T) {
	n := harness.StartCluster(t, 1).Nodes[0]
	for _, put := range [][2]string{
		{"__ds/subscriptions/labels", `{"type":"fetch","pattern":"parcels/*"}`},
		{"parcels/1", strings.Repeat("[", 200) + strings.Repeat("]", 200)},
		{"parcels/2", `{"to":"ada"}`},
	} {
		harness.Eventually(t, time.Minute, put[0], func() error {
			return succeeded(n.Client().Create(put[0], harness.Headers("Content-Type", "application/json"), put[1]))
		})
	}
	log := startRubyWorker(t, n, "")
	harness.Eventually(t, time.Minute, "the error, and then the valid message", func() error {
		got, err := os.ReadFile(log)
		if _, rest, _ := strings.Cut(string(got), "too deep"); !strings.Contains(rest, "label for ada") {
			return fmt.Errorf("got %q, error %v", got, err)
		}
		return nil
	})
}

func succeeded(a harness.Answer, err error) error {
	if err == nil && a.Status > 201 {
		return fmt.Errorf("got %s", a)
	}
	return err
}

func checkRubyWorker(t *testing.T, n *harness.Node, key string) {
	const subscription = "__ds/subscriptions/labels"
	client, h := n.Client(), harness.Headers("Content-Type", "application/json", "Authorization", "Bearer "+key)
	var parcels []string
	want := ""
	for i := range 25 {
		if i == 13 {
			parcels = append(parcels, "{}")
		}
		parcels, want = append(parcels, fmt.Sprintf(`{"to":"zoë %d"}`, i)), want+fmt.Sprintf("label for zoë %d\n", i)
	}
	harness.Eventually(t, time.Minute, "the backlog", func() error {
		return errors.Join(succeeded(client.Create("parcels/a%20b", h, "["+strings.Join(parcels, ",")+"]")),
			succeeded(client.Create(subscription, h, `{"type":"fetch","pattern":"parcels/*","from":"start"}`)))
	})

	log := startRubyWorker(t, n, key)
	harness.Eventually(t, time.Minute, "the failure of message 13", func() error {
		a, err := client.Get("/v1/stream/"+subscription, h)
		if body := string(a.Body); !strings.Contains(body, `"index":13,`) || !strings.Contains(body, "key not found") {
			return fmt.Errorf("got %s, error %v, log %s", body, err, harness.LogTail(log, 5))
		}
		return nil
	})
	if err := succeeded(client.Append(subscription+"/skip", h, `{"stream":"parcels/a%20b"}`)); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, time.Minute, "each other message once and in order", func() error {
		if got, err := os.ReadFile(log); string(got) != want {
			return fmt.Errorf("got %q, error %v", got, err)
		}
		return nil
	})
}

// startRubyWorker runs the code of the guide, and returns the path of its log.
func startRubyWorker(t *testing.T, n *harness.Node, key string) string {
	guide, err := os.ReadFile(filepath.Join(harness.Root(t), "docs/guides/other-languages.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, code, _ := strings.Cut(string(guide), "```ruby file=worker.rb\n")
	code, _, _ = strings.Cut(code, "```")
	log := filepath.Join(t.TempDir(), "worker.log")
	worker, err := harness.StartProcess(log, []string{"DS_URL=" + n.URL(), "DS_TOKEN=" + key}, harness.Need(t, "ruby"), "-e", code)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(worker.Kill)
	return log
}
