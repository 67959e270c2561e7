package storage

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
)

// The tables themselves record what commits have removed. Pebble keeps each of these keys until a compaction has
// dropped the older values below it, so the record is atomic with its commit, is part of each snapshot, and also
// exists in the directories of earlier versions:
//
//   - a tombstone, for a key or a range;
//   - a record that Batch.ReplaceRecords has deleted and written again, which has the kind SETWITHDEL;
//   - the state of a stream above the last level, because an older version can have a will;
//   - a key with two values in one table, which a view has caused.

const (
	// replacedProperty is the property of a table that says whether it has replaced records.
	replacedProperty = "mainstem.replaced"
	// largeRemovalBytes is the size of the data from which a range tombstone alone is worth a compaction.
	largeRemovalBytes = 256 << 10
)

// replacedRecords computes replacedProperty.
type replacedRecords struct{}

func newReplacedCollector() pebble.BlockPropertyCollector {
	return sstable.NewBlockIntervalCollector(replacedProperty, replacedRecords{}, nil)
}

func (replacedRecords) MapPointKey(key pebble.InternalKey, _ []byte) (in sstable.BlockInterval, _ error) {
	if isReplacedRecord(key) {
		in.Upper = 1
	}
	return in, nil
}

func (replacedRecords) MapRangeKeys(sstable.Span) (in sstable.BlockInterval, _ error) { return in, nil }

// isReplacedRecord relies on Pebble, which sets the sequence number to 0 when no older value can exist.
func isReplacedRecord(key pebble.InternalKey) bool {
	return key.Kind() == pebble.InternalKeyKindSetWithDelete && key.SeqNum() != 0 && key.UserKey[0] == prefixData
}

// survey collects the key ranges with removed data.
type survey struct {
	in        *instance
	onlyLarge bool
	upTo      pebble.SeqNum   // It ignores later removals,
	repeated  map[string]bool // except the tombstones that its round has written for these keys.

	starts [][]byte         // sorted first keys of all tables
	found  map[int]keyRange // by the index of the next start; the keys between two starts are in the same tables
}

// run returns sorted, disjoint ranges. Each table with removed data contains the first key of one of them.
func (s *survey) run(ctx context.Context, known []keyRange) (ranges []keyRange, _ error) {
	read := map[pebble.TableNum]bool{}
	for isComplete := false; !isComplete; {
		levels, err := s.in.db.SSTables(pebble.WithProperties())
		if err != nil {
			return nil, err
		}
		if isComplete = true; s.found == nil {
			s.begin(slices.Concat(levels...), known)
		}
		for level, tables := range levels {
			for _, t := range tables {
				if read[t.FileNum] {
					continue
				}
				read[t.FileNum] = true
				err := s.readTable(ctx, t, level == len(levels)-1)
				if errors.Is(err, fs.ErrNotExist) { // A compaction has moved its keys to new tables.
					isComplete = false
				} else if err != nil {
					return nil, err
				}
			}
		}
	}
	for _, i := range slices.Sorted(maps.Keys(s.found)) {
		ranges = append(ranges, s.found[i])
	}
	return ranges, nil
}

func (s *survey) begin(tables []pebble.SSTableInfo, known []keyRange) {
	for _, t := range tables {
		s.starts = append(s.starts, t.Smallest.UserKey)
	}
	slices.SortFunc(s.starts, bytes.Compare)
	s.found = map[int]keyRange{}
	for _, r := range known {
		s.add(r)
	}
}

// add keeps the keys of r.
func (s *survey) add(r keyRange) {
	for bytes.Compare(r.from, r.to) < 0 {
		i, part := firstAfter(s.starts, r.from), r
		if i < len(s.starts) && bytes.Compare(s.starts[i], r.to) < 0 {
			part.to = s.starts[i]
		}
		r.from = part.to
		if earlier, ok := s.found[i]; ok {
			part = part.union(earlier)
		}
		s.found[i] = part
	}
}

// readTable reads only what the properties of a table do not rule out.
func (s *survey) readTable(ctx context.Context, t pebble.SSTableInfo, isLastLevel bool) (err error) {
	p := t.Properties
	hasStates := hasPrefix(t, prefixStream)
	hasReplaced := len(p.UserProperties[replacedProperty]) > 1 // The first byte identifies the property.
	hasKeys := !s.onlyLarge &&
		(p.NumDeletions > p.NumRangeDeletions || p.SnapshotPinnedKeys > 0 || !isLastLevel && (hasStates || hasReplaced))
	isLater := t.SmallestSeqNum > s.upTo && (len(s.repeated) == 0 || !hasPrefix(t, prefixProducer))
	if !hasKeys && p.NumRangeDeletions == 0 || isLater || ctx.Err() != nil {
		return ctx.Err()
	}
	f, err := s.in.fs.Open(s.in.fs.PathJoin(s.in.dir, t.BackingSSTNum.String()+tableSuffix))
	if err != nil {
		return err
	}
	file, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return errors.Join(err, f.Close())
	}
	table, err := sstable.NewReader(ctx, file, sstable.ReaderOptions{})
	if err != nil {
		return errors.Join(err, file.Close())
	}
	if err = s.readRanges(ctx, table); err == nil && hasKeys {
		err = s.readKeys(table, isLastLevel)
	}
	return errors.Join(err, table.Close())
}

func hasPrefix(t pebble.SSTableInfo, prefix byte) bool {
	return t.Smallest.UserKey[0] <= prefix && t.Largest.UserKey[0] >= prefix
}

func (s *survey) readRanges(ctx context.Context, table *sstable.Reader) error {
	it, err := table.NewRawRangeDelIter(ctx, sstable.NoFragmentTransforms, sstable.NoReadEnv)
	if err != nil || it == nil {
		return err
	}
	defer it.Close()
	span, err := it.First()
	for ; span != nil; span, err = it.Next() {
		if s.onlyLarge {
			if size, err := s.in.db.EstimateDiskUsage(span.Start, span.End); err == nil && size < largeRemovalBytes {
				continue
			}
		}
		if span.SmallestSeqNum() <= s.upTo {
			s.add(keyRange{bytes.Clone(span.Start), bytes.Clone(span.End)})
		}
	}
	return err
}

func (s *survey) readKeys(table *sstable.Reader, isLastLevel bool) error {
	it, err := table.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return err
	}
	var previous pebble.InternalKey
	for pair := it.First(); pair != nil; pair = it.Next() {
		key := pair.K
		hidesOlder := key.Kind() == pebble.InternalKeyKindDelete ||
			!isLastLevel && (isReplacedRecord(key) || key.UserKey[0] == prefixStream && key.SeqNum() != 0)
		isHidden := bytes.Equal(key.UserKey, previous.UserKey)
		if hidesOlder && (key.SeqNum() <= s.upTo || s.repeated[string(key.UserKey)]) || isHidden && previous.SeqNum() <= s.upTo {
			after := keyAfter(key.UserKey)
			s.add(keyRange{after[:len(after)-1], after})
		}
		previous.CopyFrom(key)
	}
	return errors.Join(it.Error(), it.Close())
}
