package stream

import (
	"encoding/binary"
	"slices"
)

// A stream remembers a message ID for IDLifetime, or for IDLifetimeMin if a trim has removed its append. Each lookup applies
// this rule to the IDRecord that it finds, so expired records can leave later, and a whole table at a time:
//
//	       sealed table         open table
//	|---------------------|-------------------->  appends
//	  expired  ^  remembered
//
// New IDs enter the open table. When its first ID has expired, so have all of the sealed table. A Trim then drops that
// one, and seals the open one.

// A change of these values requires a new feature level.
const (
	// IDLifetime is seven days.
	IDLifetime = 7 * IDLifetimeMin
	// IDLifetimeMin is 24 hours. A consumer can trim a message long before its writer stops retrying.
	IDLifetimeMin Time = 24 * 60 * 60 * 1000
)

const tagIDTables = 24 // of a State

// IDRecord is the position and the time of an append with an ID.
type IDRecord struct {
	Pos uint64
	At  Time // never 0
}

// IDTable names a table of IDs by the position of its first append. No name is used twice.
type IDTable struct{ Incarnation, From uint64 }

// IDKey is the key of an IDRecord.
type IDKey struct {
	IDTable
	Digest IDDigest
}

// IDChange stores an IDRecord.
type IDChange struct {
	Key    IDKey
	Record IDRecord
}

// IDTables describes the two tables of a stream. A zero IDRecord means that its table does not exist.
type IDTables struct {
	OpenFirst  IDRecord // the first record of the open table
	SealedLast IDRecord // no record of the sealed table is later
	SealedFrom uint64
}

// IDView is the part of View that deduplication needs.
type IDView interface {
	// FindID returns a record, which can have expired. ClockRepairs.Adjust has been applied to its time.
	FindID(IDKey) (IDRecord, bool)
	// FeatureLevel returns the feature level of the envelope of the current command. A rule that has
	// changed gives the results of the versions with this level.
	FeatureLevel() byte
}

// RemembersID reports whether an append with an ID would be a duplicate.
func (s *State) RemembersID(v IDView, id IDDigest, now Time) bool {
	if s.IDs == nil {
		return false
	}
	isIn := func(from uint64) bool {
		record, ok := v.FindID(IDKey{IDTable{s.Incarnation, from}, id})
		return ok && !s.hasForgotten(record, now, v.FeatureLevel())
	}
	return s.IDs.OpenFirst.exists() && isIn(s.IDs.OpenFirst.Pos) || s.IDs.SealedLast.exists() && isIn(s.IDs.SealedFrom)
}

// NextTrim returns the time at which the retention or the IDs of the stream need a Trim, or 0 for never.
func (s *State) NextTrim() Time {
	if s.IDs == nil {
		return s.TrimAt
	}
	due := s.IDs.OpenFirst.At + IDLifetime
	if s.IDs.SealedLast.exists() {
		due = s.IDs.SealedLast.At + IDLifetime
	}
	if s.TrimAt == 0 {
		return due
	}
	return min(due, s.TrimAt)
}

func (r IDRecord) exists() bool { return r.At != 0 }

// hasForgotten ignores compaction: a retry must not bring back an old version of a row.
func (s *State) hasForgotten(r IDRecord, now Time, level byte) bool {
	isTrimmed := r.Pos < s.Earliest && !s.IsCompacted()
	isRecent := now < r.At+IDLifetimeMin && level >= trimmedIDsFeatureLevel
	return now >= r.At+IDLifetime || isTrimmed && !isRecent || s.SoftDeleted
}

// removeDuplicates removes the known IDs and their messages from c. It returns Outcome.DuplicateIDs.
func (d *decision) removeDuplicates(c *Append, s *State) (duplicates []byte) {
	for i, id := range c.IDs {
		isSame := func(earlier MessageID) bool { return earlier.Digest == id.Digest }
		if slices.ContainsFunc(c.IDs[:i], isSame) || s.RemembersID(d.view, id.Digest, d.now) {
			duplicates = append(duplicates, byte(i))
		}
	}
	switch len(duplicates) {
	case 0:
	case len(c.IDs):
		c.IDs, c.Body = nil, Payload{}
	default:
		c.IDs, c.Body = withoutDuplicates(c.IDs, c.Body.unpacked(), duplicates)
	}
	return duplicates
}

