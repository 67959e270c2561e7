package httpapi_test

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
)

type deletion struct {
	Deleted   int    `json:"deleted"`
	SizeBytes int    `json:"size_bytes"`
	WithForks int    `json:"with_forks"`
	EraseID   int    `json:"erase_id"`
	Next      string `json:"next"`
}

// deleteFolder adds up all pages.
func deleteFolder(t *testing.T, s http.Handler, query string, headers ...string) (sum deletion) {
	t.Helper()
	for after := ""; ; {
		r := do(s, "DELETE", "/v1/streams?"+query+"&after="+url.QueryEscape(after), "", headers...)
		r.want(t, 200)
		var p deletion
		if err := json.Unmarshal([]byte(r.text()), &p); err != nil || p.Next != "" && p.EraseID != 0 {
			t.Fatalf("%s: %v", r.text(), err)
		}
		sum = deletion{sum.Deleted + p.Deleted, sum.SizeBytes + p.SizeBytes, sum.WithForks + p.WithForks, p.EraseID, ""}
		if after = p.Next; after == "" {
			return sum
		}
	}
}

func fork(name, source stream.Name) stream.Create {
	return stream.Create{Name: name, Fork: &stream.Fork{Source: source}}
}

func TestDeleteFolder(t *testing.T) {
	n := newNode(t)
	s := n.serve(httpapi.Config{})
	n.apply(true, create("users/4", text, "s"), create("users/42/a", text, "s"),
		create("users/4/a", text, "12"), fork("users/4/a2", "users/4/a"), create("users/4/b/c", text, "345"),
		create("users/4/old", text, "old"), fork("x/1", "users/4/b/c"), fork("x/2", "users/4/old"), stream.Delete{Name: "users/4/old"})
	for _, step := range []struct {
		query string
		want  deletion
	}{
		{"dry_run=true&erase=true&limit=1", deletion{Deleted: 3, SizeBytes: 7, WithForks: 3}},
		{"limit=2", deletion{Deleted: 3, SizeBytes: 7, WithForks: 2}},
		{"limit=2", deletion{WithForks: 2}},
	} {
		if got := deleteFolder(t, s, "prefix=users/4/&"+step.query); got != step.want {
			t.Fatalf("%s: got %+v, want %+v", step.query, got, step.want)
		}
	}
	if got := do(s, "GET", base+"x/2", "").text(); got != "old" {
		t.Errorf("after a plain delete, the fork has %q", got)
	}
	first, second := deleteFolder(t, s, "prefix=users/4/&erase=true&limit=1"), deleteFolder(t, s, "prefix=users/4/&erase=true")
	if first.WithForks != 2 || first.EraseID == 0 || second.WithForks != 0 || second.EraseID <= first.EraseID {
		t.Errorf("the erases return %+v and %+v", first, second)
	}
	if got := do(s, "GET", base+"x/1", "").text() + do(s, "GET", base+"x/2", "").text(); got != "" {
		t.Errorf("after the erase, the forks have %q", got)
	}
	if got := listed(t, s, "").names(); !slices.Equal(got, []string{"users/4", "users/42/a", "x/1", "x/2"}) {
		t.Errorf("these streams remain: %v", got)
	}
}

