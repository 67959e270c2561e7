package stream

import (
	"bytes"
	"encoding/binary"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "update the golden files; only after a change of a format")

// golden compares lines of the form "NAME HEX" with a file. The encodings are stored on disks, so
// they must never change.
func golden(t *testing.T, file string, names []string, encoded map[string][]byte) {
	t.Helper()
	var b strings.Builder
	for _, name := range names {
		fmt.Fprintf(&b, "%s %x\n", name, encoded[name])
	}
	path := filepath.Join("testdata", file)
	if *update {
		if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if b.String() != string(want) {
		t.Fatalf("the encoding has changed:\n%s\nwant\n%s", b.String(), want)
	}
}

var sampleOffset = Offset{Incarnation: 7, Pos: 300}

// sampleCommands returns commands with all fields and without optional fields.
func sampleCommands(t testing.TB) (names []string, commands map[string]Command) {
	names = []string{"create-bare", "create-full", "create-fork", "create-fork-raw", "create-fork-tail", "create-json",
		"append-bare", "append-full", "append-json", "append-if-match", "close", "delete", "touch", "expire",
		"open-session", "checksum-range", "subscription-command",
		"create-retention", "trim", "trim-to", "erase",
		"create-lease", "heartbeat", "renew-lease", "expire-lease", "probe",
		"fork-loaded", "claim", "confirm", "begin-uploads", "record-object", "reclaim", "forget",
		"hold", "seal", "release", "mode", "recall", "unclaim", "branch",
		"create-if", "append-if", "delete-if", "trim-if", "erase-if", "set-policy-if", "clear-unreadable",
		"block", "unblock",
		"create-labels", "append-labels", "set-labels", "block-sealed", "age-producers", "drop-producers"}
	return names, map[string]Command{
		"fork-loaded": Create{Name: "f",
			Fork: &Fork{Source: "a", Offset: &sampleOffset, SubOffset: 1,
				Loaded: &LoadedBytes{At: sampleOffset, Data: []byte("x")}}},
		"claim":         TierCommand{ClaimStore{"c", "t"}},
		"confirm":       TierCommand{ConfirmStore{"n", "t"}},
		"begin-uploads": TierCommand{BeginUploads{300}},
		"record-object": TierCommand{RecordObject{ObjectID{3, 4}, ObjectID{1, 2}, 99,
			[]UploadedExtent{{"a", Span{7, 8, 9}, 5}}}},
		"reclaim": TierCommand{ReclaimExtents{}},
		"forget":  TierCommand{ForgetObjects{[]ObjectID{{1, 2}}}},
		"hold":    TierCommand{HoldObjects{"b"}},
		"seal":    TierCommand{SealHold{"b"}},
		"release": TierCommand{ReleaseHold{"b"}},
		"mode":    TierCommand{SetTierMode{TierOff}},
		"recall":  TierCommand{RecallExtent{Span{1, 2, 3}, []byte("x")}},
		"unclaim": TierCommand{DropClaim{"t"}},

		"create-lease":      Create{Name: "a", Lease: &LeaseRequest{Seconds: 30, Will: "gone"}},
		"heartbeat":         Append{Name: "a", Producer: &Producer{"p", 1, 2}, Lease: &LeaseRequest{Seconds: 30, RenewOnly: true}},
		"renew-lease":       RenewLease{"a"},
		"expire-lease":      ExpireLease{"a", LeaseVersion{7, 300, 2}, 5},
		"compact":           Compact{Name: "s", MinAge: 1000, DeleteRetention: 2},
		"create-compact":    Create{Name: "s", ContentType: "application/json", Compact: true},
		"branch":            Branch{Skip: 1 << 20},
		"purge":             Purge{},
		"advance purge":     AdvancePurge{ID: 300, IsComplete: true},
		"purged on members": AdvancePurge{ID: 300, HasLeftMembers: true},
		"clear-unreadable":  ClearUnreadable{"s", Range{5, 300}},
		"block":             BlockFolder{DigestOf("a/"), 300, DigestOf("key app"), 1000, ""},
		"block-sealed":      BlockFolder{DigestOf("a/"), 300, DigestOf("key app"), 1000, "sealed"},
		"unblock":           UnblockFolder{DigestOf("a/"), true},
		"age-producers":     AgeProducers{},
		"drop-producers":    DropProducers{"a", []string{"temp~0123456789abcdef", "temp~0123456789abcdeg"}},
		"probe":             Probe{},
		"rewind time":       RepairClock{},

		"create-labels": Create{Name: "a", Labels: "a=1\xffb=é"},
		"append-labels": Append{Name: "a", Close: true, Labels: "a=", If: &Precondition{Incarnation: 7}},
		"set-labels":    SetLabels{Name: "a", Labels: "a=1", If: &Precondition{Incarnation: 7}},

		"append-ids": Append{Name: "a", IDs: []MessageID{{IDDigest{1}, 2}, {IDDigest{3}, 4}}, If: &Precondition{Incarnation: 7}},

		"append-lifetime": Append{Name: "a", Create: &Policy{}, Lifetime: new(ttl(t, 60)), If: &Precondition{NoneMatch: Tag{Kind: AnyTag}}},

		"create-reason": Create{Name: "a", Closed: true, CloseReason: ClosedByLease},
		"append-reason": Append{Name: "a", Close: true, CloseReason: ClosedByLease, Labels: "a=", If: &Precondition{Incarnation: 7}},

		"create-if":     Create{Name: "a", If: &Precondition{NoneMatch: Tag{Kind: AnyTag}}},
		"append-if":     Append{Name: "a", Close: true, IfMatch: &sampleOffset, If: &Precondition{Incarnation: 7}},
		"delete-if":     Delete{Name: "a", If: &Precondition{Match: Tag{Kind: OffsetTag, Tail: sampleOffset}}},
		"trim-if":       Trim{Name: "a", To: &sampleOffset, If: &Precondition{Match: Tag{EntityTag, sampleOffset, 5, true, 0}}},
		"erase-if":      Erase{Name: "a", If: &Precondition{Incarnation: 300}},
		"set-policy-if": SetPolicy{Name: "a", Parts: PartLifetime, If: &Precondition{Match: Tag{Kind: AnyTag}}},

		"create-bare": Create{Name: "a"},
		"create-full": Create{Name: "a/b", ContentType: "text/plain", Policy: Policy{Lifetime: ttl(t, 3600)}, Closed: true,
			Body: Payload{Data: []byte("hi")}},
		"create-fork": Create{Name: "f", Policy: Policy{Lifetime: expiresAt(t, 1896091200250)},
			Fork: &Fork{Source: "a//b", Offset: &sampleOffset, SubOffset: 3}},
		"create-fork-raw": Create{Name: "f", Body: Payload{Data: []byte("[1, 2]"), Raw: true},
			Fork: &Fork{Source: "a", Offset: &Offset{}}},
		"create-fork-tail": Create{Name: "f", Fork: &Fork{Source: "a"}},
		"create-json": Create{Name: "j", ContentType: "application/json",
			Body: Payload{Data: []byte("1,{},"), Messages: []uint32{2, 3}}},
		"append-bare": Append{Name: "a", ContentType: "text/plain", Body: Payload{Data: []byte("x")}},
		"append-full": Append{Name: "a", ContentType: "text/plain", Body: Payload{Data: []byte("x\x00\xff")}, Seq: "00\xff1",
			Producer: &Producer{"p-1", IntegerMax, 128}, Close: true},
		"append-json": Append{Name: "j", ContentType: "application/json",
			Body: Payload{Data: []byte(`"é",` + strings.Repeat("1", 200) + ","), Messages: []uint32{5, 201}}},
		"append-if-match": Append{Name: "a", ContentType: "text/plain", Body: Payload{Data: []byte("x")}, Seq: "1",
			Producer: &Producer{"p", 1, 2}, IfMatch: &sampleOffset},
		"close":                Append{Name: "a", Close: true},
		"delete":               Delete{Name: "a%2Fb"},
		"touch":                Touch{"a"},
		"expire":               Expire{"a"},
		"open-session":         OpenSession{},
		"checksum-range":       ChecksumRange{From: "s\x00\xff", Bytes: 1 << 24},
		"create-retention":     Create{Name: "r", Policy: Policy{Lifetime: ttl(t, 60), Retention: Retention{Bytes: 1 << 30, Age: 86400}}},
		"trim":                 Trim{Name: "r"},
		"erase":                Erase{Name: "r"},
		"trim-to":              Trim{Name: "r", To: &sampleOffset},
		"subscription-command": SubscriptionCommand{Encoded: []byte("\x01{}")},
	}
}

func TestCommandBytesAreGolden(t *testing.T) {
	names, commands := sampleCommands(t)
	encoded := map[string][]byte{}
	for name, c := range commands {
		encoded[name] = AppendCommand(nil, c)
		got, err := DecodeCommand(encoded[name])
		if err != nil || !reflect.DeepEqual(normalise(got), normalise(c)) {
			t.Fatalf("%s: %+v, %v; want %+v", name, got, err, c)
		}
	}
	golden(t, "commands.golden", names, encoded)
}

// normalise replaces empty byte slices by nil.
func normalise(c Command) Command {
	switch v := c.(type) {
	case Create:
		if len(v.Body.Data) == 0 {
			v.Body.Data = nil
		}
		return v
	case Append:
		if len(v.Body.Data) == 0 {
			v.Body.Data = nil
		}
		return v
	}
	return c
}

func TestEnvelopeBytesAreGolden(t *testing.T) {
	e := NewEnvelope([]byte{})
	e = AppendToEnvelope(e, Touch{"a"})
	e = AppendToEnvelope(e, Append{Name: "b", ContentType: "text/plain", Body: Payload{Data: []byte("hello")}})
	SetSession(e, 5, 6, 4)
	if err := SetTime(e, 1896091200250); err != nil {
		t.Fatal(err)
	}
	if err := SetLimits(e, Limits{StreamBytes: 7, TotalBytes: 8}); err != nil {
		t.Fatal(err)
	}
	h, rest, err := ParseHeader(e)
	wantHeader := EnvelopeHeader{
		FeatureLevel: OldestFeatureLevel, At: 1896091200250, Session: 5, Sequence: 6, AnsweredBelow: 4,
		Limits: Limits{StreamBytes: 7, TotalBytes: 8},
	}
	if err != nil || h != wantHeader {
		t.Fatalf("header %+v, %v; want %+v", h, err, wantHeader)
	}
	var got []Command
	for len(rest) > 0 {
		var c Command
		if c, rest, err = NextCommand(rest); err != nil {
			t.Fatal(err)
		}
		got = append(got, c)
	}
	want := []Command{Touch{"a"}, Append{Name: "b", ContentType: "text/plain", Body: Payload{Data: []byte("hello")}}}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("commands %+v, want %+v", got, want)
	}
	golden(t, "envelope.golden", []string{"two-commands", "empty"}, map[string][]byte{"two-commands": e, "empty": NewEnvelope(nil)})
}

