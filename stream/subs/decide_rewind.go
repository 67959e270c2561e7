package subs

import "mainstem/stream"

// Rewind moves a cursor back, so that the data after it and the close are delivered again. It ends
// the wake in flight, whose acknowledgement would move the cursor forward again.
//
// Bound: that of an Ack with one cursor.
type Rewind struct {
	ID     ID
	Stream stream.Name
	To     *stream.Offset `json:",omitempty"` // nil for the first offset that can be read
	Done   uint64         `json:",omitempty"` // messages after To that are not delivered again
}

// RewindAll is a Rewind of all cursors to the start. Continue moves them. No wake begins until it has
// moved the last one.
//
// Bound: one subscription.
type RewindAll struct {
	ID ID
	To stream.Time `json:",omitempty"` // unless 0, only the appends from this time on are delivered again

	Folder string `json:",omitempty"` // limits it to the names with this prefix
	// Skips moves the cursors forward instead: to To, or else past all data that precedes the command.
	Skips bool `json:",omitempty"`
}

// Skip moves a cursor forward without a worker. It ends the wake in flight, whose worker would go on
// with the skipped data.
//
// Bound: that of an Ack with one cursor.
type Skip struct {
	ID   ID
	To   Cursor
	Done uint64 `json:",omitempty"` // further messages after To
}

func (d *decision) rewindAll(c RewindAll) (Outcome, *Rejection) {
	s, rej := d.editByID(c.ID)
	if rej != nil {
		return Outcome{}, rej
	}
	q := &s.Queue
	switch {
	case q.State == Filling && c.Folder != "", q.State == Rewinding && (q.Folder != c.Folder || q.Skips || c.Skips):
		return Outcome{}, &Rejection{Code: InvalidOffset, Detail: "other cursors of the subscription are being moved; try again later"}
	case q.State == Rewinding: // The new walk also completes the earlier one.
		c.To = min(c.To, q.RewindTo)
	case c.Skips && (c.To == 0 || c.To > d.now):
		c.To = d.now + 1
	}
	s.endWake()
	q.State, q.WalkedUpTo, q.RewindTo, q.Folder, q.Skips = Rewinding, "", c.To, c.Folder, c.Skips
	return Outcome{Number: s.Number, More: true}, nil
}

// skipped returns a link after a RewindAll with Skips.
func (d *decision) skipped(s *Subscription, l Link, state *stream.State, to stream.Time) Link {
	if l.position(state) == state.End && !state.Closed { // Most streams are idle, and need no search.
		return l
	}
	pos := d.view.FirstAppendAt(state, to)
	skipsClose := pos == state.End && state.Closed && l.WakeOn != OnAppend && l.AckedClose != state.Incarnation
	if skipsClose {
		l.AckedClose = state.Incarnation
	}
	if skipsClose || pos > l.position(state) {
		return d.moveCursor(s, l, state.OffsetAt(pos), 0)
	}
	return l
}

// rewound returns a link after a RewindAll.
func (d *decision) rewound(s *Subscription, l Link, state *stream.State, to stream.Time) Link {
	offset := state.EarliestOffset()
	if to != 0 {
		switch pos := d.view.FirstAppendAt(state, to); {
		case pos == state.End, pos > l.position(state):
			return l
		case pos > state.Earliest:
			offset = state.OffsetAt(pos)
		}
	}
	l.AckedClose = 0
	return d.moveCursor(s, l, offset, 0)
}

// interruptWake ends the wake after a cursor was moved. A worker that fetches loses only the lease of this stream.
func (s *Subscription) interruptWake() {
	if s.Group.Busy == 0 || s.Phase == Claimed { // A lease on a deleted stream excludes no claim.
		s.endWake()
	}
}

// editCursors is editByID for a command that moves one cursor. A running RewindAll could undo the move.
func (d *decision) editCursors(id ID) (*Subscription, *Rejection) {
	s, rej := d.editByID(id)
	if rej == nil && s.Queue.State == Rewinding {
		return nil, &Rejection{Code: InvalidOffset, Detail: "the whole subscription is being rewound; try again later"}
	}
	return s, rej
}

func (d *decision) skip(c Skip) (Outcome, *Rejection) {
	s, rej := d.editCursors(c.ID)
	if rej != nil {
		return Outcome{}, rej
	}
	l, linked := d.link(s.Number, c.To.Stream)
	reason := "the subscription is not linked to it"
	if linked {
		reason = d.cursorError(l, c.To)
	}
	if reason != "" {
		return Outcome{}, CursorNotMoved(c.To.Stream, reason)
	}
	if c.To.Offset == l.Acked {
		c.Done = max(c.Done, l.Done)
	}
	l = d.moveCursor(s, l, c.To.Offset, c.Done)
	if d.acknowledgesClose(s, l, c.To, true) {
		l.AckedClose = d.view.Stream(c.To.Stream).Incarnation
	}
	d.setLink(s, c.To.Stream, l)
	s.interruptWake()
	return Outcome{Number: s.Number, Generation: s.Generation, Pending: s.Pending > 0}, nil
}

// CursorNotMoved returns the rejection of a Rewind or a Skip.
func CursorNotMoved(name stream.Name, reason string) *Rejection {
	return &Rejection{Code: InvalidOffset, Detail: "the cursor of stream " + quote(string(name)) + " has not moved: " + reason}
}

func (d *decision) rewind(c Rewind) (Outcome, *Rejection) {
	s, rej := d.editCursors(c.ID)
	if rej != nil {
		return Outcome{}, rej
	}
	l, linked := d.link(s.Number, c.Stream)
	state := d.view.Stream(c.Stream)
	reason := ""
	switch {
	case state == nil || !state.Exists(d.now):
		reason = "the stream does not exist"
	case !linked:
		reason = "the subscription is not linked to it"
	case c.To == nil:
		l.Acked = state.EarliestOffset()
	default:
		reason, l.Acked = d.rewindError(l, state, *c.To, c.Done), *c.To
	}
	if reason != "" {
		return Outcome{}, CursorNotMoved(c.Stream, reason)
	}
	l.AckedClose = 0
	d.setLink(s, c.Stream, d.moveCursor(s, l, l.Acked, c.Done))
	s.interruptWake()
	return Outcome{Number: s.Number, Generation: s.Generation, Pending: s.Pending > 0}, nil
}

// rewindError returns the reason why a cursor cannot move back to an offset, or "".
func (d *decision) rewindError(l Link, state *stream.State, to stream.Offset, done uint64) string {
	const unknown = "this stream did not return the offset"
	pos, at := state.Locate(to)
	cursor, known := state.Locate(l.Acked)
	switch {
	case at != stream.InStream:
		return unknown
	case pos > 0 && (known != stream.InStream || pos > cursor), pos == cursor && done > l.Done:
		return "the offset is after the cursor; only a worker moves a cursor forward"
	case (Link{Acked: to}).resume(state) != to:
		return "the data at the offset was removed; use -1 for all remaining data"
	case !d.isAppendEnd(state, pos):
		return unknown
	}
	return ""
}
