package fsm_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"mainstem/storage"
	"mainstem/stream"
	"mainstem/test/tiers"
)

var createCompacted = stream.Create{Name: "s", ContentType: "application/json", Compact: true}

// setRow returns a change of the State Protocol. The value 0 deletes the row.
func setRow(key, value int) string {
	operation := "upsert"
	if value == 0 {
		operation = "delete"
	}
	return fmt.Sprintf(`{"type":"t","key":"%d","value":%d,"headers":{"operation":%q}}`, key, value, operation)
}

func appendChanges(changes ...string) stream.Append {
	body, err := stream.Frame("application/json", []byte("["+strings.Join(changes, ",")+"]"))
	if err != nil {
		panic(err)
	}
	return stream.Append{Name: "s", ContentType: "application/json", Body: body}
}

// stateReader is a client of the State Protocol.
type stateReader struct {
	name             stream.Name
	from             stream.From
	rows             map[string]int
	messages, resets int
	wasUpToDate      bool
}

func newStateReader(name stream.Name) *stateReader {
	return &stateReader{name: name, rows: map[string]int{}}
}

// step reads one chunk.
func (r *stateReader) step(n *node, limit int) (upToDate bool, err error) {
	chunk, err := n.Read(r.name, r.from, limit)
	if err != nil {
		return false, err
	}
	if chunk.Len() == 0 && !chunk.UpToDate() {
		n.t.Fatalf("the chunk at %v is empty before the tail", chunk.From)
	}
	r.apply(n.t, body(chunk))
	r.from, err = stream.ParseFrom(chunk.Next.String())
	r.wasUpToDate = r.wasUpToDate || chunk.UpToDate()
	return chunk.UpToDate(), err
}

func (r *stateReader) apply(t testing.TB, data string) {
	var messages []struct {
		Key     string
		Value   int
		Headers struct{ Control string }
	}
	if err := json.Unmarshal([]byte("["+strings.TrimSuffix(data, ",")+"]"), &messages); err != nil {
		t.Fatal(err)
	}
	r.messages += len(messages)
	for _, m := range messages {
		switch {
		case m.Headers.Control == "reset":
			clear(r.rows)
			r.resets++
		case m.Value == 0:
			delete(r.rows, m.Key)
		default:
			r.rows[m.Key] = m.Value
		}
	}
}

// expect reads up to the tail and compares the rows.
func (r *stateReader) expect(n *node, want map[string]int) *stateReader {
	n.t.Helper()
	for upToDate, err := false, error(nil); !upToDate; {
		if upToDate, err = r.step(n, 200); err != nil {
			n.t.Fatal(err)
		}
	}
	if !maps.Equal(r.rows, want) {
		n.t.Fatalf("%s has the rows %v, want %v", r.name, r.rows, want)
	}
	return r
}

// compact applies cmd until the stream is not due any more. It returns the number of commands.
func (n *node) compact(cmd stream.Compact) (steps int) {
	cmd.Name = "s"
	for due := []storage.Due{{}}; len(due) > 0; steps++ {
		n.must(cmd)
		due, _ = n.engine.Due(storage.CompactionIndex, storage.Due{}, n.now, 1)
	}
	return steps
}

func TestCompactionKeepsYoungMessagesAndDeletes(t *testing.T) {
	n, cmd := newNode(t), stream.Compact{MinAge: 100, DeleteRetention: 50}
	start := n.must(createCompacted).Next
	afterInsert := stream.FromOffset(n.must(appendChanges(setRow(1, 1), setRow(2, 1))).Next)
	n.must(appendChanges(setRow(1, 0), setRow(2, 2)))
	for _, c := range []struct {
		age      stream.Time
		messages int
	}{{99, 4}, {100, 1}, {149, 1}} {
		n.now = epoch + c.age
		n.compact(cmd)
		if r := newStateReader("s").expect(n, map[string]int{"2": 2}); r.messages != c.messages {
			t.Fatalf("age %d: got %d messages, want %d", c.age, r.messages, c.messages)
		}
		if got, _ := n.read("s", afterInsert, 1); got != setRow(1, 0)+","+setRow(2, 2)+"," {
			t.Fatalf("age %d: the old reader gets %s", c.age, got)
		}
	}
	n.now++
	n.compact(cmd)
	if code := n.rejectionOf("s", afterInsert); code != stream.Compacted {
		t.Fatalf("got the code %d", code)
	}
	n.read("s", stream.FromOffset(start), 1)
}

