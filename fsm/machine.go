package fsm

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/internal/namewatch"
	"mainstem/internal/tasks"
	"mainstem/storage"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// Config configures a Machine. Zero values select the documented defaults.
type Config struct {
	// CachedStreams limits the number of streams whose decoded state, links and producers are in memory. Streams without
	// appends use at most a quarter of it. Default 65536.
	CachedStreams int
	// PackedStateBytes is the memory for the encoded states of further streams. Default 768 bytes for each of
	// CachedStreams. Less than 512 KiB disables this cache.
	PackedStateBytes int
	// BackgroundCommits lets ApplyBatch return before a group of appends is in the database. The caller must
	// then use WaitApplied before it reads, and must not change the data of the entries.
	BackgroundCommits bool
	// StreamCacheBytes limits the memory for the newest data of watched streams. One stream uses at
	// most 1/128 of it, for a second; readers get the rest of its data from the database. Default 64 MiB; a
	// negative value disables the cache.
	StreamCacheBytes int64
	// ChunkCacheBytes limits the memory for chunks that several readers read. Default 64 MiB; a
	// negative value disables the cache.
	ChunkCacheBytes int64
	Observer        Observer     // nil: none
	Ranges          RangeHandler // nil: stream.ChecksumRange commands have no effect
	// SkipEntries are log entries that the machine does not apply. An operator lists an entry that
	// no version can apply. All replicas must skip the same entries.
	SkipEntries []stream.EntryID
	Log         *slog.Logger // default slog.Default()
	// Stopwatch is a monotonic clock with which Sweep paces trims. No result depends on it. nil: trims are not paced.
	Stopwatch func() time.Time
	// Fatal is called if the database fails during a command. It must not return. nil: panic.
	Fatal func(error)
}

// Machine is the replicated state machine. The goroutine of Raft writes; any goroutine can read.
type Machine struct {
	dataReader
	engine        *storage.Engine
	subscriptions *committedSubscriptions
	applied       *appliedIndex
	observer      Observer
	ranges        RangeHandler
	skipEntries   []stream.EntryID
	leases        leaseDeadlines
	untaken       untakenTable
	log           *slog.Logger
	fatal         func(error)
	leftovers     leftovers
	late          lateWrites
	removedBytes  atomic.Uint64
	trims         trimMeter
	folders       namewatch.Registry
	tallies       folderTallies

	backgroundCommits bool
	decided           atomic.Uint64 // last index of the newest commit in the background

	mu     sync.Mutex // guards txn and staged, which ApplyBatch, snapshots and Restore use
	txn    *transaction
	staged stagedCommit
}

var _ raft.BatchingFSM = (*Machine)(nil)

// New returns a machine that uses engine. The caller closes engine.
func New(engine *storage.Engine, cfg Config) (*Machine, error) {
	if cfg.CachedStreams == 0 {
		cfg.CachedStreams = 64 << 10
	}
	if cfg.PackedStateBytes == 0 {
		cfg.PackedStateBytes = 768 * cfg.CachedStreams
	}
	if cfg.StreamCacheBytes == 0 {
		cfg.StreamCacheBytes = 64 << 20
	}
	if cfg.ChunkCacheBytes == 0 {
		cfg.ChunkCacheBytes = 64 << 20
	}
	if cfg.Observer == nil {
		cfg.Observer = noObserver{}
	}
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}
	if cfg.Stopwatch == nil {
		cfg.Stopwatch = func() time.Time { return time.Time{} }
	}
	m := &Machine{
		engine:        engine,
		subscriptions: newCommittedSubscriptions(),
		dataReader: dataReader{
			cache:  newStreamCache(engine, cfg.CachedStreams/idleShare, cfg.PackedStateBytes, cfg.StreamCacheBytes),
			chunks: newChunkCache(max(cfg.ChunkCacheBytes, 0)),
		},
		applied:     newAppliedIndex(engine.Globals().Applied),
		observer:    cfg.Observer,
		ranges:      cfg.Ranges,
		skipEntries: cfg.SkipEntries,
		log:         cfg.Log,
		fatal:       cfg.Fatal,
		trims:       trimMeter{clock: cfg.Stopwatch},
		leftovers:   leftovers{searching: tasks.NewMutex()},

		backgroundCommits: cfg.BackgroundCommits,
	}
	if err := m.load(cfg.CachedStreams); err != nil {
		return nil, err
	}
	m.subscriptions.load(m.txn.subscriptions)
	return m, nil
}

