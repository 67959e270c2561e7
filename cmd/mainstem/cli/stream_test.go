package cli

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// TestAppendPrintsTheReasonOfARejection also checks that a key without a scheme is sent as a bearer
// token.
func TestAppendPrintsTheReasonOfARejection(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusForbidden)
		w.Write([]byte(`{"reason":"NOT_ALLOWED","detail":"no permission for ` + r.Header.Get("Authorization") + `"}`))
	}))
	defer s.Close()
	for auth, want := range map[string]string{"ms_key": "Bearer ms_key", "Bearer ms_key": "Bearer ms_key",
		"Basic x": "Basic x"} {
		_, errOut, code := runCommand(t, nil, "stream", "append", "x", "hello", "--url", s.URL, "--auth", auth)
		if code != exitUnauthorized || !strings.Contains(errOut, "403 NOT_ALLOWED: no permission for "+want) {
			t.Errorf("%s: got code %d, %q", auth, code, errOut)
		}
	}
}

func TestStreamsOfANodeURL(t *testing.T) {
	for base, want := range map[string]string{
		"http://h:1": "http://h:1/v1/stream", "http://h:1/": "http://h:1/", "https://h/base": "https://h/base",
	} {
		if got := withStreamPath(base); got != want {
			t.Errorf("%s: got %s, want %s", base, got, want)
		}
	}
}

func TestErrorsForMissingStreamsContainTheSolution(t *testing.T) {
	s := httptest.NewServer(http.NotFoundHandler())
	defer s.Close()
	for args, want := range map[string]string{
		"append x/y hello":                           "`mainstem stream create x/y`",
		"append x/y hello --content-type text/plain": "`mainstem stream create x/y`",
		"read x/y":  "`mainstem stream list`",
		"erase x/y": "there is no data of x/y",
	} {
		_, errOut, code := runCommand(t, nil, append([]string{"stream", "--url", s.URL}, strings.Fields(args)...)...)
		if code != exitNotFound || !strings.Contains(errOut, want) {
			t.Errorf("%s: got code %d, %q", args, code, errOut)
		}
	}
}

func TestTrimRefusesAControlCharacter(t *testing.T) {
	s := httptest.NewServer(http.NotFoundHandler())
	defer s.Close()
	_, errOut, code := runCommand(t, nil, "stream", "trim", "x", "index:1\n", "--url", s.URL)
	if code != 1 || !strings.Contains(errOut, `"index:1\n" contains a control character`) {
		t.Errorf("got code %d, %q", code, errOut)
	}
}

func TestCommandsFailAtOnceWithoutAServer(t *testing.T) {
	s := httptest.NewServer(http.NotFoundHandler())
	address := s.Listener.Addr().String()
	s.Close()
	for _, args := range [][]string{{"stream", "list"}, {"list"}, {"stream", "append", "x", "y"}, {"export"},
		{"import"}} {
		start := time.Now()
		_, errOut, code := runCommand(t, nil, append(args, "--url", address+"/v1/stream")...)
		if took := time.Since(start); code != 1 ||
			!strings.Contains(errOut, "nothing listens on "+address+"; start a node with `mainstem dev`") ||
			took > 10*time.Second {
			t.Errorf("%q: got code %d, %q after %s", args, code, errOut, took)
		}
	}
}

func TestHTTPToAServerWithTLSNamesTheSolution(t *testing.T) {
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	for _, args := range [][]string{{"cluster", "status"}, {"doctor"}, {"stream", "show", "x"}, {"bench", "append"}} {
		out, errOut, code := runCommand(t, nil, append(args, "--url", "http://"+s.Listener.Addr().String())...)
		if code != 1 || !strings.Contains(out+errOut, "https://") {
			t.Errorf("%q: got code %d, %s%s", args, code, out, errOut)
		}
	}
}

func TestDataForATerminalDoesNotDependOnItsChunks(t *testing.T) {
	const data, want = "ü🙂\r\n\u009b\r", "ü🙂\n\\u009b\\u000d"
	for cut := range len(data) {
		var out strings.Builder
		w := &dataWriter{out: &out}
		io.WriteString(w, data[:cut])
		io.WriteString(w, data[cut:])
		if err := w.flush(); err != nil || out.String() != want {
			t.Errorf("cut at %d: got %q, %v, want %q", cut, out.String(), err, want)
		}
	}
}
