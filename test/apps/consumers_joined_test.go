package apps

// The scenes in which one call of a batch handler covers several streams.

import (
	"fmt"
	"net/http"
	"path"
	"slices"
	"sync/atomic"
	"time"
)

// appendPairs gives stream i the messages 10i and 10i+1, so that the first fetch finds them all. It returns the tails.
func (s scene) appendPairs(streams int) (ends []string) {
	s.manage(http.MethodPut, "", `{"type":"fetch","pattern":"`+s.name+`/*","lease_ttl_ms":120000}`)
	for i := range streams {
		ends = append(ends, s.append(fmt.Sprint(i), 10*i, 10*i+1))
	}
	return ends
}

// awaitPairs waits until all streams of appendPairs are done, and returns the messages of the successful calls, sorted.
func (s scene) awaitPairs(ends []string) []int {
	s.Helper()
	for i, end := range ends {
		s.awaitAcknowledged(fmt.Sprint(i), end)
	}
	return s.successfulMessages()
}

func (s scene) successfulMessages() []int {
	return slices.Sorted(slices.Values(slices.Concat(batchesOf(s.of("success", ""))...)))
}

func (s scene) callCoversSeveralStreams(batchSize, streamsPerCall, wantSize int) {
	ends := s.appendPairs(6)
	s.start(consumerSettings{Concurrency: 1, BatchSize: batchSize, StreamsPerCall: streamsPerCall}, nil)
	s.equal("the messages", s.awaitPairs(ends), []int{0, 1, 10, 11, 20, 21, 30, 31, 40, 41, 50, 51})
	calls := s.of("call", "")
	s.equal("the size of the first call", len(calls[0].Messages), wantSize)
	for _, e := range calls {
		s.equal("the limits hold", len(e.Messages) <= wantSize, true)
		for i, message := range e.Messages {
			s.equal("the info", fmt.Sprint(path.Base(e.Streams[i]), e.Indexes[i]), fmt.Sprint(fmt.Sprint(message/10), message%10))
			s.equal("the order", message%10, i%2)
		}
	}
}

// Free slots must not take the streams that fit into one call.
func (s scene) callsFillBeforeSlots() {
	ends := s.appendPairs(6)
	s.start(consumerSettings{Concurrency: 16, BatchSize: 100, StreamsPerCall: 4}, nil)
	s.equal("the messages", s.awaitPairs(ends), []int{0, 1, 10, 11, 20, 21, 30, 31, 40, 41, 50, 51})
	var sizes []int
	for _, e := range s.of("call", "") {
		sizes = append(sizes, len(e.Messages))
	}
	s.equal("the sizes of the calls", slices.Sorted(slices.Values(sizes)), []int{4, 8})
}

func (s scene) joinedCallNarrowsDown() {
	ends := s.appendPairs(3)
	s.start(consumerSettings{Concurrency: 1, BatchSize: 8, StreamsPerCall: 4}, func(e consumerEvent) bool {
		return slices.Contains(e.Messages, 11)
	})
	s.await(s.T, 2, "error", "/1")
	s.awaitAcknowledged("0", ends[0])
	s.awaitAcknowledged("2", ends[2])
	s.equal("the messages", s.successfulMessages(), []int{0, 1, 10, 20, 21})
	s.equal("the size of the first call", len(s.of("call", "")[0].Messages), 6)
	calls := slices.DeleteFunc(s.of("call", "/1"), func(e consumerEvent) bool { return len(e.Messages) == 6 })
	s.equal("the calls", batchesOf(calls[:4]), [][]int{{10, 11}, {10}, {11}, {11}})
	s.equal("the attempts", attemptsOf(calls[:4]), []int{1, 1, 1, 2})
	s.equal("the errors of other streams", len(s.of("error", "/0"))+len(s.of("error", "/2")), 0)
}

// The timer of one stream must not hold up the others of its call.
func (s scene) joinedCallIsDelayed() {
	ends := s.appendPairs(3)
	settings := consumerSettings{Concurrency: 1, BatchSize: 8, StreamsPerCall: 4, RetrySeconds: 86400}
	s.start(settings, func(e consumerEvent) bool { return slices.Contains(e.Messages, 10) })
	s.awaitAcknowledged("0", ends[0])
	s.awaitAcknowledged("2", ends[2])
	s.equal("the size of the first call", len(s.of("call", "")[0].Messages), 6)
	s.equal("the messages", s.successfulMessages(), []int{0, 1, 20, 21})
	s.equal("the errors", len(s.of("error", "")), 0)
}

func (s scene) joinedCallTimesOut() {
	ends := s.appendPairs(3)
	settings := consumerSettings{Concurrency: 1, BatchSize: 8, StreamsPerCall: 4, TimeoutSeconds: 3, OnCancel: "end"}
	s.start(settings, func(e consumerEvent) bool { return len(e.Messages) > 2 && s.hang(e) })
	s.equal("the messages", slices.Compact(s.awaitPairs(ends)), []int{0, 1, 10, 11, 20, 21})
	s.awaitError(s.T, "timed out")
}

// The skip revokes the lease of a stream that has joined the call. The call ignores its cancellation.
func (s scene) joinedCallLosesALease(shared bool) {
	ends, gate := s.appendPairs(3), make(chan struct{})
	var isHanging atomic.Bool
	settings := consumerSettings{Concurrency: 1, BatchSize: 8, StreamsPerCall: 4, Shared: shared, OnCancel: "ignore"}
	s.start(settings, func(e consumerEvent) bool {
		if isHanging.Swap(true) {
			return false
		}
		if shared {
			return s.hang(e)
		}
		return !s.waitFor(gate)
	})
	first := s.await(s.T, 1, "call", "")[0]
	s.equal("the size of the first call", len(first.Messages), 6)
	s.equal("the skipped messages", s.skip(path.Base(first.Streams[5]), "now"), 2)
	if !shared {
		time.Sleep(pastGrace)
		s.equal("the calls beside the abandoned one", len(s.of("call", "")), 1)
		close(gate)
	}
	s.equal("the messages", s.awaitPairs(ends), slices.Sorted(slices.Values(first.Messages[:4])))
}
