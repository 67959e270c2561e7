package fsm_test

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// listedAppend is an append in the model. Its number counts from the start of the stream.
type listedAppend struct {
	stream.Payload
	pos, number uint64
	at          stream.Time
}

// listedStream is a stream as a plain list, whose last element is the tail. It keeps trimmed appends.
type listedStream struct {
	contentType stream.ContentType
	appends     []listedAppend
	checkpoints map[string]uint64
}

func (s *listedStream) add(p stream.Payload, at stream.Time, checkpoint string) {
	last := &s.appends[len(s.appends)-1]
	if last.Payload, last.at = p, at; checkpoint != "" {
		s.checkpoints[checkpoint] = last.pos
	}
	s.appends = append(s.appends, listedAppend{pos: last.pos + uint64(len(p.Data)), number: last.number + uint64(max(len(p.Messages), 1))})
}

// positionModel changes a node and a list of its streams in the same way.
type positionModel struct {
	*tierModel
	streams map[stream.Name]*listedStream
	names   []stream.Name
	// uncounted is true if data was removed before it had numbers. The numbers then begin later.
	uncounted bool
	seen      map[string]int
}

func (m *positionModel) run(commands ...stream.Command) []stream.Result {
	m.index++
	e := entry(m.index, m.now, commands...)
	stream.RaiseFeatureLevel(e.Data, m.level)
	m.log = append(m.log, e)
	return m.Apply(e).([]stream.Result)
}

func (m *positionModel) body(t stream.ContentType) (p stream.Payload, checkpoint string) {
	messages := make([]string, 1+m.random.IntN(4))
	for i := range messages {
		messages[i] = `"` + strings.Repeat(string(rune('a'+m.random.IntN(26))), m.random.IntN(1<<m.random.IntN(9))) + `"`
	}
	p, _ = stream.Frame(t, []byte("["+strings.Join(messages, ",")+"]"))
	if m.level >= stream.PositionsFeatureLevel && m.random.IntN(3) == 0 {
		checkpoint = fmt.Sprint("c", m.random.IntN(3))
	}
	return p, checkpoint
}

func (m *positionModel) create() {
	name := stream.Name(fmt.Sprint(m.random.IntN(100), "-", m.index))
	s := &listedStream{[]stream.ContentType{"application/json", "text/plain"}[m.random.IntN(2)], make([]listedAppend, 1), map[string]uint64{}}
	body, checkpoint := m.body(s.contentType)
	m.run(stream.Create{Name: name, ContentType: s.contentType, Body: body, Checkpoint: checkpoint})
	s.add(body, m.now, checkpoint)
	m.streams[name], m.names = s, append(m.names, name)
}

// appendTo adds one record.
func (m *positionModel) appendTo(name stream.Name) {
	var commands []stream.Command
	s := m.streams[name]
	for range 1 + m.random.IntN(3) {
		body, checkpoint := m.body(s.contentType)
		commands = append(commands, stream.Append{Name: name, ContentType: s.contentType, Body: body, Checkpoint: checkpoint})
		s.add(body, m.now, checkpoint)
	}
	results := m.run(commands...)
	if got, want := results[len(results)-1].Outcome.NextIndex, m.state(name).NextIndex; got != want {
		m.t.Fatalf("an append to %s returned the next index %v, and the database has %v", name, got, want)
	}
}

func (m *positionModel) state(name stream.Name) *stream.State {
	s, err := m.engine.Stream(name)
	if err != nil {
		m.t.Fatal(err)
	}
	return s
}

// retained returns the appends that can be read, and the tail.
func (m *positionModel) retained(name stream.Name) []listedAppend {
	all, earliest := m.streams[name].appends, m.state(name).Earliest
	return all[slices.IndexFunc(all, func(a listedAppend) bool { return a.pos == earliest }):]
}

