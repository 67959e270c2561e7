package consensus

import (
	"math"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"mainstem/stream"
)

// scratchBytesMax is the size up to which the buffers for large bodies are reused.
const scratchBytesMax = 4 << 20

// scratch has the memory for an envelope that is only checked, and then for its packed body.
type scratch struct{ b []byte }

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// unpackedBurstSeconds is how long Config.PackAboveRate can be saved up, so that a short burst is not packed.
const unpackedBurstSeconds = 64

// newUnpackedBudget returns the limiter for the medium bodies that go into tables.
func newUnpackedBudget(bytesPerSecond int64) *rate.Limiter {
	return rate.NewLimiter(rate.Limit(bytesPerSecond), int(min(bytesPerSecond*unpackedBurstSeconds, math.MaxInt)))
}

// shouldPack is true for a large body, and for a medium one beyond the budget. In tables, medium bodies take less space and
// are faster to read, but compactions rewrite them several times.
func (p *proposer) shouldPack(c stream.Command, size int) bool {
	large, _ := stream.PackableSize(c, stream.PackedBytesMin)
	return large > 0 || !p.unpacked.AllowN(time.Now(), size)
}

// pack returns a checked envelope with the packed command, or nil if a check fails. It checks the plain
// form, which saves a decompression.
func (p *proposer) pack(c stream.Command, size int, level byte) []byte {
	s := scratches.Get().(*scratch)
	if size <= scratchBytesMax {
		defer scratches.Put(s)
	}
	// Each buffer is allocated once. Garbage of this size starts a collection, which delays all other requests.
	s.b = slices.Grow(s.b[:0], size+envelopeCapacity)
	plain := stream.AppendToEnvelope(stream.NewEnvelope(s.b), c)
	stream.RaiseFeatureLevel(plain, level)
	if len(plain) > entryBytesMax || p.membership.CheckCommands(plain) != nil || p.machine.CheckEnvelope(plain) != nil {
		return nil
	}
	packed, growth := stream.Pack(c, plain)
	envelope := stream.AppendToEnvelope(stream.NewEnvelope(make([]byte, 0, len(plain)+growth)), packed)
	if len(envelope) > entryBytesMax {
		return nil
	}
	return envelope
}
