package apps

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// pastGrace outlasts the five seconds that a worker gives a cancelled call.
const pastGrace = 7 * time.Second

// One message kills the process of each call that contains it, until the handler gives up at its third crash.
func TestBatchesNarrowDownAfterCrashes(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	cluster := harness.StartCluster(t, 1)
	c := clusterClient(t, cluster)
	var running sync.WaitGroup
	for _, language := range consumerLanguages {
		running.Go(func() {
			t.Run(language, func(t *testing.T) {
				scene{T: t, consumerLog: new(consumerLog), name: language, url: cluster.URLs()[0], client: c}.crashLoop(language)
			})
		})
	}
	running.Wait()
}

func (s scene) crashLoop(language string) {
	const poison, crashesMax = 13, 3
	end := s.append("s", numbers(0, 20)...)
	isFatal := func(e consumerEvent) bool { return slices.Contains(e.Messages, poison) && e.Crashes < crashesMax }
	for kills := 0; s.acknowledged(s.name+"/s") != end; kills++ {
		s.equal("the loop ends", kills < 10, true)
		s.process = startConsumerProcess(s.T, language)
		s.start(consumerSettings{BatchSize: 8, LeaseSeconds: 4}, func(e consumerEvent) bool {
			if isFatal(e) {
				s.add(consumerEvent{Kind: "fatal"})
				s.waitFor(nil)
			}
			return false
		})
		harness.Eventually(s, stepTimeout, "a fatal call, or the end", func() error {
			if len(s.of("fatal", "")) == kills && s.acknowledged(s.name+"/s") != end {
				return errors.New("the worker has not got there")
			}
			return nil
		})
		s.process.kill()
	}
	var handled, givenUp []int
	for _, e := range s.of("success", "") {
		if e.Crashes < crashesMax {
			handled = append(handled, e.Messages...)
		} else {
			givenUp = append(givenUp, e.Messages...)
		}
	}
	slices.Sort(handled)
	s.equal("the dead letters", slices.Compact(givenUp), []int{poison})
	s.equal("the other messages", slices.Compact(handled), append(numbers(0, poison), numbers(poison+1, 20)...))
}

// With one slot, the other stream must wait too. The driver detects each overlap.
func (s scene) rewindDuringASlowCall(concurrency int) {
	s.append("s", 0, 1)
	gate := make(chan struct{})
	s.start(consumerSettings{Concurrency: concurrency}, func(e consumerEvent) bool { return e.Message == 1 && s.waitFor(gate) })
	s.await(s.T, 2, "call", "")
	s.rewind("s")
	s.append("other", 10)
	time.Sleep(pastGrace)
	if concurrency > 1 {
		s.await(s.T, 1, "success", "/other")
	}
	s.equal("the calls", messagesOf(s.of("call", "/s")), []int{0, 1})
	close(gate)
	s.equal("the messages", messagesOf(s.await(s.T, 4, "success", "/s")), []int{0, 1, 0, 1})
	s.await(s.T, 1, "success", "/other")
}

// The hung message is the last of its stream, so no later lease shows that the cursor has passed it.
func (s scene) skipFreesTheOnlySlot(rewindsFirst bool) {
	s.append("hung", 0)
	s.start(consumerSettings{Concurrency: 1, OnCancel: "ignore"}, func(e consumerEvent) bool { return e.Message == 0 && s.hang(e) })
	s.await(s.T, 1, "call", "")
	if rewindsFirst {
		s.rewind("hung")
		time.Sleep(pastGrace)
		s.awaitStuckAt(0)
	}
	s.equal("the skipped messages", s.skip("hung", ""), 1)
	s.awaitAcknowledged("other", s.append("other", 10))
	s.awaitAcknowledged("hung", s.append("hung", 1))
	s.equal("the calls", messagesOf(s.of("call", "")), []int{0, 10, 1})
}

// The scene repeats the wake itself, as a new leader would.
func (s scene) webhookRequestsShareTheirSlots() {
	s.append("slow", 0)
	gate := make(chan struct{})
	s.start(consumerSettings{Seconds: 3, Concurrency: 1}, func(e consumerEvent) bool { return e.Message == 0 && s.waitFor(gate) })
	request, last := s.serveWebhook(2 * time.Minute)
	s.await(s.T, 1, "call", "")
	end := s.append("other", 1)
	wake := last.Load()
	s.equal("the status", request(s.name, wake[0], wake[1]), http.StatusServiceUnavailable)
	close(gate)
	s.awaitAcknowledged("other", end)
	s.equal("the calls", messagesOf(s.of("call", "")), []int{0, 1})
}

