package httpapi_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"mainstem/httpapi"
	"mainstem/stream"
	"mainstem/stream/subs"
)

func (n *testNode) Link(number uint64, name stream.Name) (subs.LinkInfo, bool, error) {
	return n.database().Link(number, name)
}

// queueWorker is a worker of the subscription "p".
type queueWorker struct {
	t *testing.T
	n *testNode
	s *httpapi.Server

	Token      string
	WakeID     string `json:"wake_id"`
	Generation uint64
	Streams    []subs.StreamBody
}

const fromStartConfig = `{"type":"pull-wake","pattern":"q/*","wake_stream":"wakes","wake_on":["append","close"],"from":"start"}`

// newQueueWorker has claimed the existing streams q/a, q/b and q/c. Each has one append.
func newQueueWorker(t *testing.T) *queueWorker {
	w := &queueWorker{t: t}
	w.n, w.s, _ = newSubscriptionNode(t)
	w.n.apply(true, create("q/a", "text/plain", "1"), create("q/b", "text/plain", "1"), create("q/c", "text/plain", "1"))
	do(w.s, "PUT", subscriptionsPath+"p", fromStartConfig).want(t, 201)
	w.claim()
	return w
}

func (w *queueWorker) post(action, body string) *response {
	return do(w.s, "POST", subscriptionsPath+"p/"+action, body, "Authorization", "Bearer "+w.Token)
}

func (w *queueWorker) read(r *response) {
	w.t.Helper()
	r.want(w.t, 200)
	w.Streams = nil
	if err := json.Unmarshal([]byte(r.text()), w); err != nil {
		w.t.Fatal(err)
	}
}

func (w *queueWorker) claim() {
	w.t.Helper()
	w.read(w.post("claim", `{"worker":"w"}`))
}

func (w *queueWorker) ack(members string) *response {
	return w.post("ack", fmt.Sprintf(`{"wake_id":%q,"generation":%d,%s}`, w.WakeID, w.Generation, members))
}

// next ends the wake with some cursors, claims the next one, and checks its pending streams.
func (w *queueWorker) next(want string, cursors ...string) {
	w.t.Helper()
	w.ack(`"done":true,"acks":[`+strings.Join(cursors, ",")+`]`).want(w.t, 200)
	w.claim()
	var got []string
	for _, s := range w.Streams {
		if s.HasPending {
			got = append(got, s.Path)
		}
	}
	if strings.Join(got, " ") != want {
		w.t.Fatalf("got %+v, want %q", w.Streams, want)
	}
}

func (w *queueWorker) stream(path string) subs.StreamBody {
	return w.Streams[slices.IndexFunc(w.Streams, func(s subs.StreamBody) bool { return s.Path == path })]
}

func cursorAt(path, offset string) string {
	return fmt.Sprintf(`{"stream":%q,"offset":%q}`, path, offset)
}

func TestAStreamIsPendingUntilItsDataAndItsCloseAreAcknowledged(t *testing.T) {
	w := newQueueWorker(t)
	a, b, c := w.stream("q/a"), w.stream("q/b"), w.stream("q/c")
	tail := w.n.apply(true, create("q/0", "text/plain", "1"), appendTo("q/a", "text/plain", "2"))
	w.next("q/0 q/a q/b q/c", cursorAt("q/a", a.TailOffset), cursorAt("q/b", b.AckedOffset))
	if got := w.stream("q/a"); got.AckedOffset != a.TailOffset {
		t.Fatalf("got %+v after the acknowledgement of %s", got, a.TailOffset)
	}

	w.n.apply(true, stream.Delete{Name: "q/c"}, stream.Append{Name: "q/a", Close: true})
	w.ack(`"acks":[`+cursorAt("q/c", c.TailOffset)+`]`).wantRejection(t, 409, "INVALID_OFFSET")
	w.next("q/0 q/a", cursorAt("q/b", b.TailOffset), cursorAt("q/a", tail.String()))
	w.next("q/0", fmt.Sprintf(`{"stream":"q/a","offset":%q,"closed":true}`, tail))

	if got := strings.TrimSpace(w.ack(`"done":true`).text()); got != `{"ok":true,"next_wake":true}` {
		t.Fatalf("got %s", got)
	}
	w.ack(`"acks":[]`).wantRejection(t, 409, "FENCED")
}

func TestAWakeReportsRemovedData(t *testing.T) {
	w := newQueueWorker(t)
	to, _ := stream.ParseOffset(w.stream("q/a").TailOffset)
	w.n.apply(true, appendTo("q/a", "text/plain", "2"), stream.Trim{Name: "q/a", To: &to})
	w.next("q/a q/b q/c")
	if a := w.stream("q/a"); !a.Trimmed || a.AckedOffset != to.String() || w.stream("q/b").Trimmed {
		t.Fatalf("got %+v", w.Streams)
	}
	if w.next("q/a q/b q/c", cursorAt("q/a", to.String())); w.stream("q/a").Trimmed {
		t.Fatalf("got %+v after the acknowledgement of the gap", w.Streams)
	}
}