func (m *positionModel) fork(source stream.Name) {
	s, retained := m.streams[source], m.retained(source)
	i := len(s.appends) - 1 - m.random.IntN(len(retained))
	next := s.appends[i]
	name, offset := stream.Name(fmt.Sprint(m.random.IntN(100), "-", m.index)), m.state(source).OffsetAt(next.pos)
	c := forkOf(name, source, &offset, 0)
	fork := &listedStream{s.contentType, append(s.appends[:i:i], listedAppend{pos: next.pos, number: next.number}), maps.Clone(s.checkpoints)}
	if !next.Empty() && m.random.IntN(2) == 0 {
		c.Fork.SubOffset = uint64(1 + m.random.IntN(cmp.Or(len(next.Messages), len(next.Data))))
		part, _ := stream.StoredAppend{Data: next.Data, Messages: next.Messages}.Prefix(c.Fork.SubOffset)
		holder, _ := m.state(source).IncarnationAt(next.pos)
		c.Fork.Loaded = &stream.LoadedBytes{At: stream.Offset{Incarnation: holder, Pos: next.pos}, Data: part.Data}
		fork.add(stream.Payload{Data: part.Data, Messages: part.Messages}, m.now, "")
	}
	maps.DeleteFunc(fork.checkpoints, func(_ string, pos uint64) bool { return pos >= fork.appends[len(fork.appends)-1].pos })
	if rej := m.run(c)[0].Rejection; rej != nil {
		m.t.Fatalf("%+v: %v", c.Fork, rej)
	}
	m.streams[name], m.names = fork, append(m.names, name)
}

func (m *positionModel) step(removes bool) {
	m.now += stream.Time(m.random.IntN(1 << m.random.IntN(12)))
	i := m.random.IntN(len(m.names))
	name, k := m.names[i], m.random.IntN(100)
	switch {
	case k < 4:
		m.create()
	case k < 16:
		m.fork(name)
	case k < 22:
		if c := m.upload(stream.ObjectID{}); len(c.Extents) > 0 {
			m.run(tierOf(c))
		}
	case k < 85 || !removes:
		m.appendTo(name)
		return
	case k < 92:
		retained := m.retained(name)
		m.run(stream.Trim{Name: name, To: new(m.state(name).OffsetAt(retained[m.random.IntN(len(retained))].pos))})
	case len(m.names) > 2:
		m.names = slices.Delete(m.names, i, i+1)
		if m.run(stream.Delete{Name: name}); k < 97 {
			m.run(stream.Erase{Name: name})
		}
	}
	m.uncounted = m.uncounted || k >= 85 && !m.engine.Globals().Numbering.IsComplete
}

// wantOffset compares the result of a position with a position in bytes, or with a code.
func (m *positionModel) wantOffset(name stream.Name, p stream.Position, pos uint64, codes ...stream.Code) {
	m.t.Helper()
	got, err := m.Resolve(name, p)
	rej, _ := errors.AsType[*stream.Rejection](err)
	if len(codes) > 0 && rej != nil && slices.Contains(codes, rej.Code) {
		m.seen[fmt.Sprint(p.Kind, rej.Code)]++
	} else if want := m.state(name).OffsetAt(pos); len(codes) > 0 || err != nil || got != want {
		m.t.Fatalf("%s %+v: got %v, %v; want %v or the codes %v", name, p, got, err, want, codes)
	}
}

// check compares all positions and pages of a short stream with the list, and a sample of a long one.
func (m *positionModel) check(name stream.Name) {
	s, list := m.state(name), m.retained(name)
	first, tail := list[0], list[len(list)-1]
	for _, checkpoint := range []string{"c0", "c1", "c2"} {
		p := stream.Position{Kind: stream.CheckpointPosition, Checkpoint: checkpoint}
		if pos, ok := m.streams[name].checkpoints[checkpoint]; ok && pos < first.pos {
			m.wantOffset(name, p, 0, stream.Trimmed, stream.Erased)
		} else {
			m.wantOffset(name, p, max(pos, first.pos))
		}
	}
	if s.AwaitsNumbers() {
		if _, err := m.Resolve(name, stream.Position{Kind: stream.TailPosition}); !errors.Is(err, stream.ErrAwaitsNumbers) {
			m.t.Fatalf("%s: got %v for a stream without numbers", name, err)
		}
		m.seen["awaits"]++
		return
	}
	skipped := tail.number - s.NextIndex.Number()
	if skipped > first.number || skipped > 0 && !m.uncounted {
		m.t.Fatalf("%s: got the next index %v, want %d", name, s.NextIndex, tail.number)
	}
	m.wantOffset(name, stream.Position{Kind: stream.IndexPosition, Number: tail.number - skipped + 1}, 0, stream.InvalidOffset)
	m.wantOffset(name, stream.Position{Kind: stream.TailPosition, Number: tail.number + 1}, first.pos)
	if first.number > skipped {
		m.wantOffset(name, stream.Position{Kind: stream.IndexPosition, Number: first.number - skipped - 1}, 0, stream.Trimmed, stream.Erased)
	}
	for i, a := range list {
		if m.random.IntN(len(list)) >= 20 {
			continue
		}
		for number := a.number; number < a.number+uint64(max(len(a.Messages), 1)); number++ {
			m.wantOffset(name, stream.Position{Kind: stream.IndexPosition, Number: number - skipped}, a.pos)
			m.wantOffset(name, stream.Position{Kind: stream.TailPosition, Number: tail.number - number}, a.pos)
		}
		for _, at := range []stream.Time{a.at, a.at + 1, m.now + 1} {
			want := list[slices.IndexFunc(list, func(b listedAppend) bool { return b.at >= at || b.pos == tail.pos })]
			m.wantOffset(name, stream.Position{Kind: stream.TimePosition, At: at}, want.pos)
		}
		m.checkPage(name, list[:i+1], skipped)
		chunk := m.complete(m.Read(name, stream.FromOffset(s.OffsetAt(a.pos)), 1+m.random.IntN(2000)))
		end := slices.IndexFunc(list, func(b listedAppend) bool { return b.pos == chunk.Next.Pos })
		m.wantChunk(chunk, list[i:end+1], skipped)
	}
}

