package stream

import (
	"bytes"
	"fmt"
	"testing"
)

func envelopes(bodies ...string) (all [][]byte) {
	for i, body := range bodies {
		e := AppendToEnvelope(NewEnvelope(nil), Append{Name: "a", ContentType: "text/plain", Body: Payload{Data: []byte(body)}})
		SetSession(e, uint64(i+1), 7, 6)
		all = append(all, e)
	}
	return all
}

func TestBundleKeepsEnvelopesInOrder(t *testing.T) {
	in := envelopes("one", "", "three")
	entry := Bundle(in)
	if err := SetTime(entry, 1896091200250); err != nil {
		t.Fatal(err)
	}
	rest, ok := Unbundle(entry)
	if !ok {
		t.Fatal("the bundle was not recognised")
	}
	for i, want := range in {
		if err := SetTime(want, 1896091200250); err != nil {
			t.Fatal(err)
		}
		var got []byte
		var err error
		if got, rest, err = NextEnvelope(rest); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("envelope %d: %x, %v; want %x", i, got, err, want)
		}
	}
	if len(rest) != 0 {
		t.Fatalf("%d bytes are left after the last envelope", len(rest))
	}
	golden(t, "bundle.golden", []string{"three"}, map[string][]byte{"three": entry})
}

func TestBundleOfOneEnvelopeIsTheEnvelope(t *testing.T) {
	e := envelopes("one")
	if got := Bundle(e); &got[0] != &e[0][0] {
		t.Fatal("the envelope was copied")
	}
	if _, ok := Unbundle(e[0]); ok {
		t.Fatal("an envelope was treated as a bundle")
	}
}

func TestTruncatedBundlesAreRejected(t *testing.T) {
	entry := Bundle(envelopes("one", "two"))
	whole := map[int]bool{1: true, len(entry): true} // no envelopes, and both
	whole[1+4+len(envelopes("one")[0])] = true
	for n := 1; n <= len(entry); n++ {
		rest, ok := Unbundle(entry[:n])
		var err error
		for ok && err == nil && len(rest) > 0 {
			_, rest, err = NextEnvelope(rest)
		}
		if !ok || (err == nil) != whole[n] {
			t.Fatalf("%d of %d bytes: %v, %v", n, len(entry), ok, err)
		}
		if err := SetTime(entry[:n], 1); (err == nil) != whole[n] {
			t.Fatalf("SetTime with %d of %d bytes: %v", n, len(entry), err)
		}
	}
}

func TestCountLimitsNeedTheirFeatureLevel(t *testing.T) {
	envelope := AppendToEnvelope(NewEnvelope(nil), Delete{Name: "a"})
	limits := CountLimits{Streams: 1, Forks: 2, Producers: 3}
	old := BundleWithLimits([][]byte{envelope}, limits, BoundsFeatureLevel-1)
	if !bytes.Equal(old, envelope) || EntryCountLimits(old) != (CountLimits{}) {
		t.Fatalf("got %x, want the envelope %x, which older versions can apply", old, envelope)
	}
	entry := BundleWithLimits([][]byte{envelope}, limits, BoundsFeatureLevel)
	const header = "b2" + "0000000000000001" + "0000000000000002" + "0000000000000003"
	if got, want := fmt.Sprintf("%x", entry), fmt.Sprintf("%s%08x%x", header, len(envelope), envelope); got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
	if err := SetFeatureLevel(entry, BoundsFeatureLevel); err != nil {
		t.Fatal(err)
	}
	if got, level := EntryCountLimits(entry), EntryFeatureLevel(entry); got != limits || level != BoundsFeatureLevel {
		t.Fatalf("got %+v at level %d", got, level)
	}
	for n := range limitedBundleHeaderLen {
		if EntryCountLimits(entry[:n]) != (CountLimits{}) || EntryFeatureLevel(entry[:n]) != 0 {
			t.Fatalf("the first %d bytes have limits or a level", n)
		}
	}
}

func TestOnlyCreatesAndProducersNeedCountLimits(t *testing.T) {
	plain := AppendToEnvelope(AppendToEnvelope(NewEnvelope(nil), add("a", "x")), Delete{Name: "a"})
	if NeedsCountLimits(plain) {
		t.Fatal("an append without a producer needs the limits")
	}
	for _, c := range []Command{text("b", ""), fork("b", "a", nil, 0), by(add("a", "x"), "p", 0, 0)} {
		if !NeedsCountLimits(AppendToEnvelope(bytes.Clone(plain), c)) {
			t.Fatalf("%+v does not need the limits", c)
		}
	}
}
