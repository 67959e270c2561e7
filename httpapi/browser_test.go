package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"mainstem/httpapi"
)

var anyOrigin = []string{"*"}

func TestAnOpenNodeRefusesForeignPages(t *testing.T) {
	n := newNode(t)
	n.apply(true, create("s", text, "x"))
	s, written := n.serve(httpapi.Config{}), len(n.submitted)
	for _, line := range []string{
		"GET /v1/stream/s", "GET /streams/s?offset=-1&live=sse", "HEAD /v1/stream/s", "GET /v1/streams", "POST /v1/reads",
		"POST /v1/stream/s", "POST /streams/s", "POST /v1/appends", "PUT /v1/stream/t", "DELETE /v1/streams?prefix=s/",
	} {
		method, target, _ := strings.Cut(line, " ")
		for _, page := range [][]string{{"Origin", "https://site.example"}, {"Origin", "null"}, {"Sec-Fetch-Site", "cross-site"}} {
			do(s, method, target, "y", append(page, "Content-Type", "text/plain")...).want(t, 403, "Access-Control-Allow-Origin", "")
		}
	}
	if len(n.submitted) != written {
		t.Fatalf("%d commands were submitted", len(n.submitted)-written)
	}
	const local = "http://localhost:5173"
	do(s, http.MethodPost, base+"s", "y", "Content-Type", "text/plain", "Origin", local).want(t, 204, "Access-Control-Allow-Origin", local)
	for page, want := range map[string]string{local + "/": "cross-origin", "http://site.example/": "same-origin"} {
		do(s, http.MethodGet, base+"s", "", "Referer", page).want(t, 200, "Cross-Origin-Resource-Policy", want)
	}
	none := n.serve(httpapi.Config{CORSOrigins: []string{}, PublicURL: "https://own.example"})
	do(none, http.MethodGet, base+"s", "", "Origin", local).want(t, 403)
	do(none, http.MethodGet, base+"s", "", "Origin", "https://own.example").want(t, 200)
}

func TestWithCredentialsAListOfOriginsRefusesOnlyWrites(t *testing.T) {
	n := newNode(t)
	n.apply(true, create("s", text, "x"))
	authenticator, key := authenticatorWith(t, []string{"read", "append"}, "**")
	page := []string{"Origin", "https://site.example", "Authorization", key, "Content-Type", "text/plain"}
	do(n.serve(httpapi.Config{Authenticator: authenticator}), http.MethodPost, base+"s", "y", page...).
		want(t, 204, "Access-Control-Allow-Origin", "*")
	listed := n.serve(httpapi.Config{Authenticator: authenticator, CORSOrigins: []string{"https://app.example"}})
	do(listed, http.MethodPost, base+"s", "y", page...).want(t, 403)
	do(listed, http.MethodGet, base+"s", "", page...).want(t, 200, "Access-Control-Allow-Origin", "")
}

func TestCachesReuseOnlyChunksThatCannotChange(t *testing.T) {
	n := newNode(t)
	first := n.apply(true, create("s", text, "a")).String()
	second := n.apply(true, appendTo("s", text, "b")).String()
	tail := n.apply(true, appendTo("s", text, "c")).String()
	s := n.serve(httpapi.Config{ChunkBytes: 1})
	const check, reuse = "no-cache", "max-age=60, stale-while-revalidate=300"
	for query, want := range map[string][2]string{ // without and with a credential
		"":                                  {check, check},
		"offset=-1":                         {check, check},
		"offset=-1&live=long-poll&cursor=1": {check, check},
		"offset=" + first:                   {reuse, reuse},
		"offset=" + second:                  {check, check},
		"offset=" + tail:                    {check, check},
		"limit=1&before=" + second:          {reuse, reuse},
		"limit=1&before=" + tail:            {check, check},

		"live=long-poll&offset=" + second:          {check, check},
		"live=long-poll&cursor=1&offset=" + second: {reuse, check},
	} {
		t.Run(query, func(t *testing.T) {
			do(s, http.MethodGet, base+"s?"+query, "").want(t, 200, "Cache-Control", "public, "+want[0])
			do(s, http.MethodGet, base+"s?"+query, "", "Authorization", "Bearer x").want(t, 200, "Cache-Control", "private, "+want[1])
		})
	}
}
