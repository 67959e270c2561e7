package stream

import (
	"encoding/binary"
	"fmt"
)

// bundleMarker is the first byte of a log entry that contains several envelopes: the batches of
// different nodes that the leader writes together. An entry with one envelope begins with a feature
// level, and no feature level has this value.
//
//	marker 1 | count x { length 4 | envelope }
const bundleMarker = 0xb1

// limitedBundleMarker is the first byte of a bundle with CountLimits, which requires BoundsFeatureLevel.
// The header of an envelope has no room for them, and nodes of all versions forward the same header.
//
//	marker 1 | streams 8 | forks 8 | producers 8 | count x { length 4 | envelope }
const (
	limitedBundleMarker    = 0xb2
	limitedBundleHeaderLen = 1 + 3*8
)

// Bundle returns a log entry that contains the given envelopes. If there is only one, Bundle
// returns it without a copy.
func Bundle(envelopes [][]byte) []byte {
	if len(envelopes) == 1 {
		return envelopes[0]
	}
	return bundleAfter([]byte{bundleMarker}, envelopes)
}

// BundleWithLimits is like Bundle, but adds limits if all members support them at their feature level.
func BundleWithLimits(envelopes [][]byte, l CountLimits, level byte) []byte {
	if level < BoundsFeatureLevel || l == (CountLimits{}) {
		return Bundle(envelopes)
	}
	header := [limitedBundleHeaderLen]byte{limitedBundleMarker}
	binary.BigEndian.PutUint64(header[1:], l.Streams)
	binary.BigEndian.PutUint64(header[9:], l.Forks)
	binary.BigEndian.PutUint64(header[17:], l.Producers)
	return bundleAfter(header[:], envelopes)
}

// NeedsCountLimits reports whether a command of an envelope can add a stream or a producer.
func NeedsCountLimits(envelope []byte) bool {
	for commands := envelope[min(len(envelope), envelopeHeaderLen):]; len(commands) > 0; {
		command, rest, err := cutCommand(commands)
		d := decoder{b: command}
		kind := commandKind(d.byte())
		d.bytes() // the name
		if err != nil || kind == kindCreate || kind == kindAppend && d.byte()&(flagProducer|flagCreate) != 0 {
			return true
		}
		commands = rest
	}
	return false
}

func bundleAfter(header []byte, envelopes [][]byte) []byte {
	n := len(header)
	for _, e := range envelopes {
		n += 4 + len(e)
	}
	entry := append(make([]byte, 0, n), header...)
	for _, e := range envelopes {
		entry = binary.BigEndian.AppendUint32(entry, uint32(len(e)))
		entry = append(entry, e...)
	}
	return entry
}

// Unbundle returns the content of a bundle for NextEnvelope. ok is false if the entry is a single
// envelope.
func Unbundle(entry []byte) (envelopes []byte, ok bool) {
	switch {
	case hasCountLimits(entry):
		return entry[limitedBundleHeaderLen:], true
	case len(entry) > 0 && entry[0] == bundleMarker:
		return entry[1:], true
	}
	return nil, false
}

// EntryCountLimits returns the limits that BundleWithLimits has added to a log entry, or no limits.
func EntryCountLimits(entry []byte) CountLimits {
	if !hasCountLimits(entry) {
		return CountLimits{}
	}
	return CountLimits{
		Streams:   binary.BigEndian.Uint64(entry[1:]),
		Forks:     binary.BigEndian.Uint64(entry[9:]),
		Producers: binary.BigEndian.Uint64(entry[17:]),
	}
}

func hasCountLimits(entry []byte) bool {
	return len(entry) >= limitedBundleHeaderLen && entry[0] == limitedBundleMarker
}

// EntryFeatureLevel returns the highest feature level of the envelopes in a log entry, or 0 if the entry
// is malformed.
func EntryFeatureLevel(entry []byte) (level byte) {
	if forEachEnvelope(entry, func(envelope []byte) { level = max(level, envelope[0]) }) != nil {
		return 0
	}
	return level
}

// NextEnvelope returns the first envelope of a bundle, and the rest.
func NextEnvelope(envelopes []byte) (envelope, rest []byte, err error) {
	if envelope, rest, err = cutCommand(envelopes); err != nil {
		return nil, nil, fmt.Errorf("bundle: %w", err)
	}
	return envelope, rest, nil
}
