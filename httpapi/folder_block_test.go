package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
)

// wantStatusWith checks the status, and that the body contains some texts.
func wantStatusWith(t *testing.T, r *response, status int, texts ...string) {
	t.Helper()
	r.want(t, status)
	for _, text := range texts {
		if !strings.Contains(r.text(), text) {
			t.Fatalf("got %s, want %s", r.text(), text)
		}
	}
}

func TestADeletionBlocksItsFolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const until = `"blocked_until":"2000-01-01T00:01:00Z"`
		s := newNode(t).serve(httpapi.Config{Rules: []httpapi.StreamRule{{Pattern: "**", CreateOnAppend: true}}})
		do(s, "PUT", base+"source", "").want(t, 201)
		if r := do(s, "DELETE", "/v1/streams?prefix=u/%C3%A9/&block=60&dry_run=true", ""); strings.Contains(r.text(), "blocked") {
			t.Fatalf("a dry run returns %s", r.text())
		}
		do(s, "PUT", base+"u/%C3%A9/a", "").want(t, 201)
		deleted := do(s, "DELETE", "/v1/streams?prefix=u/%25c3%25a9/&block=60&erase=true", "")
		wantStatusWith(t, deleted, 200, `"deleted":1,`, until, "erase_id")
		for _, r := range []*response{
			do(s, "PUT", base+"u/%c3%a9/a", ""), do(s, "POST", base+"u/%C3%A9/b/c", "x", "Content-Type", "text/plain"),
			do(s, "PUT", base+"u/%C3%A9/fork", "", "Stream-Forked-From", base+"source"),
		} {
			wantStatusWith(t, r, 409, `"reason":"FOLDER_BLOCKED"`, until, "the folder u/%C3%A9/ ")
		}
		time.Sleep(time.Minute)
		do(s, "PUT", base+"u/%C3%A9/a", "").want(t, 201)
		wantStatusWith(t, do(s, "DELETE", "/v1/streams?unblock=u/%C3%A9/", ""), 200, `"unblocked":false`)
		do(s, "HEAD", base+"u/%C3%A9/a", "").want(t, 200)
	})
}

func TestInvalidBlocksChangeNothing(t *testing.T) {
	n := newNode(t)
	s := n.serve(httpapi.Config{})
	for _, query := range []string{
		"prefix=a/&block=", "prefix=a/&block=0", "prefix=a/&block=-1", "prefix=a/&block=1.5", "prefix=a/&block=604801",
		"prefix=a/&block=1h", "prefix=a/&block=1&block=2", "prefix=a&block=1", "block=1", "prefix=a/&block=x&dry_run=true",
		"block=1&prefix=" + strings.Repeat("%252F", stream.BlockDepthMax+1),
		"unblock=", "unblock=a", "unblock=true&prefix=a/", "unblock=a/&prefix=a/", "unblock=a/&dry_run=true",
	} {
		do(s, "DELETE", "/v1/streams?"+query, "").want(t, 400)
	}
	if len(n.submitted) > 0 {
		t.Fatalf("the requests have submitted %v", n.submitted)
	}
	deepest := strings.Repeat("%252F", stream.BlockDepthMax)
	do(s, "DELETE", "/v1/streams?block=604800&prefix="+deepest, "").want(t, 200)
	do(s, "PUT", base+strings.Repeat("%2F", stream.BlockDepthMax)+"a", "").want(t, 409)
}

func TestABlockReachesOnlyWhatItsClientMayDelete(t *testing.T) {
	n := newNode(t)
	authenticator, key := authenticatorWith(t, []string{"delete"}, "users/4/**", "u%2F*")
	s, open := n.serve(httpapi.Config{Authenticator: authenticator}), n.serve(httpapi.Config{})
	for query, status := range map[string]int{
		"block=60&prefix=users/": 403, "unblock=users/": 403, "block=60&prefix=users/4/": 200, "block=60&prefix=u%252F1%252F": 200,
	} {
		do(s, "DELETE", "/v1/streams?"+query, "", "Authorization", key).want(t, status)
	}
	for name, status := range map[string]int{"users/5/a": 201, "users/4/a": 409, "u%2F1%2Fa": 409, "u%2F1%2Fa/b": 201} {
		do(open, "PUT", base+name, "").want(t, status)
	}
	for folder, name := range map[string]string{"users/4/": "users/4/a", "u%252F1%252F": "u%2F1%2Fa"} {
		wantStatusWith(t, do(s, "DELETE", "/v1/streams?unblock="+folder, "", "Authorization", key), 200, `"unblocked":true`)
		do(open, "PUT", base+name, "").want(t, 201)
	}
}

func TestAUserCannotWeakenOrPreventTheBlocksOfOthers(t *testing.T) {
	n := newNode(t)
	authenticator, tokenOf := loginProvider(t)
	s, backend, ann := n.serve(httpapi.Config{Authenticator: authenticator}), n.serve(httpapi.Config{}), tokenOf("ann")
	do(s, "PUT", base+"users/ann/kept/a", "", "Authorization", ann).want(t, 201)
	for i := range 1000 {
		do(s, "DELETE", fmt.Sprintf("/v1/streams?block=600&prefix=users/ann/%d/", i), "", "Authorization", ann).want(t, 200)
	}
	wantStatusWith(t, do(s, "DELETE", "/v1/streams?block=600&prefix=users/ann/kept/", "", "Authorization", ann), 413, "TOO_MANY_BLOCKS")
	do(backend, "HEAD", base+"users/ann/kept/a", "").want(t, 200)
	do(s, "DELETE", "/v1/streams?block=600&prefix=users/bob/", "", "Authorization", tokenOf("bob")).want(t, 200)

	do(backend, "DELETE", "/v1/streams?block=600&prefix=users/ann/", "").want(t, 200)
	wantStatusWith(t, do(s, "DELETE", "/v1/streams?unblock=users/ann/", "", "Authorization", ann), 403, `"cause":"UNBLOCK"`)
	do(s, "PUT", base+"users/ann/a", "", "Authorization", ann).want(t, 409)
}

func TestAMixedClusterRefusesABlockBeforeItDeletes(t *testing.T) {
	duringAndAfterAnUpgrade(t, func(t *testing.T, s http.Handler, n *testNode) {
		do(s, "PUT", base+"u/a", "").want(t, 201)
		isUpgraded := n.Supports(stream.BlocksFeatureLevel)
		if names := do(s, "OPTIONS", base+"u/a", "").header.Get("Stream-Extensions"); strings.Contains(names, "blocks") != isUpgraded {
			t.Errorf("got the extensions %s", names)
		}
		r := do(s, "DELETE", "/v1/streams?prefix=u/&block=60", "")
		if isUpgraded {
			wantStatusWith(t, r, 200, `"deleted":1,`)
			return
		}
		wantStatusWith(t, r, 503, "UPGRADE_UNFINISHED")
		do(s, "HEAD", base+"u/a", "").want(t, 200)
	})
}