// checkPage reads a page before the last element of list.
func (m *positionModel) checkPage(name stream.Name, list []listedAppend, skipped uint64) {
	i, end := len(list)-1, list[len(list)-1]
	page := stream.Page{Before: stream.FromOffset(m.state(name).OffsetAt(end.pos)),
		Messages: uint64(1 + m.random.IntN(30)), BytesMax: 1 << m.random.IntN(13)}
	for i > 0 && end.number-list[i].number < page.Messages && (list[i].pos == end.pos || end.pos-list[i-1].pos <= uint64(page.BytesMax)) {
		i--
	}
	m.wantChunk(m.complete(m.ReadPage(name, page, unlimitedMemory{})), list[i:], skipped)
	appends, err := m.PageAppends(name, page)
	if err != nil || len(appends) != len(list)-1-i {
		m.t.Fatalf("%s %+v: got %+v, %v; want %d appends", name, page, appends, err, len(list)-1-i)
	}
	for k, got := range appends {
		want, next := list[i+k], list[i+k+1]
		if got.From.Pos != want.pos || got.Next.Pos != next.pos || got.At != want.at ||
			got.Index != stream.IndexOf(want.number-skipped) || got.Messages != next.number-want.number {
			m.t.Fatalf("%s %+v: got %+v, want %+v", name, page, got, want)
		}
	}
}

type unlimitedMemory struct{}

func (unlimitedMemory) Reserve(int) bool { return true }

func (m *positionModel) complete(chunk stream.Chunk, err error) stream.Chunk {
	if archived, ok := err.(*stream.ArchivedChunk); ok {
		m.seen[fmt.Sprint("archived, page ", archived.IsPage)]++
		chunk, err = archived.Complete(m.load)
	}
	if err != nil {
		m.t.Fatal(err)
	}
	return chunk
}

// wantChunk checks that a chunk has the appends of list except the last.
func (m *positionModel) wantChunk(c stream.Chunk, list []listedAppend, skipped uint64) {
	m.t.Helper()
	first, end, data := list[0], list[len(list)-1], []byte(nil)
	for _, a := range list[:len(list)-1] {
		data = append(data, a.Data...)
	}
	got := fmt.Sprint(c.From.Pos, c.Next.Pos, c.FromIndex, c.NextIndex, " "+body(c))
	if want := fmt.Sprint(first.pos, end.pos, first.number-skipped, end.number-skipped, " "+string(data)); got != want {
		m.t.Fatalf("got the chunk %s, want %s", got, want)
	}
}

func TestPositionsAndPagesAgreeWithAList(t *testing.T) {
	tiers.Require(t, tiers.CI)
	seen := map[string]int{}
	for seed := range uint64(6) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			m := &positionModel{tierModel: newTierModel(t, seed), streams: map[stream.Name]*listedStream{}, seen: seen}
			m.level = stream.BoundsFeatureLevel
			m.create()
			_, stop := m.Watch(m.names[0]) // Its newest data is then read from memory.
			defer stop()
			for range seed % 4 / 3 * 2100 { // The count of this stream needs several steps.
				m.appendTo(m.names[0])
			}
			for i := range 240 {
				if i == 80 {
					m.level = stream.FeatureLevel
				}
				if m.step(i > 90 || seed >= 3); i%60 == 59 || i == 80 {
					for _, name := range m.names {
						m.check(name)
					}
				}
			}
			if !m.engine.Globals().Numbering.IsComplete {
				t.Fatal("the numbering is incomplete")
			}
			m.compareWithReplica()
		})
	}
	for _, want := range []string{"awaits", "archived, page true", "archived, page false",
		fmt.Sprint(stream.IndexPosition, stream.Trimmed), fmt.Sprint(stream.IndexPosition, stream.Erased),
		fmt.Sprint(stream.CheckpointPosition, stream.Trimmed)} {
		if seen[want] == 0 {
			t.Errorf("no seed reached the case %q: %v", want, seen)
		}
	}
}

