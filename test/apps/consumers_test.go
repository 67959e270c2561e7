package apps

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/client"
	"mainstem/test/harness"
)

// manyStreams is more than one fetch can lease.
const manyStreams = 1050

// serviceCredential is the header Authorization with which a worker must read its batches by offset.
const serviceCredential = "Bearer of-the-service"

var refusal = regexp.MustCompile(`\b401\b`)

// scene is one situation for one language. It has its own folder, and a subscription with the same name.
type scene struct {
	*testing.T
	*consumerLog
	name    string
	url     string
	token   string
	client  *client.Client
	process *consumerProcess
}

// basicScenes have one worker at a time.
var basicScenes = map[string]func(scene){
	"failure":  scene.failureWithinAnAppend,
	"slow":     scene.slowStream,
	"turns":    scene.backlogsTakeTurns,
	"many":     scene.manyFailingStreams,
	"lost":     scene.lostLease,
	"stop":     scene.stopWithinAnAppend,
	"changes":  scene.changedStreams,
	"keys":     scene.keysOfAFork,
	"close":    scene.wakeOnClose,
	"settings": scene.wrongSettings,
	"webhook":  scene.webhook,
	"deleted":  scene.deletedWhileIdle,
	"offset":   scene.dataByOffset,
	"proxy":    scene.proxyWithoutNodes,
	"pullwake": scene.existingPullWake,
	"patterns": scene.patternLists,
	"times":    scene.appendTimes,
}

func TestConsumersOfAllLanguages(t *testing.T) {
	scenes := maps.Clone(basicScenes)
	maps.Copy(scenes, groupScenes)
	playScenes(t, scenes)
}

func playScenes(t *testing.T, scenes map[string]func(scene)) {
	harness.Parallel(t, harness.Busy)
	keyPath, token := newServerToken(t)
	args := append(harness.AuthServiceArgs(t, serviceCredential), "--auth-jwt-key", keyPath, "--webhooks-allow-insecure")
	node := harness.StartCluster(t, 1, args...).Nodes[0]
	c, err := client.New(client.Config{URL: node.URL() + "/v1/stream", Authorization: "Bearer " + token})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for i := range manyStreams {
		options := client.CreateOptions{ContentType: "application/json", Data: []byte("0")}
		if _, _, err := c.Create(t.Context(), "many/"+strconv.Itoa(i), options); err != nil {
			t.Fatal(err)
		}
	}
	var running sync.WaitGroup // The scenes mostly wait, so they share the slot of this test.
	for _, language := range consumerLanguages {
		process := startConsumerProcess(t, language)
		for name, play := range scenes {
			name = language + "-" + name
			running.Go(func() {
				t.Run(name, func(t *testing.T) { play(scene{t, new(consumerLog), name, node.URL(), token, c, process}) })
			})
		}
	}
	running.Wait()
}

// The append is longer than one description of appends.
func (s scene) failureWithinAnAppend() {
	before := s.append("bad", 0)
	s.append("bad", numbers(1, 1200)...)
	s.append("bad", 1200)
	var isFixed atomic.Bool
	s.start(consumerSettings{}, func(e consumerEvent) bool { return e.Message == 5 && !isFixed.Load() })
	failures := s.await(s.T, 2, "error", "/bad")
	if e := failures[0]; e.Index != 5 || e.Key == "" || e.Key != failures[1].Key || !strings.Contains(e.Text, "bad message") {
		s.Errorf("got the errors %v", failures)
	}
	s.equal("the attempts", attemptsOf(s.of("call", "/bad")[4:7]), []int{1, 1, 2})
	s.awaitAcknowledged("bad", before)
	s.append("good", 0)
	s.await(s.T, 1, "success", "/good")
	isFixed.Store(true)
	s.equal("the messages", messagesOf(s.await(s.T, 1201, "success", "/bad")), numbers(0, 1201))
}

