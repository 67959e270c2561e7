package stream

import (
	"fmt"
	"iter"
)

// View is the state that the rules read. It includes the effects of all earlier commands. If the
// implementation cannot read the state, it stops the node: a stopped replica can be repaired, but a
// replica that made a different decision than the others cannot.
type View interface {
	UsageView
	BlockView
	IDView
	TemporaryView
	// Stream returns the state of a stream, or nil if it does not exist. The caller must not change
	// it.
	Stream(Name) *State
	// Producer returns the state of a producer of a stream. ok is false if it has none.
	Producer(incarnation uint64, id string) (ProducerState, bool)
	// IsAppendEnd reports whether an append that is stored under incarnation ends at pos.
	IsAppendEnd(incarnation, pos uint64) bool
	// AppendsFrom returns the append that is stored under incarnation and begins at pos, and the later
	// appends of its record. The caller must not change them.
	AppendsFrom(incarnation, pos uint64) []StoredAppend
	// PrefixBytes returns the size of the first count messages of the append that begins at pos, or
	// count if the append has no messages. ok is false if there is no such append, or if it is shorter.
	PrefixBytes(incarnation, pos, count uint64) (n uint64, ok bool)
	// Prefix returns the part of an append that PrefixBytes has measured.
	Prefix(incarnation, pos, count uint64) StoredAppend
	// IsArchived reports whether the byte after pos is in the tier. The rules must then not use the
	// Data that AppendsFrom and Prefix return.
	IsArchived(incarnation, pos uint64) bool
	// AppendContaining returns the bounds of the append that is stored under incarnation and
	// contains the byte after pos. The rules call it only for retained data.
	AppendContaining(incarnation, pos uint64) (AppendBounds, bool)
	// IndexAt returns the number of the first message of the append that is stored under incarnation
	// and begins at pos. The rules call it only for retained data of a stream with numbers.
	IndexAt(incarnation, pos uint64) Index
	// FreeableEnd returns the highest position up to pos at which the data of incarnation can be
	// cut: pos itself, or the start of the record that contains pos or may still grow beyond it.
	// Storage removes complete records only.
	FreeableEnd(incarnation, pos uint64) uint64
	// ErasedTo returns the position up to which the data of an incarnation was erased: 0 for none of it,
	// and AllErased for all of it.
	ErasedTo(incarnation uint64) uint64
	// FindRow returns the positions of the current row with an ID.
	FindRow(incarnation uint64, id RowID) (Range, bool)
	// Rows returns the rows from a position on, including hidden ones. A message is valid until the
	// next row is read.
	Rows(incarnation, from uint64) iter.Seq[Row]
	// LastAllocated returns the last number that was allocated. Incarnations, sessions and
	// subscriptions are numbered by one replicated counter.
	LastAllocated() uint64
	// BranchedAt returns the last number that was allocated before the last Branch, or 0.
	BranchedAt() uint64
	// StoredBytes returns the sum of State.StoredBytes of all streams.
	StoredBytes() uint64
	// Limits returns the limits that apply to the current command.
	Limits() Limits
}

// Change is the effect of one command on the stored state. Package fsm stores it.
type Change struct {
	Streams           []StreamChange
	Producers         []ProducerChange
	DroppedProducers  []string // of the only stream in Streams
	LastAppend        LastAppendChange
	IDs               []IDChange
	DroppedIDs        []IDTable
	Writes            []Write
	Rows              []RowChange
	Copies            []CopyChange
	Dropped           []uint64       // incarnations whose complete data and producers are removed
	Freed             []FreedRange   // parts of the data of incarnations that remain
	Cleared           []ClearedRange // parts of records that remain
	Block             *BlockChange   // nil for none
	ErasedIncarnation uint64         // the incarnation in Dropped whose data was erased although forks inherit it; 0 for none
	Allocated         uint64         // the allocated number of an incarnation or session; 0 for none
	OpensSession      bool           // Allocated is the number of a session
}

// StreamChange replaces the state of a stream, or removes the stream.
type StreamChange struct {
	Name    Name
	State   State
	Removed bool
}

// ProducerChange replaces the state of a producer.
type ProducerChange struct {
	Incarnation uint64
	ID          string
	State       ProducerState
	IsNew       bool // the stream had no state for this producer
}

// Write stores an append at a position of an incarnation.
type Write struct {
	Incarnation, Pos uint64
	Append           StoredAppend
}

// FreedRange is a removed range of data. Records begin and end at its bounds.
type FreedRange struct {
	Incarnation uint64
	Range
	IsErasable bool // It is of a soft-deleted stream. A later erase would not find it in the tier, so it counts as erased there.
}

// Reset empties c and keeps its memory for reuse.
func (c *Change) Reset() {
	clear(c.Streams)
	clear(c.Writes)
	c.Streams, c.Producers = c.Streams[:0], c.Producers[:0]
	c.Writes, c.Dropped, c.Allocated, c.OpensSession = c.Writes[:0], c.Dropped[:0], 0, false
	c.ErasedIncarnation, c.Block = 0, nil
	c.DroppedProducers, c.LastAppend = nil, LastAppendChange{}
	c.IDs, c.DroppedIDs = c.IDs[:0], nil
	c.Freed, c.Cleared, c.Rows, c.Copies = c.Freed[:0], nil, nil, nil
}

