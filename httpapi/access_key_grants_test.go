package httpapi_test

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/auth"
	"mainstem/cluster/vitals"
	"mainstem/httpapi"
	"mainstem/test/tiers"
)

// scopesByFolder describes one key. Each scope is a grant of its own, so the folder new has two grants.
var scopesByFolder = map[string][]string{
	"read": {"read"}, "only": {"append-only"}, "append": {"append"}, "create": {"create"}, "delete": {"delete"},
	"subscribe": {"subscribe"}, "new": {"create", "append-only"}, "full": {"create", "append", "delete"}, "none": nil,
}

func generateKey(t *testing.T, spec auth.KeySpec) (authorization, entry string) {
	t.Helper()
	key, entry, err := spec.Generate()
	if err != nil {
		t.Fatal(err)
	}
	return "Bearer " + key, entry
}

// grantsNode has the stream s and a subscription in each folder of scopesByFolder. Both servers accept the same tickets.
type grantsNode struct {
	t     *testing.T
	open  *httpapi.Server // without access control
	keyed http.Handler    // adds the key to each request
}

func newGrantsNode(t *testing.T) grantsNode {
	n, spec := newNode(t), auth.KeySpec{Name: "device"}
	cfg := httpapi.Config{Subscriptions: n, Webhooks: &fakeWebhooks{}, HasOwnPort: true}
	open := serveSharing(n, cfg)
	for folder, scopes := range scopesByFolder {
		for _, scope := range scopes {
			spec.Grants = append(spec.Grants, auth.KeyGrant{Scopes: []string{scope}, Streams: []string{folder + "/**"}})
		}
		n.apply(true, create("wakes", "application/json", "[]"))
		do(open, "PUT", subscriptionsPath+folder, `{"type":"pull-wake","wake_stream":"wakes","pattern":"`+folder+`/*"}`).want(t, 201)
		do(open, "PUT", base+folder+"/s", "x", "Content-Type", "text/plain").want(t, 201)
	}
	key, entry := generateKey(t, spec)
	cfg.Authenticator, _ = keyFile(t, entry)
	return grantsNode{t, open, onPort(serveSharing(n, cfg), key)}
}

// grantsRequest sends a request about a folder, and returns the status.
type grantsRequest func(g grantsNode, folder string) int

// plainRequest replaces @ by the folder.
func plainRequest(method, target, body string, headers ...string) grantsRequest {
	return func(g grantsNode, folder string) int {
		fill := strings.NewReplacer("@", folder).Replace
		filled := []string{"Content-Type", "text/plain"}
		for _, h := range headers {
			filled = append(filled, fill(h))
		}
		return do(g.keyed, method, fill(target), fill(body), filled...).status
	}
}

// listingRequest returns 403 if the response omits the folder.
func listingRequest(query string) grantsRequest {
	return func(g grantsNode, folder string) int {
		r := do(g.keyed, "GET", "/v1/streams?"+strings.ReplaceAll(query, "@", folder), "")
		if !strings.Contains(r.text(), `"name":"`+folder+`/`) {
			return http.StatusForbidden
		}
		return r.status
	}
}

func (g grantsNode) appendPart(p part) int {
	status, _ := strconv.Atoi(share(g.t, g.keyed, []part{p})[0][:3])
	return status
}

func (g grantsNode) directPart(name string) part {
	ticket := postText(g.keyed, base+"append/s", "x", "Stream-Ticket", "new").header.Get("Stream-Direct")
	return part{"stream": name, "ticket": strings.TrimPrefix(ticket, "4437 "), "content_type": text, "body": "x"}
}

// readPart returns 200 if a shared read delivers a text, and otherwise 403.
func (g grantsNode) readPart(p part, wanted string) int {
	r := startSharedRead(g.t, g.keyed, []part{p})
	defer r.leave()
	if synctest.Wait(); strings.Contains(r.text(), wanted) {
		return http.StatusOK
	}
	return http.StatusForbidden
}

