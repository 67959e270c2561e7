package stream

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	patternBytesMax    = NameBytesMax
	patternSegmentsMax = 64
)

// Pattern is a set of stream names. * stands for one segment of a name, ** for any number of
// segments including none, and everything else for itself.
type Pattern struct {
	text     string
	segments []Segment
}

// Segment is a part of a pattern between slashes.
type Segment struct {
	Kind SegmentKind
	Text string // for Literal and Prefixed, in the canonical form of names
}

// SegmentKind is the kind of a segment.
type SegmentKind uint8

// The kinds of segments.
const (
	Literal  SegmentKind = iota
	AnyOne               // *
	AnyMany              // **
	Prefixed             // text%2F*, only from ParseCredentialPattern
)

// ParsePattern parses a pattern. A literal star is written as %2A. Literal segments may use any
// escaped form of a name.
//
// Replicated commands use this function. A change of the accepted syntax needs a new feature level.
func ParsePattern(s string) (Pattern, error) { return parsePattern(s, parseSegment) }

// ParseCredentialPattern is like ParsePattern, but a segment may also end with %2F*. This star stands
// for the rest of the segment. The result must not be used in replicated commands.
func ParseCredentialPattern(s string) (Pattern, error) {
	return parsePattern(s, parseCredentialSegment)
}

func parsePattern(s string, parse func(string) (Segment, error)) (Pattern, error) {
	switch {
	case s == "":
		return Pattern{}, errors.New("the pattern is empty; use one like events/*, or ** for all streams")
	case len(s) > patternBytesMax:
		return Pattern{}, fmt.Errorf("the pattern is longer than %d bytes; use a shorter one",
			patternBytesMax)
	}
	parts := strings.Split(s, "/")
	if len(parts) > patternSegmentsMax {
		return Pattern{}, fmt.Errorf("the pattern has more than %d segments; use ** for several segments",
			patternSegmentsMax)
	}
	p := Pattern{segments: make([]Segment, 0, len(parts))}
	for i, part := range parts {
		g, err := parse(part)
		if err != nil {
			return Pattern{}, err
		}
		if g.Kind == AnyMany && i > 0 && p.segments[len(p.segments)-1].Kind == AnyMany {
			continue // "**/**" matches the same names as "**"
		}
		p.segments = append(p.segments, g)
	}
	// Escaping can make the pattern longer. String must return a pattern that its parser accepts.
	if p.text = p.format(); len(p.text) > patternBytesMax {
		return Pattern{}, fmt.Errorf("the pattern is longer than %d bytes after escaping; use a shorter one",
			patternBytesMax)
	}
	return p, nil
}

func parseSegment(s string) (Segment, error) {
	switch {
	case s == "*":
		return Segment{Kind: AnyOne}, nil
	case s == "**":
		return Segment{Kind: AnyMany}, nil
	case strings.Contains(s, "*"):
		return Segment{}, fmt.Errorf("the pattern segment %.80q combines * with other characters; * and ** "+
			"stand for whole segments; write a literal star as %%2A", s)
	case s == "":
		return Segment{}, nil
	}
	name, err := ParseName(s)
	if err != nil {
		return Segment{}, fmt.Errorf("the pattern segment %.80q is not valid in a stream name: %w", s, err)
	}
	return Segment{Text: string(name)}, nil
}

func parseCredentialSegment(s string) (Segment, error) {
	if !strings.HasSuffix(s, "%2F*") && !strings.HasSuffix(s, "%2f*") {
		return parseSegment(s)
	}
	g, err := parseSegment(strings.TrimSuffix(s, "*"))
	if err != nil {
		return Segment{}, err
	}
	return Segment{Kind: Prefixed, Text: g.Text}, nil
}

// match reports whether g matches one segment of a name. g must not be AnyMany.
func (g Segment) match(part string) bool {
	return g.Kind == AnyOne || g.Text == part || g.Kind == Prefixed && strings.HasPrefix(part, g.Text)
}

// ExactPattern returns the pattern that matches only n.
func ExactPattern(n Name) Pattern {
	var p Pattern
	for part := range strings.SplitSeq(string(n), "/") {
		p.segments = append(p.segments, Segment{Text: part})
	}
	p.text = p.format()
	return p
}

// format returns the canonical form of the pattern.
func (p Pattern) format() string {
	var b strings.Builder
	for i, g := range p.segments {
		if i > 0 {
			b.WriteByte('/')
		}
		switch g.Kind {
		case AnyOne:
			b.WriteByte('*')
		case AnyMany:
			b.WriteString("**")
		default:
			b.WriteString(strings.ReplaceAll(g.Text, "*", "%2A"))
			if g.Kind == Prefixed {
				b.WriteByte('*')
			}
		}
	}
	return b.String()
}