func (s scene) patternLists() {
	s.append("a/test", 0)
	s.append("a/1", 1)
	s.append("c/1", 3)
	end := s.append("b é/1", 2)
	old := consumerSettings{Pattern: s.name + "/b é/*", Include: []string{s.name + "/a/*"}, Exclude: []string{s.name + "/a/test"}}
	first := s.worker("first", old, nil)
	s.await(s.T, 2, "success", "")
	s.awaitAcknowledged("b%20%C3%A9/1", end)
	first.stop()
	s.await(s.T, 1, "end", "")

	s.worker("wide", consumerSettings{Pattern: s.name + "/*/1"}, nil)
	text := s.await(s.T, 2, "end", "")[1].Text
	hasList := strings.Contains(text, " except "+s.name+"/a/test on append, not as ")
	if !hasList || !strings.Contains(text, "`mainstem subscription set-patterns ") {
		s.Errorf("got the error %q", text)
	}
	old.LeaseSeconds = 60 // The node refuses this request, so the client compares the lists.
	second := s.worker("second", old, nil)
	s.awaitAcknowledged("a/1", s.append("a/1", 4))
	second.stop()
	s.equal("the error", s.await(s.T, 3, "end", "")[2].Text, "")

	s.manage(http.MethodPost, "/patterns", `{"patterns":["`+s.name+`/*/1"],"from":"start","drop_cursors":true}`)
	s.worker("late", old, nil)
	s.equal("the messages", slices.Sorted(slices.Values(messagesOf(s.await(s.T, 4, "success", "")))), []int{1, 2, 3, 4})
}

func (s scene) appendTimes() {
	s.append("s", 0, 1)
	time.Sleep(5 * time.Millisecond)
	s.append("s", 2)
	c := harness.NewClient(s.url)
	defer c.CloseIdle()
	path := "/v1/stream/" + s.name + "/s?before=now&limit=3&view=appends"
	a, err := c.Do(s.Context(), http.MethodGet, path, harness.Headers("Authorization", "Bearer "+s.token), nil)
	s.check(err)
	var appends []struct{ Time time.Time }
	s.check(json.Unmarshal(a.Body, &appends))
	s.start(consumerSettings{}, nil)
	for i, e := range s.await(s.T, 3, "success", "") {
		s.equal("the append time", e.AppendedAt.UnixMilli(), appends[i/2].Time.UnixMilli())
	}
}

func (s scene) slowStream() {
	s.append("slow", 0)
	before := s.append("slow", 1)
	s.append("slow", 2)
	end := s.append("slow", 3)
	gate := make(chan struct{})
	s.start(consumerSettings{}, func(e consumerEvent) bool {
		time.Sleep(300 * time.Millisecond) // longer than the interval of acknowledgements
		if e.Message == 2 {
			<-gate
		}
		return false
	})
	s.awaitAcknowledged("slow", before)
	s.await(s.T, 3, "call", "")
	for _, n := range []int{10, 11} {
		s.awaitAcknowledged("other", s.append("other", n))
	}
	close(gate)
	s.awaitAcknowledged("slow", end)
	s.equal("the calls", messagesOf(s.of("call", "")), []int{0, 1, 2, 10, 11, 3})
}

func (s scene) backlogsTakeTurns() {
	const count = 100
	for n := range count {
		s.append("long", n)
	}
	s.start(consumerSettings{Concurrency: 1}, func(consumerEvent) bool {
		if len(s.of("call", "/short")) == 0 {
			time.Sleep(time.Second)
		}
		return false
	})
	s.await(s.T, 1, "call", "/long")
	s.append("short", -1)
	calls := messagesOf(s.await(s.T, count+1, "call", ""))
	if calls[count] == -1 {
		s.Error("the short stream has waited for the whole backlog")
	}
	s.equal("the backlog", messagesOf(s.of("call", "/long")), numbers(0, count))
}

func (s scene) manyFailingStreams() {
	const concurrency = 16
	s.start(consumerSettings{Pattern: "many/*", Concurrency: concurrency}, func(consumerEvent) bool { return true })
	harness.Eventually(s, stepTimeout, "a call for each stream", func() error {
		streams := map[string]bool{}
		for _, e := range s.of("call", "") {
			streams[e.Stream] = true
		}
		if len(streams) < manyStreams {
			return fmt.Errorf("got %d streams, want %d", len(streams), manyStreams)
		}
		return nil
	})
	// A repetition waits behind all first turns. Only those that have begun can come later.
	called := map[string]bool{}
	for _, e := range s.of("call", "")[:manyStreams-concurrency] {
		called[e.Stream] = true
	}
	s.equal("the streams before the first repetition", len(called), manyStreams-concurrency)
}

