package subs

import (
	"fmt"
	"reflect"
	"slices"

	"mainstem/stream"
)

// View is the state that the rules read. It includes the effects of all earlier commands. Links and
// subscriptions are listed in the order of the subscription numbers.
type View interface {
	// SubscriptionByID returns an existing subscription, or nil.
	SubscriptionByID(ID) *Subscription
	// SubscriptionByNumber returns a subscription, which can be deleted, or nil.
	SubscriptionByNumber(number uint64) *Subscription
	// SubscriptionCount returns the number of existing subscriptions.
	SubscriptionCount() int
	// OwnerCount returns the number of existing subscriptions that a client created.
	OwnerCount(owner string) int
	// HasRoom reports whether stream.Limits.TotalBytes permits n more bytes of state.
	HasRoom(n uint64) bool

	// Link returns the link between a subscription and a stream.
	Link(number uint64, name stream.Name) (Link, bool)
	// LinksOf returns up to limit links of a stream, for subscriptions with numbers greater than
	// above. The result can include links of deleted subscriptions.
	LinksOf(name stream.Name, above uint64, limit int) []StreamLink
	// LinkCount returns the number of links of a stream.
	LinkCount(name stream.Name) int
	// LinkedStreams returns up to limit streams that a subscription is linked to, in the order of
	// their names, beginning after a name.
	LinkedStreams(number uint64, after stream.Name, limit int) []stream.Name
	// Queue returns up to limit entries of the queue of a subscription, in order. Their ranks are greater
	// than after, and at most upTo.
	Queue(number, after, upTo uint64, limit int) []QueueEntry
	// MatchingSubscriptions returns up to limit subscriptions whose pattern matches name and whose
	// number is greater than above.
	MatchingSubscriptions(name stream.Name, above uint64, limit int) []uint64
	// UnlinkedMatches returns up to limit subscriptions whose pattern matches name. If all is
	// false, the result can omit subscriptions that are linked to the stream.
	UnlinkedMatches(name stream.Name, all bool, limit int) []uint64
	// PatternCount returns the number of subscriptions with exactly this pattern.
	PatternCount(Pattern) int
	// IsWakeStream reports whether the stream is the wake stream of a subscription.
	IsWakeStream(name stream.Name) bool
	// WithWakeStream returns the subscriptions that have this wake stream.
	WithWakeStream(name stream.Name) []uint64

	// Worker returns a worker of a subscription, or nil.
	Worker(number uint64, name string) *Worker
	// Deadlines returns up to limit deadlines of a subscription from a place in the index on, in order.
	Deadlines(number uint64, from Deadline, limit int) []Deadline
	// LastTimeRepair returns the last step back of the time of the log; see stream.ClockRepairs.
	LastTimeRepair() stream.ClockRepair

	// Stream returns the state of a stream, or nil if it does not exist.
	Stream(stream.Name) *stream.State
	// StreamsAfter returns the streams whose name begins with prefix, in order, beginning after a
	// name. If there are at least limit of them, it returns at least limit, and possibly more.
	StreamsAfter(prefix string, after stream.Name, limit int) []stream.Name
	// IsAppendEnd reports whether an append that is stored under incarnation ends at pos.
	IsAppendEnd(incarnation, pos uint64) bool
	// FirstAppendAt is stream.FirstAppendAt.
	FirstAppendAt(s *stream.State, at stream.Time) uint64

	// LastAllocated returns the last number that was allocated; see stream.View.
	LastAllocated() uint64
	// BranchedAt returns the last number before the last recovery or restore; see stream.View.
	BranchedAt() uint64
	// Keys returns the signing keys, the active one last.
	Keys() []Key

	// Feed returns the feed of a stream. It is zero if the stream has none.
	Feed(stream.Name) Feed
	// FeatureLevel returns the feature level of the current command; see stream.View.
	FeatureLevel() byte
}

// Change is the effect of one command on the stored subscriptions. Package fsm stores it.
type Change struct {
	Subscriptions []*Subscription // new or replaced subscriptions
	Removed       []uint64        // deleted subscriptions without remaining links
	Links         []LinkChange    // in order; a later change of a link replaces an earlier one
	Workers       []WorkerChange  // in order
	Feeds         []FeedChange
	Event         *Event // to be appended to a wake stream
	Keys          []Key  // replaces all keys, unless nil
	Allocated     uint64 // the last allocated number; 0 for none
	LeasesExpired int    // number of leases that expired
	WakesStarted  int    // number of wakes that started
}