func TestNewerEnvelopesAreRejected(t *testing.T) {
	e := AppendToEnvelope(NewEnvelope(nil), Delete{Name: "a"})
	e[0] = FeatureLevel + 1
	if _, _, err := ParseHeader(e); err == nil || !strings.Contains(err.Error(), "upgrade") {
		t.Fatalf("newer feature level: %v; want an explanation", err)
	}
	if err := SetTime(e, 1); err == nil {
		t.Fatal("SetTime accepted an unsupported feature level")
	}
	for n := range envelopeHeaderLen {
		if _, _, err := ParseHeader(e[:n]); err == nil {
			t.Fatalf("a header of %d bytes was accepted", n)
		}
	}
	if _, err := DecodeCommand([]byte{200, 1, 'a'}); err == nil || !strings.Contains(err.Error(), "does not support") {
		t.Fatalf("newer command: %v", err)
	}
}

func TestUnknownFlagsAreRejected(t *testing.T) {
	create := AppendCommand(nil, Create{Name: "a"})
	create[3] |= 0x80
	if c, err := DecodeCommand(create); err == nil {
		t.Fatalf("an unknown flag was ignored: %+v", c)
	}
	state := AppendState(nil, &State{Incarnation: 1})
	state[1] |= 0x80
	if s, err := DecodeState(state); err == nil {
		t.Fatalf("an unknown flag was ignored: %+v", s)
	}
}