// A handler can go on for a second after the end of its lease, which is the time of 10 of these messages.
func (s scene) lostLease() {
	s.append("s", numbers(0, 50)...)
	isSkipped := make(chan struct{})
	s.start(consumerSettings{}, func(consumerEvent) bool {
		<-isSkipped
		time.Sleep(100 * time.Millisecond)
		return false
	})
	s.await(s.T, 1, "call", "")
	s.equal("the skipped messages", s.skip("s", "now"), 50)
	close(isSkipped)
	s.awaitError(s.T, "lost its lease")
	s.awaitAcknowledged("s", s.append("s", 50))
	if calls := messagesOf(s.of("call", "")); len(calls) > 25 || calls[len(calls)-1] != 50 {
		s.Errorf("got the calls %v", calls)
	}
}

func (s scene) stopWithinAnAppend() {
	end := s.append("s", numbers(0, 5)...)
	for n := 5; n < 50; n++ {
		s.append("s", n)
	}
	isStopped, settings := make(chan struct{}), consumerSettings{LeaseSeconds: int(2 * stepTimeout.Seconds())}
	first := s.start(settings, func(consumerEvent) bool {
		<-isStopped
		time.Sleep(500 * time.Millisecond)
		return false
	})
	s.await(s.T, 1, "call", "")
	first.stop()
	close(isStopped)
	s.equal("the error", s.await(s.T, 1, "end", "")[0].Text, "")
	if count := len(s.of("call", "")); count < 5 || count == 50 || s.acknowledged(s.name+"/s") < end {
		s.Errorf("the stop came after %d calls, with the offset %s", count, s.acknowledged(s.name+"/s"))
	}
	// The next worker gets the stream only if the first one has given back its lease, which outlasts this wait.
	s.start(settings, nil)
	s.equal("the calls", messagesOf(s.await(s.T, 50, "call", "")), numbers(0, 50))
}

func (s scene) changedStreams() {
	ctx := s.Context()
	s.append("replaced", 0)
	s.append("deleted", 0)
	s.append("trimmed", 0)
	kept := s.append("trimmed", 1)
	s.append("trimmed", 2)
	_, _, err := s.client.Create(ctx, s.name+"/text", client.CreateOptions{ContentType: "text/plain", Data: []byte("a")})
	s.check(err)
	row := []byte(`{"type":"t","key":"k","value":1,"headers":{"operation":"insert"}}`)
	_, _, err = s.client.Create(ctx, s.name+"/rows", client.CreateOptions{ContentType: "application/json", Compact: "state", Data: row})
	s.check(err)
	s.start(consumerSettings{}, func(e consumerEvent) bool { return e.Message == 0 })
	s.awaitError(s.T, "not a JSON stream")
	s.awaitError(s.T, "compacted")

	old := s.await(s.T, 1, "error", "/replaced")[0]
	s.check(s.client.Delete(ctx, s.name+"/deleted"))
	s.check(s.client.Delete(ctx, s.name+"/replaced"))
	s.append("replaced", 7)
	if e := s.await(s.T, 1, "success", "/replaced")[0]; e.Index != old.Index || e.Key == old.Key {
		s.Errorf("got %v in the new stream, and %v in the old one", e, old)
	}
	_, err = s.client.Trim(ctx, s.name+"/trimmed", kept)
	s.check(err)
	s.awaitError(s.T, "were removed")
	s.equal("the rest", messagesOf(s.await(s.T, 1, "success", "/trimmed")), []int{2})
}

func (s scene) keysOfAFork() {
	source := "sources/" + s.name
	appendNumbers(s.T, s.client, source, 0, 1)
	_, _, err := s.client.Create(s.Context(), s.name+"/fork", client.CreateOptions{ForkFrom: source})
	s.check(err)
	s.start(consumerSettings{}, nil)
	s.await(s.T, 2, "success", "")
	body, options := []byte("[2]"), client.AppendOptions{ContentType: "application/json"}
	end, err := s.client.Append(s.Context(), s.name+"/fork", body, options)
	s.check(err)
	s.awaitAcknowledged("fork", end)
	s.manage(http.MethodPost, "/rewind", `{"stream":"`+s.name+`/fork","offset":"-1"}`)
	var keys []string
	for _, e := range s.await(s.T, 6, "call", "") {
		keys = append(keys, e.Key)
	}
	s.equal("the keys of one read", keys[3:], keys[:3])
	s.equal("the number of keys", len(slices.Compact(keys[:3])), 3)
}