func TestRefusedDeletionsOfAFolderChangeNothing(t *testing.T) {
	n := newNode(t)
	n.apply(true, create("users/4/a", text, ""), create("users/42/a", text, ""), create("u%2F1%2Fa", text, ""),
		create("u%2F2%2Fa", text, ""), create("u%2F2%2Fa/b", text, ""), create("*/a", text, ""))
	open := n.serve(httpapi.Config{})
	for _, query := range []string{
		"", "prefix=", "prefix=users/4", "prefix=users/4/&dry-run=true", "prefix=users/4/&dry_run=1", "prefix=users/4/&erase=",
		"prefix=users/4/&prefix=users/", "prefix=users/../", "prefix=" + strings.Repeat("/", 500), "prefix=users/4/&limit=0",
	} {
		do(open, "DELETE", "/v1/streams?"+query, "").want(t, 400)
	}
	authenticator, key := authenticatorWith(t, []string{"delete"}, "users/4/**", "users/42/*", "u%2F*")
	s := n.serve(httpapi.Config{Authenticator: authenticator})
	for _, prefix := range []string{"users/", "users/42/", "*/", "u%252F2%252F"} {
		do(s, "DELETE", "/v1/streams?prefix="+prefix, "", "Authorization", key).want(t, 403)
	}
	for pattern, status := range map[string]int{"users/4/*/**": 200, "users/4/**/*": 200, "users/*/*/**": 200, "users/4/*/*/**": 403} {
		authenticator, key := authenticatorWith(t, []string{"delete"}, pattern)
		s := n.serve(httpapi.Config{Authenticator: authenticator})
		do(s, "DELETE", "/v1/streams?prefix=users/4/&dry_run=true", "", "Authorization", key).want(t, status)
		do(s, "DELETE", "/v1/streams?prefix=users/&dry_run=true", "", "Authorization", key).want(t, 403)
	}
	n.failWrites(errors.Join(stream.ErrUpgradeUnfinished))
	if r := do(open, "DELETE", "/v1/streams?prefix=users/&erase=true", ""); !strings.Contains(r.text(), "UPGRADE_UNFINISHED") {
		t.Errorf("during an upgrade: %s", r.text())
	}
	if slices.ContainsFunc(n.submitted, func(c stream.Command) bool { return c != stream.AdvancePurge{} }) {
		t.Fatalf("the requests have submitted %v", n.submitted)
	}
	if r := do(open, "DELETE", "/v1/streams?prefix=users/", ""); r.status != 503 || !strings.Contains(r.text(), "DELETE_UNFINISHED") {
		t.Errorf("without a leader: %s", r.text())
	}
	n.failWrites(nil)
	for _, prefix := range []string{"users/4/", "u%252f1%252f"} {
		r := do(s, "DELETE", "/v1/streams?prefix="+prefix, "", "Authorization", key)
		if r.want(t, 200); !strings.Contains(r.text(), `"deleted":1,`) || !strings.Contains(r.text(), `"streams":[]`) {
			t.Errorf("a key that cannot read gets %s", r.text())
		}
	}
	do(s, "GET", "/v1/streams?erase_id=7", "", "Authorization", key).want(t, 404)
	do(s, "GET", "/v1/streams?erase_id=x", "", "Authorization", key).want(t, 400)
	authenticator, key = authenticatorWith(t, []string{"read"}, "**")
	do(n.serve(httpapi.Config{Authenticator: authenticator}), "GET", "/v1/streams?erase_id=7", "", "Authorization", key).want(t, 403)
}

func TestUsageOfAFolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.apply(true, create("u/1/a", text, "1"), create("u/1/b/c", text, "22"), create("u/2", text, "4444"), create("u/2/a", text, ""),
			create("u/gone/a", text, "x"), fork("v", "u/gone/a"), stream.Delete{Name: "u/gone/a"})
		time.Sleep(time.Second)
		n.apply(true, appendTo("u/1/a", text, "88888888"))
		time.Sleep(time.Second)
		n.apply(true, create("u/1/secret", text, "x"), create("u/3/secret", text, "x"))
		authenticator, key := authenticatorWith(t, []string{"read"}, "u/*", "u/*/a", "u/1/b/c")
		s := n.serve(httpapi.Config{Authenticator: authenticator})
		usage := func(query string) string {
			r := do(s, "GET", "/v1/streams?prefix=u/&usage=true"+query, "", "Authorization", key)
			r.want(t, 200)
			return r.text()
		}
		const at = `"last_write_at":"2000-01-01T00:00:01Z"`
		const first, second = `{"name":"u/1/","streams":2,"size_bytes":11,` + at + `}`, `{"name":"u/2/","streams":1,"size_bytes":0}`
		const kept = `{"name":"u/gone/","streams":0,"size_bytes":0,"kept_bytes":1}`
		for query, want := range map[string]string{
			"":                   `{"usage":{"name":"u/","streams":4,"size_bytes":15,"kept_bytes":1,` + at + `},"folders":[` + first + `,` + second + `,` + kept + `]}`,
			"&limit=1":           `{"usage":{"name":"u/","streams":3,"size_bytes":15,` + at + `},"folders":[` + first + `],"next":"u/2"}`,
			"&limit=2&after=u/2": `{"usage":{"name":"u/","streams":1,"size_bytes":0,"kept_bytes":1},"folders":[` + second + `,` + kept + `]}`,
		} {
			if got := usage(query); got != want {
				t.Errorf("%q: got\n%s\nwant\n%s", query, got, want)
			}
		}
	})
}

// The service permits all requests that name no other user, as it may have done since the path had only the listing.
func TestAuthorisationServicePermitsOnlyAdministratorsToDeleteAFolder(t *testing.T) {
	for admin, want := range map[string]int{"": 403, "true": 200} {
		n, service := newNode(t), &fakeAuthService{admin: admin}
		s := n.serve(httpapi.Config{Authenticator: service.authenticator(t, "X-Admin")})
		do(s, "DELETE", "/v1/streams?prefix=bob/", "", "Cookie", "session=alice").want(t, want)
	}
}
