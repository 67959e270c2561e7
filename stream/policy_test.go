package stream

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"
	"time"
)

var ofRule = Policy{Lifetime: TTLOf(time.Hour), TTLAfterClose: 60, Retention: Retention{Bytes: 100, Age: 600}}

func ruled(c Create) Create {
	c.Defaults = ofRule
	return c
}

func creating(a Append) Append {
	a.Create = &ofRule
	return a
}

func (r *replica) wantPolicy(name Name, want Policy) {
	r.t.Helper()
	if s := r.streams[name]; s.Policy != want || s.Deadline != want.Lifetime.deadline(r.now) {
		r.t.Fatalf("%s: got %+v with deadline %d, want %+v", name, s.Policy, s.Deadline, want)
	}
}

func TestDefaultsFillWhatTheRequestOmits(t *testing.T) {
	fixed := expiresAt(t, 1896091200250)
	for name, tc := range map[string]struct {
		request Create
		want    Policy
	}{
		"nothing":     {Create{}, ofRule},
		"TTL":         {Create{Policy: Policy{Lifetime: ttl(t, 5)}}, Policy{Lifetime: ttl(t, 5), Retention: ofRule.Retention}},
		"expiry time": {Create{Policy: Policy{Lifetime: fixed}}, Policy{Lifetime: fixed, Retention: ofRule.Retention}},
		"after close": {Create{Policy: Policy{TTLAfterClose: 7}}, Policy{TTLAfterClose: 7, Retention: ofRule.Retention}},
		"size": {Create{Policy: Policy{Retention: Retention{Bytes: 5}}},
			Policy{Lifetime: ofRule.Lifetime, TTLAfterClose: 60, Retention: Retention{5, 600}}},
		"closed":    {Create{Closed: true}, Policy{Lifetime: ttl(t, 60), Retention: ofRule.Retention}},
		"compacted": {Create{Compact: true, ContentType: "application/json"}, Policy{Lifetime: ofRule.Lifetime, TTLAfterClose: 60}},
	} {
		t.Run(name, func(t *testing.T) {
			r, c := newReplica(t), tc.request
			c.Name = "s"
			r.must(ruled(c))
			r.wantPolicy("s", tc.want)
			for _, c.Defaults = range []Policy{ofRule, {}, {Lifetime: ttl(t, 9)}} { // on nodes with other rules
				r.must(c)
				r.wantPolicy("s", tc.want)
			}
			c.Lifetime, c.TTLAfterClose, c.Retention = tc.want.Lifetime, tc.want.TTLAfterClose, tc.want.Retention
			r.must(c) // with the values that HEAD returns
			c.Lifetime = ttl(t, 9)
			r.rejected(ConfigMismatch, c)
		})
	}
}

// This finds two mistakes with a new field: a copy of the policy that is stored without it, and a level that hides its own.
func TestEachFieldOfThePolicyIsStoredAndHasItsLevel(t *testing.T) {
	samples := map[reflect.Type]any{reflect.TypeFor[Lifetime](): ttl(t, 5), reflect.TypeFor[Retention](): Retention{5, 5},
		reflect.TypeFor[bool](): true}
	for field := range reflect.TypeFor[Policy]().Fields() {
		c, sample := text("s", ""), samples[field.Type]
		if sample == nil {
			sample = 1
		}
		reflect.ValueOf(&c.Policy).Elem().FieldByIndex(field.Index).Set(reflect.ValueOf(sample).Convert(field.Type))
		r := newReplica(t)
		r.must(ruled(c))
		s := r.streams["s"]
		if stored, err := DecodeState(AppendState(nil, s)); err != nil || stored.Policy != s.Policy || stored.requested() != s.requested() {
			t.Errorf("%s: a restart changes %+v, requested as %+v, to %+v, requested as %+v; %v",
				field.Name, s.Policy, s.requested(), stored.Policy, stored.requested(), err)
		}
		labelled := c
		labelled.Labels = "a=1"
		if alone, got := RequiredFeatureLevel(c), RequiredFeatureLevel(labelled); got < alone {
			t.Errorf("%s needs feature level %d, but only %d beside labels", field.Name, alone, got)
		}
	}
}

func TestNewRuleLeavesAnExistingStream(t *testing.T) {
	r := newReplica(t)
	r.must(text("s", ""))
	r.must(ruled(text("s", "")))
	r.must(creating(closing(add("s", "x"))))
	r.wantPolicy("s", Policy{})
}

