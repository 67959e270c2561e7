package httpapi_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"mainstem/auth"
	"mainstem/httpapi"
	"mainstem/stream"
)

const chatPath = "/v1/stream/chat"

// newChat creates a stream with the appends [0], [1,2,3], [4] and [5], a minute apart from 10:00 on. The second has the
// checkpoint "answer". It returns the offsets before the appends, and the tail.
func newChat(t *testing.T, cfg httpapi.Config) (n *testNode, s *httpapi.Server, offsets []string) {
	n = newNode(t)
	for i, body := range []string{"", "[0]", "[1,2,3]", "[4]", "[5]"} {
		n.now = func() time.Time { return time.Date(2026, 12, 26, 9, 59+i, 0, 0, time.UTC) }
		c := stream.Command(create("chat", "application/json", body))
		if a := appendTo("chat", "application/json", body); i > 0 {
			a.Checkpoint = map[int]string{2: "answer"}[i]
			c = a
		}
		offsets = append(offsets, n.apply(true, c).String())
	}
	return n, n.serve(cfg), offsets
}

func wantText(t *testing.T, r *response, part string) {
	t.Helper()
	if !strings.Contains(r.text(), part) {
		t.Fatalf("got %s, want %s", r.text(), part)
	}
}

func TestAPositionRedirectsToItsOffset(t *testing.T) {
	_, s, offsets := newChat(t, httpapi.Config{CORSOrigins: anyOrigin})
	for position, i := range map[string]int{
		"tail:0": 4, "tail:2": 2, "tail%3A3": 1, "tail:100": 0, "index:0": 0, "index:2": 1, "index:6": 4,
		"time:2026-12-26T10:01:00Z": 1, "time:2026-12-26T11:01:00.001+01:00": 2, "time:1900-01-01t00:00:00z": 0,
		"time:9999-01-01T00:00:00Z": 4, "checkpoint:answer": 1, "checkpoint:unknown": 0,
	} {
		for _, query := range []string{"?offset=%s", "?token=a%%2Fb&offset=%s&live=sse", "?live=long-poll&offset=%s&x", "?before=%s&limit=2"} {
			do(s, "GET", chatPath+fmt.Sprintf(query, position), "").want(t, http.StatusTemporaryRedirect,
				"Location", fmt.Sprintf(query, offsets[i]), "Cache-Control", "no-store", "Etag", "", "Access-Control-Allow-Origin", "*")
		}
	}
	do(s, "GET", "/v1/stream/missing?offset=tail:1", "").want(t, http.StatusNotFound)
	do(s, "POST", chatPath, "", "Stream-Closed", "true").want(t, http.StatusNoContent, "Stream-Next-Index", "6")
	r := do(s, "GET", chatPath+"?offset=tail:6&live=sse", "", "Last-Event-Id", offsets[3])
	r.want(t, http.StatusOK, "Stream-Index", "5")
	wantText(t, r, "data:[5]\n\nevent: control\ndata:{\"streamNextOffset\":\""+offsets[4]+`","streamNextIndex":6,`)
}

func TestAPositionOfAPageOrWithACredentialIsServedInPlace(t *testing.T) {
	_, s, offsets := newChat(t, httpapi.Config{CORSOrigins: anyOrigin})
	do(s, "POST", chatPath, "", "Stream-Closed", "true").want(t, http.StatusNoContent)
	for name, value := range map[string]string{"Origin": "https://page.example", "Authorization": "Bearer for-a-proxy"} {
		for query, want := range map[string]struct{ start, text string }{
			"offset=tail:2":                {offsets[2], "[4,5]"},
			"offset=tail:0":                {offsets[4], "[]"},
			"offset=index:2":               {offsets[1], "[1,2,3,4,5]"},
			"offset=tail:1&live=long-poll": {offsets[3], "[5]"},
			"before=index:4&limit=1":       {offsets[1], "[1,2,3]"},
		} {
			r := do(s, "GET", chatPath+"?"+query, "", name, value, "If-None-Match", "*")
			r.want(t, http.StatusOK, "Stream-Start-Offset", want.start, "Cache-Control", "no-store", "Etag", "")
			wantText(t, r, want.text)
		}
		r := do(s, "GET", chatPath+"?offset=tail:1&live=sse", "", name, value)
		r.want(t, http.StatusOK, "Stream-Index", "5", "Cache-Control", "private, no-cache, no-transform")
		wantText(t, r, "data:[5]\n")
		wantText(t, do(s, "GET", chatPath+"?before=index:4&limit=1&view=appends", "", name, value), `"index":1,"messages":3`)
		do(s, "GET", chatPath+"?offset=index:7", "", name, value).want(t, http.StatusBadRequest)
		do(s, "GET", "/v1/stream/missing?offset=tail:1", "", name, value).want(t, http.StatusNotFound)
	}
}

