package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/client"
	"mainstem/test/tiers"
)

// timedStreams appends the digits 0 to 5 to a/json and a/text, and returns a time before each digit and one after the last.
func timedStreams(t *testing.T, base string) (times []string) {
	for i := range 7 {
		at := time.Now().Truncate(time.Millisecond).Add(2 * time.Millisecond)
		eventually(t, "the next millisecond", func() bool { return time.Now().After(at) })
		times = append(times, at.Format(time.RFC3339Nano))
		if i < 6 {
			must(t, base, "", "appended", "append", "a/json", "--create", "--content-type=json", fmt.Sprintf("[%d,%d]", i, i))
			must(t, base, "", "appended", "append", "a/text", "--create", "--content-type=text/plain", fmt.Sprint(i, i))
		}
	}
	return times
}

func TestReadEndsBeforeUntil(t *testing.T) {
	tiers.Require(t, tiers.CI)
	digits := strings.NewReplacer("[", "", "]", "", ",", "", " ", "", "\n", "")
	for _, chunkBytes := range []string{"1MiB", "12"} {
		_, base := dev(t, "--storage-mode=memory", "--chunk-bytes", chunkBytes)
		times := timedStreams(t, base)
		for _, name := range []string{"a/json", "a/text"} {
			for since := range times {
				for until := since; until < len(times); until++ {
					got := must(t, base, "", "", "read", name, "--since", times[since], "--until", times[until])
					if want := "001122334455"[2*since : 2*until]; digits.Replace(got) != want {
						t.Fatalf("%s in chunks of %s from %d until %d: got %q, want %s", name, chunkBytes, since, until, got, want)
					}
				}
			}
		}
	}
}

func TestUntilWorksWithPatternsResumesAndTrims(t *testing.T) {
	_, base := dev(t, "--storage-mode=memory")
	times := timedStreams(t, base)
	got := must(t, base, "", "", "read", "--pattern=a/*", "--json", "--since", times[1], "--until", times[3])
	if strings.Count(got, "\n") != 4 || !strings.Contains(got, `"index":2,`) || !strings.Contains(got, `"index":5,`) {
		t.Errorf("got %s, want the messages 2 to 5", got)
	}
	resume := filepath.Join(t.TempDir(), "offset")
	for _, step := range []struct{ until, want string }{
		{"1h", "[]"}, {times[2], "[0,0,1,1]"}, {times[1], "[]"}, {times[3], "[2,2]"}, {"9999-01-01", "[3,3,4,4,5,5]"},
	} {
		if got := must(t, base, "", "", "read", "a/json", "--resume", resume, "--until", step.until); got != step.want+"\n" {
			t.Fatalf("until %s: got %q, want %s", step.until, got, step.want)
		}
	}
	must(t, base, "", "trimmed", "trim", "a/json", client.AtIndex(6))
	for until, want := range map[int]string{1: "[]\n", 3: "[]\n", 5: "[3,3,4,4]\n"} {
		if got := must(t, base, "", "", "read", "a/json", "--until", times[until]); got != want {
			t.Errorf("after a trim, until %d: got %q, want %q", until, got, want)
		}
	}
	must(t, base, "", "", "fork", "a/json", "fork")
	must(t, base, "", "appended", "append", "fork", "6")
	if got := must(t, base, "", "", "read", "fork", "--until", times[5]); got != "[3,3,4,4]\n" {
		t.Errorf("got %q from the fork, want its inherited messages 3 and 4", got)
	}
}

func TestUntilRejectsBadInput(t *testing.T) {
	_, base := dev(t, "--storage-mode=memory")
	must(t, base, "", "created", "create", "a", "--content-type=json")
	must(t, base, "", "created", "create", "rows", "--content-type=json", "--compact=state")
	for args, want := range map[string]string{
		"a --until yesterday": "--until: use a duration", "a --until=": "--until: use a duration", "a --until 1h --follow": "follow",
		"a --until 1h -n 1": "last", "a --since 1h --until 2h": "earlier than --since", "--pattern=* --until x": "--until: use",
		"missing --until 1h": "stream list", "rows --until 0s": "compacted stream", "--pattern=* --until 0s": "compacted stream",
	} {
		if _, notes, code := ofStreams(t, base, "", strings.Fields("read "+args)...); code == 0 || !strings.Contains(notes, want) {
			t.Errorf("%s: got exit %d, %s; want %s", args, code, notes, want)
		}
	}
}
