package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/client"
	"mainstem/test/tiers"
)

// Each test follows the advice of an error or a runbook, and checks what the advice says about lost or repeated messages.

func clientOf(t *testing.T, base string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{URL: base})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// worker is a consumer of orders/* that records the messages that its handler receives.
type worker struct {
	received buffer
	stop     context.CancelFunc
	ended    chan error
}

// startWorker starts a worker whose handler hangs at the message "hang" if isHanging is true.
func startWorker(t *testing.T, base string, isHanging bool, options client.ConsumeOptions) *worker {
	ctx, stop := context.WithCancel(t.Context())
	c, w := clientOf(t, base), &worker{stop: stop, ended: make(chan error, 1)}
	go func() {
		w.ended <- client.Consume(ctx, c, "mailer", "orders/*", func(_ context.Context, message string, _ client.MessageInfo) error {
			fmt.Fprint(&w.received, message, " ")
			if isHanging && message == "hang" {
				<-t.Context().Done()
			}
			return nil
		}, options)
	}()
	return w
}

func (w *worker) await(t *testing.T, want string) {
	t.Helper()
	eventually(t, "the messages "+want, func() bool { return len(w.received.String()) > len(want) })
	if got := strings.TrimSpace(w.received.String()); got != want {
		t.Fatalf("got the messages %q, want %q", got, want)
	}
}

func TestTheRemedyForADeletedSubscriptionRepeatsItsMessages(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t, "--storage-mode=memory")
	streamRequest(t, "PUT", base+"/orders/1", `["a","b"]`, "Content-Type", copyJSON)
	first := startWorker(t, base, false, client.ConsumeOptions{})
	first.await(t, "a b")
	streamRequest(t, "DELETE", base+"/__ds/subscriptions/mailer", "")
	const remedy = "restart the consumer to create it again, but a new subscription repeats all stored messages"
	if err := <-first.ended; err == nil || !strings.Contains(err.Error(), remedy) {
		t.Fatalf("got %v, want %q", err, remedy)
	}
	startWorker(t, base, false, client.ConsumeOptions{}).await(t, "a b")
}

func TestTheRemedyForAHungCallDeliversItsMessageAgain(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t, "--storage-mode=memory")
	streamRequest(t, "PUT", base+"/orders/1", `["hang","next"]`, "Content-Type", copyJSON)
	var isKilled atomic.Bool
	via := intercepted(t, base, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if isKilled.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		server.ServeHTTP(w, r)
	})
	options := client.ConsumeOptions{Lease: time.Second}
	hung := startWorker(t, via, true, options)
	hung.await(t, "hang")
	isKilled.Store(true)
	hung.stop()
	startWorker(t, base, false, options).await(t, "hang next")
}

func TestTheRemediesThatRaiseAProducerEpoch(t *testing.T) {
	_, base := dev(t, "--storage-mode=memory", "--max-stream-producers=1")
	c := clientOf(t, base)
	streamRequest(t, "PUT", base+"/s", "")
	send := func(id string, epoch, seq uint64, data, refusal string) {
		t.Helper()
		_, err := c.Append(t.Context(), "s", []byte(data), client.AppendOptions{ContentType: "application/octet-stream",
			Producer: &client.Producer{ID: id, Epoch: epoch, Seq: seq}})
		if (err == nil) != (refusal == "") || !strings.Contains(fmt.Sprint(err), refusal) {
			t.Fatalf("%s with epoch %d: got %v, want the refusal %q", id, epoch, err, refusal)
		}
	}
	send("first", 0, 0, "a", "")
	send("second", 0, 0, "b", "use the Producer-Id of a stopped writer with a higher epoch")
	send("first", 1, 0, "b", "")

	send("first", 0, 0, "a", "a message that you send again is then stored again")
	wantStreamData(t, base, "s", "ab")
	send("first", 2, 0, "a", "")
	send("first", 1, 1, "c", "another instance has replaced this producer")
	wantStreamData(t, base, "s", "aba")
}

func TestTheRemedyForAChangedInputRepeatsTheStoredPart(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t, "--storage-mode=memory")
	streamRequest(t, "PUT", base+"/s", "")
	via := intercepted(t, base, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Header.Get("Producer-Seq") == "1" {
			_, _ = io.Copy(io.Discard, r.Body)
			w.WriteHeader(http.StatusForbidden)
			return
		}
		server.ServeHTTP(w, r)
	})
	t.Chdir(t.TempDir())
	write := func(data string) {
		if err := os.WriteFile("input", []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	upload := strings.Fields("stream append s --file=input --producer=p --batch-size=2 --resume=first")
	write("abcd")
	wantFailure(t, via, "", upload, "403")
	write("abcdef")
	wantFailure(t, base, "", upload, "a higher --epoch, which appends the whole input and so repeats any part that is stored")
	works(t, base, "", "", append(upload, "--resume=second", "--epoch=1")...)
	wantStreamData(t, base, "s", "ababcdef")
}

func TestTheRemedyForASlowDiskKeepsTheDataOfASingleNode(t *testing.T) {
	tiers.Require(t, tiers.CI)
	slow, fast := t.TempDir(), t.TempDir()
	node, base := dev(t, "--data-dir", slow)
	streamRequest(t, "PUT", base+"/s", "kept")
	node.signal()
	node.exit()
	if err := errors.Join(os.CopyFS(fast, os.DirFS(slow)), os.RemoveAll(slow)); err != nil { // as mv does across disks
		t.Fatal(err)
	}
	_, base = dev(t, "--data-dir", fast)
	streamRequest(t, "POST", base+"/s", "+", "Content-Type", "application/octet-stream")
	wantStreamData(t, base, "s", "kept+")
}