func TestInvalidPositionsAndPagesGetAnExample(t *testing.T) {
	_, s, offsets := newChat(t, httpapi.Config{})
	for query, example := range map[string]string{
		"offset=tail:": "tail:100", "offset=tail:-1": "tail:100", "offset=index:1e3": "index:100", "offset=index:7": "index:6",
		"offset=index:99999999999999999999": "index:100", "offset=time:2026-12": "time:2026-12-26T10:00:00Z",
		"offset=checkpoint:a%20b": "checkpoint:last-answer", "offset=last:5": "tail:100, index:4200",
		"before=now&offset=-1": "before=now&limit=50", "before=now&live=sse": "before=now&limit=50", "before=now&limit=0": "limit=50",
		"before=now&limit=1&limit=1": "once", "before=now&view=x": "view=appends", "before=now&view=appends&limit=1001": "1000",
		"before=" + offsets[1][:32] + "4": "Stream-Next-Offset",
	} {
		r := do(s, "GET", chatPath+"?"+query, "")
		r.want(t, http.StatusBadRequest)
		var problem struct{ Detail string }
		if err := json.Unmarshal([]byte(r.text()), &problem); err != nil || !strings.Contains(problem.Detail, example) {
			t.Errorf("%s: got %s, want %s", query, r.text(), example)
		}
	}
	do(s, "GET", chatPath+"?offset=-1&limit=&view=%zz", "").want(t, http.StatusOK, "Stream-Index", "0", "Stream-Next-Index", "6")
}

func TestPagesLeadBackToTheStart(t *testing.T) {
	_, s, offsets := newChat(t, httpapi.Config{})
	r := do(s, "GET", chatPath+"?before=now&limit=1", "")
	r.want(t, http.StatusOK, "Stream-Start-Offset", offsets[3], "Stream-Next-Offset", offsets[4], "Stream-Index", "5",
		"Stream-Up-To-Date", "true", "Cache-Control", "no-store", "Etag", "")
	wantText(t, r, "[5]")
	second := chatPath + "?limit=2&before=" + offsets[3]
	r = do(s, "GET", second, "")
	r.want(t, http.StatusOK, "Stream-Start-Offset", offsets[1], "Stream-Index", "1", "Stream-Next-Index", "5", "Stream-Up-To-Date", "",
		"Cache-Control", "public, max-age=60, stale-while-revalidate=300")
	wantText(t, r, "[1,2,3,4]")
	tag := r.header.Get("Etag")
	do(s, "GET", second, "", "If-None-Match", tag).want(t, http.StatusNotModified)
	forward := do(s, "GET", chatPath+"?offset="+offsets[3], "").header.Get("Etag")
	do(s, "GET", second, "", "If-None-Match", forward).want(t, http.StatusOK)
	r = do(s, "GET", chatPath+"?before="+offsets[0], "")
	r.want(t, http.StatusOK, "Stream-Start-Offset", offsets[0], "Stream-Index", "0", "Content-Length", "2")

	r = do(s, "GET", chatPath+"?view=appends&limit=1&before="+offsets[2], "")
	r.want(t, http.StatusOK, "Content-Type", "application/json", "Cache-Control", "no-store")
	wantText(t, r, `[{"offset":"`+offsets[1]+`","nextOffset":"`+offsets[2]+`","index":1,"messages":3,"bytes":6,"time":"2026-12-26T10:01:00.000Z"}]`)

	do(s, "PATCH", chatPath, "", "Stream-Earliest-Offset", offsets[2]).want(t, http.StatusNoContent)
	do(s, "GET", second, "", "If-None-Match", tag).want(t, http.StatusOK, "Stream-Index", "4", "Stream-Earliest-Offset", offsets[2])
	for _, query := range []string{"before=" + offsets[1], "offset=index:3", "offset=checkpoint:answer"} {
		do(s, "GET", chatPath+"?"+query, "").want(t, http.StatusGone, "Stream-Earliest-Offset", offsets[2])
	}
}

func TestCheckpointsMoveWithNewAppendsOnly(t *testing.T) {
	_, s, offsets := newChat(t, httpapi.Config{})
	post := func(body, name string, headers ...string) *response {
		return do(s, "POST", chatPath, body, append(headers, "Content-Type", "application/json", "Stream-Checkpoint", name)...)
	}
	producer := []string{"Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", "0"}
	post("[6,7]", "answer", producer...).want(t, http.StatusOK, "Stream-Next-Index", "8")
	post("[6,7]", "answer", producer...).want(t, http.StatusNoContent, "Stream-Next-Index", "8")
	post("8", "answer", "If-Match", `"-1"`).want(t, http.StatusPreconditionFailed)
	post("", "answer", "Stream-Closed", "true").want(t, http.StatusBadRequest)
	post("", "answer", "Stream-Lease", "10").want(t, http.StatusBadRequest)
	post("8", "an answer").want(t, http.StatusBadRequest)
	do(s, "GET", chatPath+"?offset=checkpoint:answer", "").want(t, http.StatusTemporaryRedirect, "Location", "?offset="+offsets[4])
	for i := range 15 {
		post("8", fmt.Sprint("c", i)).want(t, http.StatusNoContent)
	}
	wantText(t, post("8", "more"), "TOO_MANY_CHECKPOINTS")
	post("8", "answer").want(t, http.StatusNoContent, "Stream-Next-Index", "24")
	do(s, "HEAD", chatPath, "").want(t, http.StatusOK, "Stream-Next-Index", "24")

	do(s, "PUT", "/v1/stream/fork", "[1]", "Stream-Forked-From", chatPath, "Stream-Fork-Offset", offsets[2], "Stream-Checkpoint", "own").
		want(t, http.StatusCreated, "Stream-Next-Index", "5")
	do(s, "GET", "/v1/stream/fork?offset=checkpoint:own", "").want(t, http.StatusTemporaryRedirect, "Location", "?offset="+offsets[2])
}

