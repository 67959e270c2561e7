package apps

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"mainstem/test/harness"
)

// groupScenes cover several workers, and the failure policy.
var groupScenes = map[string]func(scene){
	"shared":      scene.sharedWorkers,
	"joining":     scene.joiningWorker,
	"exclusive":   scene.exclusiveWorkers,
	"broken":      func(s scene) { s.brokenWorker(true) },
	"standby":     func(s scene) { s.brokenWorker(false) },
	"skipfailed":  scene.skipOfAFailedMessage,
	"skiphung":    func(s scene) { s.skipOfAHungMessage(false) },
	"skipshared":  func(s scene) { s.skipOfAHungMessage(true) },
	"attempts":    scene.attemptsAcrossWorkers,
	"timeout":     func(s scene) { s.timeout("end") },
	"stubborn":    func(s scene) { s.timeout("ignore") },
	"selfdelete":  scene.handlerDeletesItsStream,
	"stopping":    scene.stoppingWorker,
	"deploy":      scene.exclusiveWorkerStops,
	"hungdeploy":  scene.exclusiveWorkerHangsInItsStop,
	"longdeploy":  scene.exclusiveWorkerFinishesALongAppend,
	"hunghook":    scene.hungWebhookCall,
	"partitioned": scene.partitionedWorker,
	"refused":     scene.proxyRefusesFetch,
	"nowakes":     scene.noAccessToWakes,
	"rewind":      func(s scene) { s.rewindDuringASlowCall(4) },
	"rewindone":   func(s scene) { s.rewindDuringASlowCall(1) },
	"skiplast":    func(s scene) { s.skipFreesTheOnlySlot(false) },
	"skipstray":   func(s scene) { s.skipFreesTheOnlySlot(true) },
	"fullhook":    scene.webhookRequestsShareTheirSlots,
	"crashes":     scene.crashesAndErrorsCountSeparately,
	"delay":       func(s scene) { s.chosenRetryDelay(0) },
	"batchdelay":  func(s scene) { s.chosenRetryDelay(8) },
	"batches":     scene.batchesNarrowDownToTheBadMessage,
	"hungbatch":   scene.batchesNarrowDownAfterATimeout,
	"alone":       scene.failedMessageIsRetriedAlone,
	"hungturn":    scene.singleMessagesOutlastTheirTurn,
	"wholebatch":  scene.wholeBatchAfterAChosenDelay,
	"delaysearch": scene.searchOutlastsChosenDelays,
	"joined":      func(s scene) { s.callCoversSeveralStreams(100, 3, 6) },
	"joinedfull":  func(s scene) { s.callCoversSeveralStreams(5, 9, 4) },
	"joinedfirst": scene.callsFillBeforeSlots,
	"joinedbad":   scene.joinedCallNarrowsDown,
	"joineddelay": scene.joinedCallIsDelayed,
	"joinedhung":  scene.joinedCallTimesOut,
	"joinedlost":  func(s scene) { s.joinedCallLosesALease(true) },
	"joinedstray": func(s scene) { s.joinedCallLosesALease(false) },
	"pause":       func(s scene) { s.pauseAndNewLease(false) },
	"pauseshared": func(s scene) { s.pauseAndNewLease(true) },
	"pace":        func(s scene) { s.slowHandlerGetsSmallBatches(false) },
	"paceoffset":  func(s scene) { s.slowHandlerGetsSmallBatches(true) },
	"paceappend":  scene.smallBatchesKeepAppendsWhole,
}

// groupStatus is a part of a subscription's description.
type groupStatus struct {
	Waiting int `json:"waiting_streams"`
	Type    string
	Workers []struct{ Stopping bool }
	Stuck   []struct {
		Index, Attempts int
		Error           string
	}
}

// Each worker has two slots, so six calls at once need all three.
func (s scene) sharedWorkers() {
	gate := make(chan struct{})
	for _, name := range []string{"a", "b", "c"} {
		s.worker(name, consumerSettings{Shared: true, Concurrency: 2}, func(consumerEvent) bool { return s.waitFor(gate) })
	}
	for i := range 8 {
		s.append(strconv.Itoa(i), 0, 1, 2)
	}
	s.await(s.T, 6, "call", "")
	close(gate)
	s.await(s.T, 24, "success", "")
	for i := range 8 {
		s.equal("the calls", messagesOf(s.of("call", "/"+strconv.Itoa(i))), []int{0, 1, 2})
	}
}

