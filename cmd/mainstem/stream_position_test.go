package main

import (
	"strings"
	"testing"

	"mainstem/client"
)

func TestStreamCommandsBeginAtPositions(t *testing.T) {
	_, base := dev(t)
	must(t, base, "", "appended", "append", "chat", "--create", "--content-type=json", "[0,1]")
	must(t, base, "2\n3\n4\n", "appended", "append", "chat", "--lines", "--batch-size=4", "--checkpoint=answer")
	must(t, base, "", "appended", "append", "chat", "[5,6,7]", "--close")
	wantTail := func(flags, want string) {
		t.Helper()
		got := must(t, base, "", "", append([]string{"tail", "chat", "-q"}, strings.Fields(flags)...)...)
		if got = strings.ReplaceAll(got, "\n", ""); got != want {
			t.Errorf("%s: got %s, want %s", flags, got, want)
		}
	}
	for flags, want := range map[string]string{
		"-n 2": "67", "-n 0": "", "-n 100": "01234567", "--checkpoint answer": "234567", "--offset index:6": "567",
		"--since 1h": "01234567", "--since 9999-01-01T00:00:00+01:00": "", "--since 2020-01-01": "01234567",
		"--since 1h -n 2": "67", "--since 9999-01-01 -n 2": "", "--checkpoint answer -n 7": "234567", "--checkpoint answer -n 4": "4567",
	} {
		wantTail(flags, want)
	}
	for flags, want := range map[string]string{
		"-n x": "such as 10", "--since yesterday": "such as 1h", "--checkpoint a/b": "--checkpoint: ", "--offset now --since 1h": "since",
		"--last=": "such as 10", "--since=": "such as 1h", "--checkpoint=": "is empty",
	} {
		if _, notes, code := ofStreams(t, base, "", append([]string{"tail", "chat"}, strings.Fields(flags)...)...); code == 0 ||
			!strings.Contains(notes, want) {
			t.Errorf("%s: got exit %d, %s; want %s", flags, code, notes, want)
		}
	}
	for offset, says := range map[string]bool{"index:6": true, "tail:1": true, "index:5": false, "tail:3": false} {
		if _, notes, _ := ofStreams(t, base, "", "read", "chat", "--offset", offset); strings.Contains(notes, "earlier message 5") != says {
			t.Errorf("--offset %s: got %s", offset, notes)
		}
	}

	c, err := client.New(client.Config{URL: base})
	if err != nil {
		t.Fatal(err)
	}
	page, err := c.ReadPage(t.Context(), "chat", client.Now, 2)
	if err != nil || string(page.Data) != "[5,6,7]" || *page.Index != 5 || *page.NextIndex != 8 {
		t.Fatalf("got the page %+v, %v", page, err)
	}
	appends, err := c.PageAppends(t.Context(), "chat", client.Last(0), 2)
	if err != nil || len(appends) != 1 || appends[0].Start != page.Start || appends[0].Messages != 3 || appends[0].Time.IsZero() {
		t.Fatalf("got the appends %+v, %v", appends, err)
	}
	must(t, base, "", "trimmed", "trim", "chat", page.Start)
	wantTail("-n 5", "567")
}

func TestReadFailsAfterTheDataOfAFailedWriter(t *testing.T) {
	_, base := dev(t)
	streamRequest(t, "PUT", base+"/failed", "[1,2]", "Content-Type", "application/json",
		"Stream-Closed", "true", "Stream-Close-Reason", "lease_expired")
	for command, want := range map[string]string{"read failed": "[1,2]\n", "tail failed --offset=-1": "1\n2\n", "tail failed": ""} {
		out, notes, code := ofStreams(t, base, "", strings.Fields(command)...)
		if out != want || code != 1 || !strings.Contains(notes, "the stream is incomplete") {
			t.Errorf("%s: got %q, %q and code %d, want %q and a failure", command, out, notes, code, want)
		}
	}
}
