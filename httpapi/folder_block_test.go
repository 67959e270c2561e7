package httpapi_test

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/auth"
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

func TestOnlyABackendLiftsABlockAndNeverThroughItsOwnClaims(t *testing.T) {
	grant := func(pattern, scopes string) auth.JWTGrant {
		return auth.JWTGrant{Streams: []string{pattern}, Scopes: strings.Fields(scopes)}
	}
	const all = "read append create delete"
	own, posts := grant("users/{sub}/**", all), grant("**", "read append")
	type grants = []auth.JWTGrant
	for name, c := range map[string]struct {
		grants        grants
		claims        string
		lifted, stays string // folders
	}{
		"user who may post everywhere": {grants{own, posts}, `"sub":"ann"`, "", "users/ann/ users/ann/files/"},
		"other claim":                  {grants{grant("orgs/{org.id}/**", all), posts}, `"sub":"ann","org":{"id":7}`, "", "orgs/7/"},
		"folder of all users":          {grants{grant("rooms/**", all), posts}, `"sub":"ann"`, "", "rooms/1/"},
		"claim that looks fixed":       {grants{grant("{home}/**", all), posts}, `"sub":"ann","home":"users"`, "", "users/ users/bob/"},
		"user who may delete all": {grants{grant("orgs/{org}/**", "read"), grant("**", all)}, `"sub":"a|b;c","org":"x"`,
			"users/bob/", "orgs/x/ orgs/x/y/ users/a%7Cb%3Bc/ users%2Fa%7Cb%3Bc%2F"},
		"only deletes":       {grants{grant("**", "delete")}, `"sub":"ann"`, "", "users/bob/"},
		"user with streams":  {nil, `"sub":"ann","streams":"orgs/7/**","scopes":"delete"`, "", "orgs/7/"},
		"no subject":         {nil, `"streams":"**","scopes":"read append delete"`, "", "users/ann/"},
		"like an account":    {nil, `"sub":"ann","client_id":"ann","streams":"users/ann/**","scopes":"delete"`, "", "users/ann/"},
		"account with grant": {grants{own, grant("rooms/**", all)}, `"sub":"m","client_id":"m"`, "rooms/1/", "users/m/ users/m/a/"},
		"listed with grant": {grants{{Streams: []string{"users/{sub}/**", "rooms/**"}, Scopes: []string{"delete"}}}, `"sub":"listed"`,
			"rooms/1/ rooms/listed/", "users/listed/ users/listed/a/"},
		"listed":              {nil, `"sub":"listed","streams":"users/ann/**","scopes":"delete"`, "users/ann/", "users/bob/"},
		"account":             {nil, `"sub":"app","client_id":"app","streams":"app/**","scopes":"delete"`, "app/ann/ app/webapp/", "b/"},
		"account of a tenant": {nil, `"sub":"m","client_id":"m","streams":"orgs/7/**","scopes":"delete"`, "orgs/7/ann/", "orgs/7/"},
		"wide streams":        {nil, `"sub":"app","streams":"**","scopes":"read delete"`, "users/ann/ users%2Fann%2F", ""},
		"wide grant":          {grants{grant("**", all)}, `"sub":"app"`, "users/ann/", ""},
		"server":              {grants{own}, `"sub":"ann","server":true`, "users/ann/", ""},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "key.pem")
			secret, claims := loginSecret(), map[string]any{}
			err := errors.Join(os.WriteFile(path, secret, 0o600), json.Unmarshal([]byte(`{"exp":4102444800,`+c.claims+"}"), &claims))
			tokens, openErr := auth.OpenJWTs(auth.JWTsConfig{KeyPath: path, Algorithms: []string{"HS256"}, Grants: c.grants,
				BackendSubjects: []string{"listed"}})
			token, signErr := auth.SignJWT(secret, "", claims)
			if err = errors.Join(err, openErr, signErr); err != nil {
				t.Fatal(err)
			}
			n := newNode(t)
			s, open := n.serve(httpapi.Config{Authenticator: &auth.Authenticator{JWTs: tokens}}), n.serve(httpapi.Config{})
			for folders, want := range map[string][2]int{c.lifted: {200, 201}, c.stays: {403, 409}} {
				for folder := range strings.FieldsSeq(folders) {
					escaped := url.QueryEscape(folder)
					do(open, "DELETE", "/v1/streams?block=600&prefix="+escaped, "").want(t, 200)
					do(s, "DELETE", "/v1/streams?block=1&prefix="+escaped, "", "Authorization", "Bearer "+token)
					got := [2]int{do(s, "DELETE", "/v1/streams?unblock="+escaped, "", "Authorization", "Bearer "+token).status,
						do(open, "PUT", base+folder+"back", "").status}
					if got != want {
						t.Errorf("%s: got %v for the unblock and a creation, want %v", folder, got, want)
					}
					do(open, "DELETE", "/v1/streams?unblock="+escaped, "").want(t, 200)
				}
			}
		})
	}
}

