package httpapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"mainstem/httpapi"
	"mainstem/stream"
)

const labelsHeader = "Stream-Labels"

func wantLabels(t *testing.T, s http.Handler, name, want string) {
	t.Helper()
	do(s, "HEAD", base+name, "").want(t, 200, labelsHeader, want)
	do(s, "GET", base+name+"?offset=now", "").want(t, 200, labelsHeader, want, "Cache-Control", "no-store")
	do(s, "GET", base+name+"?offset=-1", "").want(t, 200, labelsHeader, "")
}

func TestWhichRequestsChangeLabels(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{Rules: []httpapi.StreamRule{{Pattern: "auto", CreateOnAppend: true}}})
	write := textWriter(s)
	producer := []string{"Producer-Id", "p", "Producer-Epoch", "1", "Producer-Seq", "0"}
	for _, step := range []struct {
		method, labels string
		bytes          int
		headers        []string
		status         int
		want           string
	}{
		{"PUT", "t=Caf%C3%A9&s=new&none=", 0, nil, 201, "s=new&t=Caf%C3%A9"},
		{"PATCH", "t=a+b", 0, nil, 204, "s=new&t=a%20b"},
		{"PUT", "t=Caf%C3%A9", 0, nil, 200, "s=new&t=a%20b"},
		{"POST", "s=1&t=", 1, producer, 200, "s=1"},
		{"POST", "s=duplicate", 1, producer, 204, "s=1"},
		{"POST", "s=moved", 1, []string{"If-Match", `"-1"`}, 412, "s=1"},
		{"PATCH", "s=moved", 0, []string{"If-Match", `"-1"`}, 412, "s=1"},
		{"PATCH", "s=other", 0, []string{"Stream-Incarnation", "99"}, 412, "s=1"},
		{"PATCH", "s=both", 0, []string{"Stream-TTL", "1"}, 400, "s=1"},
		{"PATCH", "s=both", 0, []string{"Stream-Erase", "true"}, 400, "s=1"},
		{"PATCH", "s=both", 0, []string{"Stream-Earliest-Offset", "0000000000000001_0000000000000001"}, 400, "s=1"},
		{"POST", "s=empty", 0, nil, 400, "s=1"},
		{"POST", "s=2", 0, []string{"Stream-Lease", "5"}, 204, "s=2"},
		{"POST", "s=fenced", 0, []string{"Stream-Lease", "5", "Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", "0"}, 403, "s=2"},
		{"POST", "s=done", 0, []string{"Stream-Closed", "true"}, 204, "s=done"},
		{"POST", "s=again", 0, []string{"Stream-Closed", "true"}, 204, "s=done"},
		{"POST", "s=late", 1, nil, 409, "s=done"},
		{"PATCH", "t=renamed", 0, nil, 204, "s=done&t=renamed"},
		{"PATCH", "s=&t=", 0, nil, 204, ""},
	} {
		t.Log(step)
		write(step.method, "a", step.bytes, append(step.headers, labelsHeader, step.labels)...).want(t, step.status, labelsHeader, "")
		wantLabels(t, s, "a", step.want)
	}
	write("PATCH", "auto", 0, labelsHeader, "a=1").want(t, 404)
	write("POST", "auto", 1, labelsHeader, "a=1").want(t, 204)
	wantLabels(t, s, "auto", "a=1")
	write("PUT", "fork", 0, "Stream-Forked-From", base+"auto", labelsHeader, "b=2").want(t, 201)
	wantLabels(t, s, "fork", "b=2")
}

