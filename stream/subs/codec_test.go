package subs

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"mainstem/stream"
)

var update = flag.Bool("update", false, "update the golden files; only after a change of a format")

func golden(t *testing.T, file string, lines []string) {
	t.Helper()
	got := strings.Join(lines, "\n") + "\n"
	path := "testdata/" + file
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Fatalf("the encoding has changed:\n%s\nwant\n%s", got, want)
	}
}

func sampleCommands() []Command {
	at := stream.Offset{Incarnation: 7, Pos: 300}
	return []Command{
		Create{ID: "s", Config: Config{Kind: Webhook, Pattern: "a/*", Streams: []stream.Name{"b"}, URL: "https://h/",
			LeaseTTL: time.Minute, Description: "<d> é"}, BaseURL: "https://x/v1/stream"},
		Create{ID: "p", Config: Config{Kind: PullWake, Streams: []stream.Name{"b"}, WakeStream: "w", LeaseTTL: time.Second}},
		Delete{"s"}, AddStreams{ID: "s", Streams: []stream.Name{"a", "b%2Fc"}}, RemoveStream{"s", "a"}, Claim{"s", "worker", "w_1"},
		Ack{Number: 9, Endpoint: PullWake, Token: 3, Generation: 3, WakeID: "w_1", Acks: []Cursor{{Stream: "a", Offset: at}}, Done: true},
		Ack{Number: 9, Generation: 3, WakeID: "w_1", WebhookResponse: true},
		Release{9, 3, 3, "w_1"}, StartWake{9, "w_2", -200}, RetryDelivery{9, 4, "w_2"}, Delivered{9, 4, "w_2"},
		DeliveryFailed{9, 4, "w_2", 17},
		ExpireLease{9, 4, 5}, Continue{9}, PutKey{Key{Kid: "ds_1", Public: []byte{1, 2}, Secret: []byte{3}, Encrypted: true}, true},
		UpdateSubscriptions{"a"}, AddStreams{ID: "s", Streams: []stream.Name{"a"}, Quota: Quota{PerStream: 7}},
		Create{ID: "q", Config: Config{Kind: Webhook, Pattern: "a", URL: "https://h/", LeaseTTL: time.Second},
			Owner: "key a", Quota: Quota{PerClient: 5}},
		Create{ID: "c", Config: Config{Kind: Webhook, Pattern: "a", URL: "https://h/", LeaseTTL: time.Second,
			WakeOn: OnClose, MinInterval: time.Minute}},
		Ack{Number: 9, Generation: 3, WakeID: "w_1", Acks: []Cursor{{"a", at, true}}, WebhookResponse: true},
		Rewind{"s", "a", &at, 0}, Rewind{ID: "s", Stream: "a"},
		RewindAll{ID: "s"}, Skip{ID: "s", To: Cursor{"a", at, true}}, SetWebhook{"s", "https://h/"},
		Ack{Number: 9, Generation: 3, WakeID: "w_1", Lenient: true},
		Create{ID: "f", Config: Config{Kind: Webhook, Pattern: "a", URL: "https://h/", LeaseTTL: time.Second}, FromStart: true},
		Create{ID: "g", Config: Config{Kind: FetchOnly, Pattern: "a", LeaseTTL: time.Second}},
		RewindAll{ID: "s", To: epoch}, Skip{"s", Cursor{"a", at, false}, 2}, RunDeadlines{9}, Fetch{Number: 9, Worker: "w"},
		Fetch{9, "w", 2, 3, []LeaseAck{{Lease{"a", 11}, at, 4, "e", false, 0}, {Lease: Lease{"b", 12}, Keep: true}}, 5, true, true, true, false},
		SetPaused{"s", true}, SetLease{"s", time.Minute},
		Fetch{Number: 9, Worker: "w", Acks: []LeaseAck{{Lease: Lease{"a", 11}, Error: "e", RetryAfter: time.Second}}},
		Create{ID: "h", Config: Config{Kind: PullWake, Pattern: "a", WakeStream: "w", LeaseTTL: time.Second}, RequiresSubscribe: true},
	}
}