// LinkChange replaces or removes a link.
type LinkChange struct {
	Number     uint64
	Name       stream.Name
	Link       Link
	Removed    bool
	LacksEntry bool   // the link is explicit, and older than the NameIndex
	Error      string // replaces the last error unless it is "", which stays while the link is failing or deferred
}

// FeedChange replaces a feed. A zero Feed removes it.
type FeedChange struct {
	Name stream.Name
	Feed Feed
}

// Event is a wake in the wake stream of a pull-wake subscription.
type Event struct {
	Stream stream.Name
	Body   stream.Payload
}

// Decide executes a command at the log time now. It fills c, which must be empty, with the change,
// and returns the result.
func Decide(v View, now stream.Time, cmd Command, c *Change) Result {
	d := decision{view: v, now: now, change: c}
	var out Outcome
	var rej *Rejection
	switch cmd := cmd.(type) {
	case Create:
		out, rej = d.create(cmd)
	case Delete:
		out = d.delete(cmd)
	case AddStreams:
		out, rej = d.addStreams(cmd)
	case RemoveStream:
		out, rej = d.removeStream(cmd)
	case Claim:
		out, rej = d.claim(cmd)
	case Ack:
		out, rej = d.ack(cmd)
	case Release:
		out, rej = d.release(cmd)
	case StartWake:
		out = d.startWake(cmd)
	case RetryDelivery:
		out, rej = d.retryDelivery(cmd)
	case Delivered:
		out, rej = d.delivered(cmd)
	case DeliveryFailed:
		out, rej = d.deliveryFailed(cmd)
	case ExpireLease:
		out = d.expireLease(cmd)
	case Continue:
		out = d.continueSubscription(cmd)
	case PutKey:
		out = d.putKey(cmd)
	case UpdateSubscriptions:
		out = d.updateSubscriptions(cmd)
	case Rewind:
		out, rej = d.rewind(cmd)
	case RewindAll:
		out, rej = d.rewindAll(cmd)
	case Skip:
		out, rej = d.skip(cmd)
	case SetWebhook:
		out, rej = d.setWebhook(cmd)
	case SetPaused:
		out, rej = d.setPaused(cmd)
	case SetLease:
		out, rej = d.setLease(cmd)
	case SetPatterns:
		out, rej = d.setPatterns(cmd)
	case Fetch:
		out, rej = d.fetch(cmd)
	case RunDeadlines:
		if s := d.edit(cmd.Number); s != nil {
			d.runDeadlines(s)
		}
	default:
		panic(fmt.Sprintf("subs: no rule for %T", cmd))
	}
	d.noteOffers()
	d.removeUnchanged()
	return Result{Outcome: out, Rejection: rej}
}

// removeUnchanged removes subscriptions from the change that were read but not changed, so that a
// pointer to a published subscription remains valid until the subscription changes.
func (d *decision) removeUnchanged() {
	d.change.Subscriptions = slices.DeleteFunc(d.change.Subscriptions, func(s *Subscription) bool {
		return reflect.DeepEqual(s, d.view.SubscriptionByNumber(s.Number))
	})
}

// decision is the state of one call of Decide or DecideStreamUpdate.
type decision struct {
	view   View
	now    stream.Time
	change *Change
	edited map[uint64]*Subscription // copies that edit returned
	// lastChange has the index of the last change of each link among the first indexed elements of
	// change.Links.
	lastChange map[linkID]int
	indexed    int
}

type linkID struct {
	number uint64
	name   stream.Name
}

// edit returns a copy of a subscription that the caller may change, or nil if it does not exist or
// is deleted. The copy is part of the change.
func (d *decision) edit(number uint64) *Subscription {
	if s := d.edited[number]; s != nil {
		if s.Deleted {
			return nil
		}
		return s
	}
	s := d.view.SubscriptionByNumber(number)
	if s == nil || s.Deleted {
		return nil
	}
	next := *s
	next.limitTimes(d.now)
	d.noteTimeRepair(&next.Group)
	d.beginQueue(&next)
	d.beginNameIndex(&next, true)
	if d.edited == nil {
		d.edited = map[uint64]*Subscription{}
	}
	d.edited[number] = &next
	d.change.Subscriptions = append(d.change.Subscriptions, &next)
	return &next
}

// editByID is like edit, but finds the subscription by its ID and returns a rejection if it does
// not exist.
func (d *decision) editByID(id ID) (*Subscription, *Rejection) {
	s := d.view.SubscriptionByID(id)
	if s == nil {
		return nil, &Rejection{Code: SubscriptionNotFound}
	}
	return d.edit(s.Number), nil
}