func TestBadLabelsChangeNothing(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	write, half := textWriter(s), strings.Repeat("x", 510)
	write("PUT", "a", 1, labelsHeader, "a="+half).want(t, 201)
	for _, bad := range [][]string{
		{labelsHeader, ""}, {labelsHeader, "b"}, {labelsHeader, "b=%ff"}, {labelsHeader, "b=1", labelsHeader, "c=1"}, {labelsHeader, "b=" + half + half + half},
	} {
		write("PUT", "new", 1, bad...).wantReason(t, 400, "MALFORMED")
		write("POST", "a", 1, bad...).wantReason(t, 400, "MALFORMED")
		write("PATCH", "a", 0, bad...).wantReason(t, 400, "MALFORMED")
	}
	write("PATCH", "a", 0, labelsHeader, "b="+half).wantReason(t, 400, "MALFORMED")
	write("POST", "a", 1, labelsHeader, "b="+half, "Stream-Closed", "true").wantReason(t, 400, "MALFORMED")
	write("POST", "a", 0, labelsHeader, "b="+half, "Stream-Lease", "5").wantReason(t, 400, "MALFORMED")
	write("HEAD", "new", 0).want(t, 404)
	write("HEAD", "a", 0).want(t, 200, labelsHeader, "a="+half, "Stream-Next-Index", "1", "Stream-Closed", "", "Stream-Lease", "")
	write("PATCH", "a", 0, labelsHeader, "b="+half[1:]).want(t, 204) // exactly 1024 bytes
}

func TestTheETagCoversLabels(t *testing.T) {
	write := textWriter(newNode(t).serve(httpapi.Config{}))
	write("PUT", "a", 1).want(t, 201)
	for _, labels := range []string{"a=1", "a=2", "a="} {
		tag := write("HEAD", "a", 0).header.Get("ETag")
		write("PATCH", "a", 0, labelsHeader, labels, "If-Match", tag).want(t, 204)
		write("PATCH", "a", 0, labelsHeader, "a=lost", "If-Match", tag).want(t, 412)
		write("HEAD", "a", 0, "If-None-Match", tag).want(t, 200)
	}
}

func TestASharedAppendChangesLabels(t *testing.T) {
	n, parts := openParts(t, "a", "b")
	s := serveSharing(n, httpapi.Config{})
	wantResults(t, share(t, s, []part{partWith(parts[0], "labels", "t=%C3%A9"), partWith(parts[1], "labels", "t")}), "200", "400 MALFORMED")
	wantLabels(t, s, "a", "t=%C3%A9")
	do(s, "HEAD", base+"b", "").want(t, 200, "Stream-Next-Index", "1")
}

func TestLabelsNeedTheRightToAppend(t *testing.T) {
	for scopes, want := range map[string][2]int{"read,create,delete": {403, 403}, "append": {403, 204}, "create,append": {201, 204}} {
		n := newNode(t)
		n.apply(true, create("a", text, "x"))
		authenticator, key := authenticatorWith(t, strings.Split(scopes, ","), "**")
		write := textWriter(n.serve(httpapi.Config{Authenticator: authenticator}))
		write("PUT", "b", 0, "Authorization", key, labelsHeader, "a=1").want(t, want[0])
		write("PATCH", "a", 0, "Authorization", key, labelsHeader, "a=1").want(t, want[1])
	}
	n, service := newNode(t), &fakeAuthService{}
	n.apply(true, create("a", text, "x"))
	s := n.serve(httpapi.Config{Authenticator: service.authenticator(t, "")})
	do(s, "PATCH", base+"a", "", "Cookie", "session=alice", labelsHeader, "a=1").want(t, 204)
	if want := []string{"PATCH /v1/stream/a", "POST /v1/stream/a"}; !slices.Equal(service.requests, want) {
		t.Errorf("the service received %q, want %q", service.requests, want)
	}
}

