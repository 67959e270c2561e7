package fsm_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"testing"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
	"mainstem/test/tiers"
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

// clearLeftovers returns the number of commands that it needs.
func (n *node) clearLeftovers() (commands int) {
	n.t.Helper()
	var mu sync.Mutex
	err := n.ClearLeftovers(context.Background(), func(_ context.Context, c stream.Command) error {
		mu.Lock()
		defer mu.Unlock()
		if commands++; commands > 100 {
			return errors.New("the commands do not end")
		}
		n.applyAt(stream.FeatureLevel, c)
		return nil
	})
	if err != nil {
		n.t.Fatal(err)
	}
	return commands
}

func TestLeftoversOfEarlierLevelsAreCleared(t *testing.T) {
	for name, remove := range map[string]func(end *stream.Offset) stream.Command{
		"trim":   func(end *stream.Offset) stream.Command { return stream.Trim{Name: "s", To: end} },
		"delete": func(*stream.Offset) stream.Command { return stream.Delete{Name: "s"} },
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			ends := n.sharedRecord()
			n.mustAt(stream.PositionsFeatureLevel, forkOf("f", "s", &ends[0], 0))
			n.clearLeftovers()
			n.mustAt(stream.PositionsFeatureLevel, remove(&ends[1]))
			if got := n.clearLeftovers(); got != 1 {
				t.Errorf("got %d commands, want 1", got)
			}
			n.wantInNoRecord("second")
			n.wantTexts(map[stream.Name]string{"f": "first"})
			if got := n.withOwnMachine().clearLeftovers(); got != 0 {
				t.Errorf("got %d commands after a restart, want none", got)
			}
		})
	}
}

func TestLeftoversOfALargeEntryAreCleared(t *testing.T) {
	tiers.Require(t, tiers.CI)
	n := newNode(t)
	var trims []stream.Command
	for _, size := range []int{64 << 20, 1} {
		name := stream.Name(strconv.Itoa(size))
		n.mustAt(stream.FeatureLevel, create(name, ""))
		end := n.applyAt(stream.FeatureLevel, add(name, "secret"), add(name, strings.Repeat("x", size)))[0].Outcome.Next
		trims = append(trims, stream.Trim{Name: name, To: &end})
	}
	n.clearLeftovers()
	n.mustAt(stream.FeatureLevel, trims...)
	if got := n.clearLeftovers(); got != 1 {
		t.Errorf("got %d commands, want 1", got)
	}
	n.wantInNoRecord("secret")
}

func TestADeletedCompactedStreamKeepsOnlyWhatForksInherit(t *testing.T) {
	for _, way := range []string{"compaction", "erase", "erase after an upgrade"} {
		t.Run(way, func(t *testing.T) {
			n := newNode(t)
			n.mustAt(stream.PositionsFeatureLevel, createCompacted, appendChanges(setRow(1, 1), setRow(2, 1)))
			n.compact(stream.Compact{})
			n.mustAt(stream.PositionsFeatureLevel, appendChanges(setRow(3, 1)))
			n.mustAt(stream.PositionsFeatureLevel, stream.Create{Name: "f", Fork: &stream.Fork{Source: "s"}})
			n.mustAt(stream.PositionsFeatureLevel, appendChanges(setRow(1, 777), setRow(4, 777)))
			n.compact(stream.Compact{})
			tail := n.applyAt(stream.PositionsFeatureLevel, appendChanges(setRow(5, 777)))[0].Outcome.Next
			level := byte(stream.FeatureLevel)
			if way == "erase after an upgrade" {
				level = stream.PositionsFeatureLevel
			} else {
				n.clearLeftovers()
			}
			n.mustAt(level, stream.Delete{Name: "s"})
			if due, _ := n.engine.Due(storage.CompactionIndex, storage.Due{}, n.now, 1); way == "compaction" && len(due) == 1 {
				n.mustAt(level, stream.Compact{Name: "s"})
			} else if way != "compaction" {
				n.clearLeftovers()
			}
			n.wantInNoRecord("777")
			err := n.engine.Rows(tail.Incarnation, 0, func(r stream.Row) bool {
				if strings.Contains(string(r.Message), "777") {
					t.Errorf("the row %s remains", r.Message)
				}
				return true
			})
			due, _ := n.engine.Due(storage.CompactionIndex, storage.Due{}, n.now, 1)
			if got, want := n.engine.Globals().Stored, uint64(3*len(setRow(1, 1)+",")); err != nil || got != want || len(due) > 0 {
				t.Errorf("got %d stored bytes, %v and the schedule %v, want %d", got, err, due, want)
			}
			newStateReader("f").expect(n, map[string]int{"1": 1, "2": 1, "3": 1})
		})
	}
}

