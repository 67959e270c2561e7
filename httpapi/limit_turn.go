package httpapi

import (
	"context"
	"net/http"
	"runtime"
	"time"

	"mainstem/internal/tasks"
)

// A request of a signed-in user works only during its turn, and a user has few turns at a time. Each queue
// behind the handlers therefore contains only a few requests of one user: that of the processors, of the
// reads of the database, of the tier and of the log.
const (
	// turnTimeMax ends the turn of a request that still runs. Such a request usually waits for its client, for
	// a leader or for the tier, and must not stop the other requests of its user.
	turnTimeMax = 250 * time.Millisecond
	// largeTurnTimeMax replaces it for a large body, which a busy log does not write in that time.
	largeTurnTimeMax = time.Second
	// turnWaitMax limits the wait for the first turn. net/http does not notice that a client has left before the
	// body is read, so abandoned writes would stay in the queue.
	turnWaitMax = 5 * time.Second
	// turnUnits is the weight of a usual request. A small append has the weight 1, because the log writes many
	// of them together.
	turnUnits = 16
	// smallAppendBytesMax and usualBodyBytesMax select the weight of a request by its body.
	smallAppendBytesMax = 16 << 10
	usualBodyBytesMax   = 1 << 20
	// While more than crowdedRequests of a user need a turn, each turn is followed by a rest of restFactor times
	// its duration. The turns of one user are enough to occupy all processors. Each step of another request would
	// then wait for the scheduler of Go and for the garbage collector. A larger share of requests raises the number.
	crowdedRequests = 100
	restFactor      = 3
)

// userTurnUnits returns the weight of all requests that one user can run at a time.
func userTurnUnits() int { return turnUnits * max(4, runtime.GOMAXPROCS(0)) }

// userRequest is the place and the turn of a request of a signed-in user. For other clients, it is the zero
// value, whose methods do nothing.
type userRequest struct {
	limits   *limits
	user     client
	hasPlace bool
	turn     *time.Timer // ends the turn; nil without a turn
	weight   int64       // of the turn
	began    time.Time   // of the turn
}

// admit counts a request of a user, and waits for its turn.
func (u *userRequest) admit(l *limits, user client, op operation, r *http.Request) error {
	if err := l.openRequests.try(user, errUserRequests, errUserRequests); err != nil {
		// A client that repeats at once would otherwise keep the processors busy with refusals.
		_ = tasks.Sleep(r.Context(), turnTimeMax) // The response is the same if the client has left.
		return err
	}
	u.limits, u.user, u.hasPlace, u.weight = l, user, true, turnUnits
	switch length := r.ContentLength; {
	case length < 0 || length > usualBodyBytesMax || len(r.Header[headerContentEncoding]) > 0:
		u.weight = l.turns.ofUser - turnUnits // A user sends one large body at a time.
	case op == opAppend && length <= smallAppendBytesMax:
		u.weight = 1
	}
	ctx, cancel := context.WithTimeoutCause(r.Context(), turnWaitMax, errUserRequests)
	defer cancel()
	return u.beginTurn(ctx)
}

// beginTurn waits for a turn until ctx ends. The request must have none.
func (u *userRequest) beginTurn(ctx context.Context) error {
	if u.limits == nil {
		return nil
	}
	l, user, weight := u.limits, u.user, u.weight
	if err := l.turns.acquire(ctx, user, weight); err != nil {
		return err
	}
	limit := turnTimeMax
	if weight > turnUnits {
		limit = largeTurnTimeMax
	}
	u.began = time.Now()
	u.turn = time.AfterFunc(limit, func() { l.releaseTurn(user, weight, limit) })
	// A request that never blocks would end its turn before the next one starts. All requests of the user would
	// then wait in the queue of the processors, in front of other users.
	runtime.Gosched()
	return nil
}

// endTurn ends the turn, if the request still has one.
func (u *userRequest) endTurn() {
	if u.turn != nil && u.turn.Stop() {
		u.limits.releaseTurn(u.user, u.weight, time.Since(u.began))
	}
	u.turn = nil
}

// releaseTurn lets the next request of a user begin, at once or after a rest.
func (l *limits) releaseTurn(user client, weight int64, took time.Duration) {
	if l.turns.demand(user) <= max(crowdedRequests, int(l.openRequests.ofUser)/10) {
		l.turns.release(user, weight)
		return
	}
	time.AfterFunc(restFactor*took, func() { l.turns.release(user, weight) })
}

// finish is called at the end of the request. An abandoned write keeps its turn for the whole time, because its
// command can still be on its way to the log.
func (u *userRequest) finish(op operation, r *http.Request) {
	if u.turn != nil && (!op.isWrite() || r.Context().Err() == nil) {
		u.endTurn()
	}
	u.leavePlace()
}

// leavePlace is called when the request ends, or counts as a live reader from now on.
func (u *userRequest) leavePlace() {
	if u.hasPlace {
		u.hasPlace = false
		u.limits.openRequests.release(u.user, 1)
	}
}
