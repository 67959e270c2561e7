package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const (
	noLeader       = `503 {"reason":"NO_LEADER","detail":"no leader"}`
	outcomeUnknown = `503 {"reason":"OUTCOME_UNKNOWN","detail":"no result"}`
	killed         = "closes the connection"
)

// runScripted runs a subscription command against a node that gives these responses, and returns the number of its requests.
func runScripted(t *testing.T, args string, responses ...string) (out, errOut string, code, requests int) {
	var mu sync.Mutex
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		response := responses[min(requests, len(responses)-1)]
		requests++
		if response == killed {
			panic(http.ErrAbortHandler)
		}
		var status int
		_, _ = fmt.Sscan(response, &status) // WriteHeader refuses 0.
		w.WriteHeader(status)
		fmt.Fprint(w, response[4:])
	}))
	out, errOut, code = runCommand(t, nil, append([]string{"subscription", "--url", s.URL}, strings.Fields(args)...)...)
	s.Close()
	return out, errOut, code, requests
}

func TestSubscriptionCommandsRetryThroughAnElection(t *testing.T) {
	for args, want := range map[string]int{"list": 4, "show g": 4, "pause g": 4, "skip g a --offset index:3": 4, "rewind g a": 4,
		"create g --pattern a/*": 5, "rewind g --all": 5, "delete g": 5} {
		_, errOut, code, requests := runScripted(t, args, killed, noLeader, outcomeUnknown, "200 {}")
		if code != 0 || requests != want || strings.Count(errOut, "trying again") != 1 {
			t.Errorf("%s: got code %d after %d requests, %q; want success after %d", args, code, requests, errOut, want)
		}
	}
}

func TestASkipIsNotRepeatedAfterAnUnknownOutcome(t *testing.T) {
	for _, args := range []string{"skip g a", "skip g a --offset now", "skip g --prefix a/ --offset now --yes", "rotate-key"} {
		for _, failure := range []string{outcomeUnknown, killed, "502 Bad Gateway"} {
			_, errOut, code, requests := runScripted(t, args, noLeader, failure, "200 {}")
			if code == 0 || requests != 2 || !strings.Contains(errOut, "may have taken effect") {
				t.Errorf("%s, %s: got code %d after %d requests, %q", args, failure, code, requests, errOut)
			}
		}
	}
}

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestALongChangeShowsItsProgressUntilItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out, notes strings.Builder
		start, admin := time.Now(), newAdminClient(nil)
		admin.urls, admin.remote = []string{"http://node.invalid"}, &http.Client{Transport: roundTripFunc(func(r *http.Request) (*http.Response, error) {
			body := "{}"
			if seconds := int(time.Since(start).Seconds()); seconds < 62 {
				body = fmt.Sprintf(`{"progress":{"task":"rewind","streams":%d}}`, seconds*1000)
			}
			if r.Method == http.MethodPost && r.URL.Query().Get("async") != "true" {
				t.Errorf("the request %s waits for the steps", r.URL)
			}
			return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body)), Request: r}, nil
		})}
		s := subscriptionCommands{nodeClient: &nodeClient{adminClient: admin, out: &out}, notes: &notes}
		err := s.operateInSteps(t.Context(), "g", "rewind", nil, "rewound g")
		if err != nil || out.String() != "rewound g\n" || time.Since(start) < 62*time.Second ||
			strings.Count(notes.String(), "rewind in progress, ") < 10 {
			t.Fatalf("got %v, %q, %q after %s", err, &out, &notes, time.Since(start))
		}
	})
}

func TestShowNamesTheReasonOfAWaitInAFolder(t *testing.T) {
	out, _, _, _ := runScripted(t, "show g --prefix t/7/", `200 {"state":"deferred","waiting_streams":9,
		"streams":[{"path":"t/7/a","retry_at":1},{"path":"t/7/b","pending":true}],
		"deferred":[{"stream":"t/7/a","index":0,"lag":500,"retry_at":1,"error":"busy\u001b"}]}`)
	for _, want := range []string{`t/7/a: busy\u001b`, "folder t/7/ (1 of 2 streams pending)", "t/7/a 0 500 deferred, retry in"} {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			t.Errorf("got\n%s\nwant %s", out, want)
		}
	}
}
