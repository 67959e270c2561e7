package stream

// PurgesMax is the number of purges that the state keeps. A change requires a new feature level.
// With more, the status of an erase can have the time and the holds of a later one, which includes its work.
const PurgesMax = 1024

// The flags of an encoded AdvancePurge.
const (
	flagPurgeComplete = 1 << iota
	flagPurgeLeftMembers
)

// Purge requests that all data that was deleted before it leaves the disks and the tier. The ID of the
// purge is the index of its log entry, and is in Outcome.Session. Package fsm records the request, and
// each node does the work in the background.
//
// Bound: one key with PurgesMax purges.
type Purge struct{}

// AdvancePurge records the progress of the tier for the purges up to an ID. Without IsComplete, it
// marks the objects that must leave the store, as soon as no freed range waits in the queue. The leader
// proposes this between two uploads. The command changes nothing if ID is 0.
//
// Bound: one key with PurgesMax purges, and one ReclaimExtents.
type AdvancePurge struct {
	ID         uint64
	IsComplete bool // the marked objects have left the store, unless a backup holds them
	// HasLeftMembers records only that all members have completed the purge. Their reports would not show this after a
	// restart, a snapshot or a new member.
	HasLeftMembers bool
}

func (Purge) kind() commandKind        { return kindPurge }
func (AdvancePurge) kind() commandKind { return kindAdvancePurge }
func (Purge) streamName() Name         { return "" }
func (AdvancePurge) streamName() Name  { return "" }

// PurgeState is the replicated state of a Purge.
type PurgeState struct {
	ID uint64
	At Time
	// Each object that was recorded and had unused data at this entry can contain deleted data.
	MarkedIndex uint64 // 0 before the first step of AdvancePurge
	MarkedAt    Time
	TierIndex   uint64 // of the entry from which the tier has none of the data; 0 before
}

// Marks reports whether an object must leave the store for the purge. now is the time of the log.
func (p PurgeState) Marks(o Object, r ClockRepairs, now Time) bool {
	return o.RecordedIndex <= p.MarkedIndex && o.UsedBytes < o.DataBytes &&
		r.Adjust(o.ShrunkAt, now) <= r.Adjust(p.MarkedAt, now)
}

// AppendPurges appends the encoding of purges to b.
func AppendPurges(b []byte, purges []PurgeState) []byte {
	for _, p := range purges {
		b = appendNumbers(b, p.ID, uint64(p.At), p.MarkedIndex, uint64(p.MarkedAt), p.TierIndex)
	}
	return b
}

// DecodePurges decodes the result of AppendPurges.
func DecodePurges(b []byte) (purges []PurgeState, err error) {
	d := decoder{b: b}
	for len(d.b) > 0 && len(purges) < PurgesMax {
		purges = append(purges, PurgeState{d.uvarint(), Time(d.uvarint()), d.uvarint(), Time(d.uvarint()), d.uvarint()})
	}
	return purges, d.done()
}

func (c AdvancePurge) appendTo(b []byte) []byte {
	var flags byte
	if c.IsComplete {
		flags |= flagPurgeComplete
	}
	if c.HasLeftMembers {
		flags |= flagPurgeLeftMembers
	}
	return append(appendNumbers(b, c.ID), flags)
}

func (d *decoder) advancePurge() AdvancePurge {
	id, flags := d.uvarint(), d.flags(flagPurgeComplete|flagPurgeLeftMembers)
	return AdvancePurge{id, flags&flagPurgeComplete != 0, flags&flagPurgeLeftMembers != 0}
}
