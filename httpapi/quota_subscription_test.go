package httpapi_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"mainstem/httpapi"
)

func TestAQuotaLimitsTheSubscriptionsOfAUser(t *testing.T) {
	n := newNode(t)
	cfg := httpapi.Config{Subscriptions: n, Webhooks: &fakeWebhooks{},
		Quotas: []httpapi.FolderQuota{{Folders: "users/*/", BytesMax: 10_000}}}
	backendCfg := cfg
	var key string
	backendCfg.Authenticator, key = authenticatorWith(t, []string{"subscribe"}, "**")
	authenticator, login := loginProvider(t)
	cfg.Authenticator = authenticator
	s, backend := n.serve(cfg), n.serve(backendCfg)
	send := func(user, method, path, body string) *response {
		return do(s, method, subscriptionsPath+path, body, "Authorization", login(user))
	}
	config := func(member string) string {
		return `{"type":"webhook","webhook":{"url":"https://h.example/x"},` + member + `}`
	}
	links := func(folder string, from, to int) string { // of about 1,850 bytes each
		var names []string
		for i := from; i < to; i++ {
			names = append(names, fmt.Sprintf(`"%s/%0900d"`, folder, i))
		}
		return `"streams":[` + strings.Join(names, ",") + `]`
	}

	send("ann", "PUT", "a", config(links("users/ann", 0, 6))).wantReason(t, 413, "QUOTA_EXCEEDED")
	for _, status := range []int{201, 200} {
		send("ann", "PUT", "a", config(links("users/ann", 0, 3))).want(t, status)
		send("ann", "POST", "a/streams", "{"+links("users/ann", 3, 5)+"}").want(t, 204)
	}
	send("ann", "POST", "a/streams", "{"+links("users/ann", 4, 6)+"}").wantReason(t, 413, "QUOTA_EXCEEDED")
	send("ann", "PUT", "b", config(links("users/ann", 0, 1))).wantReason(t, 413, "QUOTA_EXCEEDED")
	send("ann", "DELETE", "a", "").want(t, 204)
	send("ann", "PUT", "b", config(links("users/ann", 0, 1))).want(t, 201)

	var created atomic.Int32
	var requests sync.WaitGroup
	for i := range 14 {
		requests.Go(func() {
			if send("bob", "PUT", fmt.Sprint("p", i), config(`"pattern":"users/bob/*"`)).status == 201 {
				created.Add(1)
			}
		})
	}
	if requests.Wait(); created.Load() != 10 {
		t.Errorf("bob has %d patterns, want 10", created.Load())
	}

	cfg.Quotas = []httpapi.FolderQuota{{Folders: "teams/*/", BytesMax: 10_000}}
	s = n.serve(cfg)
	send("bob", "PUT", "free", config(links("users/bob", 0, 6))).want(t, 201)
	do(backend, "PUT", subscriptionsPath+"backend", config(links("users/ann", 0, 6)), "Authorization", key).want(t, 201)
}