// compareWithReplica applies the log in other groups and with restarts, and then deletes all streams.
func (m *positionModel) compareWithReplica() {
	replica := newNode(m.t)
	for log := m.log; len(log) > 0; {
		n := min(len(log), 1+m.random.IntN(20))
		replica.ApplyBatch(log[:n])
		var err error
		if replica.Machine, err = fsm.New(replica.engine, fsm.Config{}); err != nil {
			m.t.Fatal(err)
		}
		log = log[n:]
	}
	if got, want := replica.checksum(), m.checksum(); got != want {
		m.t.Fatalf("got the checksum %v on a replica, want %v", got, want)
	}
	incarnations := map[stream.Name]uint64{}
	for _, name := range m.names {
		incarnations[name] = m.state(name).Incarnation
		m.run(stream.Delete{Name: name})
	}
	for name, incarnation := range incarnations {
		for _, a := range m.streams[name].appends {
			if index, _ := m.engine.RecordIndex(incarnation, a.pos); index.IsSet() {
				m.t.Fatalf("a table of %s has remained", name)
			}
		}
	}
}

// Messages of very different sizes and bursts of appends must not make a search long.
func TestASearchReadsFewRecords(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const records = 20_000
	for name, tt := range map[string]struct {
		size       func(g *rand.Rand, i int) int
		mean, most int
	}{
		"similar sizes": {func(g *rand.Rand, _ int) int { return 20 + g.IntN(40) }, 6, 10},
		"skewed sizes":  {func(_ *rand.Rand, i int) int { return 1 + i/19_900*20_000 }, 25, 52},
	} {
		t.Run(name, func(t *testing.T) {
			w := &largeState{Rand: rand.New(rand.NewPCG(1, 1))}
			w.node = openNodeWith(t, storage.Config{Dir: "copy", FS: vfs.NewMem(), CountWork: w.count}, fsm.Config{})
			w.level = stream.FeatureLevel
			w.must(create("s", "x"))
			var log []*raft.Log
			for i := range records {
				log = append(log, entry(uint64(2+i), epoch+stream.Time(i), add("s", strings.Repeat("x", tt.size(w.Rand, i)))))
			}
			w.ApplyBatch(log)
			total, searches := 0, 0
			for n := uint64(1); n < records; n += 1 + n/4 {
				for _, p := range []stream.Position{{Kind: stream.TailPosition, Number: n}, {Kind: stream.IndexPosition, Number: n},
					{Kind: stream.TimePosition, At: epoch + stream.Time(n)}} {
					w.ForgetProbes()
					w.takeWork()
					_, err := w.Resolve("s", p)
					got := w.takeWork().KeysRead
					if err != nil || got == 0 || got > tt.most {
						t.Fatalf("%+v: got %d reads, %v; want at most %d", p, got, err, tt.most)
					}
					total, searches = total+got, searches+1
				}
			}
			if total > tt.mean*searches {
				t.Fatalf("got %d reads for %d searches, want at most %d for each", total, searches, tt.mean)
			}
		})
	}
}

// Each size is half of the one before, so an estimate from the mean misses the last message by far.
func TestTheLastMessageCostsOneRecord(t *testing.T) {
	w := &largeState{}
	w.node = openNodeWith(t, storage.Config{Dir: "copy", FS: vfs.NewMem(), CountWork: w.count}, fsm.Config{})
	w.level = stream.FeatureLevel
	ends := []stream.Offset{w.must(create("s", "x")).Next}
	for size := 1024; size > 0; size /= 2 {
		ends = append(ends, w.must(add("s", strings.Repeat("x", size))).Next)
	}
	last := len(ends) - 2
	for _, step := range []struct {
		trimTo, want, keysMax int // The first two are indexes of ends.
	}{{0, last, 1}, {3, last, 1}, {last, last, 1}, {last + 1, last + 1, 0}} {
		w.must(stream.Trim{Name: "s", To: &ends[step.trimTo]})
		w.takeWork()
		got, err := w.Resolve("s", stream.Position{Kind: stream.TailPosition, Number: 1})
		if keys := w.takeWork().KeysRead; err != nil || got != ends[step.want] || keys > step.keysMax {
			t.Fatalf("%+v: got %v after %d keys, %v; want %v", step, got, keys, err, ends[step.want])
		}
	}
}