// samplePausedSubscription adds the fields of stream.ConsumerPolicyFeatureLevel.
func samplePausedSubscription() *Subscription {
	s := sampleSubscription()
	s.RequiresSubscribe, s.PausedAt, s.LeaseChange, s.OfferedSince, s.Lost = true, 1, LeaseChange{2, 3, 4, 9}, 5, Loss{6, 7, 8}
	s.Group.FetchedAt, s.Group.StuckLinks, s.Group.ReadySuspects = 9, 10, 11
	return s
}

func sampleSubscription() *Subscription {
	return &Subscription{ID: "s", Number: 9,
		Config: Config{Kind: Webhook, Pattern: "a/*", URL: "https://h/", LeaseTTL: time.Minute}, Hash: "00ff",
		BaseURL: "https://x", CreatedAt: epoch, Owner: "key a", Generation: 4, WakeID: "w_2", Phase: Retrying,
		Holder: "h", LeaseUntil: epoch + 1, Retries: 2,
		NextAttempt: epoch + 2, Failed: true, NotBefore: epoch + 4, Pending: 3, PendingSince: epoch + 3, Trigger: "a/b", Linking: true,
		LinkedUpTo: "a/c", Deleted: true,
		FirstURL: "https://g/", FromStart: true, Queue: Queue{State: Filling, WalkedUpTo: "a/d", Head: 5, Listed: 6, Last: 7, RewindTo: epoch},
		Group:  Group{12, true, epoch + 7, 0, 1, 2, 3, 4, 5, 6, 7, 0, 8, 9, 0, 0, 0, stream.ClockRepair{}, Deadline{}},
		Rounds: Rounds{Current: 2, Since: epoch + 5, NextSince: epoch + 6, NextLinks: 1}}
}