// link returns a link, including the changes of this decision.
func (d *decision) link(number uint64, name stream.Name) (Link, bool) {
	for ; d.indexed < len(d.change.Links); d.indexed++ {
		if d.lastChange == nil {
			d.lastChange = map[linkID]int{}
		}
		c := &d.change.Links[d.indexed]
		d.lastChange[linkID{c.Number, c.Name}] = d.indexed
	}
	if i, ok := d.lastChange[linkID{number, name}]; ok {
		return d.change.Links[i].Link, !d.change.Links[i].Removed
	}
	return d.view.Link(number, name)
}

// setLink adds or replaces a link and updates the number of pending links.
func (d *decision) setLink(s *Subscription, name stream.Name, l Link) {
	before, had := d.link(s.Number, name)
	wasPending, isPending := had && d.isPending(s.Number, name, before), d.isPending(s.Number, name, l)
	l.Round, l.Goal = before.Round, before.Goal
	if wasPending && isPending && l.Acked != before.Acked && l.position(d.view.Stream(name)) >= l.Goal {
		l = d.joinRound(s, name, s.leaveRound(l))
	}
	d.putLink(s, name, d.countPending(s, name, l, wasPending, isPending), isPending)
}

// putLink stores a link that is already counted, and updates its place in the queue.
func (d *decision) putLink(s *Subscription, name stream.Name, l Link, isPending bool) {
	d.changeLink(s, LinkChange{Number: s.Number, Name: name, Link: s.Queue.place(l, isPending)})
}

// unlink removes a link and updates the number of pending links.
func (d *decision) unlink(s *Subscription, name stream.Name) {
	before, had := d.link(s.Number, name)
	if !had {
		return
	}
	d.countPending(s, name, before, d.isPending(s.Number, name, before), false)
	d.changeLink(s, LinkChange{Number: s.Number, Name: name, Removed: true})
}

// isPending reports whether the subscription counts a link as pending.
func (d *decision) isPending(number uint64, name stream.Name, l Link) bool {
	s := d.view.Stream(name)
	return l.isPending(d.view.Feed(name).counted(number, s), s)
}

// countPending updates the number of pending links after the state of one link has changed. It
// returns the link with its round.
func (d *decision) countPending(s *Subscription, name stream.Name, l Link, before, after bool) Link {
	switch {
	case !before && after:
		s.addPending(d.now, name)
		l = d.joinRound(s, name, l)
	case before && !after:
		l = s.leaveRound(l)
		s.removePending()
		s.advanceRound()
	}
	return l
}

// addLink adds a link. The existing data and an earlier close are delivered only if fromStart is true.
func (d *decision) addLink(s *Subscription, name stream.Name, explicit, fromStart bool) {
	l := Link{Explicit: explicit, WakeOn: s.Config.WakeOn}
	switch state := d.view.Stream(name); {
	case state == nil || state.SoftDeleted:
	case fromStart:
		l.Acked = state.EarliestOffset()
	default:
		l.Acked = state.Tail()
		if state.Closed && l.WakeOn != OnAppend {
			l.AckedClose = state.Incarnation
		}
	}
	d.setLink(s, name, l)
}

// pendingSearchMax limits the number of searches for a pending stream, because the log waits for
// them.
const pendingSearchMax = 4

// pendingStream returns the stream that a wake event names. It returns a pending stream if the
// search finds one, or else the stream that became pending last. The claim lists the pending
// streams.
func (d *decision) pendingStream(s *Subscription) stream.Name {
	isPending := func(name stream.Name) bool {
		l, ok := d.link(s.Number, name)
		return ok && d.isPending(s.Number, name, l)
	}
	if s.Trigger != "" && isPending(s.Trigger) {
		return s.Trigger
	}
	if s.Queue.IsComplete() {
		for _, first := range d.view.Queue(s.Number, s.Queue.Head, s.Queue.Last, 1) {
			return first.Name
		}
	}
	after := stream.Name("")
	for range pendingSearchMax {
		names := d.view.LinkedStreams(s.Number, after, streamsPerCommand)
		for _, name := range names {
			if isPending(name) {
				return name
			}
		}
		if len(names) < streamsPerCommand {
			break
		}
		after = names[len(names)-1]
	}
	return s.Trigger
}

func (d *decision) putKey(c PutKey) Outcome {
	keys, put := addKey(d.view.Keys(), c, d.now)
	if put {
		d.change.Keys = keys
	}
	if len(keys) == 0 {
		return Outcome{}
	}
	return Outcome{Kid: keys[len(keys)-1].Kid, Created: put}
}
