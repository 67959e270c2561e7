package subscriptions

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"mainstem/cluster/doctor/triage"
	"mainstem/httpapi/admit"
	"mainstem/httpapi/request"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// Groups reads the consumer groups in the local database. *fsm.Machine implements it and documents the methods.
type Groups interface {
	triage.Source
	Worker(number uint64, name string) (*subs.Worker, error)
	EachWaitReason(number uint64, prefix string, visit func(name stream.Name, text string) bool) error
	WatchGroup(number uint64, worker string) (changed <-chan struct{}, workerChanged func() bool, enqueue func(subs.Demand), stop func())
	ReuseIterators() (stop func())
	IndexAt(name stream.Name, o stream.Offset) (uint64, error)
	IndexAfterAppend(name stream.Name, index uint64) (uint64, error)
	AppendTimes(name stream.Name, from stream.Offset, count uint64, visit stream.TimeVisitor) error
	FindMessage(name stream.Name, index uint64) (o stream.Offset, before uint64, err error)
}

const (
	// yieldTime is how long a failing worker leaves a ready stream to the others.
	yieldTime = 500 * time.Millisecond
	// headStart is how long a worker that has its share leaves a ready stream to the idle ones. Without it, a worker on the
	// leader nearly always wins, because the followers learn of the stream later. It is short, since idle workers can be dead.
	headStart = 20 * time.Millisecond
	// leaseCost is what one lease counts among the bytes that are on their way to the log.
	leaseCost = 256
)

// fetch is one request of a worker. It proposes a command for its acknowledgements, and otherwise only if the local replica shows
// that the command has an effect.
type fetch struct {
	*API
	c     *request.Context
	sub   *subs.Subscription // as it was at the beginning
	cmd   subs.Fetch         // the next command
	out   subs.Outcome       // of the last command
	began time.Time
	// waited is the time before the last command. The worker adds it to the time of its request to find the start of its leases.
	waited time.Duration

	queue         *fetchQueue
	worker        *subs.Worker // in the local database
	workerChanged func() bool
	enqueue       func(subs.Demand)
	yieldsSince   time.Time
	yieldsFor     time.Duration

	readTimes []appendTime // of the last readInline; the indexes count from the start of its chunk
}

// fetch responds to POST of fetch.
func (a *API) fetch(c *request.Context, _ subs.ID) (err error) {
	if a.Groups == nil {
		return errNoRoute
	}
	f := &fetch{API: a, c: c, began: time.Now()}
	q, err := parseFetch(c)
	if err != nil {
		return err
	}
	if f.sub, err = a.ofWorker(c, true); err != nil {
		return err
	}
	if f.cmd, err = a.fetchCommand(c, f.sub, q); err != nil {
		return err
	}
	if err := f.run(q.wait()); err != nil {
		return err
	}
	return f.respond(q)
}

// run returns when f.out is the response.
func (f *fetch) run(wait time.Duration) (err error) {
	changed, workerChanged, enqueue, stop := f.Groups.WatchGroup(f.sub.Number, f.cmd.Worker)
	defer stop()
	f.workerChanged, f.enqueue, f.queue = workerChanged, enqueue, f.queues.join(f.sub.Number)
	defer f.queues.leave(f.sub.Number)

	f.cmd.HasYielded = wait < yieldTime && len(f.cmd.Acks) == 0 // Such a worker yields between its requests.
	mustPropose, err := f.mustPropose()
	if mustPropose {
		err = f.propose(wait > 0 && len(f.cmd.Acks) > 0)
	}
	if len(f.cmd.Acks) == 0 && f.cmd.Stop {
		wait = 0
	} else if len(f.cmd.Acks) > 0 || f.cmd.StreamsMax == 0 {
		wait = min(wait, f.leaseTTL()/3)
	}
	f.yieldsFor = min(yieldTime, wait/2) // With a short lease period, a busy worker never waits for the whole yieldTime.
	if err != nil || f.hasNews() || wait == 0 {
		return err
	}
	return f.Readers.Await(f.c, wait, changed, f.attempt)
}