// Decide executes a command at the log time now. It fills c, which must be empty, with the change,
// and returns the result. A rejected command can also have a change: a stream whose deadline has
// passed is removed by the next command that refers to it.
func Decide(v View, now Time, cmd Command, c *Change) Result {
	d := decision{view: v, now: now, change: c}
	var out Outcome
	var rej *Rejection
	switch cmd := cmd.(type) {
	case Create:
		out, rej = d.create(cmd)
	case Append:
		if d.hasTemporaryProducer(&cmd) {
			out, rej = d.appendOnce(cmd)
		} else {
			out, rej = d.appendOrCreate(cmd)
		}
	case DropProducers:
		rej = d.dropProducers(cmd)
	case SetPolicy:
		out, rej = d.setPolicy(cmd)
	case SetLabels:
		out, rej = d.setLabels(cmd)
	case Delete:
		out, rej = d.delete(cmd)
	case Touch:
		out, rej = d.touch(cmd)
	case Expire:
		out, rej = d.expire(cmd)
	case Trim:
		out, rej = d.trim(cmd)
	case Compact:
		out, rej = d.compact(cmd)
	case Erase:
		out, rej = d.erase(cmd)
	case BlockFolder:
		out, rej = d.blockFolder(cmd)
	case UnblockFolder:
		out = d.unblockFolder(cmd)
	case ClearUnreadable:
		d.clear(cmd)
	case RenewLease:
		d.renewLease(cmd.Name)
	case ExpireLease:
		out, rej = d.expireLease(cmd)
	case Probe, ContinueErase, ContinueNumbering: // change no stream
	case OpenSession:
		out = d.openSession()
	case ChecksumRange, RepairClock, Branch, AgeProducers: // change no stream; package fsm handles them
	default:
		panic(fmt.Sprintf("stream: no rule for %T", cmd))
	}
	return Result{Outcome: out, Rejection: rej}
}

// decision is the state of one call of Decide.
type decision struct {
	view   View
	now    Time
	change *Change
	index  map[Name]int // of change.Streams, after the first linearSearchMax
}

// linearSearchMax is the number of changed streams that are searched one by one.
const linearSearchMax = 8

// isBounded reports whether the rules of BoundsFeatureLevel apply.
func (d *decision) isBounded() bool { return d.view.FeatureLevel() >= BoundsFeatureLevel }

// stream returns the state of a stream, including the changes of this decision, or nil.
func (d *decision) stream(name Name) *State {
	switch i := d.find(name); {
	case i < 0:
		return d.view.Stream(name)
	case d.change.Streams[i].Removed:
		return nil
	default:
		return &d.change.Streams[i].State
	}
}

// unexpired returns the state of a stream, or nil. It removes the stream first if its deadline has
// passed, or if it has remained after its last fork.
func (d *decision) unexpired(name Name) *State {
	s := d.stream(name)
	if s != nil && (s.expired(d.now) || s.SoftDeleted && s.ForkCount == 0) {
		d.deleteOrKeepForForks(name, s)
		s = d.stream(name)
	}
	return s
}

// existing returns the state of a stream, or a rejection if it does not exist or is soft-deleted.
func (d *decision) existing(name Name) (*State, *Rejection) {
	s := d.unexpired(name)
	switch {
	case s == nil:
		return nil, &Rejection{Code: NotFound}
	case s.SoftDeleted:
		return nil, &Rejection{Code: Gone}
	}
	return s, nil
}

func (d *decision) put(name Name, s State) { d.set(StreamChange{Name: name, State: s}) }

func (d *decision) drop(name Name, incarnation uint64) {
	d.set(StreamChange{Name: name, Removed: true})
	d.change.Dropped = append(d.change.Dropped, incarnation)
}

// set adds or replaces the change of a stream.
func (d *decision) set(c StreamChange) {
	if i := d.find(c.Name); i >= 0 {
		d.change.Streams[i] = c
		return
	}
	if n := len(d.change.Streams); n >= linearSearchMax {
		if d.index == nil {
			d.index = map[Name]int{}
		}
		d.index[c.Name] = n
	}
	d.change.Streams = append(d.change.Streams, c)
}

// find returns the index of the change of a stream, or -1.
func (d *decision) find(name Name) int {
	for i := range min(len(d.change.Streams), linearSearchMax) {
		if d.change.Streams[i].Name == name {
			return i
		}
	}
	if i, ok := d.index[name]; ok {
		return i
	}
	return -1
}

// touch renews the TTL of a stream for a read.
func (d *decision) touch(c Touch) (Outcome, *Rejection) {
	s, rej := d.existing(c.Name)
	if rej != nil {
		return Outcome{}, rej
	}
	if margin := s.Lifetime.ReadMargin(); margin > 0 && d.view.FeatureLevel() >= PositionsFeatureLevel {
		next := *s
		next.HeldUntil = s.Lifetime.deadline(d.now).Add(margin)
		next.renewDeadline(d.now)
		d.put(c.Name, next)
	} else {
		d.renewTTL(c.Name, s)
	}
	return Outcome{Next: s.Tail(), Closed: s.Closed}, nil
}

// expire succeeds if the deadline of the stream has not passed. The stream then moves to its
// current place in the expiry index.
func (d *decision) expire(c Expire) (Outcome, *Rejection) {
	s, rej := d.existing(c.Name)
	if rej != nil {
		return Outcome{}, rej
	}
	if s.IndexedDeadline != s.Deadline {
		next := *s
		next.IndexedDeadline = s.Deadline
		d.put(c.Name, next)
	}
	return Outcome{Next: s.Tail(), Closed: s.Closed}, nil
}

// openSession allocates the number of a session.
func (d *decision) openSession() Outcome {
	d.change.Allocated, d.change.OpensSession = d.view.LastAllocated()+1, true
	return Outcome{Session: d.change.Allocated}
}