func TestADeletedStreamLosesTheRowsBeforeItsFirstDeleteMessage(t *testing.T) {
	for _, level := range []byte{stream.PositionsFeatureLevel, stream.FeatureLevel} {
		n := newNode(t)
		n.mustAt(level, createCompacted, stream.Create{Name: "f", Fork: &stream.Fork{Source: "s"}})
		tail := n.applyAt(level, appendChanges(setRow(1, 777), setRow(2, 0)))[0].Outcome.Next
		n.mustAt(level, stream.Compact{Name: "s", DeleteRetention: 1000})
		n.mustAt(level, stream.Delete{Name: "s"})
		n.clearLeftovers()
		err := n.engine.Rows(tail.Incarnation, 0, func(r stream.Row) bool {
			t.Errorf("level %d: the row %s remains", level, r.Message)
			return true
		})
		if stored := n.engine.Globals().Stored; err != nil || stored != 0 {
			t.Errorf("level %d: got %d stored bytes, %v, want none", level, stored, err)
		}
	}
}

func TestAnEraseRemovesTheLastSeq(t *testing.T) {
	n := newNode(t)
	write := add("s", "data")
	write.Seq = "secret"
	n.mustAt(stream.FeatureLevel, create("s", ""), write, forkOf("f", "s", nil, 0), stream.Delete{Name: "s"}, stream.Erase{Name: "s"})
	if s, err := n.engine.Stream("s"); err != nil || s.Seq != "" {
		t.Fatalf("got %+v, %v", s, err)
	}
}

func TestTheLastForkOfATrimmedForkReleasesWhatBothInherit(t *testing.T) {
	n := newNode(t)
	ends := n.sharedRecord()
	n.mustAt(stream.FeatureLevel, forkOf("f", "s", &ends[1], 0), add("f", "own"), forkOf("g", "f", nil, 0))
	fork, _ := n.engine.Stream("f")
	n.mustAt(stream.FeatureLevel, stream.Trim{Name: "s", To: &ends[1]}, stream.Trim{Name: "f", To: new(fork.OffsetAt(fork.OwnStart))})
	n.wantTexts(map[stream.Name]string{"s": "third", "f": "own", "g": "firstsecondown"})
	n.mustAt(stream.FeatureLevel, stream.Delete{Name: "g"})
	n.wantInNoRecord("second")
	n.wantTexts(map[stream.Name]string{"s": "third", "f": "own"})
}

func TestATrimOfAForkReleasesWhatItInherits(t *testing.T) {
	for name, withTwin := range map[string]bool{"alone": false, "with another fork at the same point": true} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			ends := n.sharedRecord()
			n.mustAt(stream.FeatureLevel, forkOf("f", "s", &ends[1], 0), add("f", "own"))
			want := map[stream.Name]string{"s": "third", "f": "own", "g": "own"}
			if withTwin {
				n.mustAt(stream.FeatureLevel, forkOf("twin", "s", &ends[1], 0))
				want["twin"] = "firstsecond"
			}
			n.mustAt(stream.FeatureLevel, stream.Trim{Name: "s", To: &ends[1]})
			fork, _ := n.engine.Stream("f")
			n.mustAt(stream.FeatureLevel, stream.Trim{Name: "f", To: new(fork.OffsetAt(fork.OwnStart))})
			n.mustAt(stream.FeatureLevel, forkOf("g", "f", nil, 0), forkOf("empty", "f", new(fork.OffsetAt(fork.OwnStart)), 0))
			if n.wantTexts(want); !withTwin {
				n.wantInNoRecord("second")
			}
			n.mustAt(stream.FeatureLevel, stream.Delete{Name: "g"}, stream.Delete{Name: "empty"}, stream.Delete{Name: "f"})
			n.wantTexts(map[stream.Name]string{"s": "third"})
		})
	}
}

func trimTo(name stream.Name, to stream.Offset) stream.Trim { return stream.Trim{Name: name, To: &to} }

// threeRecords creates the stream s with a record for each append, and returns their ends.
func (n *node) threeRecords() (ends []stream.Offset) {
	n.mustAt(stream.FeatureLevel, create("s", ""))
	for _, text := range []string{"first", "second", "third"} {
		ends = append(ends, n.applyAt(stream.FeatureLevel, add("s", text))[0].Outcome.Next)
	}
	return ends
}