func TestTheBatchesOfALargeAppendReadItsHeaderOnce(t *testing.T) {
	const messages = 50_000
	w := &largeState{}
	w.node = openNodeWith(t, storage.Config{Dir: "copy", FS: vfs.NewMem(), CountWork: w.count}, fsm.Config{})
	w.level = stream.FeatureLevel
	jsonOf := func(n int) stream.Payload {
		return stream.Payload{Data: []byte(strings.Repeat("0,", n)), Messages: slices.Repeat([]uint32{2}, n)}
	}
	start := w.must(stream.Create{Name: "s", ContentType: "application/json", Body: jsonOf(3)}).Next
	w.now++
	w.must(stream.Append{Name: "s", ContentType: "application/json", Body: jsonOf(messages)})
	for done := uint64(1); done < messages; done += 9_999 {
		o, before, findErr := w.FindMessage("s", 3+done)
		first, indexErr := w.IndexAt("s", start)
		end, endErr := w.IndexAfterAppend("s", 3+done)
		var at stream.Time
		err := errors.Join(findErr, indexErr, endErr, w.AppendTimes("s", start, done, func(_ uint64, t stream.Time) { at = t }))
		if err != nil || o != start || before != done || first != 3 || end != 3+messages || at != w.now {
			t.Fatalf("after %d messages: got %v, %d, %d, %d, %d, %v", done, o, before, first, end, at, err)
		}
		if keys := w.takeWork().KeysRead; done > 1 && keys > 0 {
			t.Fatalf("after %d messages: read %d keys", done, keys)
		}
	}
}

func TestASearchFindsTheStartOfALargeRecord(t *testing.T) {
	n := newNode(t)
	n.level = stream.FeatureLevel
	want := n.must(create("s", "a")).Next
	n.must(add("s", strings.Repeat("b", 400<<10)))
	n.must(add("s", "c"))
	if got, err := n.Resolve("s", stream.Position{Kind: stream.IndexPosition, Number: 1}); err != nil || got != want {
		t.Fatalf("got %v, %v; want %v", got, err, want)
	}
}

// The rate of appends changes, and the stream has been idle for a day.
func TestSearchesInALongStreamShareTheirWork(t *testing.T) {
	const records, searches = 10_000, 600
	w := &largeState{Rand: rand.New(rand.NewPCG(1, 1))}
	w.node = openNodeWith(t, storage.Config{Dir: "copy", FS: vfs.NewMem(), CountWork: w.count}, fsm.Config{})
	w.level = stream.FeatureLevel
	w.must(create("s", ""))
	var log []*raft.Log
	times, starts := []stream.Time{epoch}, []uint64{0}
	for i := range records {
		size := 10 + w.IntN(20+i/100)
		log = append(log, entry(uint64(2+i), times[i], add("s", strings.Repeat("x", size))))
		times, starts = append(times, times[i]+stream.Time(1+w.IntN(4+i/700%3*10))), append(starts, starts[i]+uint64(size))
	}
	w.ApplyBatch(append(log, entry(2+records, epoch+24*3600_000, create("other", ""))))
	for _, kind := range []stream.PositionKind{stream.TimePosition, stream.IndexPosition} {
		var reads []int
		for range searches {
			i := w.IntN(records)
			w.takeWork()
			got, err := w.Resolve("s", stream.Position{Kind: kind, Number: uint64(i), At: times[i]})
			if reads = append(reads, w.takeWork().KeysRead); err != nil || got.Pos != starts[i] {
				t.Fatalf("%s of append %d: got %v, %v; want the position %d", kind, i, got, err, starts[i])
			}
		}
		first := reads[0]
		slices.Sort(reads)
		if first > 24 || reads[searches/2] > 6 { // The database visits two keys for each record.
			t.Errorf("%s: got %d reads for the first search and a median of %d, want at most 24 and 6", kind, first, reads[searches/2])
		}
	}
}

func TestFutureTimeSelectsTheTailOfCompactedStream(t *testing.T) {
	n := newNode(t)
	n.must(createCompacted)
	tail := n.must(appendChanges(setRow(1, 1))).Next
	n.now += 1000
	n.must(stream.Compact{Name: "s"})
	for at, want := range map[stream.Time]uint64{epoch: 0, n.now + 1: tail.Pos} {
		if got, err := n.Resolve("s", stream.Position{Kind: stream.TimePosition, At: at}); err != nil || got.Pos != want {
			t.Errorf("time %d: got %v, %v, want the position %d", at, got, err, want)
		}
	}
}