func TestEachRouteUsesTheGrantsOfItsStream(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const (
		s, missing, sub              = base + "@/s", base + "@/missing", subscriptionsPath + "@"
		appenders, closers, creators = "only append new full", "append full", "create new full"
	)
	for name, c := range map[string]struct {
		send    grantsRequest
		folders string // in which the request succeeds; it gets 403 in all others
	}{
		"read":      {plainRequest("GET", s+"?offset=-1", ""), "read"},
		"long-poll": {plainRequest("GET", s+"?offset=-1&live=long-poll", ""), "read"},
		"SSE":       {plainRequest("GET", s+"?offset=-1&live=sse", ""), "read"},
		"ticket":    {plainRequest("GET", s+"?offset=-1&ticket=new", ""), "read"},
		"head":      {plainRequest("HEAD", s, ""), "read"},
		"list":      {listingRequest(""), "read"},
		"usage":     {listingRequest("usage=true"), "read"},
		"details":   {listingRequest("name=@/s"), "read"},

		"append":            {plainRequest("POST", s, "x"), appenders},
		"append, not close": {plainRequest("POST", s, "x", "Stream-Closed", "false"), appenders},
		"append labels":     {plainRequest("POST", s, "x", "Stream-Labels", "a=b"), appenders},
		"patch labels":      {plainRequest("PATCH", s, "", "Stream-Labels", "a=b"), appenders},
		"append and create": {plainRequest("POST", missing, "x", "Stream-Create", "true"), "new full"},

		"close":             {plainRequest("POST", s, "", "Stream-Closed", "true"), closers},
		"append and close":  {plainRequest("POST", s, "x", "Stream-Closed", "TRUE"), closers},
		"create by a close": {plainRequest("POST", missing, "x", "Stream-Create", "true", "Stream-Closed", "true"), "full"},
		"lease":             {plainRequest("POST", s, "", "Stream-Lease", "10"), closers},
		"will":              {plainRequest("POST", s, "x", "Stream-Lease", "10", "Stream-Will", "bye"), closers},
		"create by a lease": {plainRequest("POST", missing, "x", "Stream-Create", "true", "Stream-Lease", "10"), "full"},

		"create":            {plainRequest("PUT", missing, "x"), creators},
		"create labelled":   {plainRequest("PUT", missing, "", "Stream-Labels", "a=b"), "new full"},
		"create leased":     {plainRequest("PUT", missing, "", "Stream-Lease", "10"), "full"},
		"create closed":     {plainRequest("PUT", missing, "", "Stream-Closed", "true"), "create full"},
		"fork to":           {plainRequest("PUT", missing, "", "Stream-Forked-From", base+"read/s"), creators},
		"fork to, closed":   {plainRequest("PUT", missing, "", "Stream-Forked-From", base+"read/s", "Stream-Closed", "true"), "create full"},
		"fork from":         {plainRequest("PUT", base+"create/of-@", "", "Stream-Forked-From", s), "read"},
		"ask for consumers": {plainRequest("GET", base+"__ds/subscriptions?delivering=@/s", ""), creators},

		"delete":        {plainRequest("DELETE", s, ""), "delete full"},
		"erase":         {plainRequest("DELETE", s, "", "Stream-Erase", "true"), "delete full"},
		"change policy": {plainRequest("PATCH", s, "", "Stream-TTL", "1"), "full"},
		"delete folder": {plainRequest("DELETE", "/v1/streams?prefix=@/", ""), "delete full"},
		"trim": {func(g grantsNode, folder string) int {
			tail := do(g.open, "HEAD", base+folder+"/s", "").header.Get("Stream-Next-Offset")
			return do(g.keyed, "PATCH", base+folder+"/s", "", "Stream-Earliest-Offset", tail).status
		}, "delete full"},

		"subscribe": {plainRequest("PUT", sub+"2", `{"type":"webhook","pattern":"@/*","webhook":{"url":"https://h.example/x"}}`), "subscribe"},
		"wake stream": {plainRequest("PUT", sub+"2", `{"type":"pull-wake","pattern":"subscribe/*","wake_stream":"@/wakes"}`),
			appenders},
		"show subscription":   {plainRequest("GET", sub, ""), "subscribe"},
		"link":                {plainRequest("POST", subscriptionsPath+"subscribe/streams", `{"streams":["@/s"]}`), "subscribe"},
		"claim":               {plainRequest("POST", sub+"/claim", `{"worker":"w"}`), "subscribe"},
		"fetch":               {plainRequest("POST", sub+"/fetch", `{"worker":"w"}`), "subscribe"},
		"delete subscription": {plainRequest("DELETE", sub, ""), "subscribe"},

		"part with the ticket of another client": {func(g grantsNode, folder string) int {
			return g.appendPart(part{"stream": folder + "/s", "ticket": g.open.AppendTicket(folder+"/s", "p"), "content_type": text,
				"producer_id": "p", "producer_epoch": 0, "producer_seq": 0, "body": "x"})
		}, appenders},
		"part with a direct ticket": {func(g grantsNode, folder string) int {
			return g.appendPart(g.directPart(folder + "/s"))
		}, appenders},
		"part that creates": {func(g grantsNode, folder string) int {
			return g.appendPart(partWith(g.directPart(folder+"/missing"), "create", "true"))
		}, "new full"},
		"shared read with the ticket of another client": {func(g grantsNode, folder string) int {
			return g.readPart(streamPart(g.t, g.open, folder+"/s"), "event: data")
		}, "read"},
		"shared read of a folder": {func(g grantsNode, folder string) int {
			return g.readPart(folderPart(g.t, g.open, folder+"/"), folder+"/s")
		}, "read"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGrantsNode(t)
				for folder := range scopesByFolder {
					state := func() string { return do(g.open, "GET", "/v1/streams?prefix="+folder+"/", "").text() }
					before, isPermitted := state(), slices.Contains(strings.Fields(c.folders), folder)
					switch status := c.send(g, folder); {
					case isPermitted && status/100 != 2, !isPermitted && status != http.StatusForbidden:
						t.Errorf("%s: got %d, want a success: %v", folder, status, isPermitted)
					case !isPermitted && folder != "append" && state() != before: // directPart appends there.
						t.Errorf("%s: got %s after a refusal, want %s", folder, state(), before)
					}
				}
			})
		})
	}
}

