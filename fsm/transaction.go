package fsm

import (
	"fmt"
	"math"
	"slices"

	"github.com/hashicorp/raft"

	"mainstem/storage"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// transaction collects the changes of log entries until they are committed together. It is the
// stream.View for the rules. Only the goroutine of Raft uses it.
//
// Replicas commit different groups of entries together, but must store the same bytes. Records are
// therefore completed at the end of each entry, not of each commit, and a state is stored as it was
// at the end of an entry.
type transaction struct {
	pendingRows
	usage
	*blocks
	engine  *storage.Engine
	batch   *storage.Batch
	globals storage.Globals
	limits  stream.Limits // of the current envelope
	level   byte          // feature level of the current envelope

	entry      *raft.Log   // the current entry, until finishEntry
	proposedAt stream.Time // of the current envelope; it can be before the time of the log

	removedBytes   uint64 // since the last commit; see Machine.RemovedBytes
	hasLeftovers   bool   // since the last commit; see leftovers
	hasNumbers     bool   // The database can have tables of numbers. Otherwise a trim need not search for them.
	branchedAt     uint64 // see stream.Branch
	tier           tierTables
	sessions       *sessions
	streams        *writerCache
	subscriptions  *subscriptionState
	dirty          []*cachedStream // streams with uncommitted changes, in order of their first change
	changedInEntry []*cachedStream // streams whose state must be stored because of the current entry
	isWakeEvent    bool            // the current command appends a wake event
	producers      map[producerKey]pendingProducer
	temporaries    temporaries
	ids            map[stream.IDKey]stream.IDRecord
	newIDs         newStreamIDs
	group          group // commands since the last commit

	records        []pendingRecord // records of the current entry
	recordIndex    map[uint64]int  // index in records by incarnation, after the first linearSearchMax
	finished       []pendingRecord // records of earlier entries in the same commit
	spareLists     [][]stream.StoredAppend
	checksumRanges []stream.ChecksumRange                // of the current entry
	cleared        []stream.ClearedRange                 // of the current entry
	erasures       int                                   // number of new marks; see markErased
	prefixes       map[stream.Offset]stream.StoredAppend // copies for forks since the last commit
	unboundedForks map[uint64]bool                       // of the current entry; see putRecord
	knownEnds      []recordEnds                          // of the current command
	oldest         oldestRecords                         // of the current command
	lastIndex      knownIndex
	change         stream.Change
	previous       []previousState // previous states of the streams in change
	buf            []byte
	parts          [][]byte
}

const (
	// linearSearchMax is the number of records that are searched one by one.
	linearSearchMax = 8
	// Lists of appends are reused: up to spareListsMax lists with a capacity of up to spareListCap.
	spareListsMax = 4096
	spareListCap  = 64
	// batchBytesMax is the size of the batch from which the machine commits before the next entry.
	batchBytesMax = 32 << 20
)

type producerKey struct {
	incarnation uint64
	id          string
}

// pendingProducer is the uncommitted change of a producer of a stream.
type pendingProducer struct {
	stream.ProducerState
	isDropped bool
}

// pendingRecord contains the appends of one log entry to one incarnation, which become one record.
type pendingRecord struct {
	incarnation, start uint64
	appends            []stream.StoredAppend
}

func (r *pendingRecord) bytes() (n int) {
	for _, a := range r.appends {
		n += int(a.Len())
	}
	return n
}

func newTransaction(engine *storage.Engine, committed *streamCache, cachedStreams int) (*transaction, error) {
	sessions, err := loadSessions(engine)
	if err != nil {
		return nil, fmt.Errorf("load sessions: %w", err)
	}
	t := &transaction{
		pendingRows: pendingRows{engine, map[uint64]rowChanges{}},
		engine:      engine,
		batch:       engine.NewBatch(),
		globals:     engine.Globals(),
		sessions:    sessions,
		streams:     newWriterCache(engine, committed, cachedStreams),
		producers:   map[producerKey]pendingProducer{},
		ids:         map[stream.IDKey]stream.IDRecord{},
		recordIndex: map[uint64]int{},

		prefixes:       map[stream.Offset]stream.StoredAppend{},
		unboundedForks: map[uint64]bool{},
	}
	t.tier.batch = t.batch
	t.newIDs = filterNewIDs(filteredIDsPerStream*cachedStreams, t.globals.LastAllocated)
	t.usage = usage{engine: engine, globals: &t.globals, producers: map[uint64]stream.Usage{}}
	if t.tier.state, err = engine.Tier().State(); err != nil {
		return nil, err
	}
	if t.branchedAt, err = engine.BranchedAt(); err != nil {
		return nil, err
	}
	if t.temporaries, err = loadTemporaries(engine); err != nil {
		return nil, err
	}
	if t.hasNumbers, err = engine.HasNumbers(); err != nil {
		return nil, err
	}
	if t.blocks, err = loadBlocks(engine, &t.globals); err != nil {
		return nil, err
	}
	if t.subscriptions, err = loadSubscriptions(t); err != nil {
		return nil, fmt.Errorf("load subscriptions: %w", err)
	}
	return t, nil
}

// beginEnvelope sets the time, the limits and the feature level of an envelope.
func (t *transaction) beginEnvelope(h stream.EnvelopeHeader) {
	t.globals.Now, t.limits, t.level = max(t.globals.Now, h.At), h.Limits, h.FeatureLevel
	t.proposedAt = h.At
	if t.level >= stream.StoredFeatureLevel {
		t.globals.Level = max(t.globals.Level, t.level)
	}
	t.hasLeftovers = t.hasLeftovers || t.level < stream.ClearingFeatureLevel
	t.advanceCounter(h)
}

// execute executes a command.
func (t *transaction) execute(c stream.Command) (stream.Result, error) {
	t.knownEnds = nil
	if c, ok := c.(stream.SubscriptionCommand); ok {
		return t.subscriptions.execute(c.Encoded)
	}
	if c, ok := c.(stream.TierCommand); ok {
		return t.tier.execute(t, t.globals.Now, c.Operation), nil
	}
	if _, ok := c.(stream.RepairClock); ok {
		t.repairClock()
	}
	if c, ok := c.(stream.Branch); ok {
		t.branch(c)
	}
	if c, ok := c.(stream.ExpireLease); ok && c.Term != t.globals.Term {
		return stream.Result{}, nil // The election has restarted the lease.
	}
	switch c := c.(type) {
	case stream.AgeProducers:
		t.ageProducers()
	case stream.Purge:
		return t.requestPurge(), nil
	case stream.AdvancePurge:
		return t.advancePurge(c), nil
	case stream.Erase, stream.ContinueErase:
		return t.executeErase(c), nil
	}
	return t.executeStream(c), nil
}

// executeStream executes a command about streams and collects its changes.
func (t *transaction) executeStream(c stream.Command) stream.Result {
	t.change.Reset()
	if c, ok := c.(stream.Trim); ok {
		t.readOldest(c.Name)
		defer t.oldest.reset()
	}
	result := stream.Decide(t, t.globals.Now, c, &t.change)
	if t.change.Allocated != 0 {
		t.globals.LastAllocated = t.change.Allocated
	}
	if t.change.OpensSession {
		t.sessions.open(t.change.Allocated, t.globals.Now, t.batch)
	}
	if c, ok := c.(stream.ChecksumRange); ok {
		t.checksumRanges = append(t.checksumRanges, c)
	}
	if c, ok := c.(stream.Create); ok && result.Outcome.Created && c.Fork != nil && c.Fork.SubOffset > 0 {
		t.unboundedForks[t.change.Allocated] = t.level < stream.BoundsFeatureLevel
	}
	if t.change.Block != nil {
		t.changeBlock(t.change.Block, t.batch)
	}
	t.setWrittenAt()
	t.previous = t.previous[:0]
	for i := range t.change.Streams {
		s, previous := t.setStream(&t.change.Streams[i])
		t.globals.Stored += s.current.StoredBytes() - previous.StoredBytes()
		t.countStream(s.name, previous, s.current)
		t.countProducerGrowth(s, previous)
		t.dropProducers(s)
		t.countRemoved(s.name, previous, s.current)
		t.noteUnnumbered(previous, s.current)
		t.previous = append(t.previous, previousState{s, previous})
	}
	t.countProducers(&t.change)
	for _, p := range t.change.Producers {
		t.producers[producerKey{p.Incarnation, p.ID}] = pendingProducer{ProducerState: p.State}
		for _, changed := range t.previous {
			changed.stream.putProducer(p)
		}
	}
	if t.change.LastAppend.Producer != "" {
		t.temporaries.put(t.change.LastAppend, t.globals.Now, t.batch)
	}
	t.changeIDs()
	for _, w := range t.change.Writes {
		t.setLastRecord(w, t.addAppend(w))
	}
	for _, r := range t.change.Rows {
		t.changeRow(r)
	}
	for _, c := range t.change.Copies {
		if t.globals.Census.IsStarted() {
			t.batch.ChangeCopy(c)
		}
	}
	for _, f := range t.change.Freed {
		span := stream.Span{Incarnation: f.Incarnation, From: f.From, To: f.To}
		t.tier.queueFreed(span, f.IsErasable)
		must(t.batch.FreeKnownRecords(span, &t.oldest.RecordRun))
		t.freeNumbers(f)
	}
	t.cleared = append(t.cleared, t.change.Cleared...)
	for _, incarnation := range t.change.Dropped {
		t.dropIncarnation(incarnation)
	}
	if t.change.ErasedIncarnation != 0 {
		t.markErased(t.change.ErasedIncarnation, stream.AllErased)
	}
	if len(t.subscriptions.byID)+len(t.subscriptions.feeds) > 0 {
		t.updateSubscriptions(c)
	}
	return result
}

// updateSubscriptions updates the subscriptions of the streams that the current command changed.
func (t *transaction) updateSubscriptions(c stream.Command) {
	name, start, appended := appendStart(c, &t.change)
	for i := range t.change.Streams {
		change, previous := &t.change.Streams[i], t.previous[i]
		update := subs.StreamUpdate{
			Name:      change.Name,
			Before:    previous.state,
			Appended:  appended && change.Name == name,
			Start:     start,
			WakeEvent: t.isWakeEvent,
		}
		if !change.Removed {
			update.After = &change.State
		}
		if trim, ok := c.(stream.Trim); ok && trim.Name == change.Name {
			update.IsTrim = true
			if trim.To != nil {
				update.RequestedStart = trim.To.Pos
			}
		}
		_, hasFeed := t.subscriptions.feeds[change.Name]
		unused := !hasFeed && !t.isWakeEvent && previous.stream.links.unused(t.subscriptions.epoch)
		if unused && !update.Ended() || !update.Relevant(t.level) {
			continue // the usual case
		}
		t.subscriptions.updateStream(update)
	}
}

// appendStart returns the position at which the data of a command begins. The part of an append
// that a fork takes from its source does not count.
func appendStart(c stream.Command, change *stream.Change) (name stream.Name, at uint64, ok bool) {
	n := len(change.Writes)
	switch c := c.(type) {
	case stream.Append:
		name = c.Name
	case stream.ExpireLease:
		name = c.Name
	case stream.Create:
		name = c.Name
		if c.Fork != nil && c.Fork.SubOffset > 0 && n > 0 {
			n--
		}
	}
	if n == 0 {
		return name, 0, false
	}
	return name, change.Writes[len(change.Writes)-1].Pos, true
}

// previousState is a stream with its state before the current command.
type previousState struct {
	stream *cachedStream
	state  *stream.State
}

// setStream applies the change of a stream. It returns the stream and its previous state.
func (t *transaction) setStream(c *stream.StreamChange) (s *cachedStream, previous *stream.State) {
	s = t.streams.get(c.Name)
	previous = s.current
	if !s.dirty {
		s.dirty, s.growth.from = true, previous
		t.dirty = append(t.dirty, s)
	}
	if c.Removed {
		s.current = nil
		t.streams.forgetAppends(s)
	} else {
		next := c.State
		s.current = &next
	}
	s.written = s.written || previous != nil && s.current != nil && s.current.End > previous.End
	// In a converted database, each stored state has the current end.
	onlyGrew := previous != nil && s.current != nil && t.followsFromRecords(previous, s.current) &&
		(s.current.WrittenAt == 0 || s.current.End == previous.End) && t.level != stream.ConvertedFeatureLevel
	if !onlyGrew && !s.changedInEntry {
		s.changedInEntry = true
		t.changedInEntry = append(t.changedInEntry, s)
	}
	return s, previous
}

// followsFromRecords reports whether storage derives the next state of a stream from the previous one and
// from the last record, whose time renews the TTL.
func (t *transaction) followsFromRecords(previous, next *stream.State) bool {
	if t.level >= stream.PositionsFeatureLevel && next.End > previous.End && next.Deadline != previous.Deadline {
		renewed := *previous
		renewed.Deadline = renewed.DeadlineAfterUse(t.globals.Now)
		return renewed.EqualExceptEnd(next)
	}
	return previous.EqualExceptEnd(next)
}

// addAppend returns the start of the record that gets the append.
func (t *transaction) addAppend(w stream.Write) (start uint64) {
	if i := t.findRecord(w.Incarnation); i >= 0 {
		t.records[i].appends = append(t.records[i].appends, w.Append)
		return t.records[i].start
	}
	if len(t.records) >= linearSearchMax {
		t.recordIndex[w.Incarnation] = len(t.records)
	}
	t.records = append(t.records, pendingRecord{w.Incarnation, w.Pos, append(t.newAppendList(), w.Append)})
	return w.Pos
}

// findRecord returns the index of the record for an incarnation, or -1.
func (t *transaction) findRecord(incarnation uint64) int {
	for i := range min(len(t.records), linearSearchMax) {
		if t.records[i].incarnation == incarnation {
			return i
		}
	}
	if i, ok := t.recordIndex[incarnation]; ok {
		return i
	}
	return -1
}

func (t *transaction) newAppendList() []stream.StoredAppend {
	last := len(t.spareLists) - 1
	if last < 0 {
		return make([]stream.StoredAppend, 0, 1)
	}
	list := t.spareLists[last]
	t.spareLists = t.spareLists[:last]
	return list
}

func (t *transaction) dropIncarnation(incarnation uint64) {
	if at := t.findRecord(incarnation); at >= 0 {
		last := len(t.records) - 1 // The order of the records of different incarnations has no effect.
		t.records[at] = t.records[last]
		if at >= linearSearchMax {
			t.recordIndex[t.records[at].incarnation] = at
		} else {
			delete(t.recordIndex, t.records[at].incarnation)
		}
		delete(t.recordIndex, incarnation)
		t.records = slices.Delete(t.records, last, last+1)
	}
	for key := range t.producers {
		if key.incarnation == incarnation {
			delete(t.producers, key)
		}
	}
	t.dropRows(incarnation)
	all := stream.Span{Incarnation: incarnation, To: math.MaxUint64}
	t.tier.queueFreed(all, incarnation == t.change.ErasedIncarnation)
	must(t.batch.DropIncarnation(incarnation))
}

// finishEntry completes an entry. Its appends to each stream become one record. If more than the
// end of a stream has changed, the current state is stored with the next commit.
func (t *transaction) finishEntry() {
	for _, s := range t.changedInEntry {
		t.streams.skipErased(s)
		s.changedInEntry, s.mustStore, s.toStore = false, true, s.current
	}
	t.changedInEntry = t.changedInEntry[:0]
	for i := range t.records {
		r := &t.records[i]
		t.buf = stream.AppendRecordHeader(t.buf[:0], r.appends)
		if t.batch.PutReferences(t.entry, r.incarnation, r.start, t.buf, r.appends) {
			continue
		}
		t.parts = append(t.parts[:0], t.buf)
		for j := range r.appends {
			r.appends[j].Unpack()
			t.parts = append(t.parts, r.appends[j].Data)
		}
		t.putRecord(r)
	}
	t.clearRecords()
	t.temporaries.writeChanged(t.batch)
	t.entry = nil
	clear(t.unboundedForks)
	clear(t.parts) // they refer to the memory of the log entry
	t.finished = append(t.finished, t.records...)
	clear(t.records)
	t.records = t.records[:0]
	clear(t.recordIndex)
}

// putRecord stores t.parts as a record. Below stream.BoundsFeatureLevel, the forks of one small entry
// can copy more bytes than fit into memory. Their records then bypass the batch. No stream refers to
// such a record before the commit, and a node that restarts in between writes the same record again.
func (t *transaction) putRecord(r *pendingRecord) {
	if !t.unboundedForks[r.incarnation] || t.batch.Bytes() < batchBytesMax {
		t.batch.PutRecord(r.incarnation, r.start, t.parts...)
	} else {
		must(t.engine.WriteRecord(r.incarnation, r.start, t.parts...))
	}
}

// stage completes the batch with all changes since the last commit. It returns the changed streams.
func (t *transaction) stage() []committedStream {
	changed := make([]committedStream, 0, len(t.dirty))
	for _, s := range t.dirty {
		t.stageStream(s)
		t.stageTail(s)
		changed = append(changed, committedStream{s.name, s.current, s.growth})
		s.growth = growth{}
	}
	for key, p := range t.producers {
		if p.isDropped {
			t.batch.DeleteProducer(key.incarnation, key.id)
			continue
		}
		t.buf = stream.AppendProducerState(t.buf[:0], p.ProducerState)
		t.batch.PutProducer(key.incarnation, key.id, t.buf)
	}
	clear(t.producers)
	clear(t.prefixes)
	t.temporaries.evict()
	t.stageIDs()
	t.stageRows(t.batch)
	t.stageUsage(t.batch)
	t.stageBlocks()
	t.subscriptions.stage(t.batch)
	t.streams.evict()
	if slices.ContainsFunc(t.dirty, func(s *cachedStream) bool { return s.isEvicted }) {
		t.group.isAwaited = true // Until its publication, the committed state of that stream is outdated.
	}
	t.dirty = t.dirty[:0]
	return changed
}

// recycle reuses the memory of committed records. It returns the empty list.
func (t *transaction) recycle(records []pendingRecord) []pendingRecord {
	for _, r := range records {
		if cap(r.appends) <= spareListCap && len(t.spareLists) < spareListsMax {
			t.spareLists = append(t.spareLists, r.appends[:0])
		}
	}
	clear(records)
	return records[:0]
}

// stageStream adds the state of a stream and its entries in the indexes to the batch, if it
// must be stored.
func (t *transaction) stageStream(s *cachedStream) {
	s.dirty = false
	if !s.mustStore {
		return
	}
	next := s.toStore
	s.mustStore, s.toStore = false, nil
	if next == nil {
		t.batch.DeleteStream(s.name)
	} else {
		t.buf = stream.AppendState(t.buf[:0], next)
		t.batch.PutStream(s.name, t.buf)
	}
	from, to := s.indexed, indexEntriesOf(next)
	t.batch.Reschedule(storage.ExpiryIndex, s.name, from.expiry, to.expiry)
	t.batch.Reschedule(storage.TrimIndex, s.name, from.trim, to.trim)
	t.batch.Reschedule(storage.CompactionIndex, s.name, from.compaction, to.compaction)
	if from.leased != to.leased {
		t.batch.SetLeased(s.name, to.leased)
	}
	s.indexed = to
}