func sampleResults() []Result {
	return []Result{
		{Outcome: Outcome{Next: sampleOffset, Created: true, ContentType: "application/json"}},
		{Outcome: Outcome{Next: Offset{Incarnation: 1, Pos: 0}, Closed: true, Duplicate: true, Producer: &ProducerState{3, IntegerMax}}},
		{Outcome: Outcome{Session: 9}},
		{Outcome: Outcome{SubscriptionResult: []byte("\x01{}")}},
		{Rejection: &Rejection{Code: NotFound}},
		{Rejection: &Rejection{Code: Closed, Next: Offset{Incarnation: 7, Pos: 300}}},
		{Rejection: &Rejection{Code: ProducerFenced, Epoch: 1 << 40}},
		{Rejection: &Rejection{Code: ProducerGap, Expected: 3, Received: 900}},
		{Rejection: &Rejection{Code: ConfigMismatch, Detail: "another content type"}},
		{},
	}
}

func TestAReplayedResultSurvivesItsEncoding(t *testing.T) {
	want := []Result{{Outcome: Outcome{Next: sampleOffset, NextIndex: IndexOf(3), Duplicate: true, Replayed: true, Producer: &ProducerState{Epoch: 4}}}}
	if got, err := DecodeResults(AppendResults(nil, want)); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestResultBytesAreGolden(t *testing.T) {
	want := sampleResults()
	b := AppendResults(nil, want)
	got, err := DecodeResults(b)
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v; want %+v", got, err, want)
	}
	golden(t, "results.golden", []string{"results"}, map[string][]byte{"results": b})
}

