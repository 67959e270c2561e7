package stream

import (
	"errors"
	"net/url"
	"reflect"
	"strings"
	"testing"
)

func TestParseLabels(t *testing.T) {
	full := "k=" + strings.Repeat("%C3%A9", 511)
	for query, want := range map[string]string{
		"title=Caf%C3%A9&state=running": "state=running&title=Caf%C3%A9",
		"a=x+y%2B;=&b=":                 "a=x%20y%2B%3B%3D&b=",
		"a-b=1&a=é":                     "a=%C3%A9&a-b=1",
		"%61=%00%0A%26":                 "a=%00%0A%26",
		full + "&removed=":              full + "&removed=",
	} {
		if got, err := ParseLabels(query); err != nil || got.Query() != want || !got.isChange() {
			t.Errorf("%s: got %q and %v, want %q", query, got.Query(), err, want)
		}
	}
	for query, want := range map[string]string{
		"": "without =", "a": "without =", "a=1&": "without =", "=1": "invalid key", "a b=1": "invalid key",
		"%1B=1": `key "\x1b"`, strings.Repeat("k", 65) + "=1": "invalid key", "a=1&a=": "twice", "a=100%": "escape",
		"a=%FF": "not UTF-8", "a=%ED%A0%80": "not UTF-8", full + "x": "1024 bytes", full + "&a=1": "1024 bytes",
		strings.Repeat("a=&", 10_000): "1024 bytes",
	} {
		if _, err := ParseLabels(query); !errors.Is(err, &Rejection{Code: Malformed}) || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got %v, want %q", query, err, want)
		}
	}
}

func FuzzLabelsHaveTheEscapesOfAQuery(f *testing.F) {
	for _, text := range []string{"%", "%4", "%4g", "%+1", "%-1", "%_1", "%%41", "a+%2b%2B%c3%A9z", "azAZ09-._~*!@[`{/:; é"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		want, err := url.QueryUnescape(text)
		if got, ok := unescapeQuery(text); got != want || ok != (err == nil) {
			t.Errorf("%q: got %q and %v, want %q and %v", text, got, ok, want, err)
		}
		if got, want := escapeQuery(text), strings.ReplaceAll(url.QueryEscape(text), "+", "%20"); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	})
}

func FuzzLabelsSurviveTheirQuery(f *testing.F) {
	f.Add("b=%2B+&a=&c=%F0%9F%98%80")
	f.Fuzz(func(t *testing.T, query string) {
		if labels, err := ParseLabels(query); err == nil && !labels.isChange() {
			t.Fatalf("%q became %q, which the leader refuses", query, labels)
		}
	})
}

func TestCommandsWithLabelsNeedTheirLevelAndAValidForm(t *testing.T) {
	commands := func(l Labels) []Command {
		return []Command{Create{Name: "a", Labels: l}, Append{Name: "a", Close: true, Labels: l}, SetLabels{Name: "a", Labels: l}}
	}
	for _, c := range commands("a=1") {
		for _, c := range []Command{c, WithPrecondition(c, &Precondition{Incarnation: 1})} {
			e := envelopeOf(c)
			if level, err := EnvelopeFeatureLevel(e), CheckEnvelope(e, anyControl); level != LabelsFeatureLevel || err != nil {
				t.Errorf("%+v: got level %d and %v", c, level, err)
			}
			if e[0]--; CheckEnvelope(e, anyControl) == nil {
				t.Errorf("%+v was accepted below its level", c)
			}
		}
	}
	for _, bad := range []Labels{"a", "b=1\xffa=1", "a=1\xff", "a=\xfe", "a=" + Labels(strings.Repeat("x", 1023))} {
		for _, c := range commands(bad) {
			if CheckEnvelope(envelopeOf(c), anyControl) == nil {
				t.Errorf("%T with %.20q was accepted", c, bad)
			}
		}
	}
}

func TestAFullStoreRefusesOnlyLargerLabels(t *testing.T) {
	r := newReplica(t)
	r.must(Create{Name: "a", Labels: "state=running", Lease: &LeaseRequest{Seconds: 5}})
	r.limits.TotalBytes = r.Usage().Bytes
	r.rejected(StoreFull, SetLabels{Name: "a", Labels: "b=1"})
	r.rejected(StoreFull, Append{Name: "a", Labels: "b=1", Lease: &LeaseRequest{Seconds: 5}})
	r.level = roomForClosesFeatureLevel - 1
	r.rejected(StoreFull, Append{Name: "a", Labels: "b=1", Close: true})
	r.must(Append{Name: "a", Labels: "state=done", Close: true})
	r.must(SetLabels{Name: "a", Labels: "state=stopped"})
}

