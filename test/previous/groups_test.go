package previous

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

const groupPath = "__ds/subscriptions/group"

type leasedBatch struct {
	Stream  string
	Lease   uint64
	Crashes int
}

// groupRequests notes only what a step is about, because tokens and times differ between runs.
func groupRequests(s *session) {
	s.serve()
	s.prepare("PUT "+groupPath, asJSON, `{"type":"fetch","pattern":"jobs/*","lease_ttl_ms":1000}`)
	s.prepare("PUT jobs/expiring", asJSON+"Stream-TTL: 1", "0")
	s.prepare("PUT jobs/first", asJSON, "[0,1]")
	s.prepare("PUT jobs/second", asJSON, "[0,1]")
	time.Sleep(1500 * time.Millisecond)
	s.fetch("GET jobs/expiring", "", "")
	s.noteFields("neglected group", s.prepare("GET "+groupPath, "", ""), "unattended_since", "lost_bytes")
	var lags struct{ Streams []struct{ Lag int } }
	_ = json.Unmarshal(s.prepare("GET "+groupPath+"?view=lag", "", "").Body, &lags)
	s.note("lag of a group", []string{fmt.Sprint(lags.Streams)})

	s.lease("dead")
	time.Sleep(1500 * time.Millisecond)
	b := s.lease("alive")
	s.note("takeover", []string{b.Stream, fmt.Sprint("crashes ", b.Crashes)})
	s.noteStatus("retry delay", s.fetch("POST "+groupPath+"/fetch", asJSON, fmt.Sprintf(
		`{"worker":"alive","wait_ms":0,"acks":[{"stream":%q,"lease":%d,"next_index":0,"error":"busy","retry_after_ms":5000}]}`, b.Stream, b.Lease)))
	s.noteStatus("pause", s.fetch("POST "+groupPath+"/pause", "", ""))
	s.noteStatus("change of the lease", s.fetch("POST "+groupPath+"/lease", asJSON, `{"lease_ttl_ms":5000}`))
	s.note("read of some indexes", []string{string(s.prepare("GET jobs/first?offset=-1&indexes=1-2", "", "").Body)})
	s.noteStatus("trim to an index", s.fetch("PATCH jobs/first", "Stream-Earliest-Offset: index:2", ""))
}

// lease returns the next batch of the group.
func (s *session) lease(worker string) leasedBatch {
	var got struct{ Streams []leasedBatch }
	r := s.prepare("POST "+groupPath+"/fetch", asJSON, fmt.Sprintf(`{"worker":%q,"wait_ms":0}`, worker))
	if err := json.Unmarshal(r.Body, &got); err != nil || len(got.Streams) == 0 {
		s.t.Fatalf("%s: got %s, want a batch", s.program, r.Body)
	}
	return got.Streams[0]
}

func (s *session) noteStatus(step string, r response) { s.note(step, r.lines()[:1]) }

// noteFields notes which of some fields a JSON object has.
func (s *session) noteFields(step string, r response, names ...string) {
	var object map[string]any
	_ = json.Unmarshal(r.Body, &object)
	s.note(step, slices.DeleteFunc(names, func(name string) bool { return object[name] == nil }))
}
