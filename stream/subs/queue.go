package subs

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"mainstem/stream"
)

// Queue orders the pending links of a subscription, so that a wake reads no other links. Each
// pending link has a rank, which is its place in the queue. Only putFirst reuses a rank. A link with
// a Hold has no entry, and gets a new rank afterwards.
type Queue struct {
	State      QueueState
	WalkedUpTo stream.Name `json:",omitempty"` // the last link that Filling or Rewinding has visited
	RewindTo   stream.Time `json:",omitempty"` // RewindAll.To while Rewinding
	Folder     string      `json:",omitempty"` // RewindAll.Folder
	Skips      bool        `json:",omitempty"` // RewindAll.Skips

	// No link has a rank up to Head. Reads begin after it, and so do not pass the removed entries.
	Head   uint64 `json:",omitempty"`
	Listed uint64 `json:",omitempty"` // the last wake has listed the links up to this rank
	Last   uint64 `json:",omitempty"` // the last rank that a link got
}

// QueueState is stored: only add states at the end.
type QueueState uint8

const (
	NoQueue   QueueState = iota // no command at stream.QueueFeatureLevel has used the subscription
	Filling                     // Continue adds the links that were pending before the queue existed
	Rewinding                   // Continue executes a RewindAll; no wake or lease begins
	Ready
)

// QueueEntry is a pending link in a Queue.
type QueueEntry struct {
	Rank uint64
	Name stream.Name
}

// IsWalking reports whether Continue visits the links.
func (q *Queue) IsWalking() bool { return q.State == Filling || q.State == Rewinding }

// IsComplete reports whether the queue can replace a search of all links.
func (q *Queue) IsComplete() bool { return q.State == Rewinding || q.State == Ready }

// place returns a link with a rank if it is pending, and otherwise without one.
func (q *Queue) place(l Link, isPending bool) Link {
	switch {
	case !isPending:
		l.Rank = 0
	case l.Rank == 0 && q.State != NoQueue:
		q.Last++
		l.Rank = q.Last
	}
	return l
}

// beginQueue gives a subscription its queue as soon as all members support it.
func (d *decision) beginQueue(s *Subscription) {
	switch {
	case s.Queue.State != NoQueue || d.view.FeatureLevel() < stream.QueueFeatureLevel:
	case s.Pending > 0:
		s.Queue.State = Filling
	default:
		s.Queue.State = Ready
	}
}

// requeue moves a link to the end of the queue if it has a rank.
func (d *decision) requeue(s *Subscription, name stream.Name) {
	if l, ok := d.link(s.Number, name); ok && l.Rank != 0 {
		l.Rank = 0
		d.putLink(s, name, l, true)
	}
}

// putFirst stores a released link at the head of the queue. Its last lease has moved the head, so a rank is free there.
func (d *decision) putFirst(s *Subscription, name stream.Name, l Link) {
	if q := &s.Queue; q.Head > 0 && d.isPending(s.Number, name, l) {
		l.Rank = q.Head
		q.Head--
		q.Listed = min(q.Listed, q.Head) // No wake has listed it.
	}
	d.setLink(s, name, l)
}

// headOfQueue returns the first entries: up to limit stored ones, and those that this decision has added before the next one.
func (d *decision) headOfQueue(s *Subscription, limit int) []QueueEntry {
	stored := d.view.SubscriptionByNumber(s.Number).Queue
	entries := d.view.Queue(s.Number, max(s.Queue.Head, stored.Head), stored.Last, limit)
	isAll := len(entries) < limit
	for _, c := range d.change.Links {
		if rank := c.Link.QueueRank(); rank != 0 && (isAll || rank <= stored.Head) {
			entries = append(entries, QueueEntry{rank, c.Name})
		}
	}
	slices.SortFunc(entries, func(a, b QueueEntry) int { return cmp.Or(cmp.Compare(a.Rank, b.Rank), cmp.Compare(a.Name, b.Name)) })
	return slices.Compact(entries)
}

// rotateQueue is called before a wake lists the first StreamsMax links. It moves the links to the end
// that the previous wake has listed in vain, so that streams that always fail keep no others out.
func (d *decision) rotateQueue(s *Subscription) {
	q := &s.Queue
	if q.State != Ready {
		return
	}
	waiting, last := []QueueEntry(nil), q.Last
	if s.ReadyLinks() > StreamsMax {
		waiting = d.view.Queue(s.Number, max(q.Head, q.Listed), last, StreamsMax)
	}
	for _, e := range d.view.Queue(s.Number, q.Head, q.Listed, StreamsMax) {
		d.requeue(s, e.Name)
	}
	q.Head = max(q.Head, q.Listed)
	switch {
	case s.ReadyLinks() <= StreamsMax:
		q.Listed = q.Last
	case len(waiting) == StreamsMax:
		q.Listed = waiting[StreamsMax-1].Rank
	default: // The moved links fill the list.
		q.Listed = last + uint64(StreamsMax-len(waiting))
	}
}

// advanceHead lets the head follow a worker that keeps its wake. Call it before links change.
func (d *decision) advanceHead(s *Subscription) {
	for _, first := range d.view.Queue(s.Number, s.Queue.Head, math.MaxUint64, 1) {
		s.Queue.Head = first.Rank - 1
	}
}

// walkLinks visits the next links of a subscription that is Filling or Rewinding.
func (d *decision) walkLinks(s *Subscription) {
	q := &s.Queue
	names := d.view.LinkedStreams(s.Number, max(q.WalkedUpTo, stream.Name(q.Folder)), d.stepSize())
	if q.Folder != "" && q.WalkedUpTo == "" { // A name can end with a slash.
		if _, isLinked := d.link(s.Number, stream.Name(q.Folder)); isLinked {
			names = slices.Insert(names, 0, stream.Name(q.Folder))
		}
	}
	names = slices.DeleteFunc(names, func(name stream.Name) bool { return !strings.HasPrefix(string(name), q.Folder) })
	for _, name := range names {
		q.WalkedUpTo = name
		before, _ := d.link(s.Number, name)
		l := before
		switch state := d.view.Stream(name); {
		case q.State != Rewinding || state == nil || state.SoftDeleted:
		case q.Skips:
			l = d.skipped(s, l, state, q.RewindTo)
		default:
			l = d.rewound(s, l, state, q.RewindTo)
		}
		if l != before || l.Rank == 0 && d.isPending(s.Number, name, l) {
			d.setLink(s, name, l)
		}
	}
	if len(names) < d.stepSize() {
		q.State, q.WalkedUpTo, q.RewindTo, q.Folder, q.Skips = Ready, "", 0, "", false
	}
}