// mustPropose reports whether the request begins with a command. An unknown worker does, so that operators see it.
func (f *fetch) mustPropose() (bool, error) {
	if len(f.cmd.Acks) > 0 || f.cmd.Stop {
		return true, nil
	}
	sub, err := f.refresh()
	switch {
	case err != nil:
		return false, err
	case f.worker != nil && f.worker.Seq > f.cmd.Seq:
		return false, subs.ErrSuperseded
	}
	f.out.IsPaused = sub.IsPaused()
	return f.worker == nil || f.hasOtherLeases(sub) || f.mayLease(f.offer(sub)) || f.looksAbsent(sub), nil
}

// looksAbsent reports whether a worker must show that it is alive, because it has no free slot or the subscription is paused.
func (f *fetch) looksAbsent(sub *subs.Subscription) bool {
	return (f.cmd.StreamsMax == 0 || sub.IsPaused()) && sub.IsAbsent(f.worker, f.Replica.LatestLogTime().Add(sub.Config.LeaseTTL/2))
}

// leaseTTL returns the lease period that applied to the last command.
func (f *fetch) leaseTTL() time.Duration { return cmp.Or(f.out.LeaseTTL, f.sub.Config.LeaseTTL) }

// attempt implements live.Attempt.
func (f *fetch) attempt() (isDone bool, pause time.Duration, err error) {
	sub, err := f.refresh()
	switch {
	case err != nil || sub.Group.Version < f.out.Version:
		return false, 0, err
	case f.worker == nil || f.worker.Seq > f.cmd.Seq:
		return true, 0, nil
	case len(f.cmd.Acks) > 0 && sub.IsPaused() != f.out.IsPaused: // A busy worker must learn of it before its next call.
		f.out.IsPaused = sub.IsPaused()
		return true, 0, nil
	case f.hasOtherLeases(sub):
		err = f.propose(false)
	case sub.IsPaused() && sub.OfferedSince != 0:
		f.out.IsPaused, pause = true, sub.Config.LeaseTTL/8
		if f.looksAbsent(sub) {
			err = f.propose(false)
		}
	default:
		f.out.IsPaused = sub.IsPaused()
		f.enqueue(subs.DemandOf(f.worker, &f.cmd))
		pause, err = f.leaseInTurn(sub)
	}
	if rejection, ok := err.(*subs.Rejection); ok && rejection.Code == subs.Fenced {
		return true, 0, nil
	}
	return f.hasNews(), pause, err
}

// leaseInTurn proposes the command if there is work for it, and no other waiting request of this node has taken this work.
func (f *fetch) leaseInTurn(sub *subs.Subscription) (pause time.Duration, err error) {
	offer := f.offer(sub)
	if yield := f.yieldOf(sub, offer); yield == 0 {
		f.yieldsSince, f.cmd.HasYielded = time.Time{}, false
	} else if !f.cmd.HasYielded {
		if f.yieldsSince.IsZero() {
			f.yieldsSince = time.Now()
		}
		pause = yield - time.Since(f.yieldsSince)
		f.cmd.HasYielded = pause <= 0
	}
	if pause > 0 || !f.mayLease(offer) {
		return pause, nil
	}
	select {
	case f.queue.taken <- struct{}{}:
		defer func() { <-f.queue.taken }()
	case <-f.c.Ctx().Done():
		return 0, nil
	}
	if sub, err = f.current(); err != nil || sub.Group.Version < f.queue.version || !f.mayLease(f.offer(sub)) {
		return 0, err
	}
	err = f.propose(false)
	f.queue.version = max(f.queue.version, f.out.Version)
	return 0, err
}

// yieldOf returns how long a waiting request leaves an offer to the other workers.
func (f *fetch) yieldOf(sub *subs.Subscription, offer subs.Offer) time.Duration {
	switch kept := len(f.cmd.Acks); {
	case offer == subs.Leftover:
		return f.yieldsFor
	case f.yieldsFor < headStart: // The wait could end before the request has taken its stream.
		return 0
	case offer == subs.AnyStreams && kept > 0 && f.shareBeside(f.idleWorkers(sub), sub, kept) == 0:
		return headStart
	}
	return 0
}

func (f *fetch) offer(sub *subs.Subscription) subs.Offer {
	if f.cmd.StreamsMax == 0 {
		return subs.NoStreams
	}
	return sub.OfferTo(f.worker, &f.cmd, f.Replica.LatestLogTime())
}

func (f *fetch) mayLease(offer subs.Offer) bool {
	return offer == subs.AnyStreams || offer == subs.Leftover && f.cmd.HasYielded
}

