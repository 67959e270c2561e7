package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/client"
	"mainstem/internal/tasks"
)

// StreamsMax limits the streams of one migration, because it keeps a position for each in memory.
const StreamsMax = 1_000_000

const (
	listPageSize   = 1000
	passPause      = time.Second
	failurePause   = 30 * time.Second // before a stream is tried again
	reportInterval = 2 * time.Second  // also between two writes of the positions
)

// Config configures a migration.
type Config struct {
	Source    *client.Client
	Target    *client.Client // must support If-Match
	Names     []string       // nil selects the streams that the source lists
	Prefix    string         // of the listed streams
	Positions *Positions
	Guard     Guard // can be nil
	Parallel  int   // number of streams that are copied at the same time; at least 1
	Follow    bool  // repeat the pass over all streams until the context ends

	// Skip keeps a stream of the target that differs from the source.
	Skip bool
	// Replace puts a stream in the place of one that differs, and returns its tail. It is not called if
	// clients may have switched to the existing stream: it continues the data of the source, or Positions
	// records a complete copy. Replace can be nil. warn calls Problem.
	Replace func(ctx context.Context, with Stream, warn func(error)) (tail string, err error)

	// Progress is called periodically, and Problem when a stream has a new error or is replaced.
	// The calls do not overlap.
	Progress func(Status)
	Problem  func(error)
}

// Guard is called around each update of a copy, concurrently for different streams. An error fails the stream.
type Guard interface {
	BeforeCopy(ctx context.Context, name string) error
	AfterCopy(ctx context.Context, name, tail string) error
	// AfterMatch replaces AfterCopy if the target already had the whole stream, which can therefore be an original.
	AfterMatch(ctx context.Context, name string) error
}

// Status counts the streams by the result of their last check.
type Status struct {
	Streams                          int
	Copied, Skipped, Missing, Failed int
	Bytes                            int64 // appended in this run
}

type result uint8

const (
	pending result = iota
	copied
	skipped
	missing
	failed
)

// entry is the state of one stream. One goroutine at a time changes it.
type entry struct {
	result result // written under migration.mu
	err    error
	at     time.Time // of the result
	closed bool
	labels client.Labels
	policy *policy // nil unless the source shows it
	// unfinished means that this run has created the copy and has never completed it, so that no client uses it.
	unfinished bool
	ownTail    string // see streamCopy
	written    bool   // This run has created, extended, closed or replaced the stream on the target.
}

type migration struct {
	Config
	entries map[string]*entry // only the goroutine of the passes uses the map
	losses  *Losses

	mu     sync.Mutex // guards the fields below and the callbacks
	counts [failed + 1]int
	bytes  int64
}

// Run copies the streams. Without cfg.Follow, it returns nil only if each stream was skipped or has
// all data that the source had at the start. With cfg.Follow, it returns nil when ctx ends.
func Run(ctx context.Context, cfg Config) (Status, error) {
	m := &migration{Config: cfg, entries: map[string]*entry{}}
	m.losses = NewLosses(m.report)
	done := make(chan struct{})
	g, running := errgroup.WithContext(ctx)
	g.Go(func() error { return m.reportUntil(done) })
	g.Go(func() error {
		defer close(done)
		if m.Follow {
			return m.follow(running)
		}
		if err := m.pass(running); err != nil {
			return err
		}
		return m.incomplete(running)
	})
	err := g.Wait()
	return m.status(), cmp.Or(err, wrap("save the positions", m.Positions.save()))
}

func (m *migration) reportUntil(done <-chan struct{}) error {
	for {
		select {
		case <-done:
			return nil
		case <-time.After(reportInterval):
		}
		if err := m.Positions.save(); err != nil {
			return wrap("save the positions", err)
		}
		m.mu.Lock()
		m.Progress(m.status())
		m.mu.Unlock()
	}
}

func (m *migration) status() Status {
	s := Status{Copied: m.counts[copied], Skipped: m.counts[skipped], Missing: m.counts[missing],
		Failed: m.counts[failed], Bytes: m.bytes}
	s.Streams = m.counts[pending] + s.Copied + s.Skipped + s.Missing + s.Failed
	return s
}

