package client

import (
	"math"
	"time"
)

const paceDecay = 0.75

// pace is a moving average of the messages that the handler finishes in one turn. It sizes the batches of a fetch,
// because the messages that a turn does not reach are downloaded again.
type pace struct{ messages, turns float64 }

// record adds a batch. One that ran out of messages has used only a fraction of its turn.
func (p *pace) record(messages uint64, elapsed time.Duration) {
	p.messages = p.messages*paceDecay + float64(messages)
	p.turns = p.turns*paceDecay + min(float64(elapsed)/float64(consumerBeat), 1)
}

// limit returns enough messages for two turns, in whole calls.
func (p *pace) limit(callSize int) int {
	if p.turns == 0 {
		return batchMessagesMax
	}
	calls := max(1, math.Round(2*p.messages/p.turns/float64(callSize)))
	return int(min(calls*float64(callSize), batchMessagesMax))
}
