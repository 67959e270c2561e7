package subs

import (
	"fmt"
	"testing"

	"mainstem/stream"
)

func TestDeletedStreamKeepsOnlyExplicitLinks(t *testing.T) {
	w := newTestView(t)
	w.create("e/a", 4)
	n := w.subscribe("glob", webhook("e/*"))
	x := w.subscribe("explicit", webhook("", "e/a", "e/none"))
	old := w.tail("e/a")
	w.add("e/a", 4)
	w.drop("e/a")
	if _, ok := w.Link(n, "e/a"); ok || w.subs[n].Pending != 0 {
		t.Fatalf("got %+v; want no link and nothing pending", w.subs[n])
	}
	if w.acked("explicit", "e/a") != old || w.subs[x].Pending != 0 {
		t.Fatalf("got %v and %+v; want the old cursor and nothing pending", w.acked("explicit", "e/a"), w.subs[x])
	}
	w.create("e/a", 3)
	if got := w.acked("glob", "e/a"); got.Pos != 0 || got.Incarnation != w.tail("e/a").Incarnation {
		t.Fatalf("the new stream is linked at %v, want its start", got)
	}
	if w.subs[n].Pending != 1 || w.subs[x].Pending != 1 {
		t.Fatalf("pending %d and %d, want 1 and 1", w.subs[n].Pending, w.subs[x].Pending)
	}
	w.create("e/none", 2)
	if w.subs[x].Pending != 2 || !w.acked("explicit", "e/none").IsZero() {
		t.Fatalf("explicit link to a stream that was created later: %+v", w.subs[x])
	}
	// The cursor accepts offsets of the new incarnation only.
	w.must(0, StartWake{Number: x, WakeID: "w1"})
	ack := func(o stream.Offset) Ack {
		return Ack{Number: x, Endpoint: Webhook, Token: 1, Generation: 1, WakeID: "w1", Acks: []Cursor{{Stream: "e/a", Offset: o}}}
	}
	w.rejected(0, ack(stream.Offset{Incarnation: old.Incarnation, Pos: 8}), InvalidOffset)
	w.must(0, ack(w.tail("e/a")))
	if w.subs[x].Pending != 1 {
		t.Fatalf("got %+v", w.subs[x])
	}
}

func TestDeletedStreamRemovesIdleLinks(t *testing.T) {
	w := newTestView(t)
	w.create("e/a", 4)
	w.subscribe("s", webhook("e/*"))
	w.drop("e/a")
	if len(w.links) != 0 {
		t.Fatalf("remaining links: %v", w.links)
	}
}

func TestStreamReplacedInOneCommandIsLinkedAgain(t *testing.T) {
	w := newTestView(t)
	w.create("e/a", 4)
	n := w.subscribe("s", webhook("e/*"))
	w.create("e/a", 6) // replaces an expired stream in one command
	if got := w.acked("s", "e/a"); got != (stream.Offset{Incarnation: w.tail("e/a").Incarnation}) || w.subs[n].Pending != 1 {
		t.Fatalf("linked at %v with %d pending", got, w.subs[n].Pending)
	}
}

func TestForkIsLinkedAtItsForkPoint(t *testing.T) {
	w := newTestView(t)
	w.create("src", 10)
	n := w.subscribe("s", webhook("e/*"))
	w.lastAllocated++
	fork := &stream.State{Incarnation: w.lastAllocated, ContentType: "application/json", OwnStart: 10, End: 10, ForkCount: 0,
		Inherited: []stream.Span{{Incarnation: 1, From: 0, To: 10}},
		Origin:    &stream.Origin{Source: "src", SourceIncarnation: 1, Offset: stream.Offset{Incarnation: 1, Pos: 10}}}
	w.setStream("e/fork", fork, false, 0)
	if _, ok := w.Link(n, "e/fork"); ok {
		t.Fatal("inherited data counted as an append")
	}
	w.add("e/fork", 5)
	if got, want := w.acked("s", "e/fork"), (stream.Offset{Incarnation: 1, Pos: 10}); got != want || w.subs[n].Pending != 1 {
		t.Fatalf("linked at %v with %d pending, want %v", got, w.subs[n].Pending, want)
	}
	soft := *w.streams["e/fork"]
	soft.SoftDeleted = true
	w.setStream("e/fork", &soft, false, 0)
	if _, ok := w.Link(n, "e/fork"); ok || w.subs[n].Pending != 0 {
		t.Fatal("a soft-deleted stream is still linked")
	}
}

