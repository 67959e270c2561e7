package httpapi_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"testing"

	"mainstem/httpapi"
	"mainstem/httpapi/forwarded"
)

// allocationFactor is how many times its own size a refused request may allocate. Decoding a list of tiny values takes over 100.
// With the race detector, pools drop buffers, and each new one grows to about four times the size.
const allocationFactor = 16 + 4*httpapi.RaceAllocs

// repeated returns about size bytes of elements, in each of which a random word replaces the first #.
func repeated(random *rand.Rand, element string, size int) string {
	var b strings.Builder
	for b.Len() < size {
		b.WriteString(strings.Replace(element, "#", fmt.Sprintf("%x", random.Uint32N(1<<16)), 1))
	}
	return b.String()
}

// serveCheaply fails the test if the request allocates much more than size bytes.
func serveCheaply(t *testing.T, s http.Handler, r *http.Request, size int, name string) *httptest.ResponseRecorder {
	t.Helper()
	var before, after runtime.MemStats
	w := httptest.NewRecorder()
	runtime.ReadMemStats(&before)
	s.ServeHTTP(w, r)
	runtime.ReadMemStats(&after)
	if got := int(after.TotalAlloc-before.TotalAlloc) / size; got > allocationFactor {
		t.Errorf("%s %.60s with %s: allocated %d times its size, want at most %d", r.Method, r.URL, name, got, allocationFactor)
	}
	return w
}

func TestOversizedBodiesAreRefusedBeforeTheyAreDecoded(t *testing.T) {
	const size = 1_000_000
	random := rand.New(rand.NewPCG(1, 2))
	withGroup(t, wakeGroup, func(g *testGroup) {
		g.write("a", "0")
		token := g.post("claim", `{"worker":"w"}`).parseJSON(g.T)["token"]
		for _, c := range []struct{ method, path, before, element, after string }{
			{"POST", groupPath + "/fetch", `{"worker":"w","acks":[`, `{},`, `{}]}`},
			{"POST", groupPath + "/fetch", `{"`, `#`, `":1}`},
			{"POST", groupPath + "/fetch", `{"worker":"`, `#,`, `"}`},
			{"POST", groupPath + "/fetch", `{"acks":`, `[`, ``},
			{"POST", groupPath + "/ack", `{"acks":[`, `{},`, `{}]}`},
			{"POST", groupPath + "/release", `{"acks":[`, `null,`, `{}]}`},
			{"POST", groupPath + "/streams", `{"streams":[`, `"",`, `""]}`},
			{"POST", groupPath + "/streams", `{"streams":["`, `#/`, `"]}`},
			{"POST", groupPath + "/pause", `{`, `"#":0,`, `"":0}`},
			{"POST", groupPath + "/skip", `{"stream":"a","offset":"`, `#`, `"}`},
			{"PUT", groupPath, `{"type":"fetch","streams":[`, `"",`, `""]}`},
			{"PUT", groupPath, `{"type":"fetch","pattern":"*","wake_on":[`, `"",`, `""]}`},
			{"PUT", groupPath, `{"type":"fetch","pattern":"`, `*/`, `*"}`},
			{"PUT", groupPath, `{"type":"fetch","patterns":["*"],"exclude":[`, `"#",`, `"a"]}`},
			{"POST", groupPath + "/patterns", `{"from":"now","patterns":[`, `"#",`, `"a"]}`},
			{"POST", groupPath + "/patterns", `{"from":"now","patterns":["`, `#/`, `*"]}`},
			{"POST", "/v1/appends", `[`, `{},`, `{}]`},
			{"POST", "/v1/reads", `[`, `{},`, `{}]`},
			{"POST", "/v1/reads", `[{"prefix":"","label":[`, `"",`, `""]}]`},
		} {
			body := c.before + repeated(random, c.element, size) + c.after
			r := request(c.method, c.path, body, "Content-Type", "application/json", "Authorization", fmt.Sprint("Bearer ", token))
			w := serveCheaply(g.T, g.n.serve(httpapi.Config{Subscriptions: g.n, Webhooks: &fakeWebhooks{}}), r, size, c.before)
			if !slices.Contains([]int{400, 409, 413}, w.Code) || w.Body.Len() > 1<<10 {
				g.Errorf("%s with %s: got %d and %d bytes: %.200s", c.path, c.before, w.Code, w.Body.Len(), w.Body)
			}
		}
	})
}

func TestOversizedHeadersAllocateLittle(t *testing.T) {
	const size = 60_000
	random := rand.New(rand.NewPCG(1, 2))
	n := newNode(t)
	n.apply(true, create("s", text, "some"))
	keys, key := authenticatorWith(t, []string{"read", "append", "create"}, "**")
	server := n.serve(httpapi.Config{Authenticator: keys, CORSOrigins: []string{"localhost", "https://*.example.com"}})
	lists := slices.Concat(fuzzedHeaders, []string{"X-Forwarded-For", "X-Forwarded-Host", "Forwarded"})
	for _, element := range []string{",", "#,", "#=1;", "#=1&", "#.", `"#",`, "世#"} {
		value := repeated(random, element, size)
		for _, name := range lists {
			format := forwarded.XForwarded
			if name == "Forwarded" {
				format = forwarded.RFC7239
			}
			s := forwarded.New(forwarded.Config{Format: format, Trusted: []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")}}).Handler(server)
			for _, method := range []string{"OPTIONS", "GET", "PUT", "POST"} {
				r := request(method, base+"s", "", "Authorization", key, "Origin", "https://a.example.com", "Content-Type", "text/plain",
					"X-Forwarded-For", strings.Repeat(",", 100))
				r.Header.Set(name, map[string]string{"Origin": "https://", "Authorization": "Bearer "}[name]+value)
				serveCheaply(t, s, r, size, fmt.Sprintf("%s: %s", name, element))
			}
		}
	}
}
