package fsm_test

import (
	"testing"

	"mainstem/fsm"
	"mainstem/stream"
)

// sharedRecord creates the stream s with one record of three appends, and returns their ends.
func (n *node) sharedRecord() (ends []stream.Offset) {
	n.must(create("s", ""))
	for _, r := range n.apply(add("s", "first"), add("s", "second"), add("s", "third")) {
		ends = append(ends, r.Outcome.Next)
	}
	return ends
}

func TestATrimClearsTheAppendsThatShareARecord(t *testing.T) {
	n := newNode(t)
	ends := n.sharedRecord()
	n.mustAt(stream.FeatureLevel, forkOf("f", "s", &ends[0], 0))
	n.mustAt(stream.FeatureLevel, stream.Trim{Name: "s", To: &ends[1]})
	n.wantInNoRecord("second")
	n.wantTexts(map[stream.Name]string{"s": "third", "f": "first"})
	n.mustAt(stream.FeatureLevel, stream.Delete{Name: "f"})
	n.wantInNoRecord("first")
	n.wantTexts(map[stream.Name]string{"s": "third"})
}

func TestATrimClearsAppendsOfItsOwnEntry(t *testing.T) {
	n := newNode(t)
	at := n.must(create("s", "")).Next
	at.Pos += uint64(len("first"))
	n.applyAt(stream.FeatureLevel, add("s", "first"), stream.Trim{Name: "s", To: &at}, add("s", "second"))
	n.wantInNoRecord("first")
	n.wantTexts(map[stream.Name]string{"s": "second"})
}

func TestADeletedStreamKeepsOnlyWhatForksInherit(t *testing.T) {
	for level, want := range map[byte]string{stream.PositionsFeatureLevel: "firstsecondthirdfourth", stream.FeatureLevel: "first"} {
		n := newNode(t)
		ends := n.sharedRecord()
		n.must(forkOf("f", "s", &ends[0], 0))
		n.must(add("s", "fourth"))
		n.mustAt(level, stream.Delete{Name: "s"})
		if got := n.engine.Globals().Stored; got != uint64(len(want)) {
			t.Errorf("level %d: got %d stored bytes, want %d", level, got, len(want))
		}
		n.wantTexts(map[stream.Name]string{"f": "first"})
		if level == stream.FeatureLevel {
			n.wantInNoRecord("second")
			n.wantInNoRecord("fourth")
		}
	}
}

// The first machine has the state from before the trim, like a read that overlaps the commit.
func TestAReadDuringATrimReturnsNoZeros(t *testing.T) {
	n := newNode(t)
	ends := n.sharedRecord()
	stale := n.withOwnMachine()
	if _, _, err := stale.Info("s"); err != nil {
		t.Fatal(err)
	}
	n.mustAt(stream.FeatureLevel, stream.Trim{Name: "s", To: &ends[1]})
	if got, _ := stale.read("s", stream.From{}, 100); got != "third" {
		t.Fatalf("got %q", got)
	}
}

func (n *node) withOwnMachine() *node {
	m, err := fsm.New(n.engine, fsm.Config{})
	if err != nil {
		n.t.Fatal(err)
	}
	return &node{t: n.t, engine: n.engine, Machine: m}
}

// The object also has data of another stream, so only its mark makes the tier rewrite it soon.
func TestAnEraseReachesWhatADeletedStreamHasFreedInTheTier(t *testing.T) {
	for name, withLongFork := range map[string]bool{"freed by the delete": false, "freed with a fork": true} {
		n := newNode(t)
		run := func(c stream.Command) stream.Outcome {
			r := n.applyAt(stream.FeatureLevel, c)[0]
			if r.Rejection != nil {
				t.Fatalf("%T: %v", c, r.Rejection)
			}
			return r.Outcome
		}
		run(tierOf(stream.ClaimStore{Owner: "c", Token: "t"}))
		start := run(create("s", "")).Next
		run(forkOf("empty", "s", &start, 0))
		end, other := run(add("s", "secret")).Next, run(create("other", "public")).Next
		object := stream.RecordObject{ID: stream.ObjectID{Epoch: 1, Sequence: 1}, Bytes: 12, Extents: []stream.UploadedExtent{
			{Name: "s", Span: stream.Span{Incarnation: end.Incarnation, To: 6}, Checksum: stream.ExtentChecksum(0, []byte("secret"))},
			{Name: "other", Span: stream.Span{Incarnation: other.Incarnation, To: 6}, Checksum: stream.ExtentChecksum(0, []byte("public"))},
		}}
		run(tierOf(object))
		if withLongFork {
			run(forkOf("long", "s", &end, 0))
		}
		run(stream.Delete{Name: "s"})
		if withLongFork {
			run(stream.Delete{Name: "long"})
		}
		run(tierOf(stream.ReclaimExtents{}))
		run(stream.Erase{Name: "s"})
		run(tierOf(stream.ReclaimExtents{}))
		if o, _, err := n.engine.Tier().Object(object.ID); err != nil || o.UsedBytes != 6 || !o.HasErased {
			t.Errorf("%s: got %+v, %v, want 6 used bytes and erased data", name, o, err)
		}
	}
}
