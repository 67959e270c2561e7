package console

import (
	"bytes"
	"compress/gzip"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"mainstem/auth"
)

func serve(method, target, site string, headers ...string) *httptest.ResponseRecorder {
	c := &Console{Clients: &auth.Authenticator{}, Addresses: func() (string, []string) {
		return "10.0.0.1:4437", []string{"10.0.0.2:4437", "", "x; script-src *:1"}
	}, APIs: APIs{Streams: true}, PublicURL: "http://proxy.example"}
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, target, nil)
	r.Header.Set("Sec-Fetch-Site", site)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	if Serves(r) {
		MarkProxied(c).ServeHTTP(w, r)
	} else {
		c.OwnOriginsOnly(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r)
	}
	return w
}

func TestBrowsersLoadFewBytes(t *testing.T) {
	size := len(index)
	err := fs.WalkDir(static, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		if contentTypes[path.Ext(name)] == "" {
			t.Errorf("%s has no content type", name)
		}
		want, _ := static.ReadFile(name)
		target := Path + strings.TrimPrefix(name, "static/")
		if got := serve("GET", target, "", "Accept-Encoding", "gzip;q=0").Body; !bytes.Equal(got.Bytes(), want) {
			t.Errorf("%s differs for a client without gzip", name)
		}
		body := serve("GET", target, "", "Accept-Encoding", "gzip, deflate, br").Body
		size += body.Len()
		r, err := gzip.NewReader(body)
		if err != nil {
			return err
		}
		got, err := io.ReadAll(r)
		if !bytes.Equal(got, want) {
			t.Errorf("%s differs for a browser", name)
		}
		return err
	})
	if err != nil || size >= 100_000 {
		t.Fatalf("got %d bytes and %v, want less than 100 KB", size, err)
	}
}

func TestOnlyOwnFilesAreServedToTheOwnOrigin(t *testing.T) {
	for request, want := range map[[3]string]int{
		{"GET", "/ui", "none"}:                  302,
		{"GET", "/ui/", "cross-site"}:           200,
		{"GET", "/ui/session", "same-origin"}:   200,
		{"GET", "/ui/session", "same-site"}:     403,
		{"GET", "/ui/app.js", "cross-site"}:     403,
		{"POST", "/ui/session", ""}:             405,
		{"GET", "/ui/pages", ""}:                404,
		{"GET", "/ui/../index.html", ""}:        404,
		{"GET", "/ui/runbooks/NoLeader.md", ""}: 200,
	} {
		if got := serve(request[0], request[1], request[2]).Code; got != want {
			t.Errorf("%v: got %d, want %d", request, got, want)
		}
	}
}

func TestOtherNodesAreOnlyOfferedInTheSameNetwork(t *testing.T) {
	for host, want := range map[string]string{"10.0.0.1:4437": "http://10.0.0.2:4437", "balancer.example": ""} {
		got := serve("GET", "http://"+host+Path, "").Header().Get("Content-Security-Policy")
		if !strings.Contains(got, "connect-src 'self' "+want+";") {
			t.Errorf("%s: got %s, want the other nodes %q", host, got, want)
		}
	}
}

func TestClientsOfAProxyGetNoAddresses(t *testing.T) {
	w := serve("GET", "http://10.0.0.1:4437"+Path, "", "X-Forwarded-For", "192.0.2.1")
	if got := w.Header().Get("Content-Security-Policy"); strings.Contains(got, "10.0.0.2") {
		t.Fatalf("got %s, want no other nodes", got)
	}
}

func TestEndpointsAcceptOnlyTheOriginsOfTheCluster(t *testing.T) {
	for request, want := range map[[2]string]int{
		{"", ""}:                                 200,
		{"", "http://node:1"}:                    200,
		{"", "http://proxy.example"}:             200,
		{"same-origin", "https://other.example"}: 200,
		{"cross-site", "http://10.0.0.2:4437"}:   200,
		{"cross-site", ""}:                       403,
		{"same-site", "http://node:2"}:           403,
		{"", "http://10.0.0.2:4438"}:             403,
		{"", "http://"}:                          403,
		{"", "null"}:                             403,
	} {
		if got := serve("GET", "http://node:1/endpoint", request[0], "Origin", request[1]).Code; got != want {
			t.Errorf("%q: got %d, want %d", request, got, want)
		}
	}
}
