package cli

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"mainstem/cluster/doctor"
	"mainstem/httpapi/problem"
)

func TestIsRejection(t *testing.T) {
	forbidden, starting, refused := &statusError{status: 403, message: "no"}, &statusError{status: 503,
		message: "starting"}, errors.New("connection refused")
	for name, c := range map[string]struct {
		err  error
		want bool
	}{
		"success":                         {nil, false},
		"HTTP to a node with TLS":         {&statusError{status: 400, message: "no"}, false},
		"no response":                     {refused, false},
		"forbidden":                       {forbidden, true},
		"unavailable":                     {starting, false},
		"forbidden at the second address": {fmt.Errorf("%w; %w", refused, forbidden), true},
		"unavailable, then forbidden":     {fmt.Errorf("%w; %w", starting, forbidden), false},
	} {
		if got := isRejection(c.err); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestIdentifyFindsTheMemberOfAURL(t *testing.T) {
	down := errors.New("connection refused")
	for name, c := range map[string]struct {
		all  []doctor.Member
		want string
	}{
		"same address": {
			[]doctor.Member{{URL: "http://x:1", Err: down}, {ID: "a", URL: "http://x:1", Err: down},
				{ID: "b", URL: "http://x:2", Err: down}},
			"a@http://x:1 b@http://x:2"},
		"same host": {
			[]doctor.Member{{URL: "http://x:9", Err: down}, {ID: "a", URL: "http://x:1", Err: down},
				{ID: "b", URL: "http://y:1", Err: down}},
			"a@http://x:9 b@http://y:1"},
		"only member without a response": {
			[]doctor.Member{{URL: "http://v:9", Err: down}, {ID: "a", URL: "http://x:1"},
				{ID: "b", URL: "http://y:1", Err: down}},
			"a@http://x:1 b@http://v:9"},
		"two members on the host": {
			[]doctor.Member{{URL: "http://x:9", Err: down}, {ID: "a", URL: "http://x:1", Err: down},
				{ID: "b", URL: "http://x:2", Err: down}},
			"@http://x:9 a@http://x:1 b@http://x:2"},
		"not a member": {
			[]doctor.Member{{URL: "http://v:9", Err: down}, {ID: "a", URL: "http://x:1"}},
			"@http://v:9 a@http://x:1"},
	} {
		t.Run(name, func(t *testing.T) {
			var got []string
			for _, m := range identify(c.all) {
				got = append(got, m.ID+"@"+m.URL)
			}
			if text := strings.Join(got, " "); text != c.want {
				t.Fatalf("got %s, want %s", text, c.want)
			}
		})
	}
}

func TestAMemberThatTheOthersDoNotReachIsNoProblemOfTheToken(t *testing.T) {
	respond := func(status int) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		t.Cleanup(server.Close)
		return server.URL
	}
	member := respond(http.StatusUnauthorized)
	failing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		problem.Write(w, r, problem.MemberUnreachable.Text("no response"))
	}))
	defer failing.Close()
	for relay, want := range map[string]doctor.Obstacle{
		"": doctor.CutOff, respond(http.StatusBadGateway): doctor.CutOff, respond(http.StatusForbidden): doctor.Denied,
		respond(http.StatusTooManyRequests): doctor.RelayBusy, respond(http.StatusServiceUnavailable): doctor.RelayBusy,
		failing.URL: doctor.CutOff,
	} {
		c := &memberCollector{adminClient: newAdminClient(nil), relays: map[string]string{"n2": relay}}
		got := c.requestMember(t.Context(), member, "n2")
		if got.Obstacle != want || strings.Contains(got.Err.Error(), "401 Unauthorized") != (want == doctor.Denied) {
			t.Errorf("relay %q: got %d and %v, want %d", relay, got.Obstacle, got.Err, want)
		}
	}
}
