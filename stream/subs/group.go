package subs

import (
	"cmp"
	"slices"
	"time"

	"mainstem/stream"
)

// Group counts the workers that use Fetch, and the links that they hold. The workers themselves are on disk.
type Group struct {
	// Version rises with each Fetch, and is at least the last fencing token. It is 0 before the first one.
	Version uint64
	// IsFetched is true if the last work went to a Fetch, and not to a wake.
	IsFetched bool        `json:",omitempty"`
	Due       stream.Time `json:",omitempty"` // no Deadline is earlier; 0 without deadlines
	FetchedAt stream.Time `json:",omitempty"`

	// These omit the workers that are stopping.
	Workers        int `json:",omitempty"`
	FailingWorkers int `json:",omitempty"`
	Busy           int `json:",omitempty"` // workers with leases
	Exclusive      int `json:",omitempty"` // busy workers that keep the others out

	Held         int    `json:",omitempty"` // links with a Hold
	HeldPending  int    `json:",omitempty"` // those of Held that count as pending
	Leased       int    `json:",omitempty"` // those of Held on which a handler can run
	WaitingLinks int    `json:",omitempty"` // those of Held that are Waiting
	FailingLinks int    `json:",omitempty"`
	Revocations  uint64 `json:",omitempty"` // tells waiting workers to check their leases

	StuckLinks    int `json:",omitempty"` // those of FailingLinks with stuckFaults
	ReadySuspects int `json:",omitempty"` // suspects in the Queue
	DeferredLinks int `json:",omitempty"` // those of WaitingLinks with a reason

	TimeRepair stream.ClockRepair `json:",omitzero"` // the last one that noteTimeRepair has seen
	RetimeFrom Deadline           `json:",omitzero"` // where retime continues
}

// Worker is a process that uses Fetch. A stored Worker is never changed, only replaced.
type Worker struct {
	Name        string
	Seq         uint64      `json:",omitempty"`
	ActiveAt    stream.Time // of its last Fetch; its leases end Config.LeaseTTL later
	DeadlineAt  stream.Time `json:"TimerAt"` // A renewal leaves it, so the deadline can be early.
	IsExclusive bool        `json:",omitempty"`
	IsStopping  bool        `json:",omitempty"`
	Streak
	// Leases can name links that were revoked or removed since.
	Leases []Lease `json:",omitempty"`

	// These sum up the links of Leases.
	HasSuspect   bool        `json:",omitempty"`
	RunningSince stream.Time `json:",omitempty"` // the earliest Work.At

	IsBinary bool `json:"-"` // like its last Fetch
}

// Lease is the right of a worker to handle the next messages of a stream.
type Lease struct {
	Stream stream.Name
	Token  uint64
}

const (
	// WorkersMax limits the workers of one subscription.
	WorkersMax = 4096
	// leasedNameBytesMax limits the names in a Worker and in the result of a Fetch.
	leasedNameBytesMax = 128 << 10
	// idleWorkerTTL is how long a worker without leases is remembered at least.
	idleWorkerTTL = 2 * time.Minute
)

// room returns how many more leases the worker can hold, and how many bytes their names can have.
func (w *Worker) room() (leases, nameBytes int) {
	nameBytes = leasedNameBytesMax
	for _, l := range w.Leases {
		nameBytes -= len(l.Stream)
	}
	return StreamsMax - len(w.Leases), nameBytes
}

// addLease adds a lease to a worker. The link has another token if its stream has ended.
func (d *decision) addLease(w *Worker, lease Lease, l Link) {
	w.Leases = append(w.Leases, lease)
	if l.Lease == lease.Token && !d.isLevel12() {
		w.HasSuspect, w.RunningSince = w.HasSuspect || l.isSuspect(), earliest(w.RunningSince, l.At)
	}
}

// ReadyLinks returns the number of pending links that wait for a worker.
func (s *Subscription) ReadyLinks() uint64 { return s.Pending - uint64(s.Group.HeldPending) }

// needsWake reports whether there is work for a wake that no lease excludes. The route of a webhook uses Fetch during its
// wake, so a handler that outlasts one wake must not prevent the next.
func (s *Subscription) needsWake() bool {
	if s.IsPaused() {
		return false
	}
	switch s.Config.Kind {
	case Webhook:
		return s.ReadyLinks() > 0 && s.Group.Busy == 0
	case PullWake:
		return s.ReadyLinks() > 0 && s.Group.Leased == 0
	}
	return false
}

// Offer is what a Fetch can get.
type Offer uint8

const (
	NoStreams Offer = iota
	// Leftover is for a failing worker beside a healthy one: streams that the others have not taken; see Fetch.HasYielded.
	Leftover
	AnyStreams
)

