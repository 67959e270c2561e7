package storage

import (
	"bytes"
	"slices"
	"sync"
)

const (
	// countedRecordMin is the size of the smallest record that addRecord counts. Smaller ones need no lock.
	countedRecordMin = 4 << 10
	// A stream is busy if its count is at least busyBytes. Each flush halves the counts, so a steady stream
	// needs about busyBytes/2 in each flush.
	busyBytes = 2 << 20
	// If the database has databaseTablesMax tables in total, busy streams get no tables of their own. Such
	// tables can stay small, and each snapshot needs a hard link for each table.
	databaseTablesMax = 8192
)

// busyStreams gives the streams that fill a large part of each flush tables of their own. These overlap no older
// tables, so a compaction can move or combine them without the older data. docs/design/storage.md has the reasons.
type busyStreams struct {
	countTables func() int64 // returns the number of tables in the database; call it without mu

	mu     sync.Mutex     // guards the following fields
	counts map[uint64]int // recently written bytes, by incarnation
	bounds [][]byte       // sorted start and exclusive end keys of the busy streams; a slice is never modified
}

// addRecord counts a new record.
func (s *busyStreams) addRecord(incarnation uint64, size int) {
	if size < countedRecordMin {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counts == nil {
		s.counts = map[uint64]int{}
	}
	s.counts[incarnation] += size
}

// beginFlush selects the busy streams for this flush, and for compactions until the next flush.
func (s *busyStreams) beginFlush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bounds = nil
	for incarnation, count := range s.counts {
		if count >= busyBytes {
			first, after := RecordKeys(incarnation)
			s.bounds = append(s.bounds, first, after)
		}
		s.counts[incarnation] = count / 2
		if count/2 < countedRecordMin { // The stream has few recent writes.
			delete(s.counts, incarnation)
		}
	}
	slices.SortFunc(s.bounds, bytes.Compare)
}

// tableEnd returns the exclusive end key of a table that starts at first,
// or nil if the table has no such limit.
func (s *busyStreams) tableEnd(first []byte) (end []byte) {
	s.mu.Lock()
	bounds := s.bounds
	s.mu.Unlock()
	if next := firstAfter(bounds, first); next < len(bounds) && s.countTables() < databaseTablesMax {
		end = bounds[next]
	}
	return end
}
