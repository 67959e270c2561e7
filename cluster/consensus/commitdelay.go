package consensus

import (
	"sync"
	"time"
)

const (
	// A log entry costs all nodes together about as much as twenty commands. So a batch with
	// delayCommandsMax commands is not delayed, and a delay is not useful for fewer than
	// delayCommandsMin commands.
	delayCommandsMax = 32
	delayCommandsMin = 4
	// delayMax is the longest delay for clients that wait for each result. They need less to send the next command.
	delayMax = time.Millisecond
	// skipMax limits the number of batches that are not delayed after useless delays.
	skipMax = 64
)

// commitDelay delays a batch until it has as many commands as were recently processed together.
// Without the delay, small groups of commands would each need their own log entry.
// docs/design/raft.md has the reasons.
//
// The limit of the delay depends on the writers. A batch of paced appends waits until one gap after the previous
// batch; see paceTable.
//
// Every other batch waits up to delayMax. If that is useless, the next such batches are not delayed: one, three, seven,
// and so on. A useful delay halves this number. The lock of the batcher guards all fields.
type commitDelay struct {
	gap      time.Duration // no append is paced unless it is positive
	expected int           // number of commands that were recently processed together
	paced    int           // the same for batches of paced appends
	sent     time.Time     // of the previous batch
	skip     int           // batches that are not delayed
	lastSkip int           // value of skip after the last delay
	awaited  int           // commands for which the delayed batch waits; 0 if no batch is delayed
	arrived  chan struct{} // receives a value when the delay can end; nil before the first delay

	streams paceTable
}

// fillFunc returns the number of commands in a batch, and whether it should not be delayed any longer.
type fillFunc func() (commands int, complete bool)

func (f fillFunc) reached(want int) bool {
	commands, complete := f()
	return complete || commands >= want
}

// classify counts the paced appends in a new envelope of b.
func (d *commitDelay) classify(b *batch, envelope []byte) {
	if d.gap > 0 {
		d.streams.arrived(b, envelope, d.gap)
	}
}

// notify is called after an arrival. It wakes the goroutine of a delayed batch only if the delay can end.
func (d *commitDelay) notify(fill fillFunc) {
	if d.awaited == 0 || !fill.reached(d.awaited) {
		return
	}
	select {
	case d.arrived <- struct{}{}:
	default:
	}
}

// wait delays b. There is no delay while commands are in flight, because they delay the batch
// anyway. The caller holds mu, and wait releases it during the delay.
func (d *commitDelay) wait(mu *sync.Mutex, b *batch, fill fillFunc, inFlight int) {
	canWait := func(want int) bool { return inFlight == 0 && want >= delayCommandsMin && !fill.reached(want) }
	if b.isPaced() && canWait(d.paced) {
		b.inGap = true
		if !d.waitFor(mu, fill, d.paced, d.gap-time.Since(d.sent)) {
			d.paced = decayed(d.paced)
		}
		b.inGap = b.isPaced() // After another command, the batch waits as if this one had come first.
	}
	switch want := min(d.expected, delayCommandsMax); {
	case b.isPaced() || !canWait(want):
	case d.skip > 0:
		d.skip--
	case d.waitFor(mu, fill, want, delayMax):
		d.lastSkip /= 2
		d.skip = d.lastSkip
	default:
		d.lastSkip = min(2*d.lastSkip+1, skipMax)
		d.skip, d.expected = d.lastSkip, 0
	}
	d.expected = max(min(b.commands, delayCommandsMax)+inFlight, decayed(d.expected))
	d.sent = time.Now()
}

func decayed(commands int) int { return commands - (commands+7)/8 }

// waitFor reports whether the batch has reached want commands within limit.
func (d *commitDelay) waitFor(mu *sync.Mutex, fill fillFunc, want int, limit time.Duration) bool {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	d.awaited = want
	if d.arrived == nil {
		d.arrived = make(chan struct{}, 1)
	}
	defer func() { d.awaited = 0 }()
	for !fill.reached(want) {
		mu.Unlock()
		expired := false
		select {
		case <-d.arrived:
		case <-timer.C:
			expired = true
		}
		mu.Lock()
		if expired {
			return false
		}
	}
	return true
}

// finished is called when b has its results. The paced appends that have arrived in the meantime raise the expected
// number, so it grows until the gap limits the batches. It never exceeds the number of writers that wait for each result.
func (d *commitDelay) finished(b *batch, queue []*batch) {
	d.streams.answered(b)
	if b.isPaced() && len(queue) > 0 {
		d.paced = max(d.paced, min(b.commands+queue[0].paced, delayCommandsMax))
	}
}