func TestAFullStoreAcceptsClosesWithLabelsUpToATenthMore(t *testing.T) {
	r := newReplica(t)
	r.must(text("a", strings.Repeat("x", 5000)))
	r.must(text("b", ""))
	r.limits.TotalBytes = r.Usage().Bytes + r.StoredBytes()
	labels := Labels("state=" + strings.Repeat("x", 400))
	withData := closing(add("a", "x"))
	withData.Labels = labels
	r.rejected(StoreFull, withData)
	r.must(Append{Name: "a", Labels: labels, Close: true})
	r.rejected(StoreFull, Append{Name: "b", Labels: labels, Close: true})
	r.must(Append{Name: "b", Close: true})
}

func TestADeletedStreamKeepsNoLabelsForItsForks(t *testing.T) {
	r := newReplica(t)
	r.must(Create{Name: "a", Labels: "title=secret"})
	r.must(fork("f", "a", nil, 0))
	r.must(Delete{Name: "a"})
	r.rejected(Gone, SetLabels{Name: "a", Labels: "title=secret"})
	if got := r.Stream("a").Labels + r.Stream("f").Labels; got != "" {
		t.Fatalf("got %q", got)
	}
}

func TestOnlyTheFirstCloseRecordsItsReason(t *testing.T) {
	for level, want := range map[byte][2]CloseReason{LabelsFeatureLevel - 1: {}, LabelsFeatureLevel: {ClosedByLease, ClosedByRequest},
		CloseCauseFeatureLevel - 1: {ClosedByLease, ClosedByRequest}, CloseCauseFeatureLevel: {ClosedByExpiry, ClosedByRequest},
		CloseWillFeatureLevel - 1: {ClosedByExpiry, ClosedByRequest}, CloseWillFeatureLevel: {closedByExpiryWithWill, ClosedByRequest}} {
		r, expire := leased(t)
		r.level = level
		r.must(expire)
		r.must(Append{Name: "a", Close: true})
		r.must(Create{Name: "b", Closed: true})
		r.must(fork("f", "a", nil, 0))
		if got := [2]CloseReason{r.Stream("a").CloseReason, r.Stream("b").CloseReason}; got != want || r.Stream("f").CloseReason != 0 {
			t.Errorf("level %d: got %v and the fork %v, want %v", level, got, r.Stream("f").CloseReason, want)
		}
	}
}

func TestACloseCanStateItsReason(t *testing.T) {
	r, _ := leased(t)
	for _, pair := range [][2]Command{
		{Append{Name: "a", Close: true, CloseReason: ClosedByLease}, Append{Name: "a", Close: true}},
		{Create{Name: "b", Closed: true, CloseReason: ClosedByLease}, Create{Name: "b", Closed: true}},
	} {
		c, withoutReason := pair[0], pair[1]
		r.must(c)
		r.must(withoutReason)
		if got := r.Stream(c.streamName()).CloseReason; got != ClosedByLease {
			t.Errorf("%T: got %v, want %v", c, got, ClosedByLease)
		}
		encoded := AppendCommand(nil, c)
		if checkCommand(encoded, StatedReasonFeatureLevel, nil) != nil || checkCommand(encoded, LabelsFeatureLevel, nil) == nil ||
			RequiredFeatureLevel(c) != StatedReasonFeatureLevel || RequiredFeatureLevel(withoutReason) != OldestFeatureLevel {
			t.Errorf("%T: only the reason must need level %d", c, StatedReasonFeatureLevel)
		}
	}
}

func TestOnlyTheCauseOfACloseNeedsItsLevel(t *testing.T) {
	for _, c := range []Command{Append{Name: "a", Close: true, CloseReason: ClosedByFailure}, Create{Name: "b", Closed: true, CloseReason: ClosedByExpiry}} {
		encoded := AppendCommand(nil, c)
		if checkCommand(encoded, CloseCauseFeatureLevel, nil) != nil || checkCommand(encoded, CloseCauseFeatureLevel-1, nil) == nil ||
			RequiredFeatureLevel(c) != CloseCauseFeatureLevel {
			t.Errorf("%T: only the cause must need level %d", c, CloseCauseFeatureLevel)
		}
	}
}

func TestLabelsAndTheReasonEndAState(t *testing.T) {
	s := State{Closed: true, HeldUntil: 1, Labels: "a=1", CloseReason: ClosedByLease}
	encoded := AppendState(nil, &s)
	if got, err := DecodeState(encoded); err != nil || !reflect.DeepEqual(got, s) || !strings.HasSuffix(string(encoded), "\x13\x03a=1\x14\x02") {
		t.Fatalf("%x became %+v and %v", encoded, got, err)
	}
	encoded[len(encoded)-1] = byte(closeReasonEnd)
	if _, err := DecodeState(encoded); err == nil {
		t.Fatal("an unknown reason was accepted")
	}
}