func TestEachCloseStartsTheTTLAfterClose(t *testing.T) {
	for name, closeIt := range map[string]func(*replica) Command{
		"append": func(*replica) Command { return closing(add("s", "x")) },
		"close":  func(*replica) Command { return Append{Name: "s", Close: true} },
		"will":   func(r *replica) Command { return ExpireLease{Name: "s", Version: r.streams["s"].LeaseVersion()} },
	} {
		t.Run(name, func(t *testing.T) {
			r, c := newReplica(t), ruled(text("s", "a"))
			c.Lease = &LeaseRequest{Seconds: 5, Will: "crashed"}
			r.must(c)
			r.must(Touch{"s"}) // The deadline after a read must not outlast the close.
			r.now += 5000
			r.must(closeIt(r))
			r.wantPolicy("s", Policy{Lifetime: ttl(t, 60), Retention: ofRule.Retention})
			r.now += 59_999
			r.must(Expire{"s"})
			r.now++
			r.rejected(NotFound, Expire{"s"})
		})
	}
}

func TestForksInheritOnlyLifetimesOfClients(t *testing.T) {
	r, own := newReplica(t), text("own", "x")
	own.Lifetime, own.TTLAfterClose = ttl(t, 5), 7
	r.must(own)
	r.must(ruled(text("run", "x")))
	for _, tc := range []struct {
		fork Create
		want Policy
	}{
		{fork("saved", "run", nil, 0), Policy{}},
		{ruled(fork("rerun", "run", nil, 0)), ofRule},
		{ruled(fork("copy", "own", nil, 0)), Policy{Lifetime: ttl(t, 5), TTLAfterClose: 7, Retention: ofRule.Retention}},
	} {
		for range 2 {
			r.must(tc.fork)
			r.wantPolicy(tc.fork.Name, tc.want)
		}
	}
	if r.streams["rerun"].TrimAt == 0 {
		t.Fatal("the retention does not apply to the inherited data")
	}
}

func TestForkOfAClosedStreamInheritsTheLifetimeBeforeTheClose(t *testing.T) {
	for _, open := range []Lifetime{ttl(t, 3600), {}} {
		r, source := newReplica(t), text("s", "x")
		source.Lifetime, source.TTLAfterClose = open, 7
		r.must(source)
		r.must(Append{Name: "s", Close: true})
		for range 2 {
			r.must(fork("f", "s", nil, 0))
			r.wantPolicy("f", Policy{Lifetime: open, TTLAfterClose: 7})
		}
		r.must(Append{Name: "f", Close: true})
		r.wantPolicy("f", Policy{Lifetime: ttl(t, 7)})
		r.must(SetPolicy{Name: "f", Parts: PartTTLAfterClose, Policy: Policy{TTLAfterClose: 8}})
		r.must(fork("g", "f", nil, 0))
		r.wantPolicy("g", Policy{Lifetime: open, TTLAfterClose: 8})
		r.must(SetPolicy{Name: "f", Parts: PartLifetime, Policy: Policy{Lifetime: ttl(t, 9)}})
		r.must(fork("h", "f", nil, 0))
		r.wantPolicy("h", Policy{Lifetime: ttl(t, 9)})
	}
	r, source := newReplica(t), text("s", "x")
	source.Lifetime, source.TTLAfterClose, source.Closed = expiresAt(t, r.now+1000), 7, true
	r.must(source)
	r.now += 1000
	r.must(fork("late", "s", nil, 0))
	r.wantPolicy("late", Policy{Lifetime: ttl(t, 7)})
}

func TestOnlyAFirstAppendCreates(t *testing.T) {
	r := newReplica(t)
	first := creating(by(add("s", "a"), "p", 3, 0))
	if out := r.must(first); !out.Created || !r.must(first).Duplicate {
		t.Fatalf("got %+v, want a new stream that recognises the repetition", out)
	}
	r.wantPolicy("s", ofRule)
	r.must(text("s", ""))
	conditional, tail := add("s", "b"), r.streams["s"].Tail()
	conditional.IfMatch = &tail
	r.now = r.now.Add(time.Hour)
	for _, late := range []Append{
		by(add("s", "b"), "p", 3, 1), conditional, {Name: "s", Close: true}, {Name: "s", Lease: &LeaseRequest{Seconds: 1}},
	} {
		r.rejected(NotFound, creating(late))
	}
	r.must(creating(add("s", "old")))
	r.now = r.now.Add(time.Hour)
	r.must(creating(closing(add("s", "new"))))
	r.wantPolicy("s", Policy{Lifetime: ttl(t, 60), Retention: ofRule.Retention})
	if got := r.text("s"); got != "new" {
		t.Fatalf("got %q, want only the data after the expiry", got)
	}
	r.must(fork("f", "s", nil, 0))
	r.must(Delete{Name: "s"})
	r.rejected(Gone, creating(add("s", "x")))
}

