package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
)

func TestAnOperatorFindsAndSkipsAFailingMessage(t *testing.T) {
	_, base := devWith(t, nil, "--storage-mode=memory")
	root := strings.TrimSuffix(base, "/v1/stream")
	command := func(args string) string {
		out, errOut, _ := runWith(t, nil, append(strings.Fields(args), "--url", root)...)
		return strings.Join(strings.Fields(out+errOut), " ")
	}
	expect := func(args, want string) {
		t.Helper()
		if got := command(args); !regexp.MustCompile(want).MatchString(got) {
			t.Fatalf("%s: got %q, want %q", args, got, want)
		}
	}
	expectMetrics := func(pending, failing, workers int) {
		t.Helper()
		_, page := get(t, root+"/metrics")
		for name, value := range map[string]int{"pending_streams": pending, "failing_streams": failing, "workers": workers} {
			if line := fmt.Sprintf("mainstem_subscription_%s{subscription=\"mailer\"} %d\n", name, value); !strings.Contains(page, line) {
				t.Fatalf("the metrics lack %s", line)
			}
		}
	}
	eventually(t, "the subscription", func() bool {
		return command("subscription create mailer --pattern=orders/* --lease=10m") == "created mailer"
	})
	expectMetrics(0, 0, 0)
	mustDo(t, "PUT", base+"/orders/1", "application/json", "[0,1,2,3,4]", 201)
	expectMetrics(1, 0, 0)
	failThirdMessage(t, base+"/__ds/subscriptions/mailer/fetch")
	expectMetrics(1, 1, 1)
	expect("subscription list", `mailer orders/\* failing 1 stream 1 mailer: The handler is failing on 1 stream`)
	expect("subscription show mailer", `orders/1: no address Deploy a fix.* status failing .* orders/1 2 3 1 failure.* pod/1 idle 0 `)
	expect("doctor", `subscription "mailer": The handler is failing on 1 stream`)
	if _, overview := get(t, root+"/v1/cluster/overview"); strings.Contains(overview, "no address") {
		t.Fatalf("the public overview has the handler's error: %s", overview)
	}

	expect("subscription skip mailer orders/1", `^moved the cursor of orders/1 to \S+ skipped 1 message$`)
	expect("subscription skip mailer orders/1", `has not failed and is not running.* use the offset index:4`)
	expect("subscription list", " active 1 ")
	expect("subscription skip mailer orders/1 --offset=index:5 --json", `"done":true,.*"skipped":2`)
	expect("subscription skip mailer orders/1 --offset=index:5", `^moved the cursor of \S+ to \S+ skipped 0 messages$`)
	for _, target := range []string{"orders/1", "--all"} {
		expect("subscription rewind mailer --offset=time:2200-01-01 "+target, "^(moved|rewound) ")
		expectMetrics(0, 0, 1)
		expect("subscription rewind mailer --offset=time:2020-01-01 "+target, "^(moved|rewound) ")
		expect("subscription skip mailer orders/1 --offset=now", `^moved the cursor of \S+ to \S+ skipped 5 messages$`)
		expect("subscription rewind mailer --offset=time:soon "+target, "a time such as")
	}

	expect("subscription delete mailer", "not deleted, because it has 1 worker, such as pod/1")
	mustDo(t, "POST", base+"/__ds/subscriptions/mailer/fetch", "application/json", `{"worker":"pod/1","stop":true}`, 200)
	expect("subscription delete mailer", "^deleted mailer$")
	for flags, backlog := range map[string]string{"": "1 stream", "--from=now": "0 streams"} {
		expect("subscription create late --pattern=orders/* "+flags, "^created late$")
		expect("subscription show late", "backlog "+backlog)
		mustDo(t, "POST", base+"/__ds/subscriptions/late/fetch", "application/json", `{"worker":"killed","wait_ms":0}`, 200)
		expect("subscription delete late --force --yes", "^deleted late$")
	}
}

// failThirdMessage also checks that the fetch returns the messages inline.
func failThirdMessage(t *testing.T, fetchURL string) {
	res, err := http.Post(fetchURL, "application/json", strings.NewReader(`{"worker":"pod/1"}`))
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	var got struct {
		Streams []struct {
			Lease    uint64
			Messages []int
		}
	}
	if err := json.NewDecoder(res.Body).Decode(&got); err != nil || len(got.Streams) != 1 || len(got.Streams[0].Messages) != 5 {
		t.Fatalf("got %+v and error %v, want one batch of five messages", got, err)
	}
	mustDo(t, "POST", fetchURL, "application/json", fmt.Sprintf(
		`{"worker":"pod/1","wait_ms":0,"acks":[{"stream":"orders/1","lease":%d,"next_index":2,"error":"no address"}]}`,
		got.Streams[0].Lease), 200)
}