// The first worker reports one error, and is cut off for good during its second call.
func (s scene) crashesAndErrorsCountSeparately() {
	s.append("s", 0, 1)
	var isCut atomic.Bool
	var before atomic.Pointer[consumerEvent]
	s.behindProxy(func(*http.Request) int {
		if isCut.Load() {
			return http.StatusBadGateway
		}
		return 0
	}).worker("a", consumerSettings{Shared: true, LeaseSeconds: 4}, func(e consumerEvent) bool {
		if e.Attempt-e.Crashes == 1 {
			return true
		}
		before.Store(&e)
		isCut.Store(true)
		s.add(consumerEvent{Kind: "cut"})
		return s.waitFor(nil)
	})
	s.await(s.T, 1, "cut", "")
	s.worker("b", consumerSettings{Shared: true}, nil)
	if e := s.await(s.T, 1, "success", "")[0]; e.Crashes <= before.Load().Crashes || e.Crashes > e.Attempt-2 {
		s.Errorf("got attempt %d with %d crashes", e.Attempt, e.Crashes)
	}
}

func (s scene) chosenRetryDelay(batchSize int) {
	s.append("limited", 0, 1)
	s.start(consumerSettings{Concurrency: 1, RetrySeconds: 1e6, BatchSize: batchSize}, func(e consumerEvent) bool { return e.Message == 0 })
	s.await(s.T, 1, "call", "/limited")
	s.awaitAcknowledged("other", s.append("other", 10))
	time.Sleep(2 * time.Second) // longer than the normal backoff
	s.equal("the calls", messagesOf(s.of("call", "")), []int{0, 10})
	s.awaitGroup("the timer", func(g groupStatus) bool { return g.Waiting == 1 && len(g.Stuck) == 0 })
	s.equal("the errors", len(s.of("error", "/limited")), 0)
}

func (s scene) batchesNarrowDownToTheBadMessage() {
	s.append("s", numbers(0, 20)...)
	s.start(consumerSettings{BatchSize: 8}, func(e consumerEvent) bool { return slices.Contains(e.Messages, 13) })
	s.await(s.T, 2, "error", "/s")
	s.awaitStuckAt(13)
	s.equal("the skipped messages", s.skip("s", ""), 1)
	s.equal("the successes", batchesOf(s.await(s.T, 4, "success", "")), [][]int{numbers(0, 8), numbers(8, 12), {12}, numbers(14, 20)})
	calls := s.of("call", "")
	s.equal("the calls", batchesOf(calls[1:8]), [][]int{numbers(8, 16), numbers(8, 12), numbers(12, 16), {12, 13}, {12}, {13}, {13}})
	s.equal("the attempts", attemptsOf(calls[:8]), []int{1, 1, 1, 1, 1, 1, 1, 2})
	for _, e := range calls {
		s.equal("the indexes", e.Indexes, e.Messages)
	}
}

func (s scene) batchesNarrowDownAfterATimeout() {
	end := s.append("s", numbers(0, 8)...)
	s.start(consumerSettings{BatchSize: 8, TimeoutSeconds: 3, OnCancel: "ignore"}, func(e consumerEvent) bool {
		return len(e.Messages) > 1 && s.hang(e)
	})
	s.awaitAcknowledged("s", end)
	s.awaitCancel("/s")
	s.awaitError(s.T, "timed out")
	if calls, isExact := s.callsAfterAHungBatch(); isExact {
		s.equal("the calls", batchesOf(calls[:2]), [][]int{numbers(0, 8), {0}})
		s.equal("the attempts", attemptsOf(calls[:2]), []int{1, 1})
	}
}

// callsAfterAHungBatch returns the calls with the longest first, because its thread can start late. They are not exact if a
// stalled machine has also timed out a single message, for which the handler never hangs.
func (s scene) callsAfterAHungBatch() (calls []consumerEvent, isExact bool) {
	calls = s.of("call", "")
	slices.SortStableFunc(calls, func(a, b consumerEvent) int { return len(b.Messages) - len(a.Messages) })
	return calls, !slices.ContainsFunc(s.of("error", "/s"), func(e consumerEvent) bool { return strings.Contains(e.Text, "timed out") })
}

