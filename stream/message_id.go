package stream

import (
	"encoding/binary"
	"fmt"
	"strings"
)

const (
	// MessageIDBytesMax limits an ID, without its escapes.
	MessageIDBytesMax = 1024
	// MessageIDsMax limits the IDs of one append.
	MessageIDsMax = 256

	tagMessageIDs = 24 // of an Append
)

// IDDigest replaces the text of a message ID in the log and in the database.
type IDDigest [16]byte

// MessageID identifies the next Count messages of an append, or its next Count bytes if it is not JSON.
type MessageID struct {
	Digest IDDigest
	Count  uint64 // 0 in the only ID of an append: the whole body
}

// ParseMessageID parses Stream-Message-Id.
func ParseMessageID(escaped string) (MessageID, error) {
	text, ok := unescapeQuery(strings.ReplaceAll(escaped, "+", "%2B")) // A plus sign is no space here.
	switch {
	case !ok:
		return MessageID{}, malformed("a message ID", "has an invalid escape sequence", "write a percent sign as %25")
	case text == "":
		return MessageID{}, malformed("a message ID", "is empty", "send 1 to 1024 bytes")
	case len(text) > MessageIDBytesMax:
		return MessageID{}, malformed("a message ID", "is longer than 1024 bytes", "send a shorter ID, such as a hash")
	}
	digest := DigestOf(text)
	return MessageID{Digest: IDDigest(digest[:])}, nil
}

// ParseMessageIDs parses Stream-Message-Ids, such as "a=1,b=2".
func ParseMessageIDs(list string) (ids []MessageID, err error) {
	for entry := range strings.SplitSeq(list, ",") {
		if len(ids) == MessageIDsMax {
			return nil, malformed("Stream-Message-Ids", "has more than 256 IDs", "send several appends")
		}
		text, number, _ := strings.Cut(strings.TrimSpace(entry), "=")
		id, err := ParseMessageID(text)
		if err != nil {
			return nil, err
		}
		count, ok := ParseInteger(number)
		if !ok || count == 0 {
			return nil, malformed("Stream-Message-Ids", "has an entry without a positive count", "send ID=COUNT,ID=COUNT")
		}
		ids = append(ids, MessageID{id.Digest, count})
	}
	return ids, nil
}

// CheckIDs rejects IDs that do not fit the rest of the append.
func (c *Append) CheckIDs() *Rejection {
	switch {
	case len(c.IDs) == 0:
		return nil
	case c.Producer != nil: // A duplicate would leave a gap in the producer's sequence.
		return malformed("a message ID", "was sent with producer headers", "omit them, because the ID makes a retry safe")
	case c.Body.Empty():
		return malformed("a message ID", "was sent without data", "send a body, or omit the ID")
	case len(c.IDs) == 1 && c.IDs[0].Count == 0:
		return nil
	}
	sum, want, unit := uint64(0), c.Body.Len(), "bytes"
	if c.Body.Messages != nil {
		want, unit = uint64(len(c.Body.Messages)), "messages"
	}
	for _, id := range c.IDs {
		sum += id.Count
	}
	if sum != want {
		return malformed("Stream-Message-Ids", fmt.Sprintf("counts %d %s, but the body has %d", sum, unit, want), "correct the counts")
	}
	return nil
}

func appendMessageIDs(b []byte, ids []MessageID) []byte {
	if len(ids) == 0 {
		return b
	}
	b = binary.AppendUvarint(append(b, tagMessageIDs), uint64(len(ids)))
	for _, id := range ids {
		b = binary.AppendUvarint(appendBytes(b, id.Digest[:]), id.Count)
	}
	return b
}

func (d *decoder) messageIDs() []MessageID {
	if !d.hasTag(tagMessageIDs) {
		return nil
	}
	n := d.count()
	if n == 0 || n > MessageIDsMax {
		d.fail()
		return nil
	}
	ids := make([]MessageID, n)
	for i := range ids {
		digest, count := d.bytes(), d.uvarint()
		if len(digest) != len(IDDigest{}) || count > IntegerMax || count == 0 && n > 1 {
			d.fail()
			return nil
		}
		ids[i] = MessageID{IDDigest(digest), count}
	}
	return ids
}
