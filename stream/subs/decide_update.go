package subs

import (
	"math"
	"slices"

	"mainstem/stream"
)

// StreamUpdate describes how a command changed one stream.
type StreamUpdate struct {
	Name          stream.Name
	Before, After *stream.State // nil if the stream does not exist
	// Appended reports that the command appended data, which begins at Start. The first content of
	// a new stream counts as an append, but the inherited data of a fork does not.
	Appended  bool
	Start     uint64
	WakeEvent bool // the data is a wake event
	// IsTrim reports a stream.Trim. Retention has removed the data after RequestedStart.
	IsTrim         bool
	RequestedStart uint64
}

// Relevant reports whether the update can affect subscriptions at a feature level.
func (u *StreamUpdate) Relevant(level byte) bool {
	return u.Appended || u.Before == nil || u.After == nil || u.Before.End != u.After.End ||
		u.Before.Incarnation != u.After.Incarnation || u.Before.SoftDeleted != u.After.SoftDeleted ||
		level >= stream.PositionsFeatureLevel && u.Closes() || level >= stream.ConsumerPolicyFeatureLevel && u.onlyTrims()
}

// Ended reports whether the old stream no longer exists. There can be a new stream with the same
// name.
func (u *StreamUpdate) Ended() bool {
	return u.After == nil || u.After.SoftDeleted ||
		u.Before != nil && u.Before.Incarnation != u.After.Incarnation
}

// ImmediateUpdatesMax is the maximum number of subscriptions that an append updates itself. If
// there are more, it starts a Pass.
const ImmediateUpdatesMax = 16

// DecideStreamUpdate fills c, which must be empty, with the effects of a stream update on
// subscriptions. The View must show the stream after the update.
//
// If the stream ends, links by pattern are removed. Explicit links remain, and all data of a new
// stream with this name is pending for them. If the stream was appended to or closed and matches
// a pattern, it is linked at the position before the append (§6.2).
func DecideStreamUpdate(v View, now stream.Time, u StreamUpdate, c *Change) {
	d := decision{view: v, now: now, change: c}
	d.countLoss(&u)
	if u.onlyTrims() {
		d.forgetRemovedFailures(&u)
		d.noteOffers()
		return
	}
	ended, before := u.Ended(), v.Feed(u.Name)
	if ended && v.IsWakeStream(u.Name) {
		d.endLostWakes(u.Name)
	}
	after := before
	switch {
	case ended:
		after = Feed{}
	case u.Appended:
		after = before.appended(u.Start, u.WakeEvent)
	}
	if ended || before.Pass == nil {
		after = d.updateLinks(u, before, after)
	}
	if after != before {
		c.Feeds = append(c.Feeds, FeedChange{Name: u.Name, Feed: after})
	}
	d.noteOffers()
}

// updateLinks updates the subscriptions of a stream, or starts a pass if there are too many, and
// returns the feed. When a stream ends, all its subscriptions are updated at once.
func (d *decision) updateLinks(u StreamUpdate, before, after Feed) Feed {
	ended, limit := u.Ended(), math.MaxInt
	if !ended && !d.isConverted() {
		limit = ImmediateUpdatesMax
	}
	links := d.view.LinksOf(u.Name, 0, more(limit))
	var matches []uint64
	if len(links) <= limit {
		matches = d.newMatches(u, limit)
	}
	begin := u.Start
	if !u.Appended && u.After != nil {
		begin = u.After.End
	}
	if len(links)+len(matches) > limit {
		after.Pass = &Pass{From: d.passEnds(before, u.Before), Begin: begin}
		return after
	}
	ends := after.ends(u.After)
	for _, l := range links {
		remove := ended && !l.Link.Explicit
		wasPending := l.Link.isPending(before.counted(l.Number, u.Before), u.Before)
		next := l.Link
		if ended { // A timer ends with its stream.
			next.Work = Work{}
		}
		isPending := !remove && next.isPending(ends, u.After)
		d.recount(u.Name, l, wasPending, isPending)
		if ended && wasPending && isPending && l.Link.Rank != 0 { // A worker must learn of the new stream.
			if s := d.edit(l.Number); s != nil {
				link := d.joinRound(s, u.Name, s.leaveRound(l.Link))
				link.Rank = 0
				d.putLink(s, u.Name, link, true)
			}
		}
		if !remove && u.Closes() {
			d.recordClose(u.Name, l)
		}
		if remove || ended && l.Link.Work != (Work{}) {
			d.endLink(l.Number, u.Name, isPending)
		}
	}
	for _, number := range matches {
		if s := d.edit(number); s != nil {
			d.linkByPattern(s, u.Name, u.After, begin, ends)
		}
	}
	return after
}

// endLink removes the link to a stream that has ended. An explicit link stays for the next stream, and only loses its Work.
func (d *decision) endLink(number uint64, name stream.Name, isPending bool) {
	s := d.edit(number)
	if s == nil {
		return
	}
	if l, _ := d.link(number, name); l.Explicit {
		l.Work, l.Rank = Work{}, 0
		d.putLink(s, name, l, isPending)
	} else {
		d.changeLink(s, LinkChange{Number: number, Name: name, Removed: true})
	}
}

// newMatches returns the subscriptions whose pattern matches a stream after an append or a close, but
// that are not linked to it yet. If there are more than limit, the result has more than limit elements.
func (d *decision) newMatches(u StreamUpdate, limit int) []uint64 {
	changed := u.Appended || u.Closes() && d.seesCloses()
	if !changed || u.WakeEvent || u.After == nil || u.After.SoftDeleted || d.isHiddenFromPatterns(u.Name) {
		return nil
	}
	ended := u.Ended()
	matches := d.view.UnlinkedMatches(u.Name, ended, more(2*min(limit, math.MaxInt/2))) // some can be linked
	return slices.DeleteFunc(matches, func(number uint64) bool {
		l, linked := d.view.Link(number, u.Name)
		return linked && !(ended && !l.Explicit)
	})
}

// more returns a limit with which a result shows whether there are more than n elements.
func more(n int) int {
	if n > math.MaxInt/4 {
		return math.MaxInt
	}
	return n + 1
}

// endLostWakes ends wakes whose event was deleted with the wake stream before a worker claimed
// them. If links are pending, another wake starts when the wake stream exists again.
func (d *decision) endLostWakes(wakeStream stream.Name) {
	for _, number := range d.view.WithWakeStream(wakeStream) {
		if s := d.view.SubscriptionByNumber(number); s != nil && s.Phase == Announced {
			d.edit(number).endWake()
		}
	}
}
