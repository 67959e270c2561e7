package consensus

import (
	"hash/crc32"
	"time"

	"mainstem/stream"
)

const (
	// paceSlots is large enough that the streams of a few batches rarely share a slot. A shared slot only changes a delay.
	paceSlots = 8192
	// paceIntervalMax is longer than the usual time between two tokens of an answer.
	paceIntervalMax = 250 * time.Millisecond
	// idleCounter is one counter for all streams that were idle for longer. A writer can visit each of them only once.
	idleCounter = paceSlots
	// promptPercent is the part of the gap in which an append is prompt. It must include the time to send the responses
	// of a whole batch. A slower writer waits for the gap, but less than three fifths of its time.
	promptPercent = 40
	// promptsMax is the number of prompt appends in a row after which the next one comes from a writer that waits. By chance,
	// this applies to fewer than one of 500 paced appends.
	promptsMax = 6
)

// paceTable tells paced appends from those whose writers have just waited for a result. Such a writer either uses the same
// stream again, or is prompt: it reaches another stream soon after the result. docs/design/raft.md has the rules.
//
// All times are Unix times in nanoseconds.
type paceTable struct {
	// hasBatches is set if the envelopes are the batches of the nodes. A node sends its next batch as soon as it has a result,
	// so the streams of paced writers would look prompt again and again.
	hasBatches bool
	lastResult int64
	results    [paceSlots]int64 // the last one of each stream, by the hash of its name
	// prompts counts the prompt appends of each stream that have then waited for the gap. A later arrival resets it.
	prompts [paceSlots + 1]uint8
}

// arrival is a command in a batch.
type arrival struct {
	slot, counter uint16 // in results and in prompts
	isPrompt      bool
}

// arrived records the commands of a new envelope of b, and counts its paced appends.
func (p *paceTable) arrived(b *batch, envelope []byte, gap time.Duration) {
	now := time.Now().UnixNano()
	isPrompt := time.Duration(now-p.lastResult) < gap*promptPercent/100
	for name, isAppend := range stream.CommandStreams(envelope) {
		slot := uint16(crc32.ChecksumIEEE(name) % paceSlots)
		idle, counter := time.Duration(now-p.results[slot]), slot
		if isAppend && idle > paceIntervalMax {
			counter = idleCounter
		}
		b.arrivals = append(b.arrivals, arrival{slot, counter, isPrompt})
		hasWaited := idle <= gap || isPrompt && p.prompts[counter] == promptsMax && (counter == idleCounter || !p.hasBatches)
		if isAppend && !hasWaited {
			b.paced++
		}
	}
}

// answered is called when b has its results. Without a wait for the gap, batches follow each other so closely that every
// append is prompt, so these do not count.
func (p *paceTable) answered(b *batch) {
	p.lastResult = time.Now().UnixNano()
	for _, a := range b.arrivals {
		p.results[a.slot] = p.lastResult
		switch prompts := &p.prompts[a.counter]; {
		case !a.isPrompt:
			*prompts = 0
		case b.inGap && *prompts < promptsMax:
			*prompts++
		}
	}
}