// OfferTo returns what a worker can get, which s has counted. A node asks its replica before it proposes a Fetch, so that a
// worker without work writes nothing.
func (s *Subscription) OfferTo(w *Worker, c *Fetch, now stream.Time) Offer {
	others := s.Group
	others.countWorker(w, -1)
	leases, nameBytes := w.room()
	switch {
	case !s.hasReadyStream(), s.IsPaused(), c.Stop, leases == 0, nameBytes <= 0, s.hasOnlySuspectsFor(w),
		others.Exclusive > 0, c.IsExclusive && others.Busy > 0,
		s.Config.Kind == Webhook && !s.isInWake(c.Generation):
		return NoStreams
	case !w.mustYield(s) || others.Workers == others.FailingWorkers:
		return AnyStreams
	case len(w.Leases) > 0 && (now < w.DrainUntil || w.isLevel12Draining(s, now)):
		return NoStreams
	}
	return Leftover
}

// hasReadyStream reports whether a stream is ready, and at most a pause keeps all workers from it.
func (s *Subscription) hasReadyStream() bool {
	return s.ReadyLinks() > 0 && s.Queue.State == Ready && s.Phase != Claimed && (s.Config.MinInterval == 0 || s.WakeID != "")
}

func (s *Subscription) hasOnlySuspectsFor(w *Worker) bool {
	return w.HasSuspect && s.ReadyLinks() == uint64(s.Group.ReadySuspects)
}

func (s *Subscription) isInWake(generation uint64) bool {
	return s.WakeID != "" && s.Generation == generation
}

// countWorker adds a worker n times. w can be nil.
func (g *Group) countWorker(w *Worker, n int) {
	if w == nil || w.IsStopping {
		return
	}
	g.Workers += n
	addIf(&g.FailingWorkers, n, w.IsFailing())
	addIf(&g.Busy, n, len(w.Leases) > 0)
	addIf(&g.Exclusive, n, len(w.Leases) > 0 && w.IsExclusive)
}

// countLink adds a link n times.
func (g *Group) countLink(l Link, n int) {
	addIf(&g.Held, n, l.Hold != NotHeld)
	addIf(&g.HeldPending, n, l.Hold != NotHeld && l.Rank != 0)
	addIf(&g.Leased, n, l.Hold == Leased || l.Hold == Revoked)
	addIf(&g.WaitingLinks, n, l.Hold == Waiting)
	addIf(&g.DeferredLinks, n, l.IsDeferred)
	addIf(&g.FailingLinks, n, l.IsFailing())
	addIf(&g.StuckLinks, n, !l.IsExcused && l.Errors+l.Crashes >= stuckFaults)
	addIf(&g.ReadySuspects, n, l.isSuspect() && l.QueueRank() != 0)
}

func addIf(counter *int, n int, applies bool) {
	if applies {
		*counter += n
	}
}

// changeLink replaces or removes a link, and updates the Group.
func (d *decision) changeLink(s *Subscription, c LinkChange) {
	if g := &s.Group; g.Version != 0 {
		before, _ := d.link(c.Number, c.Name)
		g.countLink(before, -1)
		g.countLink(c.Link, 1)
		g.schedule(c.Link.DeadlineAt())
		if before.Hold == Leased && c.Link.Hold == Revoked {
			g.Revocations++
		}
	}
	d.change.Links = append(d.change.Links, c)
}

// WorkerChange replaces a worker. Before is nil for a new one, and After is nil to remove it.
type WorkerChange struct {
	Number        uint64
	Name          string
	Before, After *Worker
}

// worker returns a worker, including the changes of this decision, or nil. A decision concerns the workers of one subscription.
func (d *decision) worker(s *Subscription, name string) *Worker {
	for i := len(d.change.Workers) - 1; i >= 0; i-- {
		if c := d.change.Workers[i]; c.Name == name {
			return c.After
		}
	}
	return d.view.Worker(s.Number, name)
}

// putWorker stores a worker with a deadline for the end of its leases, or else of its record.
func (d *decision) putWorker(s *Subscription, before *Worker, w Worker) *Worker {
	if due := w.deadline(s); w.DeadlineAt == 0 || due < w.DeadlineAt {
		w.DeadlineAt = due
	}
	s.Group.schedule(w.DeadlineAt)
	d.changeWorker(s, WorkerChange{s.Number, w.Name, before, &w})
	return &w
}

func (d *decision) removeWorker(s *Subscription, w *Worker) {
	d.changeWorker(s, WorkerChange{s.Number, w.Name, w, nil})
}

func (d *decision) changeWorker(s *Subscription, c WorkerChange) {
	s.Group.countWorker(c.Before, -1)
	s.Group.countWorker(c.After, 1)
	d.change.Workers = append(d.change.Workers, c)
}

func (w *Worker) deadline(s *Subscription) stream.Time {
	if len(w.Leases) > 0 {
		oldest := slices.MinFunc(w.Leases, func(a, b Lease) int { return cmp.Compare(a.Token, b.Token) })
		return s.leaseEnd(oldest.Token, w.ActiveAt)
	}
	return w.ActiveAt.Add(idleWorkerTTL)
}
