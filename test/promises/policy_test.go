package promises

import (
	"fmt"
	"slices"
	"strings"

	"mainstem/test/harness"
)

const mediumBytes = 6 << 10 // A node stores such an append once if the rate exceeds storage.write_once_above.

// paused names a subscription and the folder of its streams.
func (d *dataset) paused() string { return d.prefix + "-paused" }

// storePaused leaves a paused subscription with a changed lease period, a message that has crashed its worker, and the
// count of a message that retention has removed.
func storePaused(d *dataset) {
	path := subscriptionPath(d.paused())
	status := question{method: "GET", path: path}
	d.request(201, "PUT", path, asJSON,
		fmt.Sprintf(`{"type":"fetch","pattern":"%s/*","from":"start","lease_ttl_ms":1000}`, d.paused()))
	d.request(201, "PUT", harness.StreamPath(d.paused()+"/poison"), asJSON, "[0,1]")
	harness.Eventually(d.t, settleTimeout, "a lease of "+d.paused(), func() error {
		if got := d.fetchFrom(d.paused(), 1); len(got) != 1 {
			return fmt.Errorf("got %+v", got)
		}
		return nil
	})
	harness.Eventually(d.t, settleTimeout, "the expiry of the lease", func() error {
		if got := status.ask(d.t, d.client); got[".workers[0].streams"] == "1" {
			return fmt.Errorf("got %v", got)
		}
		return nil
	})
	d.operate(path+"/lease", `{"lease_ttl_ms":600000}`)
	d.operate(path+"/pause", "")

	lossy := harness.StreamPath(d.paused() + "/lossy")
	d.request(201, "PUT", lossy, asJSON+"Stream-Retention-Bytes 6", "10000")
	d.request(204, "POST", lossy, asJSON, "20000")
	d.awaitFact(status, ".lost_streams", "1")
}

func resumePaused(d *dataset) {
	path := subscriptionPath(d.paused())
	status := question{method: "GET", path: path}.ask(d.t, d.client)
	if status[".paused_at"] == "" || status[".lease_ttl_ms"] != "600000" || status[".lost_streams"] != "1" {
		d.t.Fatalf("got the status %v, want a pause, a lease period of 600000 ms and one lost stream", status)
	}
	if got := d.fetchFrom(d.paused(), 2); len(got) != 0 {
		d.t.Fatalf("got %+v during the pause", got)
	}
	d.operate(path+"/resume", "")
	harness.Eventually(d.t, settleTimeout, "the crashed message of "+d.paused(), func() error {
		got := d.fetchFrom(d.paused(), 2) // It repeats the leases of the earlier requests.
		for _, b := range got {
			if strings.HasSuffix(b.Stream, "/poison") && b.Index == 0 && b.Attempt == 2 && b.Crashes == 1 {
				return nil
			}
		}
		return fmt.Errorf("got %+v", got)
	})
}

// operate sends the request of an operator for a subscription.
func (d *dataset) operate(path, body string) {
	d.t.Helper()
	d.request(204, "POST", path, asJSON, body)
}

func storeWriteOnce(d *dataset) { d.storeMediumAppends("medium") }

// storeMediumAppends leaves packed bodies that share their disk blocks with a trimmed one and with a deleted stream.
func (d *dataset) storeMediumAppends(stream string) {
	d.send(201, "PUT", stream, asBinary, "")
	d.send(201, "PUT", stream+"-neighbour", asBinary, "")
	for _, size := range slices.Concat(slices.Repeat([]int{15 << 10}, 5), slices.Repeat([]int{2100}, 8)) { // the exempt burst
		d.request(204, "POST", d.path(stream+"-neighbour"), asBinary, strings.Repeat("b", size))
	}
	second := d.send(204, "POST", stream, asBinary, noise(mediumBytes, 7))
	d.send(204, "POST", stream, asBinary, noise(mediumBytes, 8))
	d.send(204, "POST", stream+"-neighbour", asBinary, noise(mediumBytes, 9))
	d.send(204, "POST", stream, asBinary, strings.Repeat("m", mediumBytes))
	d.send(204, "PATCH", stream, d.trimHeader+" "+second, "")
	d.send(204, "DELETE", stream+"-neighbour", "", "")
	d.await(stream, "-1", noise(mediumBytes, 8)+strings.Repeat("m", mediumBytes))
}

func resumeWriteOnce(d *dataset) {
	d.send(204, "POST", "medium", asBinary, noise(mediumBytes, 10))
	d.await("medium", "-1", noise(mediumBytes, 8)+strings.Repeat("m", mediumBytes)+noise(mediumBytes, 10))
}
