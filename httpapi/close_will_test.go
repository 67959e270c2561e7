package httpapi_test

import (
	"slices"
	"strings"
	"testing"

	"mainstem/httpapi"
)

func TestEachReadShowsAFailureAndWhetherTheWillReportsIt(t *testing.T) {
	lease, will := []string{"Stream-Lease", "3600"}, []string{"Stream-Lease", "3600", "Stream-Will", "x"}
	stop, failure := []string{"Stream-Closed", "true"}, []string{"Stream-Closed", "true", "Stream-Close-Reason", "lease_expired"}
	s := newNode(t).serve(httpapi.Config{})
	write := textWriter(s)
	for name, c := range map[string]struct {
		create, end           []string
		lastBytes             int
		wantFailure, wantWill bool
	}{
		"will":         {will, failure, 1, true, true},
		"omitted-will": {will, failure, 0, true, false},
		"only-data":    {lease, failure, 1, true, false},
		"stop":         {will, stop, 1, false, false},
	} {
		write("PUT", name, 0, c.create...).want(t, 201)
		write("POST", name, c.lastBytes, slices.Clone(c.end)...).want(t, 204)
		for _, method := range []string{"HEAD", "GET"} {
			write(method, name, 0).want(t, 200, "Stream-Close-Will", map[bool]string{true: "true"}[c.wantWill])
		}
		events := do(s, "GET", "/v1/stream/"+name+"?offset=-1&live=sse", "").text()
		if strings.Contains(events, `"streamCloseReason":"lease_expired"`) != c.wantFailure ||
			strings.Contains(events, `"streamCloseWill":true`) != c.wantWill {
			t.Errorf("%s: got %q, want failure %v and will %v", name, events, c.wantFailure, c.wantWill)
		}
	}
}