// The first worker has a slot for each stream, and enough messages for half an hour.
func (s scene) joiningWorker() {
	const streams = 4
	for i := range streams {
		s.append(strconv.Itoa(i), numbers(0, 5000)...)
	}
	s.worker("a", consumerSettings{Shared: true}, func(consumerEvent) bool {
		time.Sleep(400 * time.Millisecond)
		return false
	})
	for i := range streams {
		s.await(s.T, 1, "call", "/"+strconv.Itoa(i))
	}
	s.worker("b", consumerSettings{Shared: true}, func(consumerEvent) bool { return true })
	s.await(s.T, 1, "error", "") // Only the new worker fails.
}

// The second worker's first fetch finds a waiting stream, and must not get it, even while the first worker stops.
func (s scene) exclusiveWorkers() {
	s.append("first", 0)
	gate := make(chan struct{})
	first := s.worker("a", consumerSettings{Concurrency: 1}, func(consumerEvent) bool { return s.waitFor(gate) })
	s.await(s.T, 1, "call", "")
	s.append("second", 1)
	s.worker("b", consumerSettings{}, nil)
	s.awaitWorkers(2)
	first.stop()
	time.Sleep(time.Second) // time for a wrong call
	s.equal("the calls", messagesOf(s.of("call", "")), []int{0})
	close(gate)
	s.await(s.T, 1, "end", "")
	s.append("first", 2)
	s.await(s.T, 3, "success", "")
	s.equal("the number of calls", len(s.of("call", "")), 3)
}

func (s scene) brokenWorker(isShared bool) {
	const count = 8
	for i := range count {
		s.append(strconv.Itoa(i), i)
	}
	s.worker("broken", consumerSettings{Shared: isShared}, func(consumerEvent) bool { return true })
	s.await(s.T, count, "error", "")
	s.worker("healthy", consumerSettings{Shared: isShared}, nil)
	s.await(s.T, count, "success", "")
}

func (s scene) skipOfAFailedMessage() {
	s.append("s", numbers(0, 20)...)
	s.start(consumerSettings{}, func(e consumerEvent) bool { return e.Message == 5 })
	s.awaitGroup("the failure", func(g groupStatus) bool {
		return len(g.Stuck) == 1 && g.Stuck[0].Index == 5 && g.Stuck[0].Attempts > 0 && strings.Contains(g.Stuck[0].Error, "bad message")
	})
	s.equal("the skipped messages", s.skip("s", ""), 1)
	done := s.await(s.T, 19, "success", "")
	s.equal("the messages", messagesOf(done), append(numbers(0, 5), numbers(6, 20)...))
	s.equal("the attempt after the skip", done[5].Attempt, 1)
}

func (s scene) skipOfAHungMessage(shared bool) {
	s.append("hung", numbers(0, 6)...)
	s.append("other", 10, 11)
	gate := make(chan struct{})
	s.start(consumerSettings{Shared: shared, OnCancel: "end"}, func(e consumerEvent) bool {
		return e.Message == 3 && s.hang(e) || e.Message == 10 && s.waitFor(gate)
	})
	s.await(s.T, 4, "call", "/hung")
	s.awaitStuckAt(3)
	s.equal("the skipped messages", s.skip("hung", ""), 1)
	s.equal("the messages", messagesOf(s.await(s.T, 5, "success", "/hung")), []int{0, 1, 2, 4, 5})
	s.awaitCancel("/hung")
	close(gate)
	s.await(s.T, 2, "success", "/other")
	s.equal("the calls of the other stream", messagesOf(s.of("call", "/other")), []int{10, 11})
	s.equal("the handler's errors", len(s.of("error", "/hung")), 0)
}

func (s scene) attemptsAcrossWorkers() {
	s.append("s", 0, 1, 2)
	first := s.worker("a", consumerSettings{}, func(e consumerEvent) bool { return e.Message == 1 })
	s.await(s.T, 2, "error", "/s")
	first.stop()
	s.await(s.T, 1, "end", "")
	failures := len(s.of("error", "/s"))
	s.worker("b", consumerSettings{}, nil)
	s.equal("the attempts", attemptsOf(s.await(s.T, 3, "success", "")), []int{1, failures + 1, 1})
}

// The hung call has the only slot.
func (s scene) timeout(onCancel string) {
	s.append("hung", 0, 1)
	s.start(consumerSettings{Concurrency: 1, TimeoutSeconds: 3, OnCancel: onCancel}, func(e consumerEvent) bool {
		return e.Message == 0 && e.Attempt == 1 && s.hang(e)
	})
	if e := s.await(s.T, 1, "error", "/hung")[0]; e.Index != 0 || !strings.Contains(e.Text, "timed out") {
		s.Errorf("got the error %v", e)
	}
	s.awaitCancel("/hung")
	s.append("other", 2)
	for message := range 3 {
		s.awaitSuccess(s.T, message)
	}
	calls := slices.DeleteFunc(s.of("call", "/hung"), func(e consumerEvent) bool { return e.Message != 0 })
	s.equal("the attempts", slices.Sorted(slices.Values(attemptsOf(calls)))[:2], []int{1, 2}) // A thread can start late.
	s.of("call", "")[0].by.stop()
	s.equal("the error of the stop", s.await(s.T, 1, "end", "")[0].Text, "")
}

