package subs

import "mainstem/stream"

// Feed is what a stream stores for its subscriptions, in addition to its state. Most streams have
// none.
type Feed struct {
	// EndsWithEvents reports that only wake events follow the last append of a client, which ends
	// at ClientEnd. Patterns ignore these events. Otherwise two pull-wake subscriptions could wake
	// each other without end.
	EndsWithEvents bool   `json:",omitempty"`
	ClientEnd      uint64 `json:",omitempty"`
	// Pass is set while the subscriptions of the stream are being updated.
	Pass *Pass `json:",omitempty"`
}

// Pass is an update of all subscriptions of a stream after appends. Each UpdateSubscriptions
// command updates a limited number of subscriptions, in the order of their numbers. An append to a
// stream with many subscriptions only starts a pass, so its cost does not depend on their number.
type Pass struct {
	From  Ends   // used by subscriptions with numbers greater than After
	To    Ends   // used by the others; set by the first UpdateSubscriptions
	After uint64 // number of the last updated subscription
	Begin uint64 // position of the cursor for new links by pattern
}

// Ends is the end of a stream, with and without the wake events after the last append of a client.
type Ends struct {
	All    uint64 // for explicit links
	Client uint64 // for links by pattern, which ignore wake events
	Closed bool   `json:",omitempty"`
}

func (e Ends) of(l Link) uint64 {
	if l.Explicit {
		return e.All
	}
	return e.Client
}

// IsZero reports whether the feed does not need to be stored.
func (f Feed) IsZero() bool { return f == Feed{} }

// ends returns the ends of a stream. They are 0 if s is nil.
func (f Feed) ends(s *stream.State) Ends {
	switch {
	case s == nil || s.SoftDeleted:
		return Ends{}
	case f.EndsWithEvents:
		return Ends{All: s.End, Client: f.ClientEnd, Closed: s.Closed}
	}
	return Ends{All: s.End, Client: s.End, Closed: s.Closed}
}

// counted returns the ends that a subscription has used to determine whether its link is pending.
func (f Feed) counted(number uint64, s *stream.State) Ends {
	switch {
	case f.Pass == nil:
		return f.ends(s)
	case number <= f.Pass.After:
		return f.Pass.To
	}
	return f.Pass.From
}

// appended returns the feed after an append that began at position at.
func (f Feed) appended(at uint64, event bool) Feed {
	switch {
	case !event:
		f.EndsWithEvents, f.ClientEnd = false, 0
	case !f.EndsWithEvents:
		f.EndsWithEvents, f.ClientEnd = true, at
	}
	return f
}

// UpdateSubscriptions updates the next subscriptions in the pass of a stream.
//
// Bound: one state, one feed, and updatesPerCommand subscriptions with their links.
type UpdateSubscriptions struct{ Stream stream.Name }

// updatesPerCommand is the maximum number of subscriptions that one UpdateSubscriptions updates.
const updatesPerCommand = 256

// updateSubscriptions updates the next subscriptions in the pass of a stream.
func (d *decision) updateSubscriptions(c UpdateSubscriptions) Outcome {
	feed, state := d.view.Feed(c.Stream), d.view.Stream(c.Stream)
	if feed.Pass == nil {
		return Outcome{}
	}
	pass := *feed.Pass
	if pass.After == 0 {
		pass.To = d.passEnds(feed, state)
	}
	links := d.view.LinksOf(c.Stream, pass.After, updatesPerCommand)
	matches := d.view.MatchingSubscriptions(c.Stream, pass.After, updatesPerCommand)
	updated := 0
	for ; updated < updatesPerCommand && len(links)+len(matches) > 0; updated++ {
		linked := len(links) > 0 && (len(matches) == 0 || links[0].Number <= matches[0])
		if linked {
			pass.After = links[0].Number
			link := links[0].Link
			d.recount(c.Stream, links[0], link.isPending(pass.From, state), link.isPending(pass.To, state))
			if pass.To.Closed && !pass.From.Closed {
				d.recordClose(c.Stream, links[0])
			}
			links = links[1:]
		} else {
			pass.After = matches[0]
			d.linkMatch(pass.After, c.Stream, pass.Begin, pass.To)
		}
		if len(matches) > 0 && matches[0] == pass.After {
			matches = matches[1:]
		}
	}
	feed.Pass = &pass
	if updated < updatesPerCommand {
		feed.Pass = nil
		if d.passEnds(feed, state) != pass.To { // appends during the pass require another one
			feed.Pass = &Pass{From: pass.To, Begin: pass.To.All}
		}
	}
	d.change.Feeds = append(d.change.Feeds, FeedChange{Name: c.Stream, Feed: feed})
	return Outcome{More: feed.Pass != nil}
}

// linkMatch links a subscription to a stream that its pattern matches. It does nothing if the
// subscription is newer than the stream and is still being created, because a Continue links the
// stream.
func (d *decision) linkMatch(number uint64, name stream.Name, begin uint64, to Ends) {
	s, state := d.edit(number), d.view.Stream(name)
	if s == nil || s.Linking && s.Changing == nil && s.isNewMatch(name, state) {
		return
	}
	d.linkByPattern(s, name, state, begin, to)
}

// linkByPattern adds the link to a stream that has changed from position begin on.
func (d *decision) linkByPattern(s *Subscription, name stream.Name, state *stream.State, begin uint64, to Ends) {
	l := Link{WakeOn: s.Config.WakeOn, Acked: state.OffsetAt(begin)}
	if s.FromStart && s.isNewMatch(name, state) { // No Continue has reached the stream yet.
		l.Acked = state.EarliestOffset()
	}
	if to.Closed {
		l = s.markClose(l)
	}
	isPending := l.isPending(to, state)
	d.putLink(s, name, d.countPending(s, name, l, false, isPending), isPending)
}

// recount updates the pending links of a subscription if the state of its link has changed.
func (d *decision) recount(name stream.Name, l StreamLink, before, after bool) {
	if before == after {
		return
	}
	if s := d.edit(l.Number); s != nil {
		link := d.countPending(s, name, l.Link, before, after)
		if s.Queue.State != NoQueue {
			d.putLink(s, name, link, after)
		}
	}
}
