package httpapi_test

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/auth"
	"mainstem/httpapi"
	"mainstem/stream"
	"mainstem/test/tiers"
)

func TestStreamsOfOtherUsersDoNotAffectAListing(t *testing.T) {
	tiers.Require(t, tiers.CI)
	authenticator, login := loginProvider(t)
	n := newNode(t)
	n.apply(true, create("users/4", text, ""), create("users/4/a", text, "x"))
	s, token := n.serve(httpapi.Config{Authenticator: authenticator}), login("4")
	get := func() (bodies []string) {
		for _, query := range []string{"", "limit=2", "prefix=users/&delimiter=/", "usage=true", "prefix=users/42/",
			"prefix=users/42/&usage=true", "after=users/4/a"} {
			r := do(s, "GET", "/v1/streams?"+query, "", "Authorization", token)
			r.want(t, 200)
			bodies = append(bodies, r.text())
		}
		return bodies
	}
	alone := get()
	others := []stream.Command{create("users/3/a", text, ""), create("users/4%2Fa", text, "")}
	for i := range 10_001 {
		others = append(others, create(stream.Name(fmt.Sprint("users/42/", i)), text, ""))
	}
	n.apply(true, others...)
	if crowded := get(); !slices.Equal(crowded, alone) || !strings.Contains(alone[0], "users/4/a") {
		t.Errorf("got %q with other users, and %q without them", crowded, alone)
	}
	do(s, "GET", "/v1/streams?prefix=users/4/&erase_id=last", "", "Authorization", token).want(t, 400)
}

func TestListingHasEachReadableStreamOnce(t *testing.T) {
	names := []string{"a", "a%2Fb", "a%2Fb/c", "a-b", "a/", "a/b", "a/b/c", "a/bc", "ab", "ab/c", "b/b"}
	patterns := slices.Concat(names, []string{"a/**", "a/*", "a/b/**", "a%2F*", "*/b", "a/**/c", "ab/*", "*"})
	n, random := newNode(t), rand.New(rand.NewPCG(1, 2))
	for _, name := range names {
		n.apply(true, create(stream.Name(name), text, ""))
	}
	for range 60 {
		random.Shuffle(len(patterns), func(i, j int) { patterns[i], patterns[j] = patterns[j], patterns[i] })
		prefix := []string{"", "a", "a/", "a/b"}[random.IntN(4)]
		var got, want []string
		for _, name := range names {
			if strings.HasPrefix(name, prefix) && slices.ContainsFunc(patterns[:4], func(text string) bool {
				p, err := stream.ParseCredentialPattern(text)
				return err == nil && p.Match(stream.Name(name))
			}) {
				want = append(want, name)
			}
		}
		authenticator, key := authenticatorWith(t, []string{"read"}, patterns[:4]...)
		s := n.serve(httpapi.Config{Authenticator: authenticator})
		for after, more := "", true; more && len(got) <= len(names); more = after != "" {
			page := listed(t, s, "limit=2&prefix="+prefix+"&after="+url.QueryEscape(after), "Authorization", key)
			got, after = append(got, page.names()...), page.Next
		}
		if !slices.Equal(got, want) {
			t.Fatalf("patterns %q, prefix %q: got %q, want %q", patterns[:4], prefix, got, want)
		}
	}
}

func TestLoginTokenFollowsOnlyItsFolderUntilItExpires(t *testing.T) {
	subjects := []string{"4", "42", "4/", "4/chat", "*", ".."}
	authenticator, login := loginProvider(t)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Unix(4102444800, 0)) - time.Minute) // The tokens expire at this time.
		n := newNode(t)
		s := n.serve(httpapi.Config{Authenticator: authenticator, SSEReconnectInterval: time.Hour})
		folderOf := func(subject string) string {
			folder, _ := stream.ParseNamePrefix("users/" + auth.ClaimSegment(subject) + "/")
			return folder
		}
		var streams, folders []*folderView
		for _, subject := range subjects {
			streams = append(streams, followFolder(t, s, "", "Authorization", login(subject)))
			folders = append(folders, followFolder(t, s, "prefix=users/&delimiter=/", "Authorization", login(subject)))
		}
		for _, subject := range subjects {
			n.apply(true, create(stream.Name(folderOf(subject)+"chat/1"), text, "x"))
		}
		for i, subject := range subjects {
			streams[i].want("listing", "stream "+folderOf(subject)+"chat/1")
			folders[i].want("listing", "folder "+folderOf(subject))
		}
		n.apply(true, stream.Delete{Name: "users/42/chat/1"})
		streams[0].want()
		folders[0].want()
		folders[1].want("deleted users/42/")
		time.Sleep(2 * time.Minute)
		n.apply(true, create("users/4/late", text, ""))
		if streams[0].want(); !streams[0].response.ended() {
			t.Error("the connection outlives its token")
		}
	})
}