func (s scene) wakeOnClose() {
	s.append("old", 9)
	s.close("old")
	s.start(consumerSettings{FromNow: true, OnClose: true}, nil)
	s.awaitWorkers(1)
	s.append("open", 8)
	s.append("run", 0, 1)
	end := s.append("run", 2)
	s.close("run")
	s.awaitAcknowledged("run", end)
	s.append("next", 3)
	s.close("next")
	var got []string
	for _, e := range s.await(s.T, 4, "call", "") {
		got = append(got, fmt.Sprint(e.Message, e.UpToDate))
	}
	s.equal("the calls", got, []string{"0 false", "1 false", "2 true", "3 true"})
}

func (s scene) wrongSettings() {
	ends := 0
	endsWith := func(text string) {
		s.Helper()
		ends++
		if e := s.await(s.T, ends, "end", "")[ends-1]; !strings.Contains(e.Text, text) {
			s.Errorf("got the error %q, want one with %q", e.Text, text)
		}
	}
	s.manage(http.MethodPut, "", `{"type":"pull-wake","pattern":"`+s.name+`/*","wake_stream":"own/`+s.name+`"}`)
	s.start(consumerSettings{Token: "wrong"}, nil)
	endsWith("401")
	s.start(consumerSettings{Pattern: "other/*"}, nil)
	endsWith("exists as pull-wake for " + s.name + "/* on append, not as ")

	// The consumer accepts the wake stream and the lease that the subscription has.
	s.start(consumerSettings{}, func(consumerEvent) bool {
		s.manage(http.MethodDelete, "", "")
		return false
	})
	s.append("s", 0)
	endsWith("404")
}

// The subscription has a cursor within the stream, and no wake stream.
func (s scene) existingPullWake() {
	s.append("s", 0, 1)
	s.manage(http.MethodPut, "", `{"type":"pull-wake","pattern":"`+s.name+`/*","wake_stream":"_wakes/`+s.name+`"}`)
	end := s.append("s", 2, 3)
	s.start(consumerSettings{}, nil)
	s.awaitAcknowledged("s", end)
	s.equal("the calls", messagesOf(s.of("call", "")), []int{2, 3})
	if _, err := s.client.Head(s.Context(), "_wakes/"+s.name); !errors.Is(err, client.ErrNotFound) {
		s.Errorf("got %v for the wake stream, want none", err)
	}
}

func (s scene) deletedWhileIdle() {
	s.start(consumerSettings{}, nil)
	s.awaitWorkers(1)
	s.manage(http.MethodDelete, "", "")
	if text := s.await(s.T, 1, "end", "")[0].Text; !strings.Contains(text, "was deleted") {
		s.Errorf("got the error %q", text)
	}
}

func (s scene) webhook() {
	const count = 20
	for n := range count {
		s.append("long", n)
	}
	s.append("bad", 0, -1, 2)
	var isFixed atomic.Bool
	s.start(consumerSettings{Seconds: 3}, func(e consumerEvent) bool {
		time.Sleep(200 * time.Millisecond)
		return e.Message == -1 && !isFixed.Load()
	})
	request, last := s.serveWebhook(2 * time.Minute)
	s.equal("the backlog", messagesOf(s.await(s.T, count, "success", "/long")), numbers(0, count))
	s.await(s.T, 2, "response", "") // The backlog outlasts the time limit of a request.
	s.await(s.T, 2, "error", "/bad")
	isFixed.Store(true)
	s.equal("the failed stream", messagesOf(s.await(s.T, 3, "success", "/bad")), []int{0, -1, 2})

	wake := last.Load()
	s.equal("the status without a signature", request(s.name, "", wake[1]), http.StatusUnauthorized)
	s.equal("the status for another body", request(s.name, wake[0], wake[1]+" "), http.StatusUnauthorized)
	s.start(consumerSettings{Name: s.name + "-other", Seconds: 1}, nil)
	s.equal("the status for another subscription", request(s.name+"-other", wake[0], wake[1]), http.StatusUnauthorized)

	s.awaitAcknowledged("long", s.append("long", count))
	s.start(consumerSettings{Token: "wrong", Seconds: 60}, nil)
	next := count
	harness.Eventually(s, stepTimeout, "the refusal", func() error { // The old route can get the first messages.
		next++
		s.append("long", next)
		time.Sleep(time.Second)
		if !slices.ContainsFunc(s.of("error", ""), func(e consumerEvent) bool { return refusal.MatchString(e.Text) }) {
			return errors.New("no error has the status 401")
		}
		return nil
	})
}

