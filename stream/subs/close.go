package subs

import "mainstem/stream"

// WakeOn selects the changes of a stream that make its link pending. It is stored: only add values at
// the end.
type WakeOn uint8

const (
	OnAppend        WakeOn = iota // as in the protocol
	OnAppendOrClose               // also a close without data
	OnClose                       // only the close
)

// ParseWakeOn parses the member wake_on of a request. nil selects OnAppend.
func ParseWakeOn(events []string) (WakeOn, *Rejection) {
	appends, closes := events == nil, false
	for _, event := range events {
		switch event {
		case "append":
			appends = true
		case "close":
			closes = true
		default:
			return 0, invalid("wake_on contains the unknown event " + quote(event) + `; use "append", "close", or both`)
		}
	}
	switch {
	case appends && closes:
		return OnAppendOrClose, nil
	case closes:
		return OnClose, nil
	case appends:
		return OnAppend, nil
	}
	return 0, invalid(`wake_on is empty; use "append", "close", or both`)
}

// Events returns the form of ParseWakeOn.
func (w WakeOn) Events() []string {
	switch w {
	case OnAppendOrClose:
		return []string{"append", "close"}
	case OnClose:
		return []string{"close"}
	}
	return []string{"append"}
}

// Closes reports whether the command closed the stream, or created a closed one.
func (u *StreamUpdate) Closes() bool {
	return u.After != nil && u.After.Closed && !u.After.SoftDeleted &&
		(u.Before == nil || !u.Before.Closed || u.Before.Incarnation != u.After.Incarnation)
}

// seesCloses reports whether the command has a feature level at which a close concerns subscriptions.
func (d *decision) seesCloses() bool { return d.view.FeatureLevel() >= stream.PositionsFeatureLevel }

// passEnds returns the ends of a stream as a Pass stores them.
func (d *decision) passEnds(f Feed, s *stream.State) Ends {
	e := f.ends(s)
	e.Closed = e.Closed && d.seesCloses()
	return e
}

// markClose records in a link that its stream was closed while a worker can have the list of the
// streams. An announced wake has no such list yet.
func (s *Subscription) markClose(l Link) Link {
	if l.WakeOn != OnAppend && s.WakeID != "" && s.Phase != Announced {
		l.ClosedDuring = s.Generation
	}
	return l
}

// recordClose stores the result of markClose for an existing link.
func (d *decision) recordClose(name stream.Name, l StreamLink) {
	if s := d.view.SubscriptionByNumber(l.Number); s != nil && s.markClose(l.Link) != l.Link {
		link, _ := d.link(l.Number, name) // It can have a new rank.
		d.change.Links = append(d.change.Links, LinkChange{Number: l.Number, Name: name, Link: s.markClose(link)})
	}
}

// acknowledgesClose reports whether a valid cursor also acknowledges the close of its stream. A close
// without data does not move the tail, so the tail alone is sufficient only if the wake has reported
// the close. The response of a webhook and a lenient acknowledgement state this in each cursor.
func (d *decision) acknowledgesClose(s *Subscription, l Link, c Cursor, isStated bool) bool {
	state := d.view.Stream(c.Stream)
	if l.WakeOn == OnAppend || !state.Closed {
		return false
	}
	if pos, at := state.Locate(c.Offset); at != stream.InStream || pos != state.End {
		return false
	}
	return c.Closed ||
		!isStated && l.ClosedDuring != s.Generation && d.view.Feed(c.Stream).counted(s.Number, state).Closed
}
