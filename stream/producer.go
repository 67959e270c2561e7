package stream

import "strconv"

// IntegerMax is the largest epoch or sequence number (§5.2.1). It is 2^53-1, so that JavaScript
// clients can represent it.
const IntegerMax = 1<<53 - 1

const producerIDBytesMax = 1024

// ParseInteger parses ^[0-9]+$ up to IntegerMax.
func ParseInteger(s string) (uint64, bool) {
	if s == "" {
		return 0, false
	}
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return 0, false
		}
	}
	n, err := strconv.ParseUint(s, 10, 64)
	return n, err == nil && n <= IntegerMax
}

// Producer identifies one append of an idempotent producer (§5.2.1).
type Producer struct {
	ID         string
	Epoch, Seq uint64
}

// ParseProducer parses the three producer headers. nil means that a header is absent. If all three
// are absent, it returns nil.
func ParseProducer(id, epoch, seq *string) (*Producer, error) {
	if id == nil && epoch == nil && seq == nil {
		return nil, nil
	}
	if id == nil || epoch == nil || seq == nil {
		return nil, malformed("Producer-Id, Producer-Epoch and Producer-Seq", "must be sent together",
			"send all three or none")
	}
	if *id == "" {
		return nil, malformed("Producer-Id", "is empty", "send an identifier that the producer keeps")
	}
	if len(*id) > producerIDBytesMax {
		return nil, malformed("Producer-Id", "is longer than 1024 bytes", "send a shorter identifier")
	}
	e, ok := ParseInteger(*epoch)
	if !ok {
		return nil, malformed("Producer-Epoch", "is not an integer from 0 to 9007199254740991",
			"send only digits")
	}
	s, ok := ParseInteger(*seq)
	if !ok {
		return nil, malformed("Producer-Seq", "is not an integer from 0 to 9007199254740991",
			"send only digits")
	}
	if s != 0 && IsTemporaryProducer(*id) {
		return nil, malformed("Producer-Seq", "is not 0, and the Producer-Id is that of a temporary producer",
			"raise the epoch for each append, or send an ID that does not begin with "+TemporaryProducerPrefix)
	}
	return &Producer{ID: *id, Epoch: e, Seq: s}, nil
}

// ProducerState is the epoch of a producer and the highest sequence number that a stream has
// accepted in this epoch.
type ProducerState struct{ Epoch, LastSeq uint64 }

// check applies the rules of §5.2.1. known is false if the stream has no state for this producer.
func (p Producer) check(last ProducerState, known bool) (duplicate bool, rej *Rejection) {
	switch {
	case !known && p.Seq != 0:
		return false, &Rejection{Code: ProducerGap, Expected: 0, Received: p.Seq}
	case !known:
		return false, nil
	case p.Epoch < last.Epoch:
		return false, &Rejection{Code: ProducerFenced, Epoch: last.Epoch}
	case p.Epoch > last.Epoch && p.Seq != 0:
		return false, &Rejection{Code: EpochNotAtZero, Epoch: last.Epoch}
	case p.Epoch > last.Epoch:
		return false, nil
	case p.Seq <= last.LastSeq: // the duplicate check comes before the gap check and before Stream-Seq
		return true, nil
	case p.Seq > last.LastSeq+1:
		return false, &Rejection{Code: ProducerGap, Expected: last.LastSeq + 1, Received: p.Seq}
	}
	return false, nil
}