func TestLabelsCountForQuotas(t *testing.T) {
	write := textWriter(newNode(t).serve(httpapi.Config{Quotas: []httpapi.FolderQuota{{Folders: "*/", BytesMax: 2000}}}))
	large := func(key string) []string { return []string{labelsHeader, key + "=" + strings.Repeat("x", 1000)} }
	write("PUT", "bob/a", 0, large("a")...).want(t, 201)
	wantQuotaExceeded(t, write("PUT", "bob/b", 0, large("a")...), "bob/")
	write("PUT", "bob/b", 0).want(t, 201)
	wantQuotaExceeded(t, write("POST", "bob/b", 1, large("a")...), "bob/")
	wantQuotaExceeded(t, write("POST", "bob/b", 0, append(large("a"), "Stream-Lease", "5")...), "bob/")
	wantQuotaExceeded(t, write("POST", "bob/b", 1, append(large("a"), "Stream-Closed", "true")...), "bob/")
	write("POST", "bob/b", 0, "Stream-Closed", "true").want(t, 204)
	wantQuotaExceeded(t, write("PATCH", "bob/b", 0, large("a")...), "bob/")
	write("PATCH", "bob/a", 0, large("a=&b")...).want(t, 204)
	write("PATCH", "bob/a", 0, large("c")...).want(t, 400)
	write("PATCH", "bob/a", 0, labelsHeader, "b=").want(t, 204)
	write("PATCH", "bob/b", 0, large("a")...).want(t, 204)
}

func TestAFullFolderAcceptsClosesWithLabelsUpToTwiceItsQuota(t *testing.T) {
	const bytesMax, streams = 4000, 8
	n := newNode(t)
	s := n.serve(httpapi.Config{Quotas: []httpapi.FolderQuota{{Folders: "*/", BytesMax: bytesMax}}})
	write, labels := textWriter(s), "state="+strings.Repeat("x", 900)
	name := func(i int) string { return "ann/" + strconv.Itoa(i) }
	for i := range streams {
		write("PUT", name(i), 0).want(t, 201)
	}
	used, err := n.FolderUsage("ann")
	if err != nil {
		t.Fatal(err)
	}
	write("POST", name(0), bytesMax-int(used.Bytes)).want(t, 204)
	wantQuotaExceeded(t, write("POST", name(0), 1), "ann/")
	for i := range streams {
		if res := write("POST", name(i), 0, "Stream-Closed", "true", labelsHeader, labels); i < bytesMax/len(labels) {
			res.want(t, 204)
			do(s, "HEAD", base+name(i), "").want(t, 200, "Stream-Closed", "true", labelsHeader, labels)
		} else {
			wantQuotaExceeded(t, res, "ann/")
			write("POST", name(i), 0, "Stream-Closed", "true").want(t, 204)
		}
	}
}

func TestReadsShowWhyAStreamWasClosed(t *testing.T) {
	n := newNode(t)
	s := n.serve(httpapi.Config{})
	for _, name := range []string{"open", "request", "lease_expired"} {
		do(s, "PUT", base+name, "x", "Stream-Lease", "5").want(t, 201)
	}
	do(s, "POST", base+"request", "", "Stream-Closed", "true").want(t, 204)
	var expiry stream.ExpireLease
	if err := n.List("lease_expired", "", func(name stream.Name, state *stream.State) bool {
		expiry = stream.ExpireLease{Name: name, Version: state.LeaseVersion(), Term: 1}
		return false
	}); err != nil {
		t.Fatal(err)
	}
	n.apply(true, expiry)
	for name, want := range map[string]string{"open": "", "request": "request", "lease_expired": "lease_expired"} {
		do(s, "HEAD", base+name, "").want(t, 200, "Stream-Close-Reason", want)
		for _, query := range []string{"offset=-1", "offset=now", "before=now", "offset=-1&live=long-poll"} {
			do(s, "GET", base+name+"?"+query, "").want(t, 200, "Stream-Close-Reason", want)
		}
		var details struct {
			Reason string `json:"close_reason"`
		}
		if err := json.Unmarshal([]byte(do(s, "GET", "/v1/streams?name="+name, "").text()), &details); err != nil || details.Reason != want {
			t.Errorf("%s: got %q and %v, want %q", name, details.Reason, err, want)
		}
	}
}