func sampleStates(t testing.TB) (names []string, states map[string]State) {
	return []string{"bare", "full", "fork", "trimmed", "retained-for-fork", "leased"}, map[string]State{
		"leased": {Incarnation: 1, ContentType: "text/plain", Lease: Lease{Seconds: 30, Will: "gone", Number: 2}},
		"bare":   {Incarnation: 1, ContentType: "text/plain"},
		"full": {Incarnation: 300, ContentType: "application/json", Policy: Policy{Lifetime: ttl(t, 60)}, CreatedAt: 1896091200250,
			Deadline:        1896091260250,
			IndexedDeadline: 1896091255250, End: 70000, Seq: "b\xff", Closed: true, ClosedBy: &Producer{"p", 2, 9},
			ForkCount: 3, SoftDeleted: true},
		"trimmed": {Incarnation: 1, ContentType: "text/plain", End: 1000, Policy: Policy{Retention: Retention{Bytes: 300, Age: 60}},
			Earliest: 700, FreedTo: 650, TrimAt: 1896091255250},
		"retained-for-fork": {Incarnation: 1, ContentType: "text/plain", End: 1000, ForkCount: 1, Earliest: 700, FreedTo: 699,
			RetainedForForks: Range{100, 300}},
		"fork": {Incarnation: 9, ContentType: "text/plain", Policy: Policy{Lifetime: expiresAt(t, -1)}, OwnStart: 20, End: 30,
			Inherited: []Span{{1, 0, 10}, {4, 10, 20}},
			Origin:    &Origin{Source: "a//b", SourceIncarnation: 4, Offset: Offset{Incarnation: 4, Pos: 20}, SubOffset: 2, InheritsLifetime: true}},
	}
}

