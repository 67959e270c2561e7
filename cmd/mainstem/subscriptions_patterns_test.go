package main

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"mainstem/client"
)

// expectOutputOf returns a function that runs a command line, and matches its output with single spaces.
func expectOutputOf(t *testing.T, base string) func(args, want string) {
	return func(args, want string) {
		t.Helper()
		out, errOut, _ := runWith(t, nil, append(strings.Fields(args), "--url", strings.TrimSuffix(base, "/v1/stream"))...)
		if got := strings.Join(strings.Fields(out+errOut), " "); !regexp.MustCompile(want).MatchString(got) {
			t.Fatalf("%s: got %q, want %q", args, got, want)
		}
	}
}

func TestAnOperatorChangesPatternsAndMovesAFolder(t *testing.T) {
	_, base := devWith(t, nil, "--storage-mode=memory")
	expect := expectOutputOf(t, base)
	for _, name := range []string{"a/1", "a/2", "b/1", "c/1"} {
		eventually(t, "a stream", func() bool {
			_, _, code := runWith(t, nil, "stream", "create", name, "--content-type=json", "[0,1]", "--url", strings.TrimSuffix(base, "/v1/stream"))
			return code == 0
		})
	}
	expect("subscription create s --pattern=a/", `use "a/\*"`)
	expect("subscription create s --pattern=a/* --pattern=b/* --exclude=a/2", "^created s$")
	expect("subscription list", `s a/\*, b/\* except a/2 active 2 streams`)
	expect("subscription set-patterns s --pattern=*/1", "--from: use start")
	expect("subscription set-patterns s --pattern=*/1 --from=start", "^changed the patterns of s$")
	expect("subscription skip s --prefix=a/", "needs an offset")
	expect("subscription skip s --prefix=a/ --offset=now", "would drop .* add --yes")
	expect("subscription skip s --prefix=a/ --offset=now --yes", "^moved the cursors in a/ forward$")
	expect("subscription show s", `backlog 2 streams pattern \*/1`)
	expect("subscription rewind s a/1 --offset=index:1", "^moved the cursor")
	expect("subscription show s", `a/1 1 1 pending`)
	expect("subscription rewind s --prefix=a/ --all", "use either")
	expect("subscription rewind s --prefix=a/", "^moved the cursors in a/ back$")
	expect("subscription show s", `a/1 0 2 pending`)
}

func TestReadShowsIndexesAndTimesOfAPattern(t *testing.T) {
	_, base := devWith(t, nil, "--storage-mode=memory")
	expect := expectOutputOf(t, base)
	eventually(t, "a stream", func() bool {
		_, _, code := runWith(t, nil, "stream", "create", "a/text", "--url", strings.TrimSuffix(base, "/v1/stream"), "--content-type=text/plain", "x")
		return code == 0
	})
	mustDo(t, "PUT", base+"/a/1", "application/json", "[0, {\"b\":\n1}]", 201)
	mustDo(t, "PUT", base+"/a/2", "application/json", "[]", 201)
	mustDo(t, "PUT", base+"/a/3/x", "application/json", "[9]", 201)
	for range 3 { // more than a page of appends
		mustDo(t, "POST", base+"/a/2", "application/json", "["+strings.Repeat("2,", 999)+"2]", 204)
	}
	const at = `20\d\d-\S+\.\d{3}Z`
	expect("stream read a/1 --long --quiet", `^a/1 0 `+at+` 0 a/1 1 `+at+` {"b":1}$`)
	expect("stream read a/1 -l -n 1 --json", `^{"stream":"a/1","index":1,"time":"`+at+`","message":{"b":1}}$`)
	expect("stream read --pattern=a/*", `^a/1 0 .* a/2 0 `+at+` 2 .* a/2 2999 `+at+` 2 omitted 1 stream without JSON read 2 streams$`)
	expect("stream read --pattern=a/1 --pattern=*/*/x -n 1 --quiet", `^a/1 1 \S+ \S+ a/3/x 0 \S+ 9$`)
	expect("stream read --pattern=b/* --quiet", "no stream matches")
	expect("stream read --pattern=a/", `use "a/\*"`)
	expect("stream read a/1 --pattern=a/*", "either NAME or --pattern")
	expect("stream read a/text --long", "only JSON streams")
}

func TestAGoConsumerSetsATimer(t *testing.T) {
	_, base := devWith(t, nil, "--storage-mode=memory")
	c, err := client.New(client.Config{URL: base})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	began, calls := time.Now().Truncate(time.Millisecond), make(chan client.MessageInfo, 9)
	handle := func(_ context.Context, _ int, info client.MessageInfo) error {
		calls <- info
		return &client.RetryAfterError{Delay: 48 * time.Hour}
	}
	options := client.ConsumeOptions{Include: []string{"b/*"}, Exclude: []string{"b/1"}, OnError: func(err error, info *client.MessageInfo) {
		if info != nil {
			t.Errorf("a wait was reported: %v", err)
		}
	}}
	ended := make(chan error)
	go func() { ended <- client.Consume(ctx, c, "s", "a/*", handle, options) }()
	expect := expectOutputOf(t, base)
	eventually(t, "the subscription", func() bool {
		status, _ := get(t, base+"/__ds/subscriptions/s")
		return status == 200
	})
	mustDo(t, "PUT", base+"/b/1", "application/json", "0", 201)
	mustDo(t, "PUT", base+"/b/2", "application/json", "0", 201)
	if info := <-calls; info.Stream != "b/2" || info.AppendedAt.Before(began) || info.AppendedAt.After(time.Now()) {
		t.Errorf("got %+v", info)
	}

	err = client.Consume(ctx, c, "s", "a/*", handle, client.ConsumeOptions{})
	if !errors.Is(err, client.ErrConflict) || !strings.Contains(err.Error(), "set-patterns --pattern 'a/*' --from start s`") {
		t.Errorf("got %v for other patterns", err)
	}
	stop()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	expect("subscription show s", `^status active backlog 0 streams \(and 1 timer\) .* b/2 0 1 waiting, due in `)
	expect("doctor", "no subscription fails")
	options.Lease = time.Second // The server refuses this request, so the client compares the patterns.
	ctx, stop = context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer stop()
	options.Include = []string{"/a/*", "b/*"}
	if err := client.Consume(ctx, c, "s", "b/*", handle, options); err != nil {
		t.Error(err)
	}
}