func TestListingsShowAndFilterLabels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newNode(t).serve(httpapi.Config{})
		defer run(s)()
		do(s, "PUT", base+"a", "", labelsHeader, "state=running&title=%3Cb%3E%0A%C3%A9%3D").want(t, 201)
		do(s, "PUT", base+"b", "", labelsHeader, "state=done").want(t, 201)
		do(s, "PUT", base+"c", "").want(t, 201)
		for query, want := range map[string]string{
			"label=state": "a b", "label=state%3Drunning": "a", "label=state=run": "", "label=state&label=title": "a",
			"label=title%3D%3Cb%3E%0A%C3%A9%3D": "a", "without_label=title": "b c", "label=state&without_label=title": "b",
		} {
			if got := strings.Join(listed(t, s, query).names(), " "); got != want {
				t.Errorf("%s: got %q, want %q", query, got, want)
			}
		}
		for _, query := range []string{
			"label=", "label=a=", "label=a+b", "label=a&usage=true", strings.Repeat("label=a&", 17),
			"without_label=", "without_label=a=b", "without_label=a&without_label=b", "without_label=a&usage=true",
			"closed_or_label=", "closed_or_label=a=b", "closed_or_label=a&closed_or_label=b", "closed_or_label=a&usage=true",
		} {
			do(s, "GET", "/v1/streams?"+query, "").wantReason(t, 400, "MALFORMED")
		}
		all, running := followFolder(t, s, ""), followFolder(t, s, "label=state%3Drunning")
		stateless := followFolder(t, s, "without_label=state")
		all.want("listing")
		running.want("listing")
		stateless.want("listing")
		for name, want := range map[string]string{"a": `"labels":{"state":"running","title":"\u003cb\u003e\né="}`, "c": `"labels":{}`} {
			if got := all.entries[name]; !strings.Contains(got, want) {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		do(s, "PATCH", base+"a", "", labelsHeader, "state=done").want(t, 204)
		all.want("stream a")
		running.want("deleted a")
		stateless.want("deleted a")
		do(s, "PATCH", base+"c", "", labelsHeader, "state=running").want(t, 204)
		running.want("stream c")
		stateless.want("deleted c")
	})
}

func TestLargeLabelsMakeMorePages(t *testing.T) {
	const streams = 400
	n := newNode(t)
	for i := range streams {
		n.apply(true, stream.Create{Name: stream.Name(fmt.Sprint("s", i)), Labels: stream.Labels("a=" + strings.Repeat("<", 1000))})
	}
	s := n.serve(httpapi.Config{})
	first := listed(t, s, "limit=1000")
	second := listed(t, s, "limit=1000&after="+first.Next)
	if a, b := len(first.Streams), len(second.Streams); a+b != streams || b == 0 || second.Next != "" {
		t.Fatalf("got pages of %d and %d streams", a, b)
	}
}

func TestACloseCanStateItsReason(t *testing.T) {
	duringAndAfterAnUpgrade(t, func(t *testing.T, s http.Handler, n *testNode) {
		write, want := textWriter(s.(*httpapi.Server)), "lease_expired"
		failure := []string{"Stream-Closed", "true", "Stream-Close-Reason", "lease_expired"}
		write("PUT", "created", 1, failure...).want(t, 201)
		write("PUT", "appended", 0).want(t, 201)
		write("POST", "appended", 1, append(failure, "Stream-Incarnation", n.incarnation("appended"))...).want(t, 204)
		for _, name := range []string{"created", "appended"} {
			write("HEAD", name, 0).want(t, 200, "Stream-Closed", "true", "Stream-Close-Reason", want)
		}
	})
}

// nodeBelow is a member of a cluster that lacks a feature level.
type nodeBelow struct {
	*testNode
	level byte
}

func (n nodeBelow) Submit(ctx context.Context, c stream.Command) (stream.Result, error) {
	if stream.RequiredFeatureLevel(c) >= n.level {
		return stream.Result{}, stream.ErrUpgradeUnfinished
	}
	return n.testNode.Submit(ctx, c)
}

