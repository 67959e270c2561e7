package fsm

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"mainstem/internal/tasks"
	"mainstem/stream"
)

const (
	// untakenKept is the number of streams that remain when the table has grown to twice as many.
	untakenKept = 10_000
	// The search reads untakenPage states after each untakenPause, which takes about a tenth of a core.
	untakenPage  = 4096
	untakenPause = 10 * time.Millisecond
	// untakenPages is the number of pages between two counts.
	untakenPages = 100
	// untakenSearchRest is the least number of counts between the end of a search and the next one.
	untakenSearchRest = 30
	// untakenCountRest is the pause after a count for each overdue stream, whose folders can need reads of their blocks.
	untakenCountRest = 250 * time.Microsecond
)

// Untaken describes the streams that have been closed for longer than their stream.TakeWithinLabel allows.
type Untaken struct {
	Count     int
	IsPartial bool            // There can be more.
	Folders   []UntakenFolder // the one with the most streams first
}

// UntakenFolder is a part of Untaken. Its name has the final slash, and is empty for the streams without a folder.
type UntakenFolder struct {
	Name  string
	Count int
}

// untakenTable has the closed streams with stream.TakeWithinLabel. It is local, and no decision depends on it. Each replica
// follows its commits, so a new leader has the times of the closes. A search adds the streams that the database had before.
type untakenTable struct {
	mu         sync.Mutex // guards the fields below
	streams    map[stream.Name]closedStream
	search     *untakenSearch // nil if none is due
	hasDropped bool           // since the start of the last search
}

type closedStream struct {
	incarnation uint64
	at          stream.Time // of the close, or later
	within      time.Duration
}

func (c closedStream) due() stream.Time { return c.at + stream.Time(c.within.Milliseconds()) }

// untakenSearch is the position of a search. Only WatchUntaken uses it.
type untakenSearch struct{ after stream.Name }

// WatchUntaken calls report about once per second until ctx ends. It omits the streams in blocked folders. Only the leader
// runs it, because a follower can be behind. now is the clock of the log.
func (m *Machine) WatchUntaken(ctx context.Context, now func() time.Time, report func(Untaken)) {
	for rest := 0; ctx.Err() == nil; rest-- {
		if rest <= 0 {
			hasEnded, err := m.searchUntaken(ctx, now)
			if m.reportCorruption(err) != nil && ctx.Err() == nil {
				m.log.Warn("the search for runs that no server takes has failed, and continues later", "err", err)
			}
			if hasEnded || err != nil {
				rest = untakenSearchRest
			}
		}
		at := m.dueTime(now())
		overdue, isPartial := m.untaken.overdue(at)
		u := m.countUnblocked(overdue, at)
		u.IsPartial = isPartial
		report(u)
		if len(overdue) > 0 && tasks.Sleep(ctx, time.Duration(len(overdue))*untakenCountRest) != nil {
			return
		}
		select {
		case <-tasks.NextTick(time.Second):
		case <-ctx.Done():
		}
	}
}

// searchUntaken continues a search, if one is due.
func (m *Machine) searchUntaken(ctx context.Context, now func() time.Time) (hasEnded bool, _ error) {
	search := m.untaken.dueSearch()
	for pages := 0; search != nil && pages < untakenPages; pages++ {
		names, next, err := m.engine.FindLabelled(stream.TakeWithinLabel, search.after, untakenPage)
		for i := 0; err == nil && i < len(names); i++ {
			err = m.untaken.load(names[i], m.cache, m.dueTime(now()))
		}
		if err != nil {
			return false, err
		}
		if next == "" {
			m.untaken.endSearch(search)
			return true, nil
		}
		search.after = next
		if err := tasks.Sleep(ctx, untakenPause); err != nil {
			return false, err
		}
	}
	return false, nil
}

func (m *Machine) countUnblocked(overdue []stream.Name, now stream.Time) (u Untaken) {
	counts := map[string]int{}
	for _, name := range overdue {
		blocked, err := m.committedBlockOver(name, now)
		if m.reportCorruption(err) != nil || blocked == nil {
			counts[string(name[:strings.LastIndexByte(string(name), '/')+1])]++
			u.Count++
		}
	}
	for name, count := range counts {
		u.Folders = append(u.Folders, UntakenFolder{name, count})
	}
	slices.SortFunc(u.Folders, func(a, b UntakenFolder) int { return cmp.Or(b.Count-a.Count, cmp.Compare(a.Name, b.Name)) })
	return u
}

// reset is called for each new database.
func (t *untakenTable) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.streams, t.search, t.hasDropped = map[stream.Name]closedStream{}, &untakenSearch{}, false
}

// update is called after each commit. An append takes no lock.
func (t *untakenTable) update(changed []committedStream, now stream.Time) {
	for i := range changed {
		if s := &changed[i]; s.state.TakeWithin() > 0 || s.growth.from.TakeWithin() > 0 {
			t.mu.Lock()
			t.set(s.name, s.state, now)
			t.mu.Unlock()
		}
	}
}

// load adds a stream that the search has found. It reads the state under the lock, so that it cannot overwrite the result
// of a later commit. No state has the time of its close, but a close renews the TTL.
// After a restart, the time thus counts from the last use of a stream with a TTL, and begins again for other streams.
func (t *untakenTable) load(name stream.Name, cache *streamCache, now stream.Time) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	s, err := cache.engine.Stream(name)
	if s == nil || err != nil {
		return err
	}
	if usedAt, ok := s.UsedAt(); ok {
		now = min(now, usedAt)
	}
	t.set(name, s, now)
	return nil
}

// set keeps the time of a stream that the table has. The caller holds mu.
func (t *untakenTable) set(name stream.Name, s *stream.State, at stream.Time) {
	within := s.TakeWithin()
	if within == 0 {
		delete(t.streams, name)
		return
	}
	if known, ok := t.streams[name]; ok && known.incarnation == s.Incarnation {
		at = min(at, known.at)
	}
	t.streams[stream.Name(strings.Clone(string(name)))] = closedStream{s.Incarnation, at, within}
	if len(t.streams) < 2*untakenKept {
		return
	}
	// The streams that are due first remain, so that a client cannot hide them behind others with long times.
	names := slices.SortedFunc(maps.Keys(t.streams), func(a, b stream.Name) int {
		return cmp.Compare(t.streams[a].due(), t.streams[b].due())
	})
	for _, dropped := range names[untakenKept:] {
		delete(t.streams, dropped)
	}
	t.hasDropped = true
}

// dueSearch returns the search to continue, or nil. It begins one if there is room for dropped streams.
func (t *untakenTable) dueSearch() *untakenSearch {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.search == nil && t.hasDropped && len(t.streams) < untakenKept/2 {
		t.search, t.hasDropped = &untakenSearch{}, false
	}
	return t.search
}

func (t *untakenTable) endSearch(s *untakenSearch) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.search == s {
		t.search = nil
	}
}

func (t *untakenTable) overdue(now stream.Time) (names []stream.Name, isPartial bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, s := range t.streams {
		if s.at > now { // The time of the log was set back.
			s.at = now
			t.streams[name] = s
		}
		if s.due() < now {
			names = append(names, name)
		}
	}
	return names, t.hasDropped || t.search != nil
}
