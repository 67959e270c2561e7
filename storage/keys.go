package storage

import (
	"encoding/binary"
	"fmt"

	"mainstem/stream"
)

// The keys of the database. Do not change a prefix: snapshots of older versions must stay readable.
//
//	a                   the last purges; see stream.Purge
//	a b folder          block of a folder, by its digest; see blocks.go
//	a c client          number of the blocks of a client
//	a d                 number of all blocks
//	a m                 ID of the last purge that all members have completed
//	b table ...         tables of the kept segments, which differ between replicas; see segments.go
//	c incarnation end   numbers of the messages in records from before their stream had numbers
//	d incarnation pos   record: data of a stream from pos on
//	e incarnation       marker of an erased incarnation whose data forks inherit, or of an erased copy
//	f name              feed: data of a stream that subscriptions need
//	g                   Globals
//	h name              index of the streams with a writer lease
//	i incarnation id    index of the rows of a compacted stream: position of the row with this ID
//	j time folder       index of the blocks: time at which a block ends
//	k number name       link from a subscription to a stream
//	l name 0 number     link from a stream to a subscription, with its cursor
//	m incarnation pos 0 mark of a row that is kept only for forks
//	m incarnation pos 1 row: a message that compaction has kept
//	n session           session of a proposer
//	n session slot      results of a batch, with the session after it
//	n session sequence  results of a batch that has no slot
//	o incarnation       number and size of the producers of a stream
//	p incarnation id    producer
//	q time name         compaction index: time at which a stream must be compacted
//	r                   last number that was allocated before the last recovery or restore
//	r incarnation p id  message ID, by its digest, in the table that begins at position p
//	s name              state of a stream; its tail can be old, see streams.go
//	t time name         retention index: time at which a stream must be trimmed
//	u number            subscription
//	v table ...         copies that forks have made; see copies.go
//	w                   signing keys of webhooks
//	w number rank       queue of a subscription: name of a pending stream
//	w number max table  workers, deadlines, errors and named streams of a subscription; see groups.go
//	x deadline name     expiry index
//	y table ...         tables of the tier; see tier.go
//	z name              note of the tail of a stream, which differs between replicas; see tails.go
//	{                   Generations of the temporary producers
//	{ generation 0 slot page of the journal: last appends of the temporary producers of a log entry
//	{ generation id     last append of a temporary producer
//	~ number            never exists; see manifest.go
//
// Numbers are big-endian, so that keys have the same order as the numbers.
const (
	prefixPurges       = 'a'
	prefixSegments     = 'b'
	prefixNumbers      = 'c'
	prefixData         = 'd'
	prefixErased       = 'e'
	prefixFeed         = 'f'
	prefixGlobals      = 'g'
	prefixLease        = 'h'
	prefixRowIndex     = 'i'
	prefixBlockEnd     = 'j'
	prefixLinked       = 'k'
	prefixLink         = 'l'
	prefixRow          = 'm'
	prefixSession      = 'n'
	prefixUsage        = 'o'
	prefixProducer     = 'p'
	prefixCompaction   = 'q'
	prefixBranch       = 'r'
	prefixMessageID    = prefixBranch // with longer keys
	prefixStream       = 's'
	prefixTrim         = 't'
	prefixSubscription = 'u'
	prefixCopies       = 'v'
	prefixSigning      = 'w'
	prefixQueue        = prefixSigning // with longer keys
	prefixExpiry       = 'x'
	prefixTier         = 'y'
	prefixNote         = 'z'
	prefixTemporary    = '{'
	prefixFiller       = '~'
)

const dataKeyLen = 1 + 8 + 8

func appendStreamKey[S ~string](b []byte, name S) []byte {
	return append(append(b, prefixStream), name...)
}

func appendProducerKey(b []byte, incarnation uint64, id string) []byte {
	b = appendIncarnation(b, prefixProducer, incarnation)
	return append(b, id...)
}

func hasProducerID(key []byte) bool { return len(key) > 1+8 && key[0] == prefixProducer }

func appendIncarnation(b []byte, prefix byte, incarnation uint64) []byte {
	return binary.BigEndian.AppendUint64(append(b, prefix), incarnation)
}

func appendDataKey(b []byte, incarnation, pos uint64) []byte {
	return appendNumbers(append(b, prefixData), incarnation, pos)
}

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return b
}

// parseNumbers decodes the result of appendNumbers.
func parseNumbers(b []byte, numbers ...*uint64) error {
	if len(b) != 8*len(numbers) {
		return fmt.Errorf("%w: %x has the wrong length for %d numbers", ErrCorrupt, b, len(numbers))
	}
	for i, n := range numbers {
		*n = binary.BigEndian.Uint64(b[8*i:])
	}
	return nil
}

// incarnationKeys returns the range of all keys of an incarnation in a table.
func incarnationKeys(prefix byte, incarnation uint64) keyRange {
	return keyRange{appendIncarnation(nil, prefix, incarnation), appendIncarnationEnd(nil, prefix, incarnation)}
}

// recordKeys returns the range of the records that begin in a span.
func recordKeys(s stream.Span) keyRange {
	return keyRange{appendDataKey(nil, s.Incarnation, s.From), appendDataKey(nil, s.Incarnation, s.To)}
}

// appendIncarnationEnd appends the first key after all keys of an incarnation.
func appendIncarnationEnd(b []byte, prefix byte, incarnation uint64) []byte {
	if incarnation == 1<<64-1 {
		return append(b, prefix+1)
	}
	return appendIncarnation(b, prefix, incarnation+1)
}
