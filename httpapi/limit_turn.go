package httpapi

import (
	"context"
	"net/http"
	"runtime"
	"time"
)

// A request of a signed-in user works only during its turn, and a user has few turns at a time. Each queue
// behind the handlers therefore contains only a few requests of one user: that of the processors, of the
// reads of the database, of the tier and of the log.
const (
	// turnTimeMax ends the turn of a request that still runs. Such a request usually waits for its client, for
	// a leader or for the tier, and must not stop the other requests of its user.
	turnTimeMax = 250 * time.Millisecond
	// turnUnits is the weight of a usual request. A small append has the weight 1, because the log writes many
	// of them together.
	turnUnits = 16
	// smallAppendBytesMax and usualBodyBytesMax select the weight of a request by its body.
	smallAppendBytesMax = 16 << 10
	usualBodyBytesMax   = 1 << 20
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
}

// admit counts a request of a user, and waits for its turn.
func (u *userRequest) admit(l *limits, user client, op operation, r *http.Request) error {
	if l.openRequests.try(user) != noShortage {
		return errUserRequests
	}
	u.limits, u.user, u.hasPlace, u.weight = l, user, true, turnUnits
	switch length := r.ContentLength; {
	case length < 0 || length > usualBodyBytesMax || len(r.Header[headerContentEncoding]) > 0:
		u.weight = l.turns.ofUser - turnUnits // A user sends one large body at a time.
	case op == opAppend && length <= smallAppendBytesMax:
		u.weight = 1
	}
	return u.beginTurn(r.Context())
}

// beginTurn waits for a turn until ctx ends. The request must have none.
func (u *userRequest) beginTurn(ctx context.Context) error {
	if u.limits == nil {
		return nil
	}
	turns, user, weight := u.limits.turns, u.user, u.weight
	if err := turns.acquire(ctx, user, weight); err != nil {
		return err
	}
	u.turn = time.AfterFunc(turnTimeMax, func() { turns.release(user, weight) })
	return nil
}

// endTurn ends the turn, if the request still has one.
func (u *userRequest) endTurn() {
	if u.turn != nil && u.turn.Stop() {
		u.limits.turns.release(u.user, u.weight)
	}
	u.turn = nil
}

// leavePlace is called when the request ends, or counts as a live reader from now on.
func (u *userRequest) leavePlace() {
	if u.hasPlace {
		u.hasPlace = false
		u.limits.openRequests.release(u.user, 1)
	}
}