func TestEncodingsAreGolden(t *testing.T) {
	var lines []string
	line := func(b []byte) { lines = append(lines, fmt.Sprintf("%q", b)) }
	for _, c := range sampleCommands() {
		b := AppendCommand(nil, c)
		got, err := DecodeCommand(b)
		if err != nil || !reflect.DeepEqual(got, c) {
			t.Fatalf("%+v: got %+v, %v", c, got, err)
		}
		line(b)
	}
	for _, r := range []Result{{Outcome: Outcome{9, 4, "w", true, true, true, true, "ds_1", nil, nil, 0, 0, false, 0}},
		{Outcome: Outcome{Revoked: []uint64{10}, Version: 11, Revocations: 1, Grants: []Grant{
			{Lease{"a", 11}, stream.Offset{Incarnation: 7}, stream.Offset{Incarnation: 7, Pos: 9}, 1, 2, 0, true, true, true}}}},
		{Rejection: &Rejection{Fenced, "d", "h", 4}}, {}} {
		b := AppendResult(nil, Continue{}, r)
		if got, err := DecodeResult(b); err != nil || !reflect.DeepEqual(got, r) {
			t.Fatalf("%+v: got %+v, %v", r, got, err)
		}
		line(b)
	}
	withoutGroup := sampleSubscription() // as 0.5.0 stores it
	withoutGroup.Group, withoutGroup.Queue.RewindTo = Group{}, 0
	withoutQueue := new(*withoutGroup) // as 0.4.0 stores it
	withoutQueue.FirstURL, withoutQueue.FromStart, withoutQueue.Queue, withoutQueue.Rounds = "", false, Queue{}, Rounds{}
	released := *withoutQueue // as 0.1.0 stores it
	released.NotBefore = 0
	for _, s := range []*Subscription{&released, withoutQueue, withoutGroup, sampleSubscription()} {
		b := AppendSubscription(nil, s)
		if got, err := DecodeSubscription(b); err != nil || !reflect.DeepEqual(got, s) {
			t.Fatalf("got %+v, %v", got, err)
		}
		line(b)
	}
	keys := []Key{{Kid: "a", Public: []byte{1}, CreatedAt: 5, RetiredAt: 6}, {Kid: "b", Public: []byte{1}, Secret: []byte{9}}}
	b := AppendKeys(nil, keys)
	if got, err := DecodeKeys(b); err != nil || !reflect.DeepEqual(got, keys) {
		t.Fatalf("got %+v, %v", got, err)
	}
	line(b)
	for _, f := range []Feed{{EndsWithEvents: true, ClientEnd: 3},
		{Pass: &Pass{From: Ends{All: 1, Client: 2}, To: Ends{All: 3, Client: 4}, After: 5, Begin: 6}}} {
		b := AppendFeed(nil, f)
		if got, err := DecodeFeed(b); err != nil || !reflect.DeepEqual(got, f) {
			t.Fatalf("got %+v, %v", got, err)
		}
		line(b)
	}
	for _, l := range []Link{{}, {Explicit: true, Acked: stream.Offset{Incarnation: 300, Pos: 1 << 50}},
		{WakeOn: OnAppendOrClose, AckedClose: 7}, {Explicit: true, WakeOn: OnClose, ClosedDuring: 3},
		{Rank: 300, Round: 4, Goal: 500}, {WakeOn: OnClose, AckedClose: 7, Rank: 2},
		{Rank: 2, Work: Work{1, 2, 3, Leased, 11, epoch, true, false, false, 0, false, Faults{}}}, {Work: Work{Trimmed: true}},
		{Work: Work{Attempts: 3, Faults: Faults{1, 2, 4, epoch}}}} {
		b := AppendLink(nil, l)
		if got, err := DecodeLink(b); err != nil || got != l {
			t.Fatalf("got %+v, %v", got, err)
		}
		line(b)
	}
	line(AppendSubscription(nil, samplePausedSubscription()))
	line(AppendWorker(nil, &Worker{Streak: Streak{1, 0, []stream.Name{"a"}, 2, 3, 4}, HasSuspect: true, RunningSince: 5}))
	worker := &Worker{"w", 2, epoch, epoch + 1, true, true, Streak{Failures: 3, TriedAt: epoch + 2}, []Lease{{"a", 11}}, false, 0, false}
	b = AppendWorker(nil, worker)
	if got, err := DecodeWorker(b); err != nil || !reflect.DeepEqual(got, worker) {
		t.Fatalf("got %+v, %v", got, err)
	}
	line(b)
	golden(t, "encodings.golden", lines)
}

func TestEncodingsOfLevel14AreGolden(t *testing.T) {
	patterns := Patterns{[]string{"a/*", "b/*"}, []string{"a/b"}}
	var lines []string
	for _, c := range []Command{
		SetPatterns{"s", patterns, true, Quota{PerStream: 7}}, RewindAll{"s", epoch, "a/", true}, Rewind{"s", "a", &stream.Offset{Incarnation: 7}, 2},
		Create{ID: "s", Config: sampleChangingSubscription().Config},
		Fetch{Number: 9, Worker: "w", Acks: []LeaseAck{{Lease: Lease{"a", 11}, Error: "e", RetryAfter: RetryAfterMax}}},
	} {
		b := AppendCommand(nil, c)
		got, err := DecodeCommand(b)
		if err != nil || !reflect.DeepEqual(got, c) || stream.RequiredFeatureLevel(Wrap(c)) != 14 {
			t.Fatalf("%+v: got %+v, %v", c, got, err)
		}
		lines = append(lines, fmt.Sprintf("%q", b))
	}
	waiting := Link{Work: Work{Attempts: 1, Hold: Waiting, At: epoch + 5, IsExcused: true, TimerSince: epoch}}
	if got, err := DecodeLink(AppendLink(nil, waiting)); err != nil || got != waiting {
		t.Fatalf("got %+v, %v", got, err)
	}
	golden(t, "level14.golden", append(lines, fmt.Sprintf("%q", AppendLink(nil, waiting)),
		fmt.Sprintf("%q", AppendSubscription(nil, sampleChangingSubscription())), patterns.hash()))
}