func TestStateBytesAreGolden(t *testing.T) {
	names, states := sampleStates(t)
	encoded := map[string][]byte{}
	for name, s := range states {
		encoded[name] = AppendState(nil, &s)
		if got, err := DecodeState(encoded[name]); err != nil || !reflect.DeepEqual(got, s) {
			t.Fatalf("%s: %+v, %v; want %+v", name, got, err, s)
		}
	}
	names = append(names, "producer", "session")
	encoded["producer"] = AppendProducerState(nil, ProducerState{3, IntegerMax})
	if p, err := DecodeProducerState(encoded["producer"]); err != nil || p != (ProducerState{3, IntegerMax}) {
		t.Fatalf("producer: %v, %v", p, err)
	}
	encoded["session"] = AppendSession(nil, Session{UsedAt: 1896091200250, AnsweredBelow: 300})
	if s, err := DecodeSession(encoded["session"]); err != nil || s != (Session{1896091200250, 300}) {
		t.Fatalf("session: %v, %v", s, err)
	}
	names = append(names, "outcome")
	before, results := Session{UsedAt: 1896091200250, AnsweredBelow: 300}, sampleResults()
	encoded["outcome"] = AppendSlot(nil, before, 302, results)
	if s, sequence, got, err := DecodeSlot(encoded["outcome"]); err != nil || s != before || sequence != 302 ||
		!reflect.DeepEqual(got, results) {
		t.Fatalf("outcome: %v, %d, %v, %v", s, sequence, got, err)
	}
	golden(t, "states.golden", names, encoded)
}

func TestDecodedStateDoesNotReferToTheInput(t *testing.T) {
	_, states := sampleStates(t)
	for name, want := range states {
		b := AppendState(nil, &want)
		got, err := DecodeState(b)
		if err != nil {
			t.Fatal(err)
		}
		for i := range b {
			b[i] = 0xff
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("%s changed with the input: %+v", name, got)
		}
	}
}

// Every truncated encoding is an error. Encodings with a wrong byte are decoded or rejected without
// a panic.
func TestTruncatedEncodingsAreErrors(t *testing.T) {
	decoders := map[string]func([]byte) error{
		"command":  func(b []byte) error { _, err := DecodeCommand(b); return err },
		"results":  func(b []byte) error { _, err := DecodeResults(b); return err },
		"state":    func(b []byte) error { _, err := DecodeState(b); return err },
		"session":  func(b []byte) error { _, err := DecodeSession(b); return err },
		"producer": func(b []byte) error { _, err := DecodeProducerState(b); return err },
		"outcome":  func(b []byte) error { _, _, _, err := DecodeSlot(b); return err },
	}
	whole := map[string][][]byte{"results": {AppendResults(nil, sampleResults())},
		"session":  {AppendSession(nil, Session{9999, 77777})},
		"producer": {AppendProducerState(nil, ProducerState{1 << 30, 1 << 30})},
		"outcome":  {AppendSlot(nil, Session{9999, 77777}, 77780, sampleResults())}}
	_, commands := sampleCommands(t)
	for _, c := range commands {
		whole["command"] = append(whole["command"], AppendCommand(nil, c))
	}
	_, states := sampleStates(t)
	for _, s := range states {
		whole["state"] = append(whole["state"], AppendState(nil, &s))
	}
	for name, decode := range decoders {
		for _, b := range whole[name] {
			if err := decode(b); err != nil {
				t.Fatalf("%s %x: %v", name, b, err)
			}
			if err := decode(append(bytes.Clone(b), 0)); err == nil {
				t.Fatalf("%s %x: an additional byte was accepted", name, b)
			}
			for n := range b {
				// The envelope has the length of a command.
				isOptional := name == "command" && slices.Contains([]byte{tagPrecondition, tagLabels, tagCloseReason, tagSealedFolder, tagMessageIDs,
					tagOwnLifetime}, b[n])
				if err := decode(b[:n:n]); err == nil && !isOptional {
					t.Fatalf("%s %x: accepted with %d bytes", name, b, n)
				}
				for _, c := range []byte{0x00, 0x7f, 0x80, 0xff} {
					damaged := bytes.Clone(b)
					damaged[n] = c
					_ = decode(damaged) // must not panic
				}
			}
		}
	}
}

// If a command can be decoded, its encoding can be decoded to the same command.
func FuzzDecodeCommand(f *testing.F) {
	_, commands := sampleCommands(f)
	for _, c := range commands {
		f.Add(AppendCommand(nil, c))
	}
	f.Add([]byte{1, 0, 0xff, 0, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := DecodeCommand(b)
		if err != nil {
			return
		}
		again, err := DecodeCommand(AppendCommand(nil, c))
		if err != nil || !reflect.DeepEqual(normalise(again), normalise(c)) {
			t.Fatalf("%x is %+v, which encodes to %+v, %v", b, c, again, err)
		}
		checkBody(t, c)
	})
}