func serveBelow(t *testing.T, n *testNode, level byte) *httpapi.Server {
	t.Helper()
	n.log.level = level - 1
	s, err := httpapi.New(withRules(), nodeBelow{n, level}, n, n)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestTheCauseTellsAFailureFromAnExpiry(t *testing.T) {
	failure := []string{"Stream-Closed", "true", "Stream-Close-Reason", "lease_expired"}
	for name, c := range map[string]struct {
		header []string
		want   string
	}{
		"failure":  {nil, "failure"},
		"producer": {[]string{"Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", "0"}, "failure"},
		"expiry":   {[]string{"Stream-Close-Cause", "expiry"}, "expiry"},
		"unknown":  {[]string{"Stream-Close-Cause", "unknown"}, "unknown"},
	} {
		s := newNode(t).serve(httpapi.Config{})
		write := textWriter(s)
		write("PUT", name, 0, "Stream-Lease", "3600").want(t, 201)
		write("POST", name, 1, append(c.header, failure...)...)
		for _, method := range []string{"HEAD", "GET"} {
			write(method, name, 0).want(t, 200, "Stream-Close-Reason", "lease_expired", "Stream-Close-Cause", c.want)
		}
		wantStatusWith(t, do(s, "GET", "/v1/streams", ""), 200, `"close_reason":"lease_expired","close_cause":"`+c.want+`"`)
	}
}

func TestOnlyAnUnfinishedWriterHasACause(t *testing.T) {
	write := textWriter(newNode(t).serve(httpapi.Config{}))
	for _, header := range [][]string{
		{"Stream-Close-Cause", "expiry"},
		{"Stream-Close-Cause", "expiry", "Stream-Close-Reason", "request"},
		{"Stream-Close-Cause", "tired", "Stream-Close-Reason", "lease_expired"},
		{"Stream-Close-Cause", "", "Stream-Close-Reason", "lease_expired"},
		{"Stream-Close-Will", "true"},
		{"Stream-Close-Will", "yes", "Stream-Close-Reason", "lease_expired"},
		{"Stream-Close-Will", "true", "Stream-Close-Reason", "lease_expired", "Stream-Close-Cause", "unknown"},
	} {
		write("PUT", "a", 0, append(header, "Stream-Closed", "true")...).want(t, 400)
	}
	write("PUT", "a", 0, "Stream-Closed", "true").want(t, 201)
	write("HEAD", "a", 0).want(t, 200, "Stream-Close-Reason", "request", "Stream-Close-Cause", "")
}

func TestAReadWithTheLargestLabelsFitsTheBufferOfNginx(t *testing.T) {
	const origin, bufferBytes, addedByNetHTTP = "https://app.example", 4096, 100
	s := newNode(t).serve(httpapi.Config{CORSOrigins: []string{origin}})
	labels := "t=" + strings.Repeat("%C3%A9", (stream.LabelsBytesMax-2)/2)
	textWriter(s)("PUT", "a", 1, labelsHeader, labels, "Stream-Closed", "true").want(t, 201)
	for _, method := range []string{"HEAD", "GET"} {
		res := do(s, method, base+"a?offset=now", "", "Origin", origin)
		res.want(t, 200, labelsHeader, labels)
		var text strings.Builder
		if _ = res.Header().Write(&text); method == "GET" && text.Len()+addedByNetHTTP > bufferBytes {
			t.Errorf("the header has %d bytes", text.Len())
		}
		exposed := strings.Split(res.Header().Get("Access-Control-Expose-Headers"), ", ")
		for name := range res.Header() {
			if strings.HasPrefix(name, "Stream-") && !slices.Contains(exposed, name) {
				t.Errorf("%s does not expose %s", method, name)
			}
		}
	}
}

func TestAStreamWithLabelsExposesItsLease(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	textWriter(s)("PUT", "a", 1, labelsHeader, "a=b", "Stream-Lease", "30").want(t, 201)
	res := do(s, "HEAD", base+"a", "", "Origin", "http://localhost:5173")
	if exposed := res.Header().Get("Access-Control-Expose-Headers"); !strings.Contains(exposed, "Stream-Lease") {
		t.Errorf("the exposed headers are %q", exposed)
	}
}