// String returns the canonical form of the pattern, which its parser accepts.
func (p Pattern) String() string { return p.text }

// Segments returns the segments of the pattern. The caller must not change them.
func (p Pattern) Segments() []Segment { return p.segments }

// Prefix returns the common prefix of all names that match, to limit a listing.
func (p Pattern) Prefix() string {
	var b strings.Builder
	for i, g := range p.segments {
		if g.Kind != Literal {
			break
		}
		b.WriteString(g.Text)
		// "a/**" matches "a" too, which has no slash.
		if i+1 < len(p.segments) && p.segments[i+1].Kind != AnyMany {
			b.WriteByte('/')
		}
	}
	return b.String()
}

// Match reports whether the pattern matches the whole name. It compares the segments before the first **
// and after the last one at the ends of the name, so only a pattern with several ** reads the whole name.
func (p Pattern) Match(name Name) bool {
	pattern, rest, more := p.segments, string(name), true // more: rest has a segment, which can be empty
	for ; len(pattern) > 0 && pattern[0].Kind != AnyMany; pattern = pattern[1:] {
		if !more {
			return false
		}
		var part string
		part, rest, more = strings.Cut(rest, "/")
		if !pattern[0].match(part) {
			return false
		}
	}
	if len(pattern) == 0 {
		return !more
	}
	for ; pattern[len(pattern)-1].Kind != AnyMany; pattern = pattern[:len(pattern)-1] {
		slash := strings.LastIndexByte(rest, '/')
		if !more || !pattern[len(pattern)-1].match(rest[slash+1:]) {
			return false
		}
		rest, more = rest[:max(slash, 0)], slash >= 0
	}
	return matchInside(pattern, rest, more)
}

// matchInside matches a pattern that begins and ends with **. If a comparison fails, it returns to the
// last ** only: whatever an earlier ** could match, the last one can match too.
func matchInside(pattern []Segment, rest string, more bool) bool {
	back, from := 0, rest // the last **, and where the segments after it are compared
	for at := 0; at < len(pattern)-1; at++ {
		if !more {
			return false
		}
		if pattern[at].Kind == AnyMany {
			found := strings.Index(rest, pattern[at+1].Text) // No earlier segment can match.
			if found < 0 {
				return false
			}
			rest = rest[strings.LastIndexByte(rest[:found], '/')+1:]
			back, from = at, rest
			continue
		}
		var part string
		part, rest, more = strings.Cut(rest, "/")
		if !pattern[at].match(part) {
			_, rest, more = strings.Cut(from, "/")
			at = back - 1
		}
	}
	return true
}

// Covers reports whether p matches every name that q matches. A true result is always right. A false
// result can be wrong if it matters that a name has a segment: `*/**` covers `**`, but Covers returns false.
func (p Pattern) Covers(q Pattern) bool {
	// row[j] reports whether the segments of p so far cover the first j segments of q.
	row := make([]bool, len(q.segments)+1)
	row[0] = true
	for _, s := range p.withOpenStars() {
		next := make([]bool, len(row))
		next[0] = s.Kind == AnyMany && row[0]
		for j, o := range q.segments {
			switch s.Kind {
			case AnyMany:
				next[j+1] = row[j+1] || next[j] // ** matches no further segment, or one more
			case AnyOne:
				next[j+1] = row[j] && o.Kind != AnyMany
			case Prefixed:
				next[j+1] = row[j] && (o.Kind == Literal || o.Kind == Prefixed) && s.match(o.Text)
			default:
				next[j+1] = row[j] && o.Kind == Literal && s.Text == o.Text
			}
		}
		row = next
	}
	return len(p.segments) > 0 && len(q.segments) > 0 && row[len(q.segments)]
}

// withOpenStars returns equivalent segments in which a * next to a ** has ** on both sides. The order of such
// wildcards then has no effect on Covers.
func (p Pattern) withOpenStars() (segments []Segment) {
	many := Segment{Kind: AnyMany}
	for rest := p.segments; len(rest) > 0; {
		n := 0 // of the wildcards at the start of rest
		for n < len(rest) && (rest[n].Kind == AnyOne || rest[n].Kind == AnyMany) {
			n++
		}
		run := rest[:max(n, 1)]
		rest = rest[len(run):]
		if !slices.Contains(run, many) {
			segments = append(segments, run...)
			continue
		}
		segments = append(segments, many)
		for _, s := range run {
			if s.Kind == AnyOne {
				segments = append(segments, s, many)
			}
		}
	}
	return segments
}