// listBlocks returns the ends of all blocks by their folders, or else by their digests.
func listBlocks(t *testing.T, s http.Handler) map[string]time.Time {
	t.Helper()
	ends := map[string]time.Time{}
	for after := ""; ; {
		var page struct {
			Blocks []struct {
				Folder, Digest string
				End            time.Time `json:"blocked_until"`
			}
			Next string
		}
		r := do(s, "GET", "/v1/streams?blocks=true&limit=2&after="+after, "")
		if err := json.Unmarshal(r.body.Bytes(), &page); err != nil || page.Blocks == nil || len(page.Blocks) > 2 {
			t.Fatalf("got %d %s", r.status, &r.body)
		}
		for _, b := range page.Blocks {
			key := cmp.Or(b.Folder, b.Digest)
			if _, isRepeated := ends[key]; isRepeated {
				t.Fatalf("got %s twice", key)
			}
			ends[key] = b.End
		}
		if after = page.Next; after == "" {
			return ends
		}
	}
}

func TestTheListHasEachBlockUntilItEndsOrIsLifted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, want := newNode(t).serve(httpapi.Config{}), map[string]time.Time{}
		for i, folder := range []string{"short/", "lifted/", "a/", "a/b/", "u%2F1%2F", "%C3%A9/", strings.Repeat("x", 1000) + "/"} {
			do(s, "DELETE", fmt.Sprintf("/v1/streams?block=%d&prefix=%s", 10*i+10, url.QueryEscape(folder)), "").want(t, 200)
			want[folder] = time.Now().Add(time.Duration(10*i+10) * time.Second)
		}
		if got := listBlocks(t, s); !maps.EqualFunc(got, want, time.Time.Equal) {
			t.Fatalf("got %v, want %v", got, want)
		}
		time.Sleep(10 * time.Second)
		do(s, "DELETE", "/v1/streams?unblock=lifted/", "").want(t, 200)
		delete(want, "short/")
		delete(want, "lifted/")
		if got := listBlocks(t, s); !maps.EqualFunc(got, want, time.Time.Equal) {
			t.Fatalf("got %v, want %v", got, want)
		}
		for _, query := range []string{"false", "true&blocks=true", "true&prefix=a/", "true&live=sse", "true&after=a0", "true&limit=1001"} {
			do(s, "GET", "/v1/streams?blocks="+query, "").want(t, 400)
		}
	})
}

func TestABlockWithoutAReadableNameIsListedByItsDigest(t *testing.T) {
	n := newNode(t)
	digest := fmt.Sprintf("%x", sha256.Sum256([]byte("u/")))
	wantOnly := func(s http.Handler, key string) {
		t.Helper()
		if got := listBlocks(t, s); len(got) != 1 || got[key].IsZero() {
			t.Fatalf("got %v, want %s", got, key)
		}
	}
	n.log.level = stream.SealedFolderFeatureLevel - 1
	stored := stream.BlockFolder{Folder: stream.DigestOf("u/"), Seconds: 600, Client: stream.DigestOf(""), BlocksMax: 1}
	if result, err := n.Submit(t.Context(), stored); err != nil || result.Rejection != nil {
		t.Fatal(err, result.Rejection)
	}
	old := n.serve(httpapi.Config{})
	do(old, "PUT", base+"u/a", "").want(t, 409)
	wantOnly(old, digest)

	n.log.level = stream.FeatureLevel
	upgraded := n.serve(httpapi.Config{})
	do(upgraded, "DELETE", "/v1/streams?block=1&prefix=u/", "").want(t, 200)
	wantOnly(upgraded, "u/")
	wantOnly(n.serve(httpapi.Config{ListingSecret: func() string { return "another secret" }}), digest)
}

func TestOnlyOperatorsListTheBlocks(t *testing.T) {
	n := newNode(t)
	list := func(a *auth.Authenticator, credential string) int {
		return do(n.serve(httpapi.Config{Authenticator: a}), "GET", "/v1/streams?blocks=true", "", "Authorization", credential).status
	}
	users, tokenOf := loginProvider(t)
	got := [5]int{list(authenticatorWith(t, []string{"admin"}, "**")), list(authenticatorWith(t, []string{"delete"}, "**")),
		list(authenticatorWith(t, []string{"read"}, "**")), list(authenticatorWith(t, []string{"read", "delete"}, "u/**")),
		list(users, tokenOf("ann"))}
	if want := [5]int{200, 200, 403, 403, 403}; got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}