func (s scene) handlerDeletesItsStream() {
	s.append("job", 0)
	gate := make(chan struct{})
	s.start(consumerSettings{OnCancel: "end"}, func(e consumerEvent) bool { return e.Message == 0 && s.waitFor(gate) })
	s.await(s.T, 1, "call", "")
	s.check(s.client.Delete(s.Context(), s.name+"/job"))
	for _, n := range []int{1, 2} { // These requests renew the lease of the deleted stream.
		s.awaitAcknowledged("other", s.append("other", n))
	}
	end := s.append("job", 3)
	close(gate)
	s.awaitAcknowledged("job", end)
	s.equal("the messages", messagesOf(s.of("success", "")), []int{1, 2, 0, 3})
	s.equal("the errors", s.of("error", ""), []consumerEvent(nil))
}

// A stopping shared worker keeps only the stream of its running call, and hands it over in the middle of an append.
func (s scene) stoppingWorker() {
	s.append("slow", 0, 1, 2)
	gate := make(chan struct{})
	first := s.worker("a", consumerSettings{Shared: true, OnCancel: "end"}, func(consumerEvent) bool { return s.waitFor(gate) })
	s.await(s.T, 1, "call", "")
	first.stop()
	s.awaitGroup("the stop", func(g groupStatus) bool { return len(g.Workers) == 1 && g.Workers[0].Stopping })
	s.append("other", 10)
	s.worker("b", consumerSettings{Shared: true}, nil)
	s.await(s.T, 1, "success", "/other")
	s.equal("the ends during the call", len(s.of("end", "")), 0)
	close(gate)
	s.equal("the error", s.await(s.T, 1, "end", "")[0].Text, "")
	var got []string
	for _, e := range s.await(s.T, 4, "success", "") {
		got = append(got, fmt.Sprint(strings.TrimPrefix(e.Name, s.name+"-"), e.Message))
	}
	s.equal("the workers and their messages", got, []string{"b10", "a0", "b1", "b2"})
}

// A stream counts as stuck after five seconds, which is beyond the time limit of its request.
func (s scene) hungWebhookCall() {
	s.append("hung", 0, 1, 2)
	s.start(consumerSettings{Seconds: 3, OnCancel: "end"}, func(e consumerEvent) bool { return e.Message == 1 && s.hang(e) })
	s.serveWebhook(2 * time.Minute)
	s.await(s.T, 2, "call", "/hung")
	s.awaitStuckAt(1)
	for _, n := range []int{10, 11} {
		s.awaitAcknowledged("other", s.append("other", n))
	}
	s.equal("the skipped messages", s.skip("hung", ""), 1)
	s.awaitCancel("/hung")
	s.equal("the calls", messagesOf(s.await(s.T, 5, "call", "")), []int{0, 1, 10, 11, 2})
}

// A worker that reaches no node gives up its lease by itself, and does not continue its batch.
func (s scene) partitionedWorker() {
	s.append("s", 0, 1, 2)
	var isCut atomic.Bool
	through := s.behindProxy(func(*http.Request) int {
		if isCut.Load() {
			return http.StatusBadGateway
		}
		return 0
	})
	gate, settings := make(chan struct{}), consumerSettings{Shared: true, LeaseSeconds: 4, OnCancel: "ignore"}
	first := through.worker("a", settings, func(consumerEvent) bool {
		isCut.Store(true)
		return s.waitFor(gate)
	})
	s.await(s.T, 1, "call", "")
	s.awaitError(s.T, "lost its lease")
	s.awaitCancel("/s")
	close(gate)
	s.worker("b", settings, nil)
	s.awaitAcknowledged("s", s.append("s", 3))
	isCut.Store(false)
	first.stop()
	s.await(s.T, 1, "end", "")
	for i, e := range s.of("call", "")[1:] {
		if e.by == first || i == 0 && (e.Message != 0 || e.Attempt < 2) {
			s.Errorf("got the call %v after the partition", e)
		}
	}
}