func TestExplicitLinkHasPriorityOverPattern(t *testing.T) {
	w := newTestView(t)
	w.create("e/a", 4)
	w.create("m/b", 4)
	n := w.subscribe("s", webhook("e/*"))
	w.add("e/a", 1)
	before := w.acked("s", "e/a")
	add := AddStreams{ID: "s", Streams: []stream.Name{"e/a", "m/b", "m/none"}}
	w.must(0, add)
	w.must(0, add) // a repeated request changes nothing
	if l, _ := w.Link(n, "e/a"); !l.Explicit || l.Acked != before {
		t.Fatalf("got %+v, want explicit, with its cursor kept", l)
	}
	if w.acked("s", "m/b") != w.tail("m/b") || !w.acked("s", "m/none").IsZero() {
		t.Fatal("new explicit streams are not linked at their tail")
	}
	for _, name := range []stream.Name{"e/a", "m/b", "m/none", "absent"} {
		w.must(0, RemoveStream{ID: "s", Stream: name})
	}
	if l, ok := w.Link(n, "e/a"); !ok || l.Explicit || l.Acked != before || w.subs[n].Pending != 1 {
		t.Fatalf("got %+v, %v; want the unchanged link of the pattern", l, ok)
	}
	if len(w.links) != 1 {
		t.Fatalf("remaining links: %v", w.links)
	}
	w.must(0, RemoveStream{ID: "s", Stream: "e/a"}) // the link is not explicit any more
	if _, ok := w.Link(n, "e/a"); !ok {
		t.Fatal("a repeated removal removed the link of the pattern")
	}
}

func TestRepeatedCreateComparesTheConfiguration(t *testing.T) {
	w := newTestView(t)
	base := Config{Kind: Webhook, Pattern: "a/*", Streams: []stream.Name{"y", "x", "x"}, URL: "https://h/", Description: "d"}
	n := w.subscribe("s", base)
	same := Config{
		Kind: Webhook, Pattern: "/a/*", Streams: []stream.Name{"x", "y"}, URL: "https://h/",
		Description: "d", LeaseTTL: LeaseTTLDefault, WakeStream: "ignored",
	}
	if rej := same.Normalise(); rej != nil {
		t.Fatal(rej)
	}
	if out := w.must(0, Create{ID: "s", Config: same, BaseURL: "http://elsewhere"}); out.Created || out.Number != n {
		t.Fatalf("got %+v, want the existing subscription", out)
	}
	for name, change := range map[string]func(*Config){
		"type":        func(c *Config) { c.Kind, c.WakeStream = PullWake, "w" },
		"pattern":     func(c *Config) { c.Pattern = "a/**" },
		"streams":     func(c *Config) { c.Streams = []stream.Name{"x"} },
		"url":         func(c *Config) { c.URL = "https://other/" },
		"lease":       func(c *Config) { c.LeaseTTL = LeaseTTLMin },
		"description": func(c *Config) { c.Description = "" },
	} {
		other := same
		change(&other)
		if rej := other.Normalise(); rej != nil {
			t.Fatal(rej)
		}
		if _, rej := w.do(0, Create{ID: "s", Config: other}); rej == nil || rej.Code != SubscriptionAlreadyExists {
			t.Errorf("different %s: got %v", name, rej)
		}
	}
}

func TestInvalidConfigurationsAreRejected(t *testing.T) {
	for name, c := range map[string]Config{
		"no type":           {Pattern: "a"},
		"nothing to follow": {Kind: Webhook, URL: "https://h/"},
		"no url":            {Kind: Webhook, Pattern: "a"},
		"no wake stream":    {Kind: PullWake, Pattern: "a"},
		"short lease":       {Kind: Webhook, Pattern: "a", URL: "u", LeaseTTL: LeaseTTLMin - 1},
		"long lease":        {Kind: Webhook, Pattern: "a", URL: "u", LeaseTTL: LeaseTTLMax + 1},
		"bad glob":          {Kind: Webhook, Pattern: "a*", URL: "u"},
		"too many streams":  {Kind: Webhook, Streams: manyNames(StreamsMax + 1), URL: "u"},
		"its own events":    {Kind: PullWake, Streams: []stream.Name{"w"}, WakeStream: "w"},
	} {
		if rej := c.Normalise(); rej == nil || rej.Code != InvalidRequest || rej.Error() == "" {
			t.Errorf("%s: got %v, want INVALID_REQUEST", name, rej)
		}
	}
}

func manyNames(n int) (names []stream.Name) {
	for i := range n {
		names = append(names, stream.Name(stream.Offset{Pos: uint64(i)}.String()))
	}
	return names
}

func TestKeyRotationKeepsTheOldKeyForADay(t *testing.T) {
	w := newTestView(t)
	put := func(kid string, rotate bool) string {
		return w.must(0, PutKey{Key: Key{Kid: kid, Public: []byte{1}, Secret: []byte{2}}, Rotate: rotate}).Kid
	}
	if a, b := put("a", false), put("b", false); a != "a" || b != "a" {
		t.Fatalf("got %s and %s, want the first", a, b)
	}
	if got := put("b", true); got != "b" || len(w.keys) != 2 || w.keys[0].Secret != nil ||
		w.keys[0].RetiredAt != w.now || w.keys[1].RetiredAt != 0 {
		t.Fatalf("got %s and %+v; want b, and the public key of a", got, w.keys)
	}
	if got := put("b", true); got != "b" || len(w.keys) != 2 {
		t.Fatalf("a key was added twice: %v", w.keys)
	}
	w.now = w.now.Add(KeyRetention)
	if put("c", true); len(w.keys) != 2 || w.keys[0].Kid != "b" {
		t.Fatalf("got %v, want a removed after its retention", w.keys)
	}
	if text := fmt.Sprintf("%+v", w.keys[1]); text != "signing key c" {
		t.Fatalf("a key prints as %q", text)
	}
}
