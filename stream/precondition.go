package stream

import (
	"encoding/binary"
	"hash/crc32"
)

// Precondition is what a request requires of its stream (RFC 9110 §13.1). A command with a false precondition
// changes nothing.
type Precondition struct {
	Incarnation uint64 // Stream-Incarnation; 0 for any
	Match       Tag    // If-Match
	NoneMatch   Tag    // If-None-Match
}

// Tag describes the state of a stream that a client has seen. The zero value means that there is no tag.
type Tag struct {
	Kind   TagKind
	Tail   Offset // the zero offset means an empty stream; an EntityTag has the newest number of the stream
	Start  uint64 // EntityTag: the position of the first data
	Closed bool   // EntityTag
	Policy uint64 // EntityTag: see Info.PolicyHash
}

// PolicyHash identifies the policy and the labels in entity tags. It is 0 unless the policy has changed or the stream
// has labels. Commands contain it, so its computation must stay the same.
func (i *Info) PolicyHash() uint64 {
	if !i.PolicyChanged && i.Labels == "" {
		return 0
	}
	policy := appendPolicy(make([]byte, 0, 96), i.Policy)
	return uint64(crc32.ChecksumIEEE(appendLabels(policy, i.Labels))) + 1
}

// TagKind is the form of a Tag.
type TagKind uint8

// The forms of a Tag.
const (
	NoTag     TagKind = iota
	AnyTag            // *
	OffsetTag         // an offset in quotes
	EntityTag         // the ETag of a response
)

// Check returns a rejection if the precondition is false. i is nil if the stream does not exist.
func (c *Precondition) Check(i *Info) *Rejection {
	switch {
	case c.Incarnation != 0 && (i == nil || !i.HasIncarnation(c.Incarnation)):
		return &Rejection{Code: Replaced}
	case i == nil && c.Match.Kind != NoTag:
		return &Rejection{Code: ConditionFailed,
			Detail: "the stream does not exist, and If-Match requires it; nothing was written; omit the header to create it"}
	case i == nil:
		return nil
	case c.Match.Kind == EntityTag && c.Match.Policy != i.PolicyHash():
		what := "the lifetime or the retention" // Replicas store the text, so it stays the same below LabelsFeatureLevel.
		if i.Labels != "" {
			what = "a label, " + what
		}
		return &Rejection{Code: TailMoved, Next: i.Tail, Detail: what + " has changed since the " +
			"ETag in If-Match; nothing was written; get the current ETag with HEAD"}
	case c.Match.Kind != NoTag && !c.Match.Matches(i):
		return &Rejection{Code: TailMoved, Next: i.Tail}
	case c.NoneMatch.Matches(i):
		return &Rejection{Code: ConditionFailed}
	}
	return nil
}

// Matches reports whether the tag describes a stream.
func (t Tag) Matches(i *Info) bool {
	switch t.Kind {
	case OffsetTag:
		return t.Tail.Pos == i.Tail.Pos && (t.Tail.IsZero() || t.Tail.Incarnation == i.Tail.Incarnation)
	case EntityTag:
		return t.Tail.Pos == i.Tail.Pos && t.Tail.Incarnation == i.NewestIncarnation() &&
			t.Closed == i.Closed && t.Start >= i.Earliest.Pos && t.Policy == i.PolicyHash()
	}
	return t.Kind == AnyTag
}

// checkState is Check for a state. c and s can be nil.
func (c *Precondition) checkState(s *State) *Rejection {
	switch {
	case c == nil:
		return nil
	case s == nil:
		return c.Check(nil)
	}
	info := s.Info()
	return c.Check(&info)
}

// needsStream reports whether the precondition is false for a missing stream. c can be nil.
func (c *Precondition) needsStream() bool { return c.checkState(nil) != nil }

// matching is like existing, but also checks a precondition. The rejection of a missing stream comes first
// (RFC 9110 §13.2.1).
func (d *decision) matching(name Name, c *Precondition) (*State, *Rejection) {
	s, rej := d.existing(name)
	if rej != nil {
		return nil, rej
	}
	return s, d.checkPrecondition(c, s)
}

// checkPrecondition is checkState with the rules of the current feature level.
func (d *decision) checkPrecondition(c *Precondition, s *State) *Rejection {
	if d.isReplaced(c, s) {
		return &Rejection{Code: Replaced}
	}
	return c.checkState(s)
}

// isReplaced reports whether a precondition, which can be nil, names another stream.
func (d *decision) isReplaced(c *Precondition, s *State) bool {
	if c == nil || c.Incarnation == 0 || c.Incarnation == s.Incarnation {
		return false
	}
	info := s.Info()
	return d.view.FeatureLevel() < AliasPreconditionFeatureLevel || !info.HasIncarnation(c.Incarnation)
}

// PreconditionOf returns the precondition of a command, or nil.
func PreconditionOf(cmd Command) *Precondition {
	switch c := cmd.(type) {
	case Create:
		return c.If
	case Append:
		return c.If
	case Delete:
		return c.If
	case Trim:
		return c.If
	case Erase:
		return c.If
	case SetPolicy:
		return c.If
	case SetLabels:
		return c.If
	}
	return nil
}

// WithPrecondition returns a command with another precondition, or nil if the command cannot have one.
func WithPrecondition(cmd Command, precondition *Precondition) Command {
	switch c := cmd.(type) {
	case Create:
		c.If = precondition
		return c
	case Append:
		c.If = precondition
		return c
	case Delete:
		c.If = precondition
		return c
	case Trim:
		c.If = precondition
		return c
	case Erase:
		c.If = precondition
		return c
	case SetPolicy:
		c.If = precondition
		return c
	case SetLabels:
		c.If = precondition
		return c
	}
	return nil
}

// tagPrecondition begins the Precondition, which is the last optional field of a command.
const tagPrecondition = 32

func appendPrecondition(b []byte, c *Precondition) []byte {
	b = binary.AppendUvarint(append(b, tagPrecondition), c.Incarnation)
	for _, t := range [...]Tag{c.Match, c.NoneMatch} {
		b = append(b, byte(t.Kind))
		if t.Kind < OffsetTag {
			continue
		}
		b = binary.AppendUvarint(appendOffset(b, t.Tail), t.Start)
		policyAndClosed := t.Policy << 1
		if t.Closed {
			policyAndClosed |= 1
		}
		b = binary.AppendUvarint(b, policyAndClosed)
	}
	return b
}

func (d *decoder) precondition() Precondition {
	return Precondition{Incarnation: d.uvarint(), Match: d.tag(), NoneMatch: d.tag()}
}

func (d *decoder) tag() Tag {
	t := Tag{Kind: TagKind(d.flags(byte(EntityTag)))}
	if t.Kind >= OffsetTag {
		t.Tail, t.Start = d.offset(), d.uvarint()
		policyAndClosed := d.uvarint()
		t.Policy, t.Closed = policyAndClosed>>1, policyAndClosed&1 != 0
	}
	return t
}
