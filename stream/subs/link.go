package subs

import "mainstem/stream"

// Link is the connection between a subscription and a stream.
type Link struct {
	Explicit bool          // requested by name; the pattern can match the stream as well
	WakeOn   WakeOn        // of the subscription, so that an append needs only the link
	Acked    stream.Offset // the cursor: data up to this offset is processed

	// These fields are 0 unless the link is pending.
	Rank  uint64 // the place in the Queue; see QueueRank
	Round uint64 // see Rounds
	Goal  uint64 // the end of the stream when the link joined its round

	// These fields are 0 with OnAppend.
	AckedClose   uint64 // the incarnation whose close is processed
	ClosedDuring uint64 // the generation of a wake that can have reported the closed stream as open

	Work
}

// isPending reports whether the stream has data between the cursor and its end, or a close that is
// not processed, as far as WakeOn selects them. s is nil if the stream does not exist.
func (l Link) isPending(e Ends, s *stream.State) bool {
	if s == nil || s.SoftDeleted || l.Hold == Waiting {
		return false
	}
	if closed := l.WakeOn != OnAppend && e.Closed && l.AckedClose != s.Incarnation; closed || l.WakeOn == OnClose {
		return closed
	}
	return e.of(l) > l.position(s)
}

// position returns the position of the cursor in a stream.
func (l Link) position(s *stream.State) uint64 {
	pos, at := s.Locate(l.Acked)
	if at != stream.InStream { // the cursor is from an older incarnation
		return 0
	}
	return pos
}

// StreamLink is a link with the number of its subscription.
type StreamLink struct {
	Number uint64
	Link   Link
}

// LinkInfo is a link with the state of its stream.
type LinkInfo struct {
	Name      stream.Name
	Explicit  bool
	Acked     stream.Offset
	Resume    stream.Offset // where a worker reads: Acked, or the start of the data if Acked cannot be read
	Tail      stream.Offset // the zero offset if the stream does not exist
	TailIndex stream.Index
	Closed    bool
	Pending   bool
	Trimmed   bool // data after the cursor was removed
	Work      Work
}

// IsReady reports whether the link has work for a wake.
func (l LinkInfo) IsReady() bool { return l.Pending && l.Work.Hold == NotHeld }

// Info returns the link with the state of its stream. s is nil if the stream does not exist.
func (l Link) Info(name stream.Name, s *stream.State, f Feed) LinkInfo {
	info := LinkInfo{Name: name, Explicit: l.Explicit, Acked: l.Acked, Pending: l.isPending(f.ends(s), s), Work: l.Work}
	if s != nil && !s.SoftDeleted {
		info.Resume, info.Tail, info.TailIndex, info.Closed = l.resume(s), s.Tail(), s.NextIndex, s.Closed
		info.Trimmed = l.isOvertaken(s)
	}
	return info
}

// resume returns the cursor if a read of s accepts it, and otherwise the first offset that can be
// read. The cursor can belong to an earlier stream with this name, or to data that was removed.
func (l Link) resume(s *stream.State) stream.Offset {
	pos, at := s.Locate(l.Acked)
	rej := s.CheckRetained(pos)
	if s.Compaction != nil {
		_, _, _, rej = s.Compaction.Resume(l.Acked)
	}
	if at != stream.InStream || rej != nil {
		return s.EarliestOffset()
	}
	return l.Acked
}

// StreamBody is the JSON form of a link in wakes and claims (§7.1, §7.2).
type StreamBody struct {
	Path        string `json:"path"`
	LinkType    string `json:"link_type"`
	AckedOffset string `json:"acked_offset"`
	TailOffset  string `json:"tail_offset"`
	HasPending  bool   `json:"has_pending"`

	// Extensions of the protocol.
	Closed  bool `json:"closed,omitempty"`
	Trimmed bool `json:"trimmed,omitempty"`
}

// Body returns the JSON form of the link.
func (l LinkInfo) Body() StreamBody {
	return StreamBody{
		Path: string(l.Name), LinkType: l.Type(),
		AckedOffset: l.Resume.String(), TailOffset: l.Tail.String(), HasPending: l.IsReady(), Closed: l.Closed,
		Trimmed: l.Trimmed,
	}
}

// Type returns the type of the link (§6.1): "explicit", which has priority, or "glob".
func (l LinkInfo) Type() string {
	if l.Explicit {
		return "explicit"
	}
	return "glob"
}