// follow repeats passes. It tolerates unavailable servers after both have worked once.
func (m *migration) follow(ctx context.Context) error {
	for worked := false; ctx.Err() == nil; {
		err := m.pass(ctx)
		worked = worked || err == nil || m.bytes > 0 || m.counts[copied] > 0
		if err != nil && ctx.Err() == nil {
			if !worked || hasStatus(err, http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound) {
				return err
			}
			m.report(fmt.Errorf("%w; trying again", err))
		}
		_ = tasks.Sleep(ctx, passPause)
	}
	return nil
}

// incomplete returns an error if a stream has failed, or if a named or listed stream is missing.
func (m *migration) incomplete(ctx context.Context) error {
	for name, e := range m.entries {
		if e.result == failed {
			return fmt.Errorf("%d streams failed, for example %s: %w", m.counts[failed], name, e.err)
		}
	}
	if m.counts[missing] == 0 {
		return nil
	}
	selected, err := m.list(ctx) // A stream that was deleted during the pass is no longer listed.
	if err != nil {
		return err
	}
	for name := range selected {
		if e := m.entries[name]; e != nil && e.result == missing {
			return &client.Error{Status: http.StatusNotFound, Reason: "STREAM_NOT_FOUND", Detail: fmt.Sprintf(
				"%d of %d streams do not exist on the source, for example %s; --from must be a base URL such as "+
					"http://HOST/v1/stream, and a name is the part after it and a slash",
				m.counts[missing], len(m.entries), name)}
		}
	}
	return nil
}

// pass checks each stream once. It returns only errors that concern all streams.
func (m *migration) pass(ctx context.Context) error {
	streams, err := m.list(ctx)
	if err != nil {
		return err
	}
	for name, e := range m.entries {
		if _, ok := streams[name]; !ok {
			m.record(name, e, missing, errMissing)
		}
	}
	m.mu.Lock()
	for name := range streams {
		if m.entries[name] == nil {
			m.entries[name] = &entry{}
			m.counts[pending]++
		}
	}
	m.mu.Unlock()
	g, running := errgroup.WithContext(ctx)
	g.SetLimit(m.Parallel)
	for name, info := range streams {
		e := m.entries[name]
		if running.Err() != nil || e.result == skipped || e.result == failed && time.Since(e.at) < failurePause {
			continue
		}
		g.Go(func() error { return m.syncStream(running, name, e, info) })
	}
	return cmp.Or(g.Wait(), context.Cause(ctx))
}

// list returns the selected streams by name. The values are nil unless the source has listed them.
func (m *migration) list(ctx context.Context) (map[string]*client.Info, error) {
	streams := map[string]*client.Info{}
	if m.Names != nil {
		for _, name := range m.Names {
			streams[name] = nil
		}
		return streams, nil
	}
	count := 0
	for info, err := range m.Source.List(ctx, m.Prefix, listPageSize) {
		if err != nil {
			return nil, fmt.Errorf("list the source: %w; name the streams as arguments or with --names", err)
		}
		if count++; count > StreamsMax {
			return nil, fmt.Errorf("the source has more than %d streams; import parts with --prefix", StreamsMax)
		}
		streams[info.Name] = &info
	}
	return streams, nil
}

// syncStream updates the copy of one stream and records the result.
func (m *migration) syncStream(ctx context.Context, name string, e *entry, listed *client.Info) error {
	if listed != nil && m.isCurrent(e, *listed) {
		return nil
	}
	info, err := m.Source.Head(ctx, name) // HEAD does not renew a TTL.
	switch {
	case hasStatus(err, http.StatusNotFound, http.StatusGone):
		err = errMissing
	case err != nil:
		err = wrap("read the source", err)
	case info.Next == "":
		err = errors.New("the source has sent no Stream-Next-Offset; check that --from is the base URL of streams")
	case info.Incomplete:
		err = ErrIncomplete
	case m.isCurrent(e, info):
		return nil
	default:
		err = m.guardedCopy(ctx, e, info)
	}
	switch {
	case err == nil:
		e.closed, e.labels = info.Closed, info.Labels
		m.checkLosses(info, listed)
		e.policy = nil
		if showsPolicy(info) {
			e.policy = new(policyOf(info))
		}
		m.Positions.markCopied(name)
		m.record(name, e, copied, nil)
	case isInterruption(ctx, err):
		m.record(name, e, pending, nil)
		return wrap(name, err)
	case errors.Is(err, errMissing):
		m.record(name, e, missing, errMissing)
	case m.Skip && (errors.Is(err, errDiffers) || errors.Is(err, errInUse)):
		m.record(name, e, skipped, errors.New("skipped, because the target has a different stream with this name, "+
			"which can lack messages of the source"))
	default:
		m.record(name, e, failed, err)
	}
	return nil
}

