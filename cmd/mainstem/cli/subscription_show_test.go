package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/stream/subs"
)

func TestShowPrintsWorkersAndStuckStreamsAsText(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		response := fmt.Sprintf(`{"state":"failing","pending_streams":9,"description":"a\nb",
			"problems":[{"text":"The handler is failing on 5 streams.","fix":"Deploy\na fix."},{"text":"a\u001bb"}],
			"workers":[{"worker":"a/1","streams":2,"active_at":%[1]d},{"worker":"a/2","failing":true,"active_at":%[1]d},
				{"worker":"b\tc","streams":1,"stopping":true,"active_at":%[1]d}],
			"stuck":[{"stream":"bad","index":0,"attempts":3,"retry_at":%[2]d,"error":"x\n\u001b[2J\u202e"},
				{"stream":"killed","attempts":3,"crashes":3,"cause":"workers_died"},
				{"stream":"compacted","attempts":1},{"stream":"hung","index":7,"worker":"b\tc","running_since":%[1]d}]}`,
			time.Now().Add(-9*time.Second).UnixMilli(), time.Now().Add(4*time.Second).UnixMilli())
		var d subscriptionDetails
		if err := json.Unmarshal([]byte(response), &d); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		s := subscriptionCommands{nodeClient: &nodeClient{out: &out}}
		if err := s.printSubscription(d, true); err != nil {
			t.Fatal(err)
		}
		lines := map[string]bool{}
		for line := range strings.Lines(out.String()) {
			lines[strings.Join(strings.Fields(line), " ")] = true
		}
		for _, want := range []string{
			"status failing", "backlog 9 streams", "The handler is failing on 5 streams.", `description a\u000ab`,
			"a/1 busy 2 9s ago", "a/2 failing 0 9s ago", `b\u0009c stopping 1 9s ago`,
			"bad 0 - 3 failures, retry in 4s", `bad: x\u000a\u001b[2J\u202e`, "compacted - - 1 failure, waiting for a worker",
			`Deploy\u000aa fix.`, `a\u001bb`, "killed - - 3 workers died, waiting for a worker",
			`hung 7 - running for 9s on b\u0009c`,
		} {
			if !lines[want] {
				t.Fatalf("got\n%s\nwant the line %s", &out, want)
			}
		}
	})
}

func TestAMissingSubscriptionHasARemedyForTheCommandLine(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprintf(w, `{"detail":%q}`, (&subs.Rejection{Code: subs.SubscriptionNotFound}).Error())
	}))
	defer s.Close()
	for _, args := range []string{"show g", "show g --json", "delete g", "pause g", "skip g a"} {
		out, errOut, code := runCommand(t, nil, append([]string{"subscription", "--url", s.URL}, strings.Fields(args)...)...)
		if code == 0 || out != "" || !strings.Contains(errOut, "does not exist; check the ID with `mainstem subscription list`") {
			t.Errorf("%s: got code %d, %q, %q", args, code, out, errOut)
		}
	}
}
