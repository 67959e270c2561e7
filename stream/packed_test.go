package stream

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
)

func packedAppend(t *testing.T, contentType ContentType, body string) Append {
	t.Helper()
	p, err := Frame(contentType, []byte(body))
	if err != nil {
		t.Fatal(err)
	}
	return Append{Name: "a", ContentType: contentType, Body: p.Pack(nil)}
}

func TestPackedAppendIsDecodedWithItsData(t *testing.T) {
	for name, c := range map[string]Append{
		"text": packedAppend(t, "text/plain", "no repetition"),
		"JSON": packedAppend(t, "application/json", "["+strings.Repeat(`{"a":1},`, 5000)+"2]"),
		"zero": packedAppend(t, DefaultContentType, string(make([]byte, 1<<20))),
	} {
		envelope := AppendToEnvelope(NewEnvelope(nil), c)
		if err := CheckEnvelope(envelope, nil); err != nil || EnvelopeFeatureLevel(envelope) != PositionsFeatureLevel {
			t.Fatalf("%s: got %v at level %d", name, err, EnvelopeFeatureLevel(envelope))
		}
		if len(envelope)*packRatioMax < len(c.Body.Data) {
			t.Fatalf("%s: got %d bytes for %d bytes of data", name, len(envelope), len(c.Body.Data))
		}
		got, _, err := NextCommand(envelope[envelopeHeaderLen:])
		if err != nil || !reflect.DeepEqual(got, c) {
			t.Fatalf("%s: got another command, or %v", name, err)
		}
		got, _, err = NextCheckedCommand(envelope[envelopeHeaderLen:])
		if body := got.(Append).Body; err != nil || body.Data != nil || body.Len() != c.Body.Len() ||
			!reflect.DeepEqual(body.unpacked(), c.Body) {
			t.Fatalf("%s: got another body without decompression, or %v", name, err)
		}
		if envelope[0] = BoundsFeatureLevel; CheckEnvelope(envelope, nil) == nil {
			t.Fatalf("%s: accepted at level %d", name, envelope[0])
		}
	}
}

func TestInvalidPackedAppendIsRefused(t *testing.T) {
	for name, change := range map[string]func(*Payload){
		"truncated block":    func(p *Payload) { p.Packed = p.Packed[:len(p.Packed)-1] },
		"no padding":         func(p *Payload) { p.Data = p.Data[:1] },
		"wrong message ends": func(p *Payload) { p.Messages[0]++ },
		"no data":            func(p *Payload) { *p = Payload{}.Pack(nil) },
	} {
		c := packedAppend(t, "application/json", "["+strings.Repeat(`"abc",`, 5000)+"2]")
		change(&c.Body)
		if CheckEnvelope(AppendToEnvelope(NewEnvelope(nil), c), nil) == nil {
			t.Fatalf("%s: passed the check", name)
		}
		if _, err := DecodeCommand(AppendCommand(nil, c)); err == nil {
			t.Fatalf("%s: decoded", name)
		}
	}
}

func TestArchivedHeaderIsArchivedRecord(t *testing.T) {
	a := StoredAppend{Data: []byte("1,22,"), Messages: []uint32{2, 3}, At: 7, Index: IndexOf(5)}
	header := AppendRecordHeader(nil, []StoredAppend{a})
	r, err := ParseRecord(9, append(bytes.Clone(header), a.Data...))
	if got := ArchivedHeader(header); err != nil || !bytes.Equal(got, r.Archived()) {
		t.Fatalf("got %x, %v, want %x", got, err, r.Archived())
	}
}

func TestPackedCreationNeedsItsFeatureLevel(t *testing.T) {
	large := bytes.Repeat([]byte("x"), PackedBytesMin)
	fork := &Fork{Source: "b", SubOffset: PackedBytesMin, Loaded: &LoadedBytes{At: Offset{Incarnation: 1, Pos: 2}, Data: large}}
	for name, plain := range map[string]Create{
		"body": {Name: "a", ContentType: "text/plain", Body: Payload{Data: large}, Checkpoint: "c", Closed: true,
			CloseReason: ClosedByLease, If: &Precondition{Incarnation: 1}},
		"copy": {Name: "a", Fork: fork, Body: Payload{Data: []byte("small"), Raw: true}},
		"both": {Name: "a", Fork: fork, Body: Payload{Data: large, Raw: true}},
	} {
		before := AppendToEnvelope(NewEnvelope(nil), plain)
		size, level := PackableSize(plain, PackedBytesMin)
		c, growth := Pack(plain, make([]byte, 2*size))
		envelope := AppendToEnvelope(NewEnvelope(nil), c)
		if err := CheckEnvelope(envelope, nil); err != nil || EnvelopeFeatureLevel(envelope) != level || level != 10 {
			t.Fatalf("%s: got %v at level %d", name, err, EnvelopeFeatureLevel(envelope))
		}
		if len(envelope) > len(before)+growth || len(envelope) > size/2 {
			t.Fatalf("%s: got %d bytes instead of %d, with a growth of %d", name, len(envelope), len(before), growth)
		}
		if got, _, err := NextCommand(envelope[envelopeHeaderLen:]); err != nil || !reflect.DeepEqual(got, c) {
			t.Fatalf("%s: got another command, or %v", name, err)
		}
		if !bytes.Equal(AppendToEnvelope(NewEnvelope(nil), plain), before) {
			t.Fatalf("%s: Pack has changed its argument", name)
		}
		if envelope[0] = level - 1; CheckEnvelope(envelope, nil) == nil {
			t.Fatalf("%s: accepted at level %d", name, envelope[0])
		}
	}
}