func TestAFirstReadContinuesAfterDeletesWereRemoved(t *testing.T) {
	n := newNode(t)
	n.must(createCompacted)
	for _, change := range []string{setRow(1, 1), setRow(2, 1), setRow(3, 1), setRow(3, 0)} {
		n.must(appendChanges(change))
	}
	n.compact(stream.Compact{})
	fast, slow := newStateReader("s"), newStateReader("s")
	for _, r := range []*stateReader{fast, slow} {
		if upToDate, err := r.step(n, 1); upToDate || err != nil {
			t.Fatal(upToDate, err)
		}
	}
	n.must(appendChanges(setRow(1, 0)))
	n.compact(stream.Compact{DeleteRetention: 1})
	fast.expect(n, map[string]int{"2": 1})
	n.compact(stream.Compact{})
	slow.expect(n, map[string]int{"2": 1})
	if fast.resets != 0 || slow.resets != 1 {
		t.Fatalf("got %d and %d resets, want 0 and 1", fast.resets, slow.resets)
	}
}

func TestAFirstReadUsesAReplicaThatIsBehind(t *testing.T) {
	ahead, behind := newNode(t), newNode(t)
	for _, n := range []*node{ahead, behind} {
		n.must(createCompacted)
		for _, change := range []string{setRow(1, 1), setRow(2, 1), setRow(3, 1), setRow(2, 0)} {
			n.must(appendChanges(change))
		}
	}
	ahead.compact(stream.Compact{DeleteRetention: 1})
	r := newStateReader("s")
	for _, n := range []*node{ahead, behind} {
		if _, err := r.step(n, 1); err != nil {
			t.Fatal(err)
		}
	}
	r.expect(ahead, map[string]int{"1": 1, "3": 1})
}

func TestCompactionWorksInBoundedSteps(t *testing.T) {
	tiers.Require(t, tiers.CI)
	n := newNode(t)
	n.must(createCompacted)
	changes := make([]string, 1024)
	for round := range 12 {
		for i := range changes {
			changes[i] = setRow(round*len(changes)+i, 0)
		}
		n.must(appendChanges(changes...))
	}
	added, cleaned := n.compact(stream.Compact{DeleteRetention: 1}), n.compact(stream.Compact{})
	if stored := n.engine.Globals().Stored; added != 3 || cleaned != 3 || stored != 0 {
		t.Fatalf("got %d and %d steps and %d bytes, want 3, 3 and 0", added, cleaned, stored)
	}
	if err := n.engine.Records(1, 0, func(uint64, []byte) bool { t.Error("a record remains"); return false }); err != nil {
		t.Fatal(err)
	}
}

func TestForksLoseInheritedRowsByTrimAndErase(t *testing.T) {
	n := newNode(t)
	n.must(createCompacted)
	tail := n.must(appendChanges(setRow(1, 1))).Next
	n.compact(stream.Compact{})
	n.must(stream.Create{Name: "a", Fork: &stream.Fork{Source: "s"}})
	n.must(stream.Create{Name: "b", Fork: &stream.Fork{Source: "a"}})
	n.must(stream.Delete{Name: "s"})
	n.must(stream.Trim{Name: "a", To: &tail})
	newStateReader("a").expect(n, nil)
	newStateReader("b").expect(n, map[string]int{"1": 1})
	n.must(stream.Erase{Name: "s"})
	newStateReader("b").expect(n, nil)
	err := n.engine.Rows(tail.Incarnation, 0, func(stream.Row) bool { t.Error("a row remains"); return false })
	if stored := n.engine.Globals().Stored; err != nil || stored != 0 {
		t.Fatal(stored, err)
	}
}

func TestLimitsCountOnlyWhatCompactionKeeps(t *testing.T) {
	n, size := newNode(t), uint64(len(setRow(1, 1))+1)
	n.must(createCompacted)
	for i := range 10 {
		n.must(appendChanges(setRow(1, 1)))
		if i%9 == 0 {
			n.must(stream.Create{Name: stream.Name(fmt.Sprint(i)), Fork: &stream.Fork{Source: "s"}})
		}
		n.compact(stream.Compact{})
	}
	if stored := n.engine.Globals().Stored; stored != 4*size { // two records, a hidden row and the current row
		t.Fatalf("got %d bytes, want %d", stored, 4*size)
	}
}