// The timeout uses up the turn of a shared worker, which then gives the stream back after one message.
func (s scene) singleMessagesOutlastTheirTurn() {
	end := s.append("s", numbers(0, 4)...)
	s.start(consumerSettings{Shared: true, BatchSize: 4, TimeoutSeconds: 6, OnCancel: "end"}, func(e consumerEvent) bool {
		return len(e.Messages) > 1 && s.hang(e)
	})
	s.awaitAcknowledged("s", end)
	if calls, isExact := s.callsAfterAHungBatch(); isExact {
		s.equal("the calls", batchesOf(calls), [][]int{numbers(0, 4), {0}, {1}, {2}, {3}})
	}
}

// The first worker retries once itself, and then leaves the batch to another one.
func (s scene) wholeBatchAfterAChosenDelay() {
	end := s.append("s", numbers(0, 8)...)
	settings := consumerSettings{Shared: true, BatchSize: 8, RetrySeconds: 1}
	first := s.worker("a", settings, func(consumerEvent) bool { return true })
	s.await(s.T, 2, "call", "/s")
	first.stop()
	s.await(s.T, 1, "end", "")
	s.worker("b", settings, nil)
	s.awaitAcknowledged("s", end)
	for i, e := range s.of("call", "") {
		s.equal("the batch", e.Messages, numbers(0, 8))
		s.equal("the attempt", e.Attempt, i+1)
	}
}

// The first call times out, and each later message is rate-limited once.
func (s scene) searchOutlastsChosenDelays() {
	end := s.append("s", 0, 1)
	s.start(consumerSettings{BatchSize: 8, TimeoutSeconds: 3, RetrySeconds: 1, OnCancel: "ignore"}, func(e consumerEvent) bool {
		if len(e.Messages) > 1 {
			return s.hang(e)
		}
		return e.Attempt == 1
	})
	s.awaitAcknowledged("s", end)
	if calls, isExact := s.callsAfterAHungBatch(); isExact {
		s.equal("the calls", batchesOf(calls[:3]), [][]int{{0, 1}, {0}, {0}})
	}
}

// The message is alone in its stream when it first fails, so no search has led to it.
func (s scene) failedMessageIsRetriedAlone() {
	s.append("s", 0)
	gate := make(chan struct{})
	s.start(consumerSettings{BatchSize: 8}, func(e consumerEvent) bool {
		s.waitFor(gate)
		return e.Message == 0 && e.Attempt == 1
	})
	s.await(s.T, 1, "call", "")
	end := s.append("s", 1, 2)
	close(gate)
	s.awaitAcknowledged("s", end)
	s.equal("the calls", batchesOf(s.of("call", "")), [][]int{{0}, {0}, {1, 2}})
}

// The worker must not start its second message, although it has already downloaded it with the same append.
func (s scene) pauseAndNewLease(isShared bool) {
	end := s.append("s", 0, 1)
	gate := make(chan struct{})
	var fetches atomic.Int64
	through := s.behindProxy(func(r *http.Request) int {
		if isFetch(r) {
			fetches.Add(1)
		}
		return 0
	})
	through.start(consumerSettings{Shared: isShared, LeaseSeconds: 60}, func(consumerEvent) bool { return s.waitFor(gate) })
	s.await(s.T, 1, "call", "")
	s.manage(http.MethodPost, "/lease", `{"lease_ttl_ms":40000}`)
	s.manage(http.MethodPost, "/pause", "")
	before := fetches.Load()
	harness.Eventually(s, stepTimeout, "a response during the pause", func() error {
		if fetches.Load() < before+2 {
			return errors.New("the worker has not fetched again")
		}
		return nil
	})
	close(gate)
	s.await(s.T, 1, "success", "")
	time.Sleep(time.Second) // time for a wrong call
	s.equal("the calls during the pause", messagesOf(s.of("call", "")), []int{0})
	s.manage(http.MethodPost, "/resume", "")
	s.awaitAcknowledged("s", end)
	s.equal("the calls", messagesOf(s.of("call", "")), []int{0, 1})
	s.equal("the errors", s.of("error", ""), []consumerEvent(nil))
}

// rewind returns when the worker has noticed it.
func (s scene) rewind(stream string) {
	s.Helper()
	s.manage(http.MethodPost, "/rewind", `{"stream":"`+s.name+"/"+stream+`","offset":"-1"}`)
	s.awaitError(s.T, "lost its lease")
}

func batchesOf(events []consumerEvent) (batches [][]int) {
	for _, e := range events {
		batches = append(batches, e.Messages)
	}
	return batches
}
