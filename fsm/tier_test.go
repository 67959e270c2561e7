package fsm_test

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"mainstem/stream"
	"mainstem/test/tiers"
)

// tierModel applies the same commands to a node that archives data and to one that does not.
type tierModel struct {
	*node
	plain           *node
	random          *rand.Rand
	log             []*raft.Log
	last            stream.ObjectID
	objects         map[stream.ObjectID][]byte
	loaded, retries int
}

func tierOf(operation stream.TierOperation) stream.Command {
	return stream.TierCommand{Operation: operation}
}

func newTierModel(t *testing.T, seed uint64) *tierModel {
	m := &tierModel{node: newNode(t), plain: newNode(t), random: rand.New(rand.NewPCG(seed, 0)),
		last: stream.ObjectID{Epoch: 1}, objects: map[stream.ObjectID][]byte{}}
	m.execute(tierOf(stream.ClaimStore{Owner: "c", Token: "t"}))
	return m
}

// execute applies one entry, and repeats the forks that need bytes.
func (m *tierModel) execute(commands ...stream.Command) {
	results := m.apply(commands...)
	m.log = append(m.log, entry(m.index, m.now, commands...))
	var same, again []stream.Command
	var got []stream.Result
	for i, c := range commands {
		if rej := results[i].Rejection; rej != nil && rej.Code == stream.NeedsBytes {
			c := c.(stream.Create)
			m.retries++
			// The rejected fork has also removed these streams if they had expired.
			same = append(same, forkOf(c.Name, c.Fork.Source, c.Fork.Offset, 1<<20))
			got = append(got, stream.Result{Rejection: &stream.Rejection{Code: stream.InvalidSubOffset}})
			span := stream.Span{Incarnation: rej.Next.Incarnation, From: rej.Next.Pos, To: rej.Next.Pos + rej.Expected}
			if data, err := m.load(span); err == nil {
				c.Fork.Loaded = &stream.LoadedBytes{At: rej.Next, Data: data}
				again = append(again, c)
			}
		} else if _, ok := c.(stream.TierCommand); !ok {
			same, got = append(same, c), append(got, results[i])
		}
	}
	m.plain.now = m.now
	if want := m.plain.apply(same...); !bytes.Equal(stream.AppendResults(nil, got), stream.AppendResults(nil, want)) {
		m.t.Fatalf("%+v: got %+v, want %+v", same, got, want)
	}
	if again != nil {
		m.execute(again...)
	}
}

// load returns the part of a span that is in its first extent.
func (m *tierModel) load(s stream.Span) ([]byte, error) {
	e, ok, _ := m.engine.Tier().FirstExtent(s)
	if o, exists, _ := m.engine.Tier().Object(e.Object); !ok || !exists || o.IsReleased() {
		return nil, fmt.Errorf("%v has the extent %v in the object %v", s, e, o)
	}
	m.loaded++
	return m.objects[e.Object][e.Offset:][s.From-e.From : min(s.To, e.To)-e.From], nil
}

// upload returns the command for an object with some local records, or with the extents of another one.
func (m *tierModel) upload(replaces stream.ObjectID) stream.RecordObject {
	m.last.Sequence++
	c, tables := stream.RecordObject{ID: m.last, Replaces: replaces}, m.engine.Tier()
	add := func(name stream.Name, s stream.Span, data []byte) {
		c.Extents = append(c.Extents,
			stream.UploadedExtent{Name: name, Span: s, Checksum: stream.ExtentChecksum(0, data)})
		m.objects[c.ID], c.Bytes = append(m.objects[c.ID], data...), c.Bytes+s.Len()
	}
	m.List("", "", func(name stream.Name, s *stream.State) bool {
		if replaces.Epoch != 0 {
			return nil == tables.Extents(s.Incarnation, 0, func(e stream.Extent) bool {
				data, _ := m.load(e.Span)
				add(name, e.Span, data) // The command must skip the extents of other objects.
				return true
			})
		}
		var data []byte
		end, _ := tables.ArchivedEnd(s.Incarnation)
		rest := stream.Span{Incarnation: s.Incarnation, From: end, To: math.MaxUint64}
		tables.Records(rest, func(r stream.Record) bool {
			if data != nil && r.Start != end {
				return false
			}
			data, end = append(data, r.Data...), r.End()
			return m.random.IntN(4) > 0
		})
		if data != nil {
			add(name, stream.Span{Incarnation: s.Incarnation, From: end - uint64(len(data)), To: end}, data)
		}
		return true
	})
	return c
}

