package subs

import (
	"slices"
	"time"

	"mainstem/stream"
)

// Fetch acknowledges the work of a worker, renews its leases, and leases further streams to it. Its outcome grants each lease
// of the worker that Acks does not mention. A retry therefore gets the leases of a lost response again.
//
// Bound: that of RunDeadlines, one worker, and four times StreamsMax links with the states of their streams. It reads twice
// StreamsMax entries of the queue, and the record before each cursor.
type Fetch struct {
	Number      uint64
	Worker      string
	Seq         uint64     `json:",omitempty"` // a lower one than the worker's last is fenced
	Generation  uint64     `json:",omitempty"` // of the wake of a webhook
	Acks        []LeaseAck `json:",omitempty"`
	StreamsMax  int        `json:",omitempty"` // of new leases
	IsExclusive bool       `json:",omitempty"`
	Stop        bool       `json:",omitempty"`
	HasYielded  bool       `json:",omitempty"` // the other workers had time to take the ready streams
	IsBinary    bool       `json:"-"`          // needs stream.BinaryLeasesFeatureLevel
}

// LeaseAck reports the progress in a leased stream.
type LeaseAck struct {
	Lease
	// The next message follows Done others after To. The zero values leave the cursor.
	To    stream.Offset `json:",omitzero"`
	Done  uint64        `json:",omitempty"`
	Error string        `json:",omitempty"` // of the next message
	Keep  bool          `json:",omitempty"` // the lease continues; never with Error
	// RetryAfter turns an Error into a timer. Below stream.TimersFeatureLevel, it only replaces the backoff, and spares the worker.
	RetryAfter time.Duration `json:",omitempty"`
}

// Grant tells a node which messages a worker gets. All offsets after From and up to To have the same incarnation, which is a
// part of the keys of the messages.
type Grant struct {
	Lease
	From, To stream.Offset
	Done     uint64 `json:",omitempty"` // finished messages after From
	Attempts uint64 `json:",omitempty"`
	Crashes  uint64 `json:",omitempty"`
	IsSingle bool   `json:",omitempty"` // the worker gets only one message
	Closed   bool   `json:",omitempty"`
	Trimmed  bool   `json:",omitempty"`
}

// Bytes returns the size of the data.
func (g *Grant) Bytes() uint64 { return g.To.Pos - g.From.Pos }

const (
	// FetchBytesMax limits the messages in the response to a Fetch.
	FetchBytesMax = 4 << 20
	// BatchBytesMin is the part of FetchBytesMax that a long stream gets at least. A Fetch leases only as many streams as fit.
	BatchBytesMin = 64 << 10
)

func (d *decision) fetch(c Fetch) (Outcome, *Rejection) {
	s := d.edit(c.Number)
	if s == nil {
		return Outcome{}, &Rejection{Code: SubscriptionNotFound}
	}
	s.Group.Version = d.allocate()
	d.expireIfDue(s)
	d.runDeadlines(s)
	before, w := d.worker(s, c.Worker), Worker{Name: c.Worker}
	switch {
	case before == nil && s.Group.Workers >= WorkersMax:
		return Outcome{}, invalid("the subscription has 4096 workers, the maximum; use one worker name for all requests of a process")
	case before == nil:
	case c.Seq < before.Seq:
		return Outcome{}, ErrSuperseded
	default:
		w = *before
	}
	w.Seq, w.ActiveAt, w.IsExclusive, w.IsStopping, w.IsBinary = c.Seq, d.now, c.IsExclusive, c.Stop, c.IsBinary
	if !d.isLevel12() {
		s.Group.FetchedAt = d.now
	}
	out := Outcome{Number: s.Number, IsPaused: s.IsPaused()}
	if s.LeaseChange.FirstTTL != 0 {
		out.LeaseTTL = s.Config.LeaseTTL
	}
	d.settleLeases(s, &w, &c, &out)
	stored := d.putWorker(s, before, w)

	limit := c.StreamsMax - len(out.Grants)
	switch offer := s.OfferTo(stored, &c, d.now); {
	case offer == Leftover && c.HasYielded:
		limit = min(limit, d.leftoverMax(s, &w))
	case offer != AnyStreams:
		limit = 0
	}
	if limit > 0 && len(out.Revoked) == 0 { // The worker first cancels its handlers, because it can get their streams again.
		d.leaseStreams(s, &w, limit, &out)
		stored = d.putWorker(s, stored, w)
	}
	out.Pending, out.Version, out.Revocations = s.OfferTo(stored, &c, d.now) == AnyStreams, s.Group.Version, s.Group.Revocations
	d.updateWake(s, &c)
	// The record of a stopped worker only fences its delayed requests. The end of a webhook's wake does that too.
	if c.Stop && len(w.Leases) == 0 && (c.Seq == 0 || s.Config.Kind == Webhook) {
		d.removeWorker(s, stored)
	}
	return out, nil
}