// The retry begins in the middle of an append.
func (s scene) dataByOffset() {
	s.append("s", 0, 1)
	end := s.append("s", 2, 3, 4)
	var reads atomic.Int64
	s.behindProxy(func(r *http.Request) int {
		if r.URL.Path == "/v1/stream/"+s.name+"/s" && r.URL.Query().Has("offset") {
			reads.Add(1)
		}
		return 0
	}).start(consumerSettings{}, func(e consumerEvent) bool { return e.Message == 3 && e.Attempt == 1 })
	s.awaitAcknowledged("s", end)
	s.equal("the calls", messagesOf(s.of("call", "")), []int{0, 1, 2, 3, 3, 4})
	s.equal("the proxy has seen the reads", reads.Load() >= 2, true)
	for _, e := range s.of("call", "") {
		s.equal("the index and UpToDate", fmt.Sprint(e.Index, e.UpToDate), fmt.Sprint(e.Message, e.Message == 4))
	}
}

func (s scene) proxyRefusesFetch() {
	s.append("s", 0, 1)
	s.behindProxy(func(r *http.Request) int {
		if isFetch(r) {
			return http.StatusForbidden
		}
		return 0
	}).start(consumerSettings{Shared: true}, nil)
	if text := s.await(s.T, 1, "end", "")[0].Text; !strings.Contains(text, "/fetch") {
		s.Errorf("got the error %q, want one with the route", text)
	}
	s.equal("the number of calls", len(s.of("call", "")), 0)
}

// The first worker creates a subscription of the type fetch, and the second one accepts it.
func (s scene) noAccessToWakes() {
	s.behindProxy(func(r *http.Request) int {
		body, _ := peekBody(&r.Body)
		if strings.Contains(r.URL.Path+string(body), "_wakes") {
			return http.StatusForbidden
		}
		return 0
	}).worker("a", consumerSettings{}, nil)
	s.awaitAcknowledged("s", s.append("s", 0))
	s.worker("b", consumerSettings{}, nil)
	s.awaitWorkers(2)
	s.equal("the type", s.group().Type, "fetch")
}

// worker starts one of several consumers of the scene's subscription.
func (s scene) worker(name string, settings consumerSettings, handle func(consumerEvent) bool) *runningConsumer {
	settings.Name, settings.Subscription = s.name+"-"+name, s.name
	return s.start(settings, handle)
}

// waitFor lets a call succeed when the gate is closed, or the scene ends.
func (s scene) waitFor(gate <-chan struct{}) (fails bool) {
	select {
	case <-gate:
	case <-s.Context().Done():
	}
	return false
}

// hang blocks a call until the scene ends. Its stream may get another call only after it is cancelled, if it can be.
func (s scene) hang(e consumerEvent) (fails bool) {
	if !e.by.cancelsCalls() {
		e.by.log.mu.Lock()
		e.by.endCall(e)
		e.by.log.mu.Unlock()
	}
	return s.waitFor(nil)
}

func (s scene) awaitCancel(stream string) {
	s.Helper()
	if s.await(s.T, 1, "call", stream)[0].by.cancelsCalls() {
		s.await(s.T, 1, "cancel", stream)
	} else {
		s.equal("the cancellations", len(s.of("cancel", stream)), 0)
	}
}

func (c *runningConsumer) cancelsCalls() bool {
	if c.process.language == "async" {
		return c.Shared || c.TimeoutSeconds > 0
	}
	return c.process.language != "blocking"
}

// skip returns the number of skipped messages.
func (s scene) skip(stream, offset string) int {
	s.Helper()
	var result struct{ Skipped int }
	body := fmt.Sprintf(`{"stream":%q,"offset":%q}`, s.name+"/"+stream, offset)
	s.check(json.Unmarshal(s.manage(http.MethodPost, "/skip", body), &result))
	return result.Skipped
}

func (s scene) group() (g groupStatus) {
	s.Helper()
	s.check(json.Unmarshal(s.manage(http.MethodGet, "", ""), &g))
	return g
}

func (s scene) awaitGroup(what string, holds func(groupStatus) bool) {
	s.Helper()
	harness.Eventually(s, stepTimeout, what+" of "+s.name, func() error {
		if g := s.group(); !holds(g) {
			time.Sleep(250 * time.Millisecond) // Dozens of scenes poll at once.
			return fmt.Errorf("got %+v", g)
		}
		return nil
	})
}

func (s scene) awaitWorkers(count int) {
	s.Helper()
	s.awaitGroup("the workers", func(g groupStatus) bool { return len(g.Workers) == count })
}

// awaitStuckAt does not prove that a call has begun: a slow commit also leaves a lease without progress.
func (s scene) awaitStuckAt(index int) {
	s.Helper()
	s.awaitGroup("the stuck message", func(g groupStatus) bool {
		for _, stuck := range g.Stuck {
			if stuck.Index == index {
				return true
			}
		}
		return false
	})
}

func attemptsOf(events []consumerEvent) (attempts []int) {
	for _, e := range events {
		attempts = append(attempts, e.Attempt)
	}
	return attempts
}
