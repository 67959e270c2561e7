package client

import (
	"math"
	"time"
)

const paceDecay = 0.75

// pace is a moving average of the messages that the handler finishes in one time slice. It sizes the batches of a fetch,
// because the messages that a time slice does not reach are downloaded again.
type pace struct{ messages, slices float64 }

// record adds a batch. One that ran out of messages has used only a fraction of its time slice.
func (p *pace) record(messages uint64, elapsed time.Duration) {
	p.messages = p.messages*paceDecay + float64(messages)
	p.slices = p.slices*paceDecay + min(float64(elapsed)/float64(consumerBeat), 1)
}

// limit returns enough messages for two time slices, in whole calls.
func (p *pace) limit(callSize int) int {
	if p.slices == 0 {
		return batchMessagesMax
	}
	calls := max(1, math.Round(2*p.messages/p.slices/float64(callSize)))
	return int(min(calls*float64(callSize), batchMessagesMax))
}
