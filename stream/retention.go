package stream

import "strconv"

// Retention limits how much data a stream keeps. A trim removes the oldest appends if the newest
// Bytes bytes do not include them, or if they are older than Age. It removes complete appends only.
// The zero value keeps everything.
type Retention struct {
	Bytes uint64 // 0 for no limit
	Age   uint64 // in seconds; 0 for no limit
}

// ParseRetention parses Stream-Retention-Bytes and Stream-Retention-Age. nil means that the header
// is absent.
func ParseRetention(bytes, age *string) (r Retention, err error) {
	if bytes != nil {
		n, ok := parseCount(*bytes)
		if !ok || n == 0 {
			return r, malformed("Stream-Retention-Bytes", "is not an integer from 1 to 9007199254740991",
				"to keep everything, omit the header in a PUT, or send none in a PATCH")
		}
		r.Bytes = n
	}
	if age != nil {
		n, ok := parseCount(*age)
		if !ok || n == 0 || n > TTLSecondsMax {
			return r, malformed("Stream-Retention-Age", "is not an integer from 1 to 9007199254",
				"to keep everything, omit the header in a PUT, or send none in a PATCH")
		}
		r.Age = n
	}
	return r, nil
}

// IsNone reports whether the stream keeps everything.
func (r Retention) IsNone() bool { return r == Retention{} }

// BytesText returns the value of Stream-Retention-Bytes, or "" for no limit.
func (r Retention) BytesText() string { return countText(r.Bytes) }

// AgeText returns the value of Stream-Retention-Age, or "" for no limit.
func (r Retention) AgeText() string { return countText(r.Age) }

func countText(n uint64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatUint(n, 10)
}

// maxAge returns Age in the unit of Time.
func (r Retention) maxAge() Time { return Time(r.Age) * 1000 }

// Range is the range of positions from From to To.
type Range struct{ From, To uint64 }

// AppendBounds is the position and the time of an append.
type AppendBounds struct {
	Start, End uint64
	At         Time
}

// RetainedBytes returns the number of bytes that can be read.
func (s *State) RetainedBytes() uint64 { return s.End - s.Earliest }

// Retains reports whether an append is within both limits of the stream's retention.
func (s *State) Retains(a AppendBounds, now Time) bool {
	r := s.Retention
	return (r.Bytes == 0 || a.End+r.Bytes > s.End) && (r.Age == 0 || a.At > now-r.maxAge())
}

// CheckRetained rejects a position whose data was trimmed, erased or compacted.
func (s *State) CheckRetained(pos uint64) *Rejection {
	switch {
	case pos >= s.Earliest:
		return nil
	case s.Compaction != nil:
		return &Rejection{Code: Compacted, Detail: "the data after this offset was compacted; use the offset " +
			s.OffsetAt(s.Earliest).String() + " or a later one"}
	case pos < s.ErasedTo:
		return &Rejection{Code: Erased, Next: s.OffsetAt(s.Earliest)}
	}
	return &Rejection{Code: Trimmed, Next: s.OffsetAt(s.Earliest)}
}

// scheduleTrim sets the time of the next trim after an append. The time may be too early, but never
// too late.
func (d *decision) scheduleTrim(s *State) {
	switch r := s.Retention; {
	case r.Bytes > 0 && s.RetainedBytes() > r.Bytes:
		s.TrimAt = d.dueNow(s.TrimAt)
	case r.Age > 0 && s.TrimAt == 0:
		s.TrimAt = d.ageTrimTime(s, d.now)
	}
}

// trimPeriodMax is an hour. A change of this value requires a new feature level.
const trimPeriodMax Time = 60 * 60 * 1000

// trimPeriod returns the time between the trims for the age limit.
func (r Retention) trimPeriod() Time { return min(max(r.maxAge()/8, 1), trimPeriodMax) }

// ageTrimTime returns the time of the trim for an append: the first turn of its stream at which it has expired. A stream
// has one turn in each period, so many appends share a trim. The turns follow each other in the order of the incarnations,
// a millisecond apart, so streams whose records share a block are trimmed together, and never all streams at once.
func (d *decision) ageTrimTime(s *State, appendedAt Time) Time {
	at := max(appendedAt+s.Retention.maxAge(), 1)
	if d.view.FeatureLevel() < sharedTrimsFeatureLevel {
		return at
	}
	period := s.Retention.trimPeriod()
	turn := Time(s.Incarnation % uint64(period))
	return at + (turn+period-at%period)%period
}

// dueNow returns the time for work that is due at once. scheduled is its current time, or 0. The leader serves the
// oldest entries first, so a stream that moved to the back with each command would starve.
func (d *decision) dueNow(scheduled Time) Time {
	if scheduled != 0 && scheduled < d.now && d.view.FeatureLevel() >= steadyTrimsFeatureLevel {
		return scheduled
	}
	return max(d.now, 1)
}