func TestACompactedStreamHasNoNumbers(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	const change = `{"type":"t","key":"1","value":1,"headers":{"operation":"insert"}}`
	do(s, "PUT", chatPath, change, "Content-Type", "application/json", "Stream-Compact", "state").want(t, http.StatusCreated, "Stream-Next-Index", "")
	do(s, "PUT", "/v1/stream/fork", "", "Stream-Forked-From", chatPath).want(t, http.StatusCreated, "Stream-Next-Index", "")
	for _, path := range []string{chatPath, "/v1/stream/fork"} {
		for _, query := range []string{"?offset=tail:1", "?offset=index:0", "?before=now"} {
			wantText(t, do(s, "GET", path+query, ""), "NO_NUMBERS")
		}
		do(s, "GET", path+"?offset=time:2000-01-01T00:00:00Z", "").want(t, http.StatusTemporaryRedirect)
	}
}

func TestAPositionWaitsUntilTheNodeIsCurrent(t *testing.T) {
	n := newLaggingNode(t)
	n.apply(true, create("chat", "text/plain", "a"))
	tail := n.apply(false, appendTo("chat", "text/plain", "b"))
	do(n.serve(httpapi.Config{}), "GET", chatPath+"?offset=tail:0", "").want(t, http.StatusTemporaryRedirect, "Location", "?offset="+tail.String())
}

func TestSSECountsTheAppendsOfAShortenedEvent(t *testing.T) {
	n := newNode(t)
	last := appendTo("chat", "text/plain", "\xa4")
	last.Close = true
	n.apply(true, create("chat", "text/plain", "a"), appendTo("chat", "text/plain", "b"), appendTo("chat", "text/plain", "\xc3"), last)
	r := do(n.serve(httpapi.Config{ChunkBytes: 3}), "GET", chatPath+"?offset=-1&live=sse", "")
	wantText(t, r, `2","streamNextIndex":2,`)
	wantText(t, r, `4","streamNextIndex":4,`)
}

func TestPositionsAndPagesNeedTheRightToRead(t *testing.T) {
	secret := []byte("0123456789abcdef")
	signedURLs, err := auth.NewSignedURLs(auth.SignedURLsConfig{Secrets: [][]byte{secret}})
	if err != nil {
		t.Fatal(err)
	}
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("token") != "read" {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer service.Close()
	forward, err := auth.NewForwardAuth(auth.ForwardAuthConfig{URL: service.URL, Transport: service.Client().Transport})
	if err != nil {
		t.Fatal(err)
	}
	for _, right := range []string{"read", "write"} {
		keys, key := authenticatorWith(t, []string{strings.Replace(right, "write", "append", 1)}, "chat")
		claims := base64.StdEncoding.EncodeToString([]byte(`{"stream":"chat","permissions":["` + right + `"]}`))
		mac := hmac.New(sha256.New, secret)
		mac.Write([]byte(claims))
		for token, authenticator := range map[string]*auth.Authenticator{
			strings.TrimPrefix(key, "Bearer "):          keys,
			fmt.Sprintf("%s--%x", claims, mac.Sum(nil)): {SignedURLs: signedURLs},
			right: {ForwardAuth: forward},
		} {
			_, s, _ := newChat(t, httpapi.Config{Authenticator: authenticator})
			for _, query := range []string{"offset=tail:1", "offset=checkpoint:answer", "before=index:2", "before=index:2&view=appends"} {
				r := do(s, "GET", chatPath+"?token="+url.QueryEscape(token)+"&"+query, "")
				if right != "read" {
					r.want(t, http.StatusForbidden, "Location", "")
					continue
				}
				r.want(t, http.StatusOK, "Location", "", "Cache-Control", "no-store")
			}
		}
	}
}

func TestAPositionWaitsForTheCreationOfItsStream(t *testing.T) {
	s := newNode(t).serve(withRules())
	do(s, "GET", runPath+"?offset=checkpoint:answer&live=sse", "").want(t, http.StatusTemporaryRedirect, "Location", "?offset=-1&live=sse")
	do(s, "GET", runPath+"?offset=index:1", "").want(t, http.StatusNotFound)
	postText(s, runPath, "a", "Stream-Checkpoint", "answer").want(t, http.StatusNoContent, "Stream-Next-Index", "1")
	do(s, "PATCH", runPath, "", "Stream-Earliest-Offset", postText(s, runPath, "b").header.Get("Stream-Next-Offset")).want(t, http.StatusNoContent)
	do(s, "GET", runPath+"?offset=checkpoint:answer", "").want(t, http.StatusGone) // The first append has created it.
}
