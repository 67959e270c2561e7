package promises

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"mainstem/test/harness"
)

const timerDelay = 30 * 24 * time.Hour // the longest one

// timed names a subscription and the folder of its streams.
func (d *dataset) timed() string { return d.prefix + "-timed" }

func (d *dataset) timedPath(stream string) string {
	return harness.StreamPath(d.timed() + "/" + stream)
}

// firstTimedConfig is the configuration with which storeTimers creates its subscription.
func (d *dataset) firstTimedConfig() string {
	return fmt.Sprintf(`{"type":"fetch","patterns":["%[1]s/orders/*","%[1]s/carts/*"],"from":"start","lease_ttl_ms":600000}`, d.timed())
}

// storeTimers leaves a subscription with a changed pattern list and an exclusion, and a timer on the second message of a
// stream. A label records the timer's age.
func storeTimers(d *dataset) {
	path := subscriptionPath(d.timed())
	d.request(201, "PUT", path, asJSON, d.firstTimedConfig())
	d.request(201, "PUT", d.timedPath("orders/1"), asJSON+fmt.Sprint("Stream-Labels stored=", time.Now().Unix()), "[0,1]")
	got := d.fetchFrom(d.timed(), 1)
	if len(got) != 1 {
		d.t.Fatalf("got the batches %+v, want one", got)
	}
	d.fetchFrom(d.timed(), 0, ack{Stream: got[0].Stream, Lease: got[0].Lease, NextIndex: 1, Error: "not due", RetryAfter: timerDelay.Milliseconds()})
	d.operate(path+"/patterns",
		fmt.Sprintf(`{"patterns":["%[1]s/orders/*","%[1]s/carts/*","%[1]s/users/*"],"exclude":["%[1]s/users/test"],"from":"start"}`, d.timed()))
	d.awaitFact(question{method: "GET", path: path}, ".waiting_streams", "1")
}

func resumeTimers(d *dataset) {
	path := subscriptionPath(d.timed())
	var stored int64
	_, err := fmt.Sscanf(d.request(200, "HEAD", d.timedPath("orders/1"), "", "").Header.Get("Stream-Labels"), "stored=%d", &stored)
	must(d.t, err)
	want := []string{d.timed() + "/carts/1 from 0", d.timed() + "/orders/1 from 1", d.timed() + "/users/1 from 0"}
	if due := time.Unix(stored, 0).Add(timerDelay); time.Until(due) > time.Hour { // In an older fixture, the timer has fired.
		var status struct {
			Streams []struct {
				RetryAt int64 `json:"retry_at"`
			}
		}
		body := d.request(200, "GET", path+"?view=lag", "", "").Body
		must(d.t, json.Unmarshal(body, &status))
		if len(status.Streams) != 1 || time.UnixMilli(status.Streams[0].RetryAt).Sub(due).Abs() > time.Hour {
			d.t.Fatalf("got the status %s, want one timer that is due at %v", body, due)
		}
		if got := d.fetchFrom(d.timed(), 1); len(got) != 0 {
			d.t.Fatalf("got %+v before the timer is due", got)
		}
	}
	d.operate(path+"/rewind", fmt.Sprintf(`{"stream":"%s/orders/1","offset":"index:1"}`, d.timed()))

	d.request(200, "PUT", path, asJSON, d.firstTimedConfig()) // A worker can still have the former list.
	for _, stream := range []string{"users/test", "other/1", "carts/1", "users/1"} {
		d.request(201, "PUT", d.timedPath(stream), asJSON, "0")
	}
	harness.Eventually(d.t, settleTimeout, "the messages of "+d.timed(), func() error {
		var got []string
		for _, b := range d.fetchFrom(d.timed(), 10) { // It repeats the leases of the earlier requests.
			got = append(got, fmt.Sprint(b.Stream, " from ", b.Index))
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

// storeWillMark checks that the stream of storeCloseReasons is known to end with its will, unlike that of storeStatedReasons.
func storeWillMark(d *dataset) {
	d.expect("HEAD", "abandoned", "Stream-Close-Will", "true")
	d.expect("GET", "abandoned", "Stream-Close-Will", "true")
	d.expect("HEAD", "stillborn", "Stream-Close-Will", "")
}
