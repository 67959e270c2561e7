package promises

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"reflect"
	"slices"
	"strconv"
	"time"

	"mainstem/test/harness"
)

// batch is a leased stream in a fetch response.
type batch struct {
	Stream                string
	Crashes               int
	Lease, Index, Attempt int
	NextIndex             int `json:"next_index"`
}

type ack struct {
	Stream     string `json:"stream"`
	Lease      int    `json:"lease"`
	NextIndex  int    `json:"next_index"`
	Keep       bool   `json:"keep,omitempty"`
	Error      string `json:"error,omitempty"`
	RetryAfter int64  `json:"retry_after_ms,omitempty"`
}

const handlerError = "the mailbox is full"

// group names a subscription and the folder of its streams. Like the backlog, it changes while no client writes.
func (d *dataset) group() string { return d.prefix + "-group" }

func (d *dataset) fetch(maxStreams int, acks ...ack) []batch {
	d.t.Helper()
	return d.fetchFrom(d.group(), maxStreams, acks...)
}

func (d *dataset) fetchFrom(subscription string, maxStreams int, acks ...ack) []batch {
	d.t.Helper()
	body, err := json.Marshal(map[string]any{"worker": "host/1", "max_streams": maxStreams, "wait_ms": 0, "acks": acks})
	must(d.t, err)
	var response struct{ Streams []batch }
	must(d.t, json.Unmarshal(d.request(200, "POST", subscriptionPath(subscription)+"/fetch", asJSON, string(body)).Body, &response))
	return response.Streams
}

// storeGroup leaves a consumer group with a leased, a failing and a waiting stream. Two cursors are inside an append.
func storeGroup(d *dataset) {
	d.request(201, "PUT", subscriptionPath(d.group()), asJSON,
		fmt.Sprintf(`{"type":"fetch","pattern":"%s/*","from":"start","lease_ttl_ms":600000}`, d.group()))
	for _, stream := range []string{"leased", "failing", "waiting"} {
		d.request(201, "PUT", harness.StreamPath(d.group()+"/"+stream), asJSON, "[0,1,2]")
	}
	got := d.fetch(2)
	if len(got) != 2 {
		d.t.Fatalf("got the batches %+v, want two", got)
	}
	d.fetch(0, ack{Stream: got[0].Stream, Lease: got[0].Lease, NextIndex: 1, Keep: true},
		ack{Stream: got[1].Stream, Lease: got[1].Lease, NextIndex: 2, Error: handlerError})
}

// resumeGroup checks the stored error, the attempt count and the cursors. In a fixture, the lease has expired.
func resumeGroup(d *dataset) {
	status := question{method: "GET", path: subscriptionPath(d.group())}.ask(d.t, d.client)
	if !slices.Contains(slices.Collect(maps.Values(status)), strconv.Quote(handlerError)) {
		d.t.Errorf("the status of %s lacks the handler's error: %v", d.group(), status)
	}
	got, want := map[string][]int{}, map[string][]int{"leased": {1, 2}, "failing": {2}, "waiting": {0, 1, 2}}
	harness.Eventually(d.t, settleTimeout, "the messages of "+d.group(), func() error {
		var acks []ack
		for _, b := range d.fetch(len(want)) {
			stream := path.Base(b.Stream)
			if stream == "failing" && b.Attempt != 2 {
				d.t.Errorf("got %+v, want attempt 2", b)
			}
			for index := b.Index; index < b.NextIndex; index++ {
				got[stream] = append(got[stream], index)
			}
			acks = append(acks, ack{Stream: b.Stream, Lease: b.Lease, NextIndex: b.NextIndex})
		}
		d.fetch(0, acks...)
		if !reflect.DeepEqual(got, want) {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
}

// storeMessageIDs leaves three IDs, of which the first has lost its message to a trim. A label records their age.
func storeMessageIDs(d *dataset) {
	d.send(201, "PUT", "identified", asJSON+fmt.Sprint("Stream-Labels stored=", time.Now().Unix()), "")
	second := d.send(204, "POST", "identified", asJSON+"Stream-Message-Id trimmed", "0")
	d.send(204, "POST", "identified", asJSON+"Stream-Message-Ids a=1,b=2", "[1,2,3]")
	d.send(204, "PATCH", "identified", d.trimHeader+" "+second, "")
}

func resumeMessageIDs(d *dataset) {
	const surelyRemembered = 6 * 24 * time.Hour // An older fixture may have forgotten its IDs.
	var stored int64
	_, err := fmt.Sscanf(d.request(200, "HEAD", d.path("identified"), "", "").Header.Get("Stream-Labels"), "stored=%d", &stored)
	must(d.t, err)
	if time.Since(time.Unix(stored, 0)) < surelyRemembered {
		d.send(204, "POST", "identified", asJSON+"Stream-Message-Ids a=1,b=2", "[1,2,3]")
	}
	// The trimmed ID lasts for a day from feature level 14 on, and the dataset can have any age and level.
	first := d.request(204, "POST", d.path("identified"), asJSON+"Stream-Message-Id trimmed", "4")
	id := "trimmed"
	if first.Header.Get("Stream-Duplicate") == "true" {
		if age := time.Since(time.Unix(stored, 0)); age > 25*time.Hour {
			d.t.Errorf("a trimmed ID is remembered after %v", age)
		}
		id = "new"
	}
	for range 2 {
		d.send(204, "POST", "identified", asJSON+"Stream-Message-Id "+id, "4")
	}
	d.await("identified", "-1", "[1,2,3,4]")
}