// checkBody checks that the message lengths add up to the length of the data.
func checkBody(t *testing.T, c Command) {
	var p Payload
	switch c := c.(type) {
	case Create:
		p = c.Body
	case Append:
		p = c.Body
	}
	var sum uint64
	for _, n := range p.Messages {
		sum += uint64(n)
	}
	if p.Messages != nil && sum != uint64(len(p.Data)) {
		t.Fatalf("messages %v of %d bytes of data", p.Messages, len(p.Data))
	}
}

func FuzzCommandRoundTrip(f *testing.F) {
	f.Add("a", "text/plain", []byte("x"), "seq", "p", uint64(1), uint64(2), "src", uint64(3), uint64(4), uint8(0xff))
	f.Add("", "", []byte{}, "", "", uint64(0), uint64(0), "", uint64(0), uint64(0), uint8(0))
	f.Fuzz(func(t *testing.T, name, ct string, data []byte, seq, id string, a, b uint64, src string, inc, pos uint64, bits uint8) {
		body := Payload{Data: data, Raw: bits&1 != 0}
		if bits&2 != 0 && len(data) > 1 {
			body.Messages = []uint32{1, uint32(len(data) - 1)}
		}
		appended := Append{Name: Name(name), ContentType: ContentType(ct), Seq: seq, Close: bits&4 != 0,
			Body: Payload{Data: data, Messages: body.Messages}}
		if bits&8 != 0 {
			appended.Producer = &Producer{id, a, b}
		}
		if bits&32 != 0 {
			appended.IfMatch = &Offset{Incarnation: inc, Pos: pos}
		}
		create := Create{Name: Name(name), ContentType: ContentType(ct), Closed: bits&4 != 0, Body: body}
		if bits&16 != 0 {
			create.Fork = &Fork{Source: Name(src), SubOffset: a}
			if bits&32 != 0 {
				create.Fork.Offset = &Offset{Incarnation: inc, Pos: pos}
			}
		}
		if bits&8 != 0 {
			create.Retention = Retention{a, b}
		}
		switch bits >> 6 {
		case 1:
			create.Lifetime = Lifetime{kind: lifetimeTTL, ttl: b}
		case 2:
			create.Lifetime = Lifetime{kind: lifetimeExpiresAt, at: Time(b), text: seq}
		}
		commands := []Command{
			appended, create, Delete{Name: Name(name)}, Touch{Name(name)}, Expire{Name(name)},
			ChecksumRange{name, b}, Trim{Name: Name(name), To: create.forkOffset()},
		}
		for _, c := range commands {
			prefix := []byte("before")
			encoded := AppendCommand(prefix, c)
			if !bytes.HasPrefix(encoded, prefix) {
				t.Fatal("AppendCommand did not keep the prefix")
			}
			got, err := DecodeCommand(encoded[len(prefix):])
			if err != nil || !reflect.DeepEqual(normalise(got), normalise(c)) {
				t.Fatalf("got %+v, %v; want %+v", got, err, c)
			}
		}
	})
}

// forkOffset returns the fork offset, or nil.
func (c *Create) forkOffset() *Offset {
	if c.Fork == nil {
		return nil
	}
	return c.Fork.Offset
}

func FuzzDecodeResults(f *testing.F) {
	f.Add(AppendResults(nil, sampleResults()))
	f.Add([]byte{1, 0xff})
	f.Fuzz(func(t *testing.T, b []byte) {
		results, err := DecodeResults(b)
		if err != nil {
			return
		}
		again, err := DecodeResults(AppendResults(nil, results))
		if err != nil || !reflect.DeepEqual(again, results) {
			t.Fatalf("%x is %+v, which encodes to %+v, %v", b, results, again, err)
		}
		for _, r := range results {
			if r.Rejection != nil {
				_ = r.Rejection.Error()
			}
		}
	})
}

