package stream

import (
	"reflect"
	"testing"
)

// changes returns a command of each kind that can have a precondition and that succeeds for the stream "a".
func changes(tail Offset) []Command {
	return []Command{
		text("a", ""), add("a", "y"), Append{Name: "a", Close: true}, heartbeat(LeaseRequest{Seconds: 5}), Delete{Name: "a"},
		Trim{Name: "a", To: &tail}, SetPolicy{Name: "a", Parts: PartRetentionBytes, Policy: Policy{Retention: Retention{Bytes: 1}}},
	}
}

func TestEachCommandEvaluatesItsCondition(t *testing.T) {
	tail := *at(2, 3)
	for name, c := range map[string]struct {
		precondition Precondition
		code         Code
	}{
		"incarnation":         {Precondition{Incarnation: 2}, 0},
		"earlier incarnation": {Precondition{Incarnation: 1}, Replaced},
		"any":                 {Precondition{Match: Tag{Kind: AnyTag}}, 0},
		"tail":                {Precondition{Match: Tag{Kind: OffsetTag, Tail: tail}}, 0},
		"earlier offset":      {Precondition{Match: Tag{Kind: OffsetTag, Tail: *at(2, 0)}}, TailMoved},
		"earlier stream":      {Precondition{Match: Tag{Kind: OffsetTag, Tail: *at(1, 3)}}, TailMoved},
		"empty":               {Precondition{Match: Tag{Kind: OffsetTag}}, TailMoved},
		"entity":              {Precondition{Match: Tag{Kind: EntityTag, Tail: tail}}, 0},
		"earlier entity":      {Precondition{Match: Tag{Kind: EntityTag, Tail: *at(1, 3)}}, TailMoved},
		"closed entity":       {Precondition{Match: Tag{Kind: EntityTag, Tail: tail, Closed: true}}, TailMoved},
		"none":                {Precondition{NoneMatch: Tag{Kind: AnyTag}}, ConditionFailed},
		"not this entity":     {Precondition{NoneMatch: Tag{Kind: EntityTag, Tail: tail}}, ConditionFailed},
		"not another entity":  {Precondition{NoneMatch: Tag{Kind: EntityTag, Tail: *at(2, 1)}}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			for _, plain := range changes(tail) {
				r := newReplica(t)
				r.must(text("a", "old"))
				r.must(Delete{Name: "a"})
				r.must(text("a", "new"))
				before, cmd := *r.Stream("a"), WithPrecondition(plain, &c.precondition)
				if got := RequiredFeatureLevel(cmd); got != PreconditionsFeatureLevel {
					t.Fatalf("%T requires level %d", cmd, got)
				}
				if c.code == 0 {
					r.must(cmd)
					continue
				}
				r.rejected(c.code, cmd)
				if after := r.Stream("a"); after == nil || !reflect.DeepEqual(*after, before) {
					t.Fatalf("a rejected %T has changed the stream to %+v", cmd, after)
				}
			}
		})
	}
}

func TestConditionsOfAMissingStream(t *testing.T) {
	r := newReplica(t)
	exists, missing, bound := &Precondition{Match: Tag{Kind: AnyTag}}, &Precondition{NoneMatch: Tag{Kind: AnyTag}}, &Precondition{Incarnation: 1}
	first := by(add("a", "x"), "p", 0, 0)
	first.Create = &Policy{}
	r.rejected(ConditionFailed, WithPrecondition(text("a", ""), exists))
	r.rejected(Replaced, WithPrecondition(text("a", ""), bound))
	r.rejected(NotFound, WithPrecondition(first, exists))
	r.rejected(NotFound, WithPrecondition(first, bound))
	r.rejected(NotFound, Delete{Name: "a", If: exists})
	if !r.must(WithPrecondition(first, missing)).Created || !r.must(WithPrecondition(first, missing)).Duplicate {
		t.Fatal("want a creation, and then a duplicate")
	}
	r.must(fork("f", "a", nil, 0))
	tail := r.must(Delete{Name: "a"}).Next
	r.rejected(ConditionFailed, WithPrecondition(text("a", ""), exists))
	r.rejected(PathSoftDeleted, WithPrecondition(text("a", ""), missing))
	r.rejected(TailMoved, Erase{Name: "a", If: &Precondition{Match: Tag{Kind: OffsetTag}}})
	r.must(Erase{Name: "a", If: &Precondition{Match: Tag{Kind: OffsetTag, Tail: tail}}})
}

