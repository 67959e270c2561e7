package cli

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"mainstem/cluster/doctor"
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

func TestDoctorEndsWithASummary(t *testing.T) {
	fine := []doctor.Finding{{Level: doctor.OK, Check: "gossip", Message: "lost packets", Condition: "packets_lost"},
		{Level: doctor.OK, Check: "leader", Message: "a leads"}}
	problems := []doctor.Finding{
		{Level: doctor.Critical, Check: "disk space", Message: "b is full", Fix: "see docs/runbooks/DiskWatermark.md"},
		{Level: doctor.Warning, Check: "backup", Message: "no backup"},
		{Level: doctor.Unknown, Check: "clocks", Message: "c is silent"}, {Level: doctor.Unknown, Check: "lag", Message: "c is silent"}}
	for want, findings := range map[string][]doctor.Finding{
		"ok        leader: a leads\n\nSummary: no problem found\n": fine,
		"\nSummary: 1 critical, 1 warning, 2 unknown\n  - disk space (critical): b is full\n  - backup (warning): no backup\n" +
			"  - clocks, lag (unknown): c is silent\n": append(problems, fine...),
	} {
		var out strings.Builder
		if err := (&doctorCommand{out: &out}).print(findings); err != nil || !strings.HasSuffix(out.String(), want) {
			t.Errorf("got %v and\n%s\nwant the end\n%s", err, &out, want)
		}
	}
}
