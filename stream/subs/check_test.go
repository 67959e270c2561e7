package subs

import (
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/stream"
)

func TestCheckAcceptsAllCommands(t *testing.T) {
	for _, c := range sampleCommands() {
		if err := CheckCommand(AppendCommand(nil, c)); err != nil {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestCheckRejectsInvalidCommands(t *testing.T) {
	webhook := func(change func(*Create)) []byte {
		c := Create{ID: "s", Config: Config{Kind: Webhook, Streams: []stream.Name{"a", "b"}, URL: "https://h/", LeaseTTL: time.Minute}}
		change(&c)
		return AppendCommand(nil, c)
	}
	if err := CheckCommand(webhook(func(*Create) {})); err != nil {
		t.Fatal(err)
	}
	fetch := func(acks ...LeaseAck) []byte { return AppendCommand(nil, Fetch{Number: 9, Worker: "w", Acks: acks}) }
	for name, b := range map[string][]byte{
		"nothing":             nil,
		"unknown command":     {version, 200, '{', '}'},
		"malformed JSON":      {version, byte(kindContinue), '{'},
		"no id":               webhook(func(c *Create) { c.ID = "" }),
		"no kind":             webhook(func(c *Create) { c.Config.Kind = 0 }),
		"malformed pattern":   webhook(func(c *Create) { c.Config.Pattern = "../*" }),
		"streams not sorted":  webhook(func(c *Create) { c.Config.Streams = []stream.Name{"b", "a"} }),
		"negative lease":      webhook(func(c *Create) { c.Config.LeaseTTL = -1 }),
		"name with zero byte": webhook(func(c *Create) { c.Config.Streams = []stream.Name{"a\x00"} }),
		"wake stream's name": AppendCommand(nil, Create{ID: "s",
			Config: Config{Kind: PullWake, Streams: []stream.Name{"a"}, WakeStream: "\x00", LeaseTTL: time.Minute}}),
		"no worker":          AppendCommand(nil, Fetch{Number: 9}),
		"no token":           fetch(LeaseAck{Lease: Lease{"a", 0}}),
		"stream of a lease":  fetch(LeaseAck{Lease: Lease{"a/./b", 1}}),
		"kept failure":       fetch(LeaseAck{Lease: Lease{"a", 1}, Error: "e", Keep: true}),
		"long error":         fetch(LeaseAck{Lease: Lease{"a", 1}, Error: strings.Repeat("e", ErrorBytesMax+1)}),
		"too many leases":    fetch(slices.Repeat([]LeaseAck{{Lease: Lease{"a", 1}}}, StreamsMax+1)...),
		"stream to add":      AppendCommand(nil, AddStreams{ID: "s", Streams: []stream.Name{"a", ""}}),
		"stream to remove":   AppendCommand(nil, RemoveStream{ID: "s", Stream: "%2f"}),
		"stream of a cursor": AppendCommand(nil, Ack{Number: 9, Acks: []Cursor{{Stream: "a/./b"}}}),
	} {
		if err := CheckCommand(b); err == nil {
			t.Errorf("%s: the command was accepted", name)
		}
	}
}