// checkLosses reports what the copy of a stream lacks. listed can be nil.
func (m *migration) checkLosses(info client.Info, listed *client.Info) {
	if listed != nil {
		info.ForkedFrom = listed.ForkedFrom
	}
	if m.Follow { // The copy gets the close that ends the lease.
		info.LeaseSeconds = 0
	}
	m.losses.Check(info)
}

// isInterruption reports whether an error concerns all streams. The next run continues their copies.
func isInterruption(ctx context.Context, err error) bool {
	return ctx.Err() != nil || errors.As(err, new(*url.Error)) ||
		hasStatus(err, http.StatusUnauthorized, http.StatusBadGateway, http.StatusServiceUnavailable)
}

// isCurrent reports whether the source is unchanged, and the TTL of the copy needs no renewal yet.
func (m *migration) isCurrent(e *entry, info client.Info) bool {
	return e.result == copied && e.closed == info.Closed && e.labels == info.Labels &&
		(e.policy == nil || *e.policy == policyOf(info)) &&
		m.Positions.get(info.Name).Source == info.Next &&
		(info.TTLSeconds == nil || time.Since(e.at) < Seconds(*info.TTLSeconds)/3)
}

func (m *migration) guardedCopy(ctx context.Context, e *entry, info client.Info) error {
	if m.Guard == nil {
		return m.copy(ctx, e, info)
	}
	if err := m.Guard.BeforeCopy(ctx, info.Name); err != nil {
		return err
	}
	if err := m.copy(ctx, e, info); err != nil {
		return err
	}
	if !e.written {
		return m.Guard.AfterMatch(ctx, info.Name)
	}
	return m.Guard.AfterCopy(ctx, info.Name, m.Positions.get(info.Name).Target)
}

func (m *migration) copy(ctx context.Context, e *entry, info client.Info) error {
	stored := m.Positions.get(info.Name)
	unchanged := e.result == copied && stored.Source == info.Next
	m.record(info.Name, e, pending, e.err)
	info.ContentType = cmp.Or(info.ContentType, "application/octet-stream")
	c := streamCopy{source: m.Source, target: m.Target, positions: m.Positions, info: info, verified: unchanged,
		appended: m.addBytes, losses: m.losses, hadLabels: e.labels != "", ownTail: e.ownTail}
	err := c.run(ctx)
	e.ownTail, e.written = c.ownTail, e.written || c.created || c.written
	hasOtherWriter := errors.Is(err, errDiffers) || errors.Is(err, errInUse) || errors.Is(err, errMoved) ||
		hasStatus(err, http.StatusPreconditionFailed)
	e.unfinished = (e.unfinished || c.created) && err != nil && !hasOtherWriter
	switch {
	case errors.Is(err, errDiffers) && stored.Copied:
		return errInUse
	case errors.Is(err, errDiffers) && m.Replace != nil:
		replace := func(ctx context.Context, with Stream) (string, error) { return m.Replace(ctx, with, m.report) }
		if err = c.replace(ctx, replace); err == nil {
			e.written = true
			m.report(fmt.Errorf("%s: deleted a different stream on the target to replace it", info.Name))
		}
	case e.unfinished && !isInterruption(ctx, err):
		if deleteErr := removeIncomplete(ctx, m.Target, info.Name, e.ownTail); deleteErr != nil {
			return fmt.Errorf("%w; %s", err, deleteErr.Error()) // Only err decides the result of the stream.
		}
		e.unfinished = false
		m.Positions.reset(info.Name)
	}
	return err
}

func (m *migration) addBytes(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bytes += int64(n)
}

func (m *migration) report(problem error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.Problem(problem)
}

func (m *migration) record(name string, e *entry, r result, err error) {
	if r == missing { // A new stream with this name can have the same offsets.
		m.Positions.reset(name)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil && (e.err == nil || e.err.Error() != err.Error()) {
		m.Problem(wrap(name, err))
	}
	m.counts[e.result]--
	m.counts[r]++
	e.result, e.err, e.at = r, err, time.Now()
}
