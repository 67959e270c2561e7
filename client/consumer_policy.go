package client

import "time"

// sharedTimeSlice is the time after which a shared worker gives a stream back, so that a new worker can get it.
const sharedTimeSlice = 5 * time.Second

// policy has everything in which exclusive, shared and webhook workers differ.
type policy struct {
	isExclusive bool
	token       string // of a webhook's wake

	timeSlice       time.Duration // A batch gives its stream back after this time, even if no other stream is waiting.
	finishesAppends bool          // A batch that ends early first finishes its current append.
	awaitsStrays    bool          // A call that outlasts its lease still blocks its stream, its slot and the worker's return.
	isPersistent    bool          // The worker waits for more work, and for the end of an outage.
	// mayHandOver reports whether a stopping worker lets its successor start.
	mayHandOver func(stopCondition) bool
}

type stopCondition struct{ isBusy, isHung, isDenied bool }

func consumePolicy(o ConsumeOptions) policy {
	if o.Shared {
		return policy{timeSlice: sharedTimeSlice, isPersistent: true, mayHandOver: func(stopCondition) bool { return true }}
	}
	return policy{
		isExclusive: true, timeSlice: never, finishesAppends: true, awaitsStrays: o.Timeout == 0, isPersistent: true,
		mayHandOver: func(c stopCondition) bool { return !c.isBusy || c.isHung && o.Concurrency > 1 },
	}
}

func webhookPolicy(o ConsumeOptions, token string) policy {
	p := consumePolicy(o)
	p.token, p.isPersistent = token, false
	// After a denied read, ending the wake would cause the next one at once.
	p.mayHandOver = func(c stopCondition) bool { return !c.isDenied }
	return p
}
