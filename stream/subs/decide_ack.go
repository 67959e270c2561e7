package subs

import "mainstem/stream"

// ack implements the acknowledgement of §7.1 and §7.2. It moves all cursors or none.
func (d *decision) ack(c Ack) (Outcome, *Rejection) {
	s, rej := d.editWake(c.Number, c.Generation, c.WakeID)
	if rej != nil {
		return Outcome{}, rej
	}
	if !c.WebhookResponse {
		if rej := d.checkToken(s, c.Endpoint, c.Token); rej != nil {
			return Outcome{}, rej
		}
	}
	// All cursors are checked before one is moved. If a stream occurs twice, its second cursor is
	// checked against the first.
	moves, rej := d.checkCursors(s, c.Acks, c.WebhookResponse || c.Lenient)
	if rej != nil {
		return Outcome{}, rej
	}
	if s.Queue.State != NoQueue && s.Pending > 0 && !c.Done {
		d.advanceHead(s)
	}
	for _, m := range moves {
		m.link.Rank = 0 // A link that is still pending goes to the end of the queue.
		d.setLink(s, m.name, m.link)
		s.Group.IsFetched = false
	}
	out := Outcome{Number: s.Number, Generation: s.Generation}
	if s.Config.Kind == Webhook {
		s.resetFailures()
		s.Phase = Accepted
	}
	if !c.Done && !d.ignoresPause(s, &c) {
		s.extendLease(d.now)
		return out, nil
	}
	s.endWake()
	out.Pending = s.ReadyLinks() > 0 && !s.IsPaused()
	return out, nil
}

// checkToken checks the endpoint and the generation of the token. Its signature was checked before.
func (d *decision) checkToken(s *Subscription, endpoint Kind, token uint64) *Rejection {
	switch {
	case endpoint != s.Config.Kind:
		return invalid("the subscription is of type " + s.Config.Kind.String() +
			"; use callback for webhooks, and ack or release for pull-wake")
	case token != s.Generation:
		return &Rejection{Code: Fenced, Generation: s.Generation}
	}
	return nil
}

// cursorMove is a link after an acknowledgement.
type cursorMove struct {
	name stream.Name
	link Link
}

// checkCursors returns the cursor moves of an acknowledgement. It rejects the first invalid cursor,
// or ignores invalid cursors if lenient is true.
func (d *decision) checkCursors(s *Subscription, acks []Cursor, lenient bool) ([]cursorMove, *Rejection) {
	moves := make([]cursorMove, 0, len(acks))
	latest := make(map[stream.Name]Link, len(acks))
	for _, c := range acks {
		l, linked := latest[c.Stream]
		if !linked {
			l, linked = d.link(s.Number, c.Stream)
		}
		reason := "the subscription is not linked to it"
		if linked {
			reason = d.cursorError(l, c)
		}
		switch {
		case reason == "":
			closes := d.acknowledgesClose(s, l, c, lenient)
			if closes || c.Offset != l.Acked {
				l = d.moveCursor(s, l, c.Offset, 0)
			}
			if closes {
				l.AckedClose = d.view.Stream(c.Stream).Incarnation
			}
			latest[c.Stream] = l
			moves = append(moves, cursorMove{c.Stream, l})
		case !lenient:
			return nil, &Rejection{Code: InvalidOffset,
				Detail: "the acknowledgement of stream " + quote(string(c.Stream)) +
					" was rejected, and no cursor has moved: " + reason}
		case l.Rank != 0 && d.view.Stream(c.Stream).Exists(d.now):
			moves = append(moves, cursorMove{c.Stream, l}) // The worker needs the valid cursor.
		}
	}
	return moves, nil
}

// cursorError returns the reason why a cursor cannot move, or "".
func (d *decision) cursorError(l Link, c Cursor) string {
	state := d.view.Stream(c.Stream)
	if state == nil || !state.Exists(d.now) {
		return "the stream was deleted or has expired"
	}
	if c.Offset == l.Acked {
		return ""
	}
	pos, at := state.Locate(c.Offset)
	switch at {
	case stream.InStream:
	case stream.BeyondTail, stream.NewerIncarnation:
		return "the offset is beyond the tail of the stream"
	default:
		return "this stream did not return the offset"
	}
	before, known := state.Locate(l.Acked)
	switch {
	case known == stream.InStream && pos < before:
		return "the offset is before the cursor, which cannot move back"
	case !d.isAppendEnd(state, pos):
		return "this stream did not return the offset"
	}
	return ""
}

// isAppendEnd reports whether an append ends at a position. It accepts all positions in removed data.
func (d *decision) isAppendEnd(state *stream.State, pos uint64) bool {
	return pos <= state.Earliest || pos == state.End || d.view.IsAppendEnd(state.StoredOffsetAt(pos).Incarnation, pos)
}

// release implements the release of §7.2.
func (d *decision) release(c Release) (Outcome, *Rejection) {
	s, rej := d.editWake(c.Number, c.Generation, c.WakeID)
	if rej != nil {
		return Outcome{}, rej
	}
	if rej := d.checkToken(s, PullWake, c.Token); rej != nil {
		return Outcome{}, rej
	}
	s.endWake()
	return Outcome{Number: s.Number, Generation: s.Generation, Pending: s.ReadyLinks() > 0}, nil
}
