package httpapi_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/auth"
	"mainstem/cluster/vitals"
	"mainstem/httpapi"
	"mainstem/internal/conditions"
)

// runVitals returns a Monitor that runs until the end of a test.
func runVitals(t testing.TB) *vitals.Monitor {
	m := vitals.New(vitals.Config{IsLeader: func() bool { return true }, Log: slog.New(slog.DiscardHandler),
		Metrics: prometheus.NewRegistry(), Conditions: conditions.New(conditions.Config{})})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { m.Run(ctx) })
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	return m
}

// top returns a line for each row of the top lists.
func (y *way) top() (lines []string) {
	lists := y.vitals.Top().Lists
	for _, list := range slices.Sorted(maps.Keys(lists)) {
		for _, r := range lists[list] {
			lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s: %d %s %s", list, r.Count, r.Name, r.Reason)))
		}
	}
	return lines
}

func TestAllWaysOfAnAppendCountInTheTopLists(t *testing.T) {
	w := newWorld(t)
	standard, fast, shared := w.newWay(false), w.newWay(true), w.newWay(false)
	// The later names reuse the fast path's memory of the earlier ones.
	for i, a := range []wayAppend{
		{stream: "full/a", body: "1"}, {stream: "json", body: "1"}, {stream: "json", body: "1"},
		{stream: "missing", body: "1"}, {stream: "text", body: "1"},
	} {
		a.credential = []string{"Authorization", "Bearer " + w.tokens["key"]}
		a.headers = []string{"Content-Type", "application/json", "Producer-Id", fmt.Sprint(i), "Producer-Epoch", "0", "Producer-Seq", "0"}
		standard.single(a)
		fast.single(a)
		shared.part(a)
	}
	if fast.fastRequests != 5 {
		t.Fatalf("the fast path has served %d requests, want 5", fast.fastRequests)
	}
	want := []string{"clients: 5 key key", "conflicts: 1 text CONTENT_TYPE_MISMATCH", "folders: 1 full/", "streams: 2 json", "streams: 1 full/a"}
	for name, y := range map[string]*way{"net/http": standard, "fast path": fast, "parts": shared} {
		if got := y.top(); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestTheTopListsNameARefusedClientAndNoSecret(t *testing.T) {
	const address = "address 127.0.0.1"
	for name, c := range map[string]struct {
		token, path          string
		isLate, hasService   bool
		client, refusal, why string
	}{
		"expired key": {token: "short key", isLate: true,
			client: address, refusal: "backends: 1 key short key CREDENTIALS_EXPIRED", why: "the key has expired"},
		"expired token of a backend": {token: "JWT", isLate: true,
			client: address, refusal: "backends: 1 subject ann CREDENTIALS_EXPIRED", why: "they have expired"},
		"expired signed URL": {token: "signed URL", isLate: true, client: address, refusal: "requests: 1 " + address + " CREDENTIALS_EXPIRED"},
		"wrong pattern": {token: "foreign key",
			client: "key foreign key", refusal: "backends: 1 key foreign key NOT_ALLOWED", why: "not for these streams"},
		"unknown key":           {token: "unknown", client: address, refusal: "requests: 1 " + address + " BAD_CREDENTIALS"},
		"authorisation service": {token: "unknown", hasService: true, client: address, refusal: "requests: 1 " + address + " AUTH_SERVICE"},
		"long name":             {token: "key", path: strings.Repeat("x", 2000), client: "key key", refusal: "limits: 1 key key NAME_TOO_LONG"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			if c.hasService {
				w.useService()
			}
			y, token := w.newWay(false), w.tokens[c.token]
			if c.isLate {
				w.elapsed.Add(int64(2 * tokenLifetime))
			}
			y.exchange(base+"json"+c.path, "", "Authorization", "Bearer "+token, "Stream-Closed", "true")
			want := []string{"clients: 1 " + c.client, c.refusal}
			slices.Sort(want)
			if !slices.Equal(y.top(), want) {
				t.Fatalf("got %q, want %q", y.top(), want)
			}
			if all := fmt.Sprint(y.vitals.Top()); strings.Contains(all, token) || !strings.Contains(all, c.why) {
				t.Fatalf("got %s, want %q and no credential", all, c.why)
			}
		})
	}
}

type onlySecret string

func (s onlySecret) Valid() []string { return []string{string(s)} }

func TestNeitherDevicesNorTheAdminTokenAreRefusedBackends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const adminToken = "the-token-of-the-operator"
		keys, entries := []string{"Bearer " + adminToken}, ""
		for name, grants := range map[string][]auth.KeyGrant{
			"device": {{Scopes: []string{"append-only"}, Streams: []string{"d/1"}},
				{Scopes: []string{"read", "append"}, Streams: []string{"d/2"}}},
			"consumer": {{Scopes: []string{"read", "subscribe"}, Streams: []string{"d/1"}}},
			"reader":   {{Scopes: []string{"append"}, Streams: []string{"d/1"}}, {Scopes: []string{"read"}, Streams: []string{"d/2", "d/*"}}},
		} {
			key, entry := generateKey(t, auth.KeySpec{Name: name, Grants: grants})
			keys, entries = append(keys, key), entries+entry
		}
		authenticator, write := keyFile(t, entries)
		authenticator.AdminToken = onlySecret(adminToken)
		monitor := runVitals(t)
		s := newNode(t).serve(httpapi.Config{Authenticator: authenticator, Vitals: monitor})
		go authenticator.Run(t.Context())
		wantRefused := func(backends, others string) {
			t.Helper()
			monitor.ForgetNames()
			for _, key := range keys {
				postText(s, base+"other", "x", "Authorization", key)
			}
			for list, want := range map[vitals.List]string{vitals.RefusedBackends: backends, vitals.RefusedRequests: others} {
				var got []string
				for _, r := range monitor.Tallies(list) {
					got = append(got, r.Name+" "+r.Reason)
				}
				if strings.Join(got, ", ") != want {
					t.Errorf("%s: got %q, want %s", list, got, want)
				}
			}
		}
		wantRefused("key consumer NOT_ALLOWED, key reader NOT_ALLOWED", "key device NOT_ALLOWED, operator NOT_ALLOWED")
		write("# no keys\n")
		time.Sleep(3 * time.Second)
		wantRefused("key consumer BAD_CREDENTIALS, key reader BAD_CREDENTIALS", "key device BAD_CREDENTIALS, operator NOT_ALLOWED")
	})
}