func (m *tierModel) forgetAll() stream.Command {
	var c stream.ForgetObjects
	m.engine.Tier().Objects(stream.ObjectID{}, func(o stream.Object) bool { c.IDs = append(c.IDs, o.ID); return true })
	return tierOf(c)
}

// recallAll returns commands that turn the tier off, recall the current extents, and turn it on again.
func (m *tierModel) recallAll() []stream.Command {
	commands := []stream.Command{tierOf(stream.SetTierMode{Mode: stream.TierOff})}
	for before := (stream.Offset{Incarnation: math.MaxUint64}); ; {
		e, ok, _ := m.engine.Tier().LastExtent(before)
		if !ok {
			return append(commands, tierOf(stream.SetTierMode{}), tierOf(stream.ClaimStore{Owner: "c", Token: "u"}))
		}
		data, _ := m.load(e.Span)
		commands = append(commands, tierOf(stream.RecallExtent{Span: e.Span, Data: data}))
		before = stream.Offset{Incarnation: e.Incarnation, Pos: e.To}
	}
}

func (m *tierModel) compare(name stream.Name) {
	if info, ok, _ := m.Info(name); !ok || info.SoftDeleted {
		return
	}
	got := ""
	for from, upToDate := (stream.From{}), false; !upToDate; {
		chunk, err := m.Read(name, from, m.random.IntN(200))
		if archived, ok := err.(*stream.ArchivedChunk); ok {
			chunk, err = archived.Complete(m.load)
		}
		if err != nil {
			m.t.Fatal(err)
		}
		got, from, upToDate = got+body(chunk), stream.FromOffset(chunk.Next), chunk.UpToDate()
	}
	if _, want := m.plain.readAll(name, 1000); got != want {
		m.t.Fatalf("%s: got %q, want %q", name, got, want)
	}
}

func (m *tierModel) wantState(objects, archived uint64) {
	m.t.Helper()
	if s, _ := m.engine.Tier().State(); s.Objects != objects || s.ArchivedBytes != archived {
		m.t.Fatalf("got %+v, want %d objects and %d bytes", s, objects, archived)
	}
}

func TestReadersAndReplicasAgreeUnderRandomArchiving(t *testing.T) {
	tiers.Require(t, tiers.CI)
	loaded, retries := 0, 0
	for seed := range uint64(12) {
		m := newTierModel(t, seed)
		batches, times := script(t, seed, 200)
		for i, batch := range batches {
			m.now = times[i]
			recent := stream.ObjectID{Epoch: m.last.Epoch,
				Sequence: m.last.Sequence - m.random.Uint64N(min(m.last.Sequence, 8)+1)}
			for _, c := range []stream.Command{tierOf(m.upload(recent)), tierOf(m.upload(stream.ObjectID{})),
				tierOf(stream.ReclaimExtents{}), m.forgetAll()} {
				if m.random.IntN(3) == 0 {
					batch = slices.Insert(batch, m.random.IntN(len(batch)+1), c)
				}
			}
			if seed%2 == 1 && m.random.IntN(8) == 0 {
				batch = slices.Insert(batch, m.random.IntN(len(batch)+1), m.recallAll()...)
			}
			for commands := range slices.Chunk(batch, 1+m.random.IntN(8)) {
				m.execute(commands...)
			}
			state, _ := m.engine.Tier().State()
			m.last.Epoch = state.Last.Epoch
			m.compare(scriptNames[i%len(scriptNames)])
		}
		single, batched := newNode(t), newNode(t)
		for group := range slices.Chunk(m.log, 2+int(seed)*4) {
			batched.ApplyBatch(group)
			for _, l := range group {
				single.Apply(l)
			}
			if batched.checksum() != single.checksum() {
				t.Fatalf("seed %d: the replicas differ at entry %d", seed, single.AppliedIndex())
			}
		}
		for _, name := range scriptNames {
			m.execute(stream.Delete{Name: name})
		}
		m.execute(tierOf(stream.ReclaimExtents{}), m.forgetAll())
		m.wantState(0, 0)
		loaded, retries = loaded+m.loaded, retries+m.retries
	}
	if loaded == 0 || retries == 0 {
		t.Fatalf("got %d loads and %d forks that needed bytes", loaded, retries)
	}
}