// Two forks can have the same name and the same offsets.
func TestCreateReturnsTheIncarnationFromItsFeatureLevelOn(t *testing.T) {
	r := newReplica(t)
	r.must(text("source", "x"))
	old := r.must(fork("a", "source", nil, 0))
	r.must(Delete{Name: "a"})
	out := r.must(fork("a", "source", nil, 0))
	if again := r.must(fork("a", "source", nil, 0)); out.Next != old.Next || out.Incarnation != 3 || again.Incarnation != 3 {
		t.Fatalf("got %+v, %+v and %+v", old, out, again)
	}
	r.rejected(Replaced, WithPrecondition(add("a", "y"), &Precondition{Incarnation: old.Incarnation}))
	encoded := AppendResults(nil, []Result{{Outcome: out}})
	golden(t, "incarnation.golden", []string{"result"}, map[string][]byte{"result": encoded})
	if got, err := DecodeResults(encoded); err != nil || !reflect.DeepEqual(got[0].Outcome, out) {
		t.Fatalf("got %+v, %v; want %+v", got, err, out)
	}
	r.level = PositionsFeatureLevel
	if out := r.must(text("b", "")); out.Incarnation != 0 {
		t.Fatalf("level 6 returns %+v", out)
	}
}

func TestHeartbeatWithIfMatch(t *testing.T) {
	same, other := heartbeat(LeaseRequest{Seconds: 5}), heartbeat(LeaseRequest{Seconds: 5, Will: "?"})
	r, _ := leased(t)
	start, tail := *at(1, 0), *at(1, 1)
	r.must(when(same, start))
	r.rejected(TailMoved, when(other, start))
	r.rejected(TailMoved, when(heartbeat(LeaseRequest{}), Offset{}))
	r.must(when(other, tail))
	r.must(Delete{Name: "a"})
	r.must(Create{Name: "a", Lease: same.Lease})
	r.rejected(TailMoved, when(same, start))
	r.level = PositionsFeatureLevel
	r.must(when(other, start))
}

func TestCheckEnvelopeRequiresTheLevelOfConditions(t *testing.T) {
	for _, plain := range changes(sampleOffset) {
		e := AppendToEnvelope(NewEnvelope(nil), WithPrecondition(plain, &Precondition{Incarnation: 1}))
		if err := CheckEnvelope(e, nil); err != nil {
			t.Fatalf("%T: %v", plain, err)
		}
		e[0] = PositionsFeatureLevel
		if CheckEnvelope(e, nil) == nil {
			t.Fatalf("level 6 accepts a %T with a precondition", plain)
		}
	}
	if _, err := DecodeCommand(appendPrecondition(AppendCommand(nil, Touch{"a"}), &Precondition{})); err == nil {
		t.Fatal("a Touch can have a precondition")
	}
}

func TestThePolicyInATagIsStable(t *testing.T) {
	info := Info{PolicyChanged: true, Policy: Policy{TTLAfterClose: 5, Retention: Retention{Bytes: 7}}}
	if got := info.PolicyHash(); got != 1758366513 {
		t.Errorf("the hash is %d, so stored commands get other results", got)
	}
	want := Precondition{Match: Tag{Kind: EntityTag, Closed: true, Policy: info.PolicyHash()}}
	d := decoder{b: appendPrecondition(nil, &want)[1:]}
	if got := d.precondition(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