// serveWebhook creates the subscription, and relays its wakes to the route. It returns a function that calls a route, and
// the signature and body of the last wake.
func (s scene) serveWebhook(lease time.Duration) (func(name, signature, body string) int, *atomic.Pointer[[2]string]) {
	var requests atomic.Int64
	request := func(name, signature, body string) int {
		c := consumerCommand{Kind: "request", ID: requests.Add(1), Signature: signature, Body: body}
		c.Name = name
		s.process.send(c)
		for ; s.Context().Err() == nil; time.Sleep(10 * time.Millisecond) {
			responses := s.of("response", "")
			if i := slices.IndexFunc(responses, func(e consumerEvent) bool { return e.ID == c.ID }); i >= 0 {
				return responses[i].Status
			}
		}
		return http.StatusServiceUnavailable
	}
	var last atomic.Pointer[[2]string]
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		wake := [2]string{r.Header.Get("Webhook-Signature"), string(body)}
		last.Store(&wake)
		w.WriteHeader(request(s.name, wake[0], wake[1]))
	}))
	s.Cleanup(server.Close)
	s.manage(http.MethodPut, "", fmt.Sprintf(`{"type":"webhook","pattern":"%s/*","from":"start","lease_ttl_ms":%d,"webhook":{"url":%q}}`,
		s.name, lease.Milliseconds(), server.URL))
	return request, &last
}

func (s scene) start(settings consumerSettings, handle func(consumerEvent) bool) *runningConsumer {
	settings.URLs = []string{s.url}
	for field, value := range map[*string]string{&settings.Name: s.name, &settings.Token: s.token, &settings.Pattern: s.name + "/*"} {
		if *field == "" {
			*field = value
		}
	}
	return s.process.start(s.T, s.consumerLog, settings, handle)
}

func (s scene) append(stream string, list ...int) string {
	s.Helper()
	return appendNumbers(s.T, s.client, s.name+"/"+stream, list...)
}

func (s scene) close(stream string) {
	s.Helper()
	_, err := s.client.Append(s.Context(), s.name+"/"+stream, nil, client.AppendOptions{Close: true})
	s.check(err)
}

func (s scene) manage(method, action, body string) []byte {
	s.Helper()
	response, err := s.tryManage(method, action, body)
	if err != nil {
		s.Error(err)
	}
	return response
}

// tryManage sends a request for the subscription. A GET may find none.
func (s scene) tryManage(method, action, body string) ([]byte, error) {
	c, h := harness.NewClient(s.url), harness.Headers("Authorization", "Bearer "+s.token, "Content-Type", "application/json")
	defer c.CloseIdle()
	a, err := c.Do(s.Context(), method, "/v1/stream/__ds/subscriptions/"+s.name+action, h, strings.NewReader(body))
	if err == nil && a.Status >= http.StatusMultipleChoices && method != http.MethodGet {
		err = fmt.Errorf("%s %s: got %s", method, action, a)
	}
	return a.Body, err
}

func (s scene) acknowledged(path string) string {
	var shown struct {
		Streams []struct {
			Path  string
			Acked string `json:"acked_offset"`
		}
	}
	s.check(json.Unmarshal(s.manage(http.MethodGet, "", ""), &shown))
	for _, link := range shown.Streams {
		if link.Path == path {
			return link.Acked
		}
	}
	return ""
}

func (s scene) awaitAcknowledged(stream, offset string) {
	s.Helper()
	s.awaitCursor(s.name+"/"+stream, offset)
}

func (s scene) awaitCursor(path, offset string) {
	s.Helper()
	harness.Eventually(s, stepTimeout, "the acknowledgement of "+path, func() error {
		if got := s.acknowledged(path); got != offset {
			return fmt.Errorf("got %q, want %q", got, offset)
		}
		return nil
	})
}

func (s scene) equal(what string, got, want any) {
	s.Helper()
	if !reflect.DeepEqual(got, want) {
		s.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func (s scene) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}