func withoutDuplicates(ids []MessageID, body Payload, duplicates []byte) (keptIDs []MessageID, kept Payload) {
	for i, id := range ids {
		var messages []uint32
		size := id.Count
		if body.Messages != nil {
			messages, body.Messages, size = body.Messages[:id.Count], body.Messages[id.Count:], 0
			for _, n := range messages {
				size += uint64(n)
			}
		}
		if !slices.Contains(duplicates, byte(i)) {
			keptIDs = append(keptIDs, id)
			kept.Data, kept.Messages = append(kept.Data, body.Data[:size]...), append(kept.Messages, messages...)
		}
		body.Data = body.Data[size:]
	}
	return keptIDs, kept
}

// rememberIDs stores the IDs of the append that begins at the end of s.
func (d *decision) rememberIDs(s *State, ids []MessageID) {
	record := IDRecord{s.End, max(d.now, 1)}
	switch {
	case s.IDs == nil:
		s.IDs = &IDTables{OpenFirst: record}
	case !s.IDs.OpenFirst.exists():
		s.IDs = &IDTables{record, s.IDs.SealedLast, s.IDs.SealedFrom}
	}
	table := IDTable{s.Incarnation, s.IDs.OpenFirst.Pos}
	for _, id := range ids {
		d.change.IDs = append(d.change.IDs, IDChange{IDKey{table, id.Digest}, record})
	}
}

// dropForgottenIDs seals and drops the tables of s as far as their IDs have expired.
func (d *decision) dropForgottenIDs(s *State) {
	for level := d.view.FeatureLevel(); s.IDs != nil; {
		switch t := *s.IDs; {
		case t == IDTables{}:
			s.IDs = nil
		case t.SealedLast.exists() && s.hasForgotten(t.SealedLast, d.now, level):
			d.change.DroppedIDs = append(d.change.DroppedIDs, IDTable{s.Incarnation, t.SealedFrom})
			s.IDs = &IDTables{OpenFirst: t.OpenFirst}
		case !t.SealedLast.exists() && s.hasForgotten(t.OpenFirst, d.now, level):
			s.IDs = &IDTables{SealedLast: IDRecord{s.End - 1, max(d.now, 1)}, SealedFrom: t.OpenFirst.Pos}
		default:
			return
		}
	}
}

// adjusted returns the tables with the times that apply after a clock repair.
func (t IDTables) adjusted(r ClockRepairs, now Time) *IDTables {
	for _, record := range []*IDRecord{&t.OpenFirst, &t.SealedLast} {
		if record.exists() {
			record.At = max(r.Adjust(record.At, now), 1)
		}
	}
	return &t
}

func appendIDTables(b []byte, t *IDTables) []byte {
	if t == nil {
		return b
	}
	b = AppendIDRecord(AppendIDRecord(append(b, tagIDTables), t.OpenFirst), t.SealedLast)
	return binary.AppendUvarint(b, t.SealedFrom)
}

func (d *decoder) idTables() *IDTables {
	if !d.hasTag(tagIDTables) {
		return nil
	}
	return &IDTables{d.idRecord(), d.idRecord(), d.uvarint()}
}

// AppendIDRecord appends the encoding of r to b.
func AppendIDRecord(b []byte, r IDRecord) []byte {
	return binary.AppendVarint(binary.AppendUvarint(b, r.Pos), int64(r.At))
}

// DecodeIDRecord decodes an IDRecord.
func DecodeIDRecord(b []byte) (IDRecord, error) {
	d := decoder{b: b}
	r := d.idRecord()
	return r, d.done()
}

func (d *decoder) idRecord() IDRecord { return IDRecord{d.uvarint(), Time(d.varint())} }