// hasOtherLeases reports whether the valid leases of the worker can differ from those that the request keeps.
func (f *fetch) hasOtherLeases(sub *subs.Subscription) bool {
	return len(f.worker.Leases) != len(f.cmd.Acks) || len(f.cmd.Acks) > 0 && sub.Group.Revocations != f.out.Revocations
}

func (f *fetch) hasNews() bool { return len(f.out.Grants)+len(f.out.Revoked) > 0 }

// current returns the subscription in the local database.
func (f *fetch) current() (*subs.Subscription, error) {
	sub, ok := f.Subscriptions.Subscription(f.sub.ID)
	if !ok || sub.Number != f.sub.Number {
		return nil, &subs.Rejection{Code: subs.SubscriptionNotFound}
	}
	return sub, nil
}

// refresh is current, and makes f.worker at least as new as the result.
func (f *fetch) refresh() (*subs.Subscription, error) {
	sub, err := f.current()
	if err == nil && f.workerChanged() {
		f.worker, err = f.Groups.Worker(sub.Number, f.cmd.Worker)
	}
	return sub, err
}

// propose submits the command, and leaves only the kept leases for the next one. With yieldsNext, a later command of this request
// can take a stream beyond the worker's share, after the head start.
func (f *fetch) propose(yieldsNext bool) error {
	cmd, kept := f.cmd, slices.DeleteFunc(slices.Clone(f.cmd.Acks), func(a subs.LeaseAck) bool { return !a.Keep })
	share := f.fairShare(len(kept))
	if len(kept) == len(cmd.Acks) && !yieldsNext { // The idle workers can be dead, so a command that ends no lease gets at least one.
		share = max(share, 1)
	}
	cmd.StreamsMax = min(cmd.StreamsMax, share)
	waited, cost := time.Since(f.began), int64(1+len(cmd.Acks)+cmd.StreamsMax)*leaseCost
	out, err := admit.Submit(f.c.Ctx(), &f.c.Permit, cost, func(ctx context.Context) (subs.Outcome, error) { return f.submit(ctx, cmd) })
	if err != nil {
		return err
	}
	f.out, f.waited, f.yieldsSince, f.cmd.HasYielded = out, waited, time.Time{}, false
	f.cmd.Acks = kept
	return nil
}

// fairShare returns how many new leases leave an equal part of the streams to each idle worker. Otherwise one worker would keep all
// streams as long as they fit into its concurrency.
func (f *fetch) fairShare(kept int) int {
	sub, err := f.current()
	if err != nil {
		return subs.StreamsMax
	}
	idle := f.idleWorkers(sub)
	if idle > 0 {
		if _, err := f.refresh(); err == nil && f.worker != nil && len(f.worker.Leases) == 0 {
			idle-- // this worker
		}
	}
	return f.shareBeside(idle, sub, kept)
}

// idleWorkers counts the workers that are due a share, including this one if it has no lease.
func (f *fetch) idleWorkers(sub *subs.Subscription) int {
	if f.cmd.IsExclusive {
		return 0
	}
	return sub.Group.Workers - sub.Group.Busy - sub.Group.FailingWorkers
}

// shareBeside is fairShare for a known number of other idle workers. It does not reload f.worker, which can have been removed.
func (f *fetch) shareBeside(idle int, sub *subs.Subscription, kept int) int {
	if idle <= 0 {
		return subs.StreamsMax
	}
	return max((int(sub.ReadyLinks())+len(f.cmd.Acks)+idle)/(idle+1)-kept, 0)
}

// fetchQueue lets the waiting requests of one subscription propose one after the other. One message then causes one command on each
// node, however many workers wait.
type fetchQueue struct {
	taken    chan struct{}
	version  uint64 // of the group after the last proposal; guarded by taken
	requests int    // guarded by fetchQueues.mu
}

type fetchQueues struct {
	mu       sync.Mutex
	byNumber map[uint64]*fetchQueue
}

func (t *fetchQueues) join(number uint64) *fetchQueue {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byNumber == nil {
		t.byNumber = map[uint64]*fetchQueue{}
	}
	if t.byNumber[number] == nil {
		t.byNumber[number] = &fetchQueue{taken: make(chan struct{}, 1)}
	}
	t.byNumber[number].requests++
	return t.byNumber[number]
}

func (t *fetchQueues) leave(number uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byNumber[number].requests--; t.byNumber[number].requests == 0 {
		delete(t.byNumber, number)
	}
}