func TestAnOperatorSkipsAndRewindsWhileAWorkerHasTheLease(t *testing.T) {
	w := newQueueWorker(t)
	a := w.stream("q/a")
	second := w.n.apply(true, appendTo("q/a", "text/plain", "2")).String()
	tail := w.n.apply(true, appendTo("q/a", "text/plain", "3"), stream.Append{Name: "q/a", Close: true}).String()
	operate := func(action, body, want string, isPending bool) {
		t.Helper()
		if r := w.post(action, body); action == "rewind" {
			r.want(t, 204)
		} else if got := r.parseJSON(t)["acked_offset"]; got != want {
			t.Fatalf("%s: got %s, want %s", body, r.text(), want)
		}
		w.ack(`"acks":[`+cursorAt("q/a", tail)+`]`).wantRejection(t, 409, "FENCED")
		do(w.s, "PUT", subscriptionsPath+"p", fromStartConfig).want(t, 200)
		if w.claim(); w.stream("q/a").AckedOffset != want || w.stream("q/a").HasPending != isPending {
			t.Fatalf("%s: got %+v, want the cursor %s", body, w.stream("q/a"), want)
		}
	}
	operate("skip", `{"stream":"q/a"}`, a.TailOffset, true)
	operate("skip", `{"stream":"q/a"}`, second, true)
	w.post("skip", cursorAt("q/a", a.TailOffset)).wantRejection(t, 409, "INVALID_OFFSET")
	operate("skip", cursorAt("q/a", tail), tail, true) // The close remains.
	operate("skip", `{"stream":"q/a"}`, tail, false)
	for _, body := range []string{`{"stream":"q/a"}`, `{"stream":"other"}`, cursorAt("other", tail), cursorAt("q/b", "-1")} {
		w.post("skip", body).wantRejection(t, 409, "INVALID_OFFSET")
	}
	for _, body := range []string{`{"offset":"-1"}`, `{"all":true,"stream":"q/a"}`, `{"all":true,"offset":"now"}`} {
		w.post("rewind", body).wantRejection(t, 400, "INVALID_REQUEST")
	}
	operate("rewind", `{"all":true}`, a.AckedOffset, true)
	operate("skip", cursorAt("q/a", "now"), tail, false)
}

func TestTheURLOfAWebhookIsChanged(t *testing.T) {
	w := newQueueWorker(t)
	const hook, first = subscriptionsPath + "h", "https://h.example/x"
	do(w.s, "PUT", hook, webhookConfig).want(t, 201)
	w.n.apply(true, create("events/1", "text/plain", "1"))
	number := sequenceOf(t, w.n, "h")
	w.n.apply(true, subs.Wrap(subs.StartWake{Number: number, WakeID: "w"}),
		subs.Wrap(subs.DeliveryFailed{Number: number, Generation: 1, WakeID: "w"}))
	before, old := fmt.Sprint(do(w.s, "GET", hook, "").parseJSON(t)["streams"]), ""
	for _, url := range []string{"https://h.example/new", "https://h.example/newer", first} {
		do(w.s, "POST", hook+"/webhook", `{"url":"`+url+`"}`).want(t, 204)
		do(w.s, "PUT", hook, strings.Replace(webhookConfig, first, cmp.Or(old, first), 1)).wantRejection(t, 409, "SUBSCRIPTION_ALREADY_EXISTS")
		r := do(w.s, "PUT", hook, strings.Replace(webhookConfig, first, url, 1))
		if r.want(t, 200); fmt.Sprint(r.parseJSON(t)["streams"]) != before || !strings.Contains(r.text(), `"url":"`+url+`"`) {
			t.Fatalf("got %s", r.text())
		}
		old = url
	}
	s, _ := w.n.Subscription("h")
	if task, at := s.NextTask(); task != subs.TaskWake || at != 0 {
		t.Fatalf("got the task %d at %d, want a wake at once", task, at)
	}
	do(w.s, "POST", hook+"/webhook", `{"url":"http://10.0.0.1/"}`).wantRejection(t, 400, "WEBHOOK_URL_REJECTED")
	do(w.s, "POST", hook+"/webhook", `{}`).wantRejection(t, 400, "INVALID_REQUEST")
	w.post("webhook", `{"url":"`+first+`"}`).wantRejection(t, 400, "INVALID_REQUEST")
	do(w.s, "PUT", subscriptionsPath+"new", strings.Replace(fromStartConfig, "start", "begin", 1)).wantRejection(t, 400, "INVALID_REQUEST")
}