// sampleChangingSubscription adds the fields of stream.TimersFeatureLevel.
func sampleChangingSubscription() *Subscription {
	s := samplePausedSubscription()
	s.Config.MorePatterns, s.Config.Exclude, s.FormerPatterns = []string{"b/*"}, []string{"a/b"}, []string{"00ff"}
	s.Changing, s.Queue.Folder, s.Queue.Skips = &PatternChange{Patterns{Include: []string{"a/*"}}, 12, "a/c"}, "a/", true
	s.Group.WaitingLinks, s.Group.TimeRepair, s.Group.RetimeFrom = 1, stream.ClockRepair{From: 3, To: 2}, Deadline{4, LinkDeadline, "a/d"}
	return s
}

func TestEncodingsOfLevel15AreGolden(t *testing.T) {
	deferred := Link{Work: Work{Attempts: 1, Hold: Waiting, At: epoch + 5, IsExcused: true, TimerSince: epoch, IsDeferred: true}}
	if got, err := DecodeLink(AppendLink(nil, deferred)); err != nil || got != deferred {
		t.Fatalf("got %+v, %v", got, err)
	}
	golden(t, "level15.golden", []string{fmt.Sprintf("%q", AppendLink(nil, deferred)),
		fmt.Sprintf("%q", AppendSubscription(nil, sampleIndexedSubscription()))})
}

// sampleIndexedSubscription adds the fields of level 15.
func sampleIndexedSubscription() *Subscription {
	s := sampleChangingSubscription()
	s.Names, s.Visited, s.Group.DeferredLinks = NameIndex{true, true, "a/e"}, 64, 1
	return s
}

// The sample, and so the golden file, must contain every field.
func TestEveryFieldIsEncoded(t *testing.T) {
	v := reflect.ValueOf(*sampleIndexedSubscription())
	for i := range v.NumField() {
		if v.Field(i).IsZero() {
			t.Errorf("the sample does not set %s", v.Type().Field(i).Name)
		}
	}
}

func TestOtherVersionsAndUnknownMembersAreRejected(t *testing.T) {
	b := AppendCommand(nil, Continue{9})
	for name, bad := range map[string][]byte{
		"newer version":   append([]byte{version + 1}, b[1:]...),
		"newer command":   append([]byte{version, 200}, b[2:]...),
		"unknown member":  append([]byte{version, byte(kindContinue)}, `{"Number":9,"Other":1}`...),
		"additional byte": append(bytes.Clone(b), '1'),
		"nothing":         nil,
		"truncated":       b[:len(b)/2],
	} {
		if c, err := DecodeCommand(bad); err == nil {
			t.Errorf("%s: decoded as %+v", name, c)
		}
	}
	link := AppendLink(nil, Link{Acked: stream.Offset{Incarnation: 1, Pos: 1}})
	for n := range link {
		if l, err := DecodeLink(link[:n]); err == nil {
			t.Errorf("a link with %d bytes was decoded as %+v", n, l)
		}
	}
}

func FuzzDecodeCommand(f *testing.F) {
	for _, c := range sampleCommands() {
		f.Add(AppendCommand(nil, c))
	}
	f.Add(AppendCommand(nil, filled[Fetch]()))
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := DecodeCommand(b)
		if err != nil {
			return
		}
		once := AppendCommand(nil, c)
		again, err := DecodeCommand(once)
		if err != nil || !bytes.Equal(AppendCommand(nil, again), once) {
			t.Fatalf("%q is encoded as %q, and the second encoding differs: %v", b, once, err)
		}
	})
}

func FuzzDecodeLink(f *testing.F) {
	f.Add(AppendLink(nil, Link{Explicit: true, Acked: stream.Offset{Incarnation: 300, Pos: 5}}))
	f.Add([]byte{linkVersion, linkHasRank, 1, 1, 0, 7, 7}) // a round and a goal without a rank
	f.Fuzz(func(t *testing.T, b []byte) {
		l, err := DecodeLink(b)
		if err != nil {
			return
		}
		if again, err := DecodeLink(AppendLink(nil, l)); err != nil || again != l {
			t.Fatalf("%x is decoded as %+v, and after another encoding as %+v, %v", b, l, again, err)
		}
	})
}