// load begins a transaction on the current database.
func (m *Machine) load(cachedStreams int) error {
	t, err := newTransaction(m.engine.After(m.staged.writing.Wait), m.cache, cachedStreams)
	if err != nil {
		return err
	}
	m.txn, m.staged.batch = t, t.engine.NewBatch()
	m.leftovers.lastCause.Store(t.globals.Applied)
	m.untaken.reset()
	return m.loadLateWrites()
}

// databaseError is the value with which must ends a command.
type databaseError struct{ error }

// must ends ApplyBatch after an error, because a replica must not continue without a part of its state.
func must(err error) {
	if err != nil {
		panic(databaseError{fmt.Errorf("apply a command: %w", err)})
	}
}

// Apply implements raft.FSM.
func (m *Machine) Apply(l *raft.Log) any { return m.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements raft.BatchingFSM. It executes all commands in the order of the log and
// commits their changes together, or in several parts if they are large.
//
// The result of a command entry is a []stream.Result, or a [][]stream.Result if the entry is a
// bundle. It is nil for configuration entries, and for entries that were applied before a restart.
//
// ApplyBatch panics if an entry cannot be decoded or the database cannot be written, and calls Config.Fatal if the
// database cannot be read. A stopped replica can be repaired, but a replica that differs from the others cannot.
func (m *Machine) ApplyBatch(logs []*raft.Log) []any {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer func() {
		if p := recover(); p != nil {
			if failed, ok := p.(databaseError); ok && m.fatal != nil {
				m.fatal(failed.error)
			}
			panic(p)
		}
	}()
	results := make([]any, len(logs))
	if m.engine.IsDiscarded() { // Raft has queued the entries before. The awaited snapshot contains them.
		return results
	}
	defer m.engine.ReuseIterators()()
	before := m.txn.globals.Applied
	for i, l := range logs {
		if l.Index <= m.txn.globals.Applied {
			continue
		}
		hasCommands := l.Type == raft.LogCommand && !m.isSkipped(l)
		if hasCommands {
			m.beginEntry(l.Data)
			m.continueNumbering(l.Data)
		}
		m.txn.globals.Term = l.Term
		m.txn.tier.index, m.txn.entry = l.Index, l
		commands := m.txn.group.commands
		if hasCommands {
			result, err := m.applyEntry(l)
			if errors.Is(err, stream.ErrNewerLevel) { // No defect: the entry must not be skipped.
				panic(databaseError{fmt.Errorf("cannot apply entry %d: %w", l.Index, err)})
			} else if err != nil {
				panic(fmt.Sprintf("fsm: cannot apply entry %d: %v; the node stops, so that its data remains "+
					"equal to the other replicas; if no version can apply entry %s, see "+
					"docs/guides/troubleshooting.md",
					l.Index, err, stream.IdentifyEntry(l.Index, l.Data)))
			}
			results[i] = result
		}
		if m.txn.group.commands == commands { // A new leader uses an empty entry to wait for all earlier ones.
			m.txn.group.isAwaited = true
		}
		m.txn.globals.Applied = l.Index
		m.passChecksumRanges(l.Index)
		if i < len(logs)-1 && m.txn.batch.Bytes() >= batchBytesMax {
			m.commit()
		}
	}
	if m.txn.globals.Applied > before {
		m.commitGroup()
	}
	return results
}

// isSkipped reports whether the operator has excluded an entry.
func (m *Machine) isSkipped(l *raft.Log) bool {
	for _, s := range m.skipEntries {
		if s.Index == l.Index && s == stream.IdentifyEntry(l.Index, l.Data) {
			m.log.Warn("log entry skipped because of raft.skip_entries", "entry", s, "bytes", len(l.Data))
			return true
		}
	}
	return false
}

// applyEntry executes the envelopes of an entry and returns their results.
func (m *Machine) applyEntry(l *raft.Log) (any, error) {
	rest, several := stream.Unbundle(l.Data)
	if !several {
		results, err := m.applyEnvelope(l.Data)
		m.txn.finishEntry()
		return results, err
	}
	var all [][]stream.Result
	for len(rest) > 0 {
		envelope, after, err := stream.NextEnvelope(rest)
		if err != nil {
			return nil, err
		}
		results, err := m.applyEnvelope(envelope)
		if err != nil {
			return nil, err
		}
		all, rest = append(all, results), after
	}
	m.txn.finishEntry()
	return all, nil
}

func (m *Machine) applyEnvelope(envelope []byte) ([]stream.Result, error) {
	header, rest, err := stream.ParseHeader(envelope)
	if err != nil {
		return nil, err
	}
	t := m.txn
	t.beginEnvelope(header)
	status, results := t.sessions.status(header)
	if status == stream.BatchRepeated || status == stream.BatchUnknown {
		m.noteRepeated(rest)
	}
	if status == stream.BatchRepeated {
		return results, nil
	}
	results = make([]stream.Result, 0, stream.CommandCount(envelope))
	for len(rest) > 0 {
		var c stream.Command
		if c, rest, err = stream.NextCheckedCommand(rest); err != nil {
			return nil, err
		}
		var result stream.Result
		if status == stream.BatchUnknown {
			result.Rejection = &stream.Rejection{Code: stream.OutcomeUnknown}
		} else if result, err = m.applyCommand(c); err != nil {
			return nil, err
		}
		results = append(results, result)
	}
	if status == stream.BatchNew {
		t.sessions.store(header, t.globals.Now, results, t.batch)
	}
	return results, nil
}

func (m *Machine) applyCommand(c stream.Command) (stream.Result, error) {
	t := m.txn
	t.group.add(c)
	switch c.(type) {
	case stream.Append:
		m.trims.appends.Add(1)
	case stream.Trim:
		defer m.trims.addTimeSince(m.trims.clock())
	}
	erasures := t.erasures
	result, err := t.execute(c)
	if _, ok := c.(stream.ExpireLease); ok && result.Outcome.Closed && len(t.change.Streams) > 0 {
		m.leases.expiries.Add(1)
	}
	if _, isPurge := c.(stream.Purge); isPurge || t.erasures > erasures {
		m.late.erasedAt.Store(int64(t.globals.Now))
	}
	if _, isNeverRejected := c.(stream.RenewLease); isNeverRejected || result.Rejection != nil {
		m.noteIfLate(c)
	}
	return result, err
}

// CheckEnvelope returns an error unless every replica can apply the envelope. It reads no state, so
// any goroutine can call it.
func (m *Machine) CheckEnvelope(envelope []byte) error {
	return stream.CheckEnvelope(envelope, subs.CheckCommand)
}

// advanceTo sets the applied index to an entry without commands. It does not notify the Observer.
func (m *Machine) advanceTo(index, term uint64) {
	if index <= m.txn.globals.Applied || m.engine.IsDiscarded() {
		return
	}
	m.txn.globals.Applied, m.txn.globals.Term = index, term
	m.commit()
}

// AppliedIndex returns the index of the last command or configuration entry that was applied.
func (m *Machine) AppliedIndex() uint64 { return m.applied.get() }

// UsedLevel returns the highest feature level that was applied. Unlike the level that the members support, the leader knows it
// too, and it never falls.
func (m *Machine) UsedLevel() byte { return m.engine.Globals().Level }

// HasWatchers reports whether a stream or a consumer group is watched, or was watched recently.
func (m *Machine) HasWatchers() bool {
	return m.cache.watched.Load() > 0 || m.subscriptions.watches.isUsed()
}

// WaitApplied blocks until the applied index reaches index.
func (m *Machine) WaitApplied(ctx context.Context, index uint64) error {
	return m.applied.wait(ctx, index)
}