// ErrSuperseded rejects a Fetch that a later one has overtaken.
var ErrSuperseded = &Rejection{Code: Fenced,
	Detail: "the worker has already sent a higher seq; give each start of a process a new worker name"}

// allocate returns the next number of the replicated counter. No subscription, and no restored cluster, uses it again.
func (d *decision) allocate() uint64 {
	d.change.Allocated = max(d.change.Allocated, d.view.LastAllocated()) + 1
	return d.change.Allocated
}

// leaseStreams grants up to limit streams from the head of the queue.
func (d *decision) leaseStreams(s *Subscription, w *Worker, limit int, out *Outcome) {
	leases, nameBytes := w.room()
	limit, w.Leases = min(limit, leases), slices.Clip(w.Leases)
	var bytes uint64
	var passed []stream.Name
	var patterns Matcher
	if s.Changing != nil {
		patterns = s.Config.Patterns().Matcher()
	}
	for _, e := range d.headOfQueue(s, limit+min(s.Group.ReadySuspects, StreamsMax)) {
		l, _ := d.link(s.Number, e.Name)
		if l.QueueRank() != e.Rank { // This decision has moved it.
			continue
		}
		isFull := limit == 0 || nameBytes <= 0 || bytes+BatchBytesMin > FetchBytesMax
		if isFull || s.hasOnlySuspectsFor(w) || d.isLevel12Suspect(l) && len(out.Grants) > 0 {
			break
		}
		s.Queue.Head = max(s.Queue.Head, e.Rank)
		if s.Changing != nil && d.unlinkUnlessMatched(s, e.Name, patterns) { // The worker needs no rights for former patterns.
			continue
		}
		if l.isSuspect() && w.HasSuspect {
			passed = append(passed, e.Name)
			continue
		}
		l.Hold, l.Lease, l.At = Leased, d.allocate(), d.now
		if l.Expiries > 0 && l.SliceEnd == 0 {
			l.SliceEnd = d.now.Add(recoverySlice)
		}
		s.Group.Version, s.Group.IsFetched = l.Lease, true
		bytes += min(d.grant(s, w, e.Name, l, out).Bytes(), BatchBytesMin)
		limit, nameBytes = limit-1, nameBytes-len(e.Name)
		if d.isLevel12Suspect(l) {
			break
		}
	}
	d.returnSuspects(s, passed)
}

// grant stores a leased link, and adds it to the worker and the outcome. It moves the cursor past data that was removed.
func (d *decision) grant(s *Subscription, w *Worker, name stream.Name, l Link, out *Outcome) *Grant {
	state := d.view.Stream(name)
	if state.IsTrimmed() && l.position(state) < state.Earliest {
		l.Acked, l.Done, l.Trimmed = state.EarliestOffset(), 0, true
		l.clearAttempts()
	}
	lease, from := Lease{name, l.Lease}, l.position(state)
	to := stream.EndOfIncarnation(state, from)
	if l.Lease > d.view.LastAllocated() { // The holder of an older lease may still get an earlier response.
		l.SawClose = state.Closed && to == state.End
	}
	d.setLink(s, name, l)
	d.addLease(w, lease, l)
	out.Grants = append(out.Grants, Grant{
		Lease: lease, From: state.OffsetAt(from), To: state.OffsetAt(to), Done: l.Done,
		Attempts: l.Attempts, Crashes: l.Crashes, IsSingle: l.Singles > 0, Closed: l.SawClose, Trimmed: l.Trimmed,
	})
	return &out.Grants[len(out.Grants)-1]
}

// updateWake makes a Fetch count as the acknowledgement of the wake that it needs. Any other pull-wake subscription keeps its
// announced wake, and so causes no further events.
func (d *decision) updateWake(s *Subscription, c *Fetch) {
	switch {
	case s.Config.Kind == PullWake:
		s.resetFailures() // The worker needs no wake stream.
		if s.Config.MinInterval > 0 && s.Phase == Announced && s.Group.Busy == 0 && s.ReadyLinks() == 0 {
			s.endWake()
		}
	case s.isInWake(c.Generation):
		s.resetFailures()
		s.Phase = Accepted
		s.extendLease(d.now)
		if c.Stop && s.Group.Busy == 0 {
			s.endWake()
		}
	}
}