func FuzzDecodeState(f *testing.F) {
	_, states := sampleStates(f)
	for _, s := range states {
		f.Add(AppendState(nil, &s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := DecodeState(b)
		if err != nil {
			return
		}
		again, err := DecodeState(AppendState(nil, &s))
		if err != nil || !reflect.DeepEqual(again, s) {
			t.Fatalf("%x is %+v, which encodes to %+v, %v", b, s, again, err)
		}
	})
}

func FuzzEnvelope(f *testing.F) {
	f.Add(AppendToEnvelope(AppendToEnvelope(NewEnvelope(nil), Delete{Name: "a"}), Touch{"b"}))
	f.Add(binary.BigEndian.AppendUint32(NewEnvelope(nil), 1<<31))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, rest, err := ParseHeader(b)
		for err == nil && len(rest) > 0 {
			before := len(rest)
			if _, rest, err = NextCommand(rest); err == nil && len(rest) >= before {
				t.Fatalf("%x: no progress", b)
			}
		}
	})
}

func TestCommandsThatAddData(t *testing.T) {
	want := map[commandKind]bool{kindCreate: true, kindAppend: true, kindSubscriptionCommand: true,
		kindExpireLease: true, kindProbe: true, kindCompact: true, kindRecall: true, kindBranch: true, kindSetLabels: true}
	_, commands := sampleCommands(t)
	tested := map[commandKind]bool{}
	for name, c := range commands {
		tested[c.kind()] = true
		if got := AddsData(c); got != want[c.kind()] {
			t.Errorf("%s: got %v", name, got)
		}
		alone := AppendToEnvelope(NewEnvelope(nil), c)
		if got := EnvelopeAddsData(alone); got != want[c.kind()] {
			t.Errorf("%s in an envelope: got %v", name, got)
		}
		behind := AppendToEnvelope(AppendToEnvelope(NewEnvelope(nil), Delete{Name: "s"}), c)
		if got := EnvelopeAddsData(behind); got != want[c.kind()] {
			t.Errorf("%s after another command: got %v", name, got)
		}
		if !EnvelopeAddsData(alone[:len(alone)-1]) || !EnvelopeAddsData(append(alone, 0)) {
			t.Errorf("%s with a missing or an additional byte: got false", name)
		}
	}
	if len(tested) < 7 || EnvelopeAddsData(NewEnvelope(nil)) || !EnvelopeAddsData(nil) {
		t.Fatalf("tested kinds %v", tested)
	}
}

func TestWithoutDataKeepsOtherCommandsInOrder(t *testing.T) {
	commands := []Command{
		Append{Name: "a", ContentType: "text/plain", Body: Payload{Data: []byte("x")}},
		Delete{Name: "b"}, Create{Name: "c"}, Touch{Name: "d"},
	}
	envelope := NewEnvelope(nil)
	for _, c := range commands {
		envelope = AppendToEnvelope(envelope, c)
	}
	SetSession(envelope, 7, 8, 6)
	before := bytes.Clone(envelope)
	rest, positions := WithoutData(envelope)
	if !slices.Equal(positions, []int{-1, 0, -1, 1}) || !bytes.Equal(envelope, before) {
		t.Fatalf("got positions %v", positions)
	}
	want := AppendToEnvelope(AppendToEnvelope(NewEnvelope(nil), commands[1]), commands[3])
	SetSession(want, 7, 8, 6)
	if !bytes.Equal(rest, want) || EnvelopeAddsData(rest) {
		t.Fatalf("got %x, want %x", rest, want)
	}
}

func TestMessageIDBytesAreGolden(t *testing.T) {
	ids, err := ParseMessageIDs("a=1,b=300")
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "message-ids.golden", []string{"append", "state", "result"}, map[string][]byte{
		"append": AppendCommand(nil, Append{Name: "a", IDs: ids}),
		"state":  AppendState(nil, &State{IDs: &IDTables{IDRecord{300, 4}, IDRecord{299, 3}, 2}}),
		"result": AppendResult(nil, Result{Outcome: Outcome{DuplicateIDs: []byte{0, 255}}}),
	})
}