func TestRejectedAppendCreatesNothing(t *testing.T) {
	r := newReplica(t)
	r.must(creating(add("expired", "x")))
	r.now, r.limits.StreamBytes = r.now.Add(time.Hour), 2
	r.rejected(StreamFull, creating(add("expired", "xyz")))
	r.rejected(StreamFull, creating(add("new", "xyz")))
	if len(r.streams) > 0 || r.lastAllocated != 1 {
		t.Fatalf("got streams %v and %d numbers, want none and 1", r.streams, r.lastAllocated)
	}
	r.counts.Streams = 1
	r.must(creating(add("a", "x")))
	r.rejected(TooManyStreams, creating(add("b", "x")))
	if !NeedsCountLimits(AppendToEnvelope(NewEnvelope(nil), creating(add("b", "x")))) {
		t.Fatal("the leader would not add the limit")
	}
}

func TestSetPolicyChangesOnlyItsParts(t *testing.T) {
	r, c := newReplica(t), text("s", "a")
	c.Lifetime, c.Retention = ttl(t, 60), Retention{Age: 600}
	r.must(c)
	r.must(add("s", "b"))
	r.now += 1000
	r.must(SetPolicy{Name: "s", Parts: PartRetentionBytes, Policy: Policy{Retention: Retention{Bytes: 1}}})
	r.wantPolicy("s", Policy{Lifetime: ttl(t, 60), Retention: Retention{1, 600}})
	if r.streams["s"].TrimAt != r.now || r.must(Trim{Name: "s"}).Earliest.Pos != 1 {
		t.Fatalf("the new retention is not applied: %+v", r.streams["s"])
	}
	r.must(SetPolicy{Name: "s", Parts: PartLifetime, Policy: ofRule})
	r.must(Touch{"s"})
	r.must(SetPolicy{Name: "s", Parts: allPolicyParts})
	r.must(c)
	r.wantPolicy("s", Policy{})
	r.must(Append{Name: "s", Close: true})
	r.must(SetPolicy{Name: "s", Parts: PartTTLAfterClose, Policy: ofRule})
	r.wantPolicy("s", Policy{Lifetime: ttl(t, 60)})
	r.now += 60_000
	r.rejected(NotFound, SetPolicy{Name: "s", Parts: PartLifetime})
	r.must(Create{Name: "rows", ContentType: "application/json", Compact: true})
	r.rejected(Malformed, SetPolicy{Name: "rows", Parts: PartRetentionAge, Policy: ofRule})
}

func TestPolicyBytesAreGolden(t *testing.T) {
	const policy = "01901c3c64d804"
	for want, c := range map[string]Command{
		"010173000000000004" + policy:                                       ruled(Create{Name: "s"}),
		"0101730000000000" + "0507":                                         Create{Name: "s", Policy: Policy{TTLAfterClose: 7}},
		"020173080000" + policy + "0000":                                    creating(Append{Name: "s"}),
		hex.EncodeToString([]byte{byte(kindSetPolicy)}) + "017303" + policy: SetPolicy{Name: "s", Parts: 3, Policy: ofRule},
	} {
		b := AppendCommand(nil, c)
		got, err := DecodeCommand(b)
		if hex.EncodeToString(b) != want || err != nil || !reflect.DeepEqual(normalise(got), c) {
			t.Errorf("got %x, which is %+v, %v; want %s", b, got, err, want)
		}
		if RequiredFeatureLevel(c) != PositionsFeatureLevel || checkCommand(b, PositionsFeatureLevel, nil) != nil ||
			checkCommand(b, BoundsFeatureLevel, nil) == nil {
			t.Errorf("%+v does not require exactly level 6", c)
		}
	}
	own := Append{Name: "s", Create: &Policy{}, Lifetime: new(ttl(t, 60))}
	if b := AppendCommand(nil, own); !strings.HasSuffix(hex.EncodeToString(b), "19013c") || RequiredFeatureLevel(own) != 14 ||
		checkCommand(b, 14, nil) != nil || checkCommand(b, 13, nil) == nil {
		t.Errorf("%x does not end with its lifetime, or does not require exactly level 14", b)
	}
	long := Policy{TTLAfterClose: TTLSecondsMax + 1}
	for _, c := range []Command{Create{Name: "s", Defaults: long}, Append{Name: "s", Create: &long}, SetPolicy{Name: "s", Parts: 2, Policy: long},
		Append{Name: "s", Lifetime: &Lifetime{kind: lifetimeTTL, ttl: TTLSecondsMax + 1}}} {
		if checkCommand(AppendCommand(nil, c), FeatureLevel, nil) == nil {
			t.Errorf("%+v was accepted", c)
		}
	}
	s := State{Incarnation: 1, Policy: Policy{TTLAfterClose: 7}, Requested: &ofRule, LifetimeFromRule: true, BeforeClose: &ofRule}
	b := AppendState(nil, &s)
	got, err := DecodeState(b)
	if want := "0e070f" + policy + "1011" + policy; err != nil || !reflect.DeepEqual(got, s) || hex.EncodeToString(b[len(b)-19:]) != want {
		t.Errorf("got %x, which is %+v, %v; want the end %s", b, got, err, want)
	}
}