func TestAppendOnlyCanOnlyRenewALease(t *testing.T) {
	g := newGrantsNode(t)
	const s = base + "only/s"
	postText(g.open, s, "", "Stream-Lease", "10", "Stream-Will", "bye").want(t, 204)
	postText(g.keyed, s, "x", "Stream-Lease", "10").want(t, 204)
	postText(g.keyed, s, "x", "Stream-Lease", "1").want(t, 403)
	postText(g.keyed, s, "", "Stream-Lease", "0").want(t, 403)
	postText(g.keyed, s, "", "Stream-Lease", "10", "Stream-Will", "forged").want(t, 403)
	do(g.open, "HEAD", s, "").want(t, 200, "Stream-Lease", "10", "Stream-Closed", "")
}

func TestAppendOnlyClosesNothingThroughTheFastPath(t *testing.T) {
	w := newWorld(t)
	key, entry := generateKey(t, auth.KeySpec{Name: "device", Grants: []auth.KeyGrant{
		{Scopes: []string{"append-only"}, Streams: []string{"text"}}, {Scopes: []string{"read"}, Streams: []string{"**"}}}})
	w.clients, _ = keyFile(t, entry)
	y := w.newWay(true)
	for i, c := range []struct {
		stream  string
		headers []string
		status  int
		detail  string
	}{
		{"text", nil, 204, ""},
		{"text", []string{"stream-closed", "True"}, 403, "permission close for this request: the credential lacks the scope append"},
		{"text", []string{"Stream-Lease", "1"}, 403, "scope append"},
		{"json", nil, 403, "none of its patterns matches"},
		{"text", nil, 204, ""},
	} {
		r := y.single(wayAppend{stream: c.stream, body: "1", credential: []string{"Authorization", key},
			headers: append(c.headers, "Content-Type", typeOfWayStream(c.stream))})
		if r.status != c.status || !strings.Contains(r.body, c.detail) || y.fastRequests != i+1 {
			t.Fatalf("request %d: got %d %s after %d fast requests, want %d %s", i+1, r.status, r.body, y.fastRequests, c.status, c.detail)
		}
	}
}

// accepted returns how many of count equal appends succeed at one instant. All others must get 429.
func accepted(t *testing.T, s http.Handler, key, name, body string, count int) (n int) {
	t.Helper()
	for range count {
		if r := postText(s, base+name, body, "Authorization", key); r.status == http.StatusNoContent {
			n++
		} else {
			r.want(t, 429)
		}
	}
	return n
}

