package cli

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestDoctorAndBundleRejectInvalidArguments(t *testing.T) {
	for args, want := range map[string]string{
		"doctor --fail-on never":     "use warning or critical",
		"doctor --url=":              "--url is empty",
		"debug bundle --profile 2h":  "use 0s to 1m0s",
		"debug bundle -o /no/where":  "create the bundle",
		"doctor --url 127.0.0.1:1 x": "takes no arguments",
	} {
		if _, errs, code := runCommand(t, nil, strings.Fields(args)...); code != 1 || !strings.Contains(errs, want) {
			t.Errorf("%s: got code %d, %q, want %q", args, code, errs, want)
		}
	}
}

func TestDoctorDoesNotRecommendAnotherNodeForADeadMember(t *testing.T) {
	out, _, code := runCommand(t, nil, "doctor", "--url", "127.0.0.1:1")
	if code != 1 || !strings.Contains(out, "nothing listens on 127.0.0.1:1\n") {
		t.Errorf("got code %d, %q", code, out)
	}
}

func TestDoctorDoesNotRecommendToStartANodeThatRefusesIt(t *testing.T) {
	responds := func(status int, body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		}
	}
	serve := func(start func(*httptest.Server), h http.HandlerFunc) string {
		s := httptest.NewUnstartedServer(h)
		s.Config.ErrorLog = log.New(io.Discard, "", 0)
		start(s)
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	plain, secure := (*httptest.Server).Start, (*httptest.Server).StartTLS
	for url, want := range map[string]string{
		serve(plain, responds(401, "")):                                                        "denied access",
		serve(plain, responds(403, "")):                                                        "denied access",
		serve(plain, responds(429, "")):                                                        "limits the requests",
		serve(plain, responds(503, `{"detail":"too many connections"}`)):                       "too many connections",
		serve(plain, responds(500, "")):                                                        "responds with an error",
		serve(plain, responds(200, "<html>")):                                                  "is not at its address",
		serve(plain, responds(404, "<html>")):                                                  "another program responds",
		serve(plain, responds(403, "<html>")):                                                  "denied access",
		serve(plain, responds(404, `{"detail":"only on the admin port"}`)):                     "denied access",
		serve(plain, responds(502, "<html>")):                                                  "a web page of another program",
		serve(plain, responds(200, "{}")):                                                      "is not a Mainstem node",
		serve(plain, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }): "closes the connection",
		"https://" + serve(plain, responds(200, "")):                                           "TLS fails",
		"https://" + serve(secure, responds(200, "")):                                          "TLS fails",
		"http://" + serve(secure, responds(200, "")):                                           "TLS fails",
	} {
		out, _, code := runCommand(t, nil, "doctor", "--url", url)
		if code != 1 || !strings.Contains(out, want) || strings.Contains(out, "start the node") || strings.Contains(out, "does not respond") {
			t.Errorf("got code %d and %s, want %q", code, out, want)
		}
	}
}