// The older fork trims more, so its pin begins after that of the newer one.
func TestForksAtTheSamePointReleaseWhatBothHaveTrimmed(t *testing.T) {
	for level, want := range map[byte]string{stream.PositionsFeatureLevel: "firstsecondthird", stream.FeatureLevel: "secondthird"} {
		n := newNode(t)
		ends := n.threeRecords()
		n.mustAt(level, forkOf("f", "s", nil, 0), forkOf("twin", "s", nil, 0), trimTo("f", ends[1]), trimTo("s", ends[2]))
		n.wantTexts(map[stream.Name]string{"s": "", "f": "third", "twin": "firstsecondthird"})
		n.mustAt(level, trimTo("twin", ends[0]))
		n.wantTexts(map[stream.Name]string{"f": "third", "twin": "secondthird"})
		if got := n.engine.Globals().Stored; got != uint64(len(want)) {
			t.Errorf("level %d: got %d stored bytes, want %d", level, got, len(want))
		}
		if level == stream.FeatureLevel {
			n.wantInNoRecord("first")
			n.mustAt(level, trimTo("twin", ends[2]))
			n.wantInNoRecord("second")
			n.wantTexts(map[stream.Name]string{"f": "third", "twin": ""})
		}
	}
}

// The manual lists these cases. In each of them, the source keeps "first", which no reader can reach.
func TestAnEraseOfTheSourceRemovesWhatItsPinsKeep(t *testing.T) {
	const current, released = stream.FeatureLevel, stream.PositionsFeatureLevel
	trimmedForks := func(level byte, count int) func(*node, stream.Offset) {
		return func(n *node, to stream.Offset) {
			var forks, trims []stream.Command
			for i := range count {
				name := stream.Name(strconv.Itoa(i))
				forks, trims = append(forks, forkOf(name, "s", nil, 0)), append(trims, trimTo(name, to))
			}
			n.mustAt(level, forks...)
			n.mustAt(current, trims...)
		}
	}
	for name, prepare := range map[string]func(*node, stream.Offset){
		"forks from before the pins": trimmedForks(levelBeforeBounds, 2),
		"earlier forks at one point": trimmedForks(released, 2),
		"more forks than pins":       trimmedForks(current, 65),
		"an earlier trim of a fork":  func(n *node, to stream.Offset) { n.mustAt(released, forkOf("f", "s", nil, 0), trimTo("f", to)) },
		"a fork of a fork": func(n *node, to stream.Offset) {
			n.mustAt(current, forkOf("f", "s", nil, 0), forkOf("g", "f", nil, 0), trimTo("f", to), trimTo("g", to))
		},
		"an erased fork": func(n *node, _ stream.Offset) {
			n.mustAt(current, forkOf("f", "s", nil, 0), add("f", "own"), forkOf("g", "f", nil, 0), stream.Delete{Name: "f"})
			n.applyAt(current, stream.Erase{Name: "f"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			ends := n.threeRecords()
			prepare(n, ends[0])
			n.mustAt(current, stream.Delete{Name: "s"})
			n.clearLeftovers()
			if s, err := n.engine.Stream("s"); err != nil || s.StoredBytes() != ends[2].Pos {
				t.Fatalf("got %+v, %v; remove the case from docs/reliability.md", s, err)
			}
			n.applyAt(current, stream.Erase{Name: "s"})
			n.wantInNoRecord("first")
		})
	}
}

// Below stream.BoundsFeatureLevel, a trim within the data of the forks frees nothing. A later fork turns this data into a pin.
func TestTheDeletionOfOldAndNewForksFreesWhatAnOldTrimHasLeft(t *testing.T) {
	for _, level := range []byte{stream.PositionsFeatureLevel, stream.FeatureLevel} {
		n := newNode(t)
		n.mustAt(levelBeforeBounds, create("s", "first"))
		at := n.applyAt(levelBeforeBounds, add("s", "second"))[0].Outcome.Next
		end := n.applyAt(levelBeforeBounds, add("s", "third"))[0].Outcome.Next
		n.mustAt(levelBeforeBounds, forkOf("old", "s", &end, 0), stream.Trim{Name: "s", To: &at})
		n.mustAt(level, forkOf("new", "s", &end, 0))
		n.wantTexts(map[stream.Name]string{"s": "third", "old": "firstsecondthird", "new": "third"})
		n.mustAt(level, stream.Delete{Name: "old"}, stream.Delete{Name: "new"})
		if level < stream.ClearingFeatureLevel {
			n.clearLeftovers()
		}
		n.wantInNoRecord("first")
		n.wantInNoRecord("second")
		n.wantTexts(map[stream.Name]string{"s": "third"})
		if got := n.engine.Globals().Stored; got != uint64(len("third")) {
			t.Errorf("level %d: got %d stored bytes, want 5", level, got)
		}
	}
}