func TestHidingARowDoesNotCopyIt(t *testing.T) {
	tiers.Require(t, tiers.CI)
	n := newNode(t)
	n.must(createCompacted)
	for key := range 1000 { // Small rows separate the blocks of the index from those of the large rows.
		n.must(appendChanges(setRow(-1-key, 1)))
	}
	var deletes []string
	for key := range 16 {
		n.must(appendChanges(strings.Replace(setRow(key, 1), "{", "{"+strings.Repeat(" ", 1<<20), 1)))
		deletes = append(deletes, setRow(key, 0))
	}
	n.compact(stream.Compact{})
	n.must(stream.Create{Name: "f", Fork: &stream.Fork{Source: "s"}})
	n.must(appendChanges(deletes...))
	n.reclaim() // ends the background work of the database
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	n.must(stream.Compact{Name: "s"})
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 16<<20 {
		t.Fatalf("the command has allocated %d bytes", allocated)
	}
}

// compactionModel applies random commands and knows the rows that readers must get.
type compactionModel struct {
	*node
	random  *rand.Rand
	log     []*raft.Log
	want    *stateReader
	forks   map[stream.Name]string // data at the time of the fork
	readers []*stateReader
	gone    int
}

func (m *compactionModel) execute(c stream.Command) {
	m.must(c)
	m.log = append(m.log, entry(m.index, m.now, c))
}

func (m *compactionModel) change() {
	m.now += stream.Time(m.random.IntN(3))
	name := stream.Name(fmt.Sprint("fork", m.random.IntN(2)))
	_, forked := m.forks[name]
	switch choice := m.random.IntN(20); {
	case choice < 11:
		changes := make([]string, 1+m.random.IntN(3))
		for i := range changes {
			changes[i] = setRow(m.random.IntN(15), min(m.random.IntN(4), 1)*int(m.index))
		}
		m.want.apply(m.t, strings.Join(changes, ","))
		m.execute(appendChanges(changes...))
	case choice < 19:
		m.execute(stream.Compact{Name: "s", MinAge: stream.Time(m.random.IntN(5)), DeleteRetention: 4})
	case forked:
		if _, got := m.readAll(name, 100); got != m.forks[name] {
			m.t.Fatalf("the fork has changed from %s to %s", m.forks[name], got)
		}
		m.execute(stream.Delete{Name: name})
		delete(m.forks, name)
	default:
		m.execute(stream.Create{Name: name, Fork: &stream.Fork{Source: "s"}})
		newStateReader(name).expect(m.node, m.want.rows)
		_, m.forks[name] = m.readAll(name, 100)
	}
}

func (m *compactionModel) readChunk() {
	i := m.random.IntN(len(m.readers))
	r := m.readers[i]
	switch upToDate, err := r.step(m.node, m.random.IntN(700)); {
	case errors.Is(err, &stream.Rejection{Code: stream.Compacted}) && r.wasUpToDate:
		m.readers[i] = newStateReader("s")
		m.gone++
	case err != nil:
		m.t.Fatal(err)
	case upToDate:
		r.expect(m.node, m.want.rows)
	}
}

func TestReadersAndReplicasAgreeUnderRandomCompaction(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for seed := range uint64(10) {
		m := compactionModel{node: newNode(t), random: rand.New(rand.NewPCG(seed, 0)), want: newStateReader("s"),
			forks: map[stream.Name]string{}}
		for range 5 {
			m.readers = append(m.readers, newStateReader("s"))
		}
		m.execute(createCompacted)
		for range 1000 {
			m.change()
			m.readChunk()
		}
		batched := newNode(t)
		for log := m.log; len(log) > 0; {
			size := min(1+m.random.IntN(40), len(log))
			batched.ApplyBatch(log[:size])
			log = log[size:]
		}
		if batched.checksum() != m.checksum() || m.gone == 0 {
			t.Fatalf("seed %d: the replicas differ, or no reader was rejected (%d)", seed, m.gone)
		}
		for name := range m.forks {
			m.must(stream.Delete{Name: name})
		}
		m.compact(stream.Compact{})
		_, data := m.readAll("s", 100)
		r := newStateReader("s").expect(m.node, m.want.rows)
		if stored := m.engine.Globals().Stored; r.messages != len(r.rows) || stored != uint64(len(data)) {
			t.Fatalf("seed %d: got %d messages and %d bytes, want %d and %d", seed, r.messages, stored, len(r.rows), len(data))
		}
	}
}
