package stream

import (
	"errors"
	"strings"
	"testing"
)

func envelopeOf(commands ...Command) []byte {
	e := NewEnvelope(nil)
	for _, c := range commands {
		e = AppendToEnvelope(e, c)
	}
	return e
}

func anyControl([]byte) error { return nil }

func TestCheckAcceptsAllCommands(t *testing.T) {
	names, commands := sampleCommands(t)
	var all []Command
	for _, name := range names {
		if err := CheckEnvelope(envelopeOf(commands[name]), anyControl); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		all = append(all, commands[name])
	}
	if err := CheckEnvelope(envelopeOf(all...), anyControl); err != nil {
		t.Errorf("all in one envelope: %v", err)
	}
}

func TestCheckRejectsInvalidCommands(t *testing.T) {
	text := func(name Name) Append {
		return Append{Name: name, ContentType: "text/plain", Body: Payload{Data: []byte("x")}}
	}
	json := func(data string, messages ...uint32) Payload { return Payload{Data: []byte(data), Messages: messages} }
	changed := func(change func(*Append)) Append {
		c := text("a")
		change(&c)
		return c
	}
	for name, envelope := range map[string][]byte{
		"no header":                           {1},
		"no command":                          envelopeOf(),
		"unknown command":                     append(envelopeOf(), 0, 0, 0, 3, 0xff, 0xff, 0xff),
		"empty command":                       append(envelopeOf(), 0, 0, 0, 0),
		"truncated length":                    append(envelopeOf(text("a")), 0, 0),
		"truncated command":                   envelopeOf(text("a"))[:envelopeHeaderLen+8],
		"truncated second command":            append(envelopeOf(text("a")), 0, 0, 0, 9, byte(kindDelete)),
		"append without name":                 envelopeOf(text("")),
		"name with a zero byte":               envelopeOf(text("a\x00b")),
		"name with a dot segment":             envelopeOf(text("a/../b")),
		"name with a lower-case escape":       envelopeOf(text("a%2fb")),
		"long name":                           envelopeOf(text(Name(strings.Repeat("a", NameBytesMax+1)))),
		"delete without name":                 envelopeOf(Delete{}),
		"trim offset out of range":            envelopeOf(Trim{Name: "a", To: &Offset{Incarnation: 1, Pos: offsetMax + 1}}),
		"If-Match out of range":               envelopeOf(changed(func(c *Append) { c.IfMatch = &Offset{Incarnation: 1, Pos: offsetMax + 1} })),
		"content type with newline":           envelopeOf(changed(func(c *Append) { c.ContentType = "text/plain;\r\na: b" })),
		"producer without id":                 envelopeOf(changed(func(c *Append) { c.Producer = &Producer{} })),
		"producer's large epoch":              envelopeOf(changed(func(c *Append) { c.Producer = &Producer{"p", IntegerMax + 1, 0} })),
		"JSON without messages":               envelopeOf(Append{Name: "a", ContentType: "application/json", Body: json("1,")}),
		"JSON without a comma":                envelopeOf(Append{Name: "a", ContentType: "application/json", Body: json("12", 2)}),
		"JSON with an empty message":          envelopeOf(Append{Name: "a", ContentType: "application/json", Body: json("1,", 0, 2)}),
		"messages in plain text":              envelopeOf(Append{Name: "a", ContentType: "text/plain", Body: json("1,", 2)}),
		"create with malformed JSON messages": envelopeOf(Create{Name: "a", ContentType: "application/json", Body: json("12", 2)}),
		"fork with a framed body and no type": envelopeOf(Create{Name: "a", Fork: &Fork{Source: "b"},
			Body: Payload{Data: []byte("1")}}),
		"fork without a source": envelopeOf(Create{Name: "a", Fork: &Fork{}}),
		"TTL out of range":      envelopeOf(Create{Name: "a", Policy: Policy{Lifetime: Lifetime{kind: lifetimeTTL, ttl: 1 << 63}}}),
		"malformed expiry time": envelopeOf(Create{Name: "a",
			Policy: Policy{Lifetime: Lifetime{kind: lifetimeExpiresAt, at: 5, text: "soon"}}}),
		"retention out of range": envelopeOf(Create{Name: "a", Policy: Policy{Retention: Retention{Age: 1 << 63}}}),
	} {
		t.Run(name, func(t *testing.T) {
			if err := CheckEnvelope(envelope, anyControl); err == nil {
				t.Fatal("the envelope was accepted")
			}
		})
	}
	bad := errors.New("unknown subscription command")
	if err := CheckEnvelope(envelopeOf(SubscriptionCommand{}), func([]byte) error { return bad }); !errors.Is(err, bad) {
		t.Fatalf("subscription command: got %v", err)
	}
}

func TestCheckRejectsCommandsAboveTheFeatureLevel(t *testing.T) {
	for _, c := range []Command{Trim{Name: "a"}, Append{Name: "a", IfMatch: &Offset{}}} {
		if err := checkCommand(AppendCommand(nil, c), RequiredFeatureLevel(c)-1, anyControl); err == nil {
			t.Fatalf("%T was accepted", c)
		}
	}
}

// The leader checks every forwarded append.
func TestCheckOfAppendsDoesNotAllocate(t *testing.T) {
	name := Name(strings.Repeat("rooms/", 12) + "messages")
	e := envelopeOf(
		Append{Name: name, ContentType: "text/plain", Body: Payload{Data: []byte("hello")}, Seq: "7", Producer: &Producer{"p", 1, 2}},
		Append{Name: name, ContentType: "application/json",
			Body: Payload{Data: []byte("1,{},"), Messages: []uint32{2, 3}}, IfMatch: &sampleOffset},
	)
	if n := testing.AllocsPerRun(100, func() {
		if err := CheckEnvelope(e, anyControl); err != nil {
			t.Fatal(err)
		}
	}); n != 0 {
		t.Fatalf("%v allocations", n)
	}
}

func FuzzCheckedCommandsCanBeDecoded(f *testing.F) {
	_, commands := sampleCommands(f)
	for _, c := range commands {
		f.Add(AppendCommand(nil, c))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if checkCommand(b, FeatureLevel, anyControl) != nil {
			return
		}
		c, err := DecodeCommand(b)
		if err != nil {
			t.Fatalf("%x was accepted but cannot be decoded: %v", b, err)
		}
		if name := c.streamName(); name != "" && CheckName(string(name)) != nil {
			t.Fatalf("a command for stream %q was accepted", name)
		}
	})
}

func BenchmarkCheck(b *testing.B) {
	e := envelopeOf(Append{
		Name: "rooms/1/messages", ContentType: "text/plain", Body: Payload{Data: make([]byte, 100)},
		Producer: &Producer{"p-1", 1, 2},
	})
	for b.Loop() {
		if err := CheckEnvelope(e, anyControl); err != nil {
			b.Fatal(err)
		}
	}
}