func TestDataStaysLocalUnlessTheUploadIsValid(t *testing.T) {
	m := newTierModel(t, 0)
	m.execute(create("a", "abc"), createCompacted, appendChanges(setRow(1, 1)))
	wrong := m.upload(stream.ObjectID{})
	wrong.Extents[0].Checksum++
	m.execute(tierOf(wrong))
	m.wantState(1, 0)
	m.execute(m.forgetAll(), tierOf(wrong), tierOf(stream.BeginUploads{}), tierOf(m.upload(stream.ObjectID{})))
	m.wantState(0, 0)
}

func TestAHoldProtectsTheObjectsOfItsInterval(t *testing.T) {
	m := newTierModel(t, 0)
	for _, next := range []stream.TierOperation{stream.HoldObjects{ID: "b"},
		stream.SealHold{ID: "b"}, stream.SealHold{ID: "b"}} {
		m.execute(create("a", "abc"))
		m.execute(tierOf(m.upload(stream.ObjectID{})), stream.Delete{Name: "a"}, tierOf(stream.ReclaimExtents{}))
		m.execute(tierOf(next))
	}
	m.execute(m.forgetAll())
	m.wantState(1, 0)
	if _, ok, _ := m.engine.Tier().Object(stream.ObjectID{Epoch: 1, Sequence: 2}); !ok {
		t.Fatal("the held object was forgotten")
	}
	m.execute(tierOf(stream.ReleaseHold{ID: "b"}), m.forgetAll())
	m.wantState(0, 0)
}

func TestExtentsAreReclaimedInBoundedSteps(t *testing.T) {
	m := newTierModel(t, 0)
	m.execute(create("a", ""))
	for range 600 {
		m.execute(add("a", "x"))
		m.execute(tierOf(m.upload(stream.ObjectID{})))
	}
	m.execute(stream.Delete{Name: "a"}, tierOf(stream.ReclaimExtents{}))
	m.wantState(600, 600-512)
	m.execute(tierOf(stream.ReclaimExtents{}))
	m.wantState(600, 0)
}

func TestANewClusterInheritsNoHolds(t *testing.T) {
	m := newTierModel(t, 0)
	m.execute(tierOf(stream.HoldObjects{ID: "b"}), tierOf(stream.ClaimStore{Owner: "restored", Token: "t"}))
	if holds, err := m.engine.Tier().Holds(); err != nil || len(holds) > 0 {
		t.Fatalf("got %v, %v", holds, err)
	}
}

func TestAForkReadsDataThatItsEntryHasRecalled(t *testing.T) {
	m := newTierModel(t, 0)
	m.execute(create("a", "abc"))
	uploaded := m.upload(stream.ObjectID{})
	span := uploaded.Extents[0].Span
	m.execute(tierOf(uploaded), tierOf(stream.HoldObjects{ID: "b"}), tierOf(stream.SetTierMode{Mode: stream.TierOff}),
		tierOf(stream.RecallExtent{Span: span, Data: []byte("abd")}), tierOf(stream.DropClaim{Token: "t"}))
	m.wantState(1, 3)
	m.execute(append(m.recallAll(), forkOf("f", "a", &stream.Offset{Incarnation: span.Incarnation}, 2))...)
	if _, got := m.readAll("f", 10); got != "ab" {
		t.Fatalf("got %q", got)
	}
	m.execute(m.forgetAll())
	m.wantState(1, 0) // The new marker has not removed the hold.
}

func TestAPausedTierRecordsNoObject(t *testing.T) {
	m := newTierModel(t, 0)
	m.execute(create("a", "abc"))
	for _, mode := range []stream.TierMode{stream.TierPaused, stream.TierOff, stream.TierOn} {
		m.last.Epoch++
		m.execute(tierOf(stream.SetTierMode{Mode: mode}), tierOf(m.upload(stream.ObjectID{})))
		m.wantState(0, 0) // TierOn needs a new marker first.
	}
}

func TestARewriteRemovesTheDataThatABaseBackupHasRestored(t *testing.T) {
	m := newTierModel(t, 0)
	m.execute(create("a", "abc"))
	first, batch := m.upload(stream.ObjectID{}), m.engine.NewBatch()
	span := first.Extents[0].Span
	m.execute(tierOf(first))
	m.engine.Tier().Records(span, func(r stream.Record) bool {
		batch.PutRecord(span.Incarnation, r.Start, r.WithData([]byte("abc")))
		return true
	})
	if err := m.engine.Commit(batch, m.engine.Globals()); err != nil {
		t.Fatal(err)
	}
	m.execute(tierOf(m.upload(first.ID)))
	m.engine.Tier().Records(span, func(r stream.Record) bool {
		if !r.IsArchived() {
			t.Error("the data is still local")
		}
		return true
	})
	m.compare("a")
}