func TestTheRatesOfAKeyReplaceTheDefaults(t *testing.T) {
	for name, c := range map[string]struct {
		defaults, own auth.Rates
		want          int    // of 20 appends with 10 bytes
		setting       string // that the refusal and __ds/access name
	}{
		"default":                 {auth.Rates{RequestsPerSecond: 5}, auth.Rates{}, 5, "limits.max_client_requests"},
		"lower":                   {auth.Rates{RequestsPerSecond: 5}, auth.Rates{RequestsPerSecond: 2}, 2, ""},
		"higher":                  {auth.Rates{RequestsPerSecond: 5}, auth.Rates{RequestsPerSecond: 10}, 10, ""},
		"without a default":       {auth.Rates{}, auth.Rates{RequestsPerSecond: 4}, 4, ""},
		"only bytes":              {auth.Rates{}, auth.Rates{BytesPerSecond: 40}, 4, ""},
		"more bytes":              {auth.Rates{BytesPerSecond: 20}, auth.Rates{BytesPerSecond: 100}, 10, ""},
		"default bytes remain":    {auth.Rates{BytesPerSecond: 20}, auth.Rates{RequestsPerSecond: 100}, 2, "limits.max_client_bytes"},
		"default requests remain": {auth.Rates{RequestsPerSecond: 5}, auth.Rates{BytesPerSecond: 100}, 5, "limits.max_client_requests"},
	} {
		t.Run(name, func(t *testing.T) {
			key, entry := generateKey(t, auth.KeySpec{Name: "device", Rates: c.own,
				Grants: []auth.KeyGrant{{Scopes: []string{"append-only"}, Streams: []string{"s"}}}})
			authenticator, _ := keyFile(t, entry)
			n, _ := openParts(t, "s")
			monitor := runVitals(t)
			s := n.serve(httpapi.Config{Authenticator: authenticator, Vitals: monitor,
				ClientRequestsPerSecond: c.defaults.RequestsPerSecond, ClientBytesPerSecond: c.defaults.BytesPerSecond})
			if got := accepted(t, s, key, "s", "0123456789", 20); got != c.want {
				t.Fatalf("got %d appends, want %d", got, c.want)
			}
			setting := cmp.Or(c.setting, map[bool]string{true: "requests_per_second", false: "bytes_per_second"}[c.own.RequestsPerSecond > 0])
			postText(s, base+"s", "0123456789", "Authorization", key).wantCause(t, "", setting)
			if rows := monitor.Tallies(vitals.RefusedByLimits); len(rows) != 1 || rows[0].Limit != setting {
				t.Fatalf("got %v in the top list, want %s", rows, setting)
			}
			fresh := n.serve(httpapi.Config{Authenticator: authenticator,
				ClientRequestsPerSecond: c.defaults.RequestsPerSecond, ClientBytesPerSecond: c.defaults.BytesPerSecond})
			for _, r := range []*response{
				postText(s, base+"s", "0123456789", "Authorization", key), do(fresh, "GET", base+"__ds/access", "", "Authorization", key),
			} {
				if want := cmp.Or(c.setting, "set by its key or grant"); !strings.Contains(r.text(), want) {
					t.Fatalf("got %s, want %q", r.text(), want)
				}
			}
		})
	}
}

func TestPartsCountForTheRateOfTheirKey(t *testing.T) {
	key, entry := generateKey(t, auth.KeySpec{Name: "device", Rates: auth.Rates{RequestsPerSecond: 2},
		Grants: []auth.KeyGrant{{Scopes: []string{"append-only"}, Streams: []string{"*"}}}})
	authenticator, _ := keyFile(t, entry)
	n, parts := openParts(t, "a", "b", "c")
	got := share(t, serveSharing(n, httpapi.Config{Authenticator: authenticator}), parts, "Authorization", key)
	slices.Sort(got)
	wantResults(t, got, "200", "200", "429 REQUEST_RATE")
}

func TestAnEditOfTheKeyFileThrottlesOneOf5000Devices(t *testing.T) {
	tiers.Require(t, tiers.CI)
	synctest.Test(t, func(t *testing.T) {
		const devices, flooder = 5000, 1234
		keys, entries := make([]string, devices), make([]string, devices)
		for i := range keys {
			keys[i], entries[i] = generateKey(t, auth.KeySpec{Name: fmt.Sprint("device-", i), Grants: []auth.KeyGrant{
				{Scopes: []string{"append-only"}, Streams: []string{"readings"}},
				{Scopes: []string{"read"}, Streams: []string{fmt.Sprint("commands/", i)}}}})
		}
		n := newNode(t)
		n.apply(true, create("readings", text, "x"))
		authenticator, write := keyFile(t, strings.Join(entries, ""))
		s := n.serve(httpapi.Config{Authenticator: authenticator})
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go authenticator.Run(ctx)
		wantAccepted := func(device, count, want int) {
			t.Helper()
			if got := accepted(t, s, keys[device], "readings", strings.Repeat("x", 100), count); got != want {
				t.Fatalf("device %d: got %d of %d appends, want %d", device, got, count, want)
			}
		}
		setRate := func(line string) {
			write(strings.Join(slices.Concat(entries[:flooder+1], []string{line + "\n"}, entries[flooder+1:]), ""))
			time.Sleep(3 * time.Second)
		}
		wantAccepted(flooder, 50, 50)

		setRate("requests_per_second = 1")
		wantAccepted(flooder, 50, 1)
		for device := range devices {
			wantAccepted(device, 2, map[bool]int{true: 0, false: 2}[device == flooder])
		}

		setRate("bytes_per_second = 1") // One append leaves a debt of 99 seconds, which must end with the throttle.
		wantAccepted(flooder, 50, 1)
		setRate(`bytes_per_second = "1MiB"`)
		wantAccepted(flooder, 50, 50)
	})
}
