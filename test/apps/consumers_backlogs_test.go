package apps

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"mainstem/test/tiers"
)

// downloadMeter is a proxy that logs an event for each downloaded batch, with its size in Message and the number of
// earlier calls in ID.
type downloadMeter struct {
	log      *consumerLog
	byOffset bool
}

func TestLaggingConsumersDownloadLittleMoreThanTheyHandle(t *testing.T) {
	tiers.Require(t, tiers.Release)
	scenes := map[string]func(scene){}
	for _, callTime := range []time.Duration{time.Millisecond, 50 * time.Millisecond, time.Second} {
		for _, mode := range []string{"shared-inline", "shared-offset", "exclusive-inline", "exclusive-offset"} {
			scenes[fmt.Sprint(mode, "-", callTime)] = func(s scene) {
				s.downloadRatio(callTime, strings.HasPrefix(mode, "shared"), strings.HasSuffix(mode, "offset"))
			}
		}
	}
	playScenes(t, scenes)
}

// Each stream has work for 40 turns. Only a shared worker may end its turn within an append, so it gets a single one.
func (s scene) downloadRatio(callTime time.Duration, isShared, byOffset bool) {
	total := int(40 * time.Second / callTime)
	perAppend := total / 40
	if isShared {
		perAppend = total
	}
	for from := 0; from < total; from += perAppend {
		s.append("a", numbers(from, from+perAppend)...)
		s.append("b", numbers(from, from+perAppend)...)
	}
	s.startMetered(callTime, isShared, byOffset)
	const warmUp, measured = 2, 10
	downloads, downloaded := s.await(s.T, warmUp+measured+1, "download", ""), 0
	for _, e := range downloads[warmUp:][:measured] {
		downloaded += e.Message
	}
	handled := int(downloads[warmUp+measured].ID - downloads[warmUp].ID)
	s.Logf("downloaded %d messages for %d calls", downloaded, handled)
	s.equal("the download is at most four times the work", downloaded <= 4*handled, true)
}

// Even a turn of five seconds has room for only 26 calls.
func (s scene) slowHandlerGetsSmallBatches(byOffset bool) {
	s.append("a", numbers(0, 1000)...)
	s.append("b", numbers(0, 1000)...)
	s.startMetered(200*time.Millisecond, true, byOffset)
	s.await(s.T, 27, "call", "") // Until the first turn is over, each repeated request gets a whole stream.
	before := len(s.of("download", ""))
	for _, e := range s.await(s.T, before+3, "download", "")[before:] {
		if e.Message > 2*26 {
			s.Errorf("got a batch of %d messages", e.Message)
		}
	}
	calls := messagesOf(s.of("call", "/a"))
	s.equal("the calls", calls, numbers(0, len(calls)))
}

// After a slow call, the worker asks for two messages. Its stop must still finish the append.
func (s scene) smallBatchesKeepAppendsWhole() {
	end := s.append("s", -1)
	gate := make(chan struct{})
	worker := s.start(consumerSettings{}, func(e consumerEvent) bool {
		if e.Message < 0 {
			time.Sleep(time.Second)
		}
		return e.Message == 0 && s.waitFor(gate)
	})
	s.awaitAcknowledged("s", end)
	s.append("s", numbers(0, 10)...)
	s.await(s.T, 2, "call", "")
	worker.stop()
	time.Sleep(time.Second) // The blocking client polls for its stop.
	close(gate)
	s.await(s.T, 1, "end", "")
	s.equal("the calls", messagesOf(s.of("call", "")), numbers(-1, 10))
}

func (s scene) startMetered(callTime time.Duration, isShared, byOffset bool) {
	s.url = serveProxy(s.T, strings.TrimPrefix(s.url, "http://"), downloadMeter{s.consumerLog, byOffset})
	s.start(consumerSettings{Shared: isShared, Concurrency: 1}, func(consumerEvent) bool {
		time.Sleep(callTime)
		return false
	})
}

func (m downloadMeter) RoundTrip(r *http.Request) (*http.Response, error) {
	if m.byOffset {
		r.Header.Set("Authorization", serviceCredential)
	}
	res, err := http.DefaultTransport.RoundTrip(r)
	if err != nil || res.StatusCode != http.StatusOK {
		return res, err
	}
	text, err := peekBody(&res.Body)
	var fetched struct{ Streams []struct{ Messages []int } }
	var messages []int
	if m.byOffset && r.URL.Query().Has("offset") {
		json.Unmarshal(text, &messages)
	} else if isFetch(r) && !m.byOffset {
		json.Unmarshal(text, &fetched)
	}
	for _, batch := range fetched.Streams {
		messages = append(messages, batch.Messages...)
	}
	if len(messages) > 0 {
		m.log.add(consumerEvent{Kind: "download", Message: len(messages), ID: int64(len(m.log.of("call", "")))})
	}
	return res, err
}
