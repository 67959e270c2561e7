package stream

import (
	"cmp"
	"encoding/binary"
	"time"
)

// Policy determines how long a stream and its data stay. The zero value keeps everything. Create, State and Info embed it.
type Policy struct {
	Lifetime      Lifetime
	TTLAfterClose uint64 // in seconds; it replaces Lifetime when the stream is closed; 0 for none
	Retention     Retention
}

// TTLOf returns the lifetime with a TTL of whole seconds, or no lifetime for 0.
func TTLOf(ttl time.Duration) Lifetime {
	if ttl == 0 {
		return Lifetime{}
	}
	return Lifetime{kind: lifetimeTTL, ttl: uint64(ttl / time.Second)}
}

// ParseTTLAfterClose parses Stream-TTL-After-Close. nil means that the header is absent.
func ParseTTLAfterClose(value *string) (uint64, error) {
	if value == nil {
		return 0, nil
	}
	n, ok := parseCount(*value)
	if !ok || n == 0 || n > TTLSecondsMax {
		return 0, malformed("Stream-TTL-After-Close", "is not an integer from 1 to 9007199254",
			"send a number of seconds like 1800")
	}
	return n, nil
}

// expires reports whether a stream with this policy expires, at least after it is closed.
func (p Policy) expires() bool { return !p.Lifetime.IsNone() || p.TTLAfterClose != 0 }

func (p Policy) isInRange() bool {
	if p.Lifetime.kind == lifetimeExpiresAt {
		if l, err := ParseLifetime(nil, &p.Lifetime.text); err != nil || l != p.Lifetime {
			return false
		}
	}
	return max(p.Lifetime.ttl, p.TTLAfterClose, p.Retention.Age) <= TTLSecondsMax && p.Retention.Bytes <= IntegerMax
}

// requested returns the policy in the request that created the stream.
func (s *State) requested() Policy {
	if s.Requested != nil {
		return *s.Requested
	}
	return s.Policy
}

// applyDefaults gives the new stream s the values of c.Defaults that it has neither from c nor from its
// source. A lifetime of the client excludes both TTLs of the rule, which could delete the stream earlier
// than the client expects. A stream with rows gets no retention, which would remove current rows.
func (c *Create) applyDefaults(s *State, now Time) {
	before, defaults := s.Policy, c.Defaults
	if !before.expires() && defaults.expires() {
		s.Lifetime, s.TTLAfterClose, s.LifetimeFromRule = defaults.Lifetime, defaults.TTLAfterClose, true
	}
	if s.Compaction == nil && !defaults.Retention.IsNone() {
		s.setRetention(Retention{
			Bytes: cmp.Or(s.Retention.Bytes, defaults.Retention.Bytes),
			Age:   cmp.Or(s.Retention.Age, defaults.Retention.Age),
		}, now)
	}
	if s.Policy != before || s.TTLAfterClose != 0 {
		requested := c.Policy
		s.Requested = &requested
	}
	s.applyTTLAfterClose()
}

// applyTTLAfterClose replaces the lifetime of a closed stream. The caller then renews the deadline.
func (s *State) applyTTLAfterClose() {
	if !s.Closed || s.TTLAfterClose == 0 {
		return
	}
	if !s.LifetimeFromRule {
		open := Policy{Lifetime: s.Lifetime, TTLAfterClose: s.TTLAfterClose}
		if s.BeforeClose != nil {
			open.Lifetime = s.BeforeClose.Lifetime
		}
		s.BeforeClose = &open
	}
	s.Lifetime, s.TTLAfterClose, s.HeldUntil = Lifetime{kind: lifetimeTTL, ttl: s.TTLAfterClose}, 0, 0
}

// policyForForks returns the lifetimes that a fork inherits. A fork begins open, so they are those before the
// close. The exception is an expiry time that has passed, with which the fork would never exist.
func (s *State) policyForForks(now Time) Policy {
	if p := s.BeforeClose; p != nil && (p.Lifetime.kind != lifetimeExpiresAt || p.Lifetime.at > now) {
		return *p
	}
	return s.Policy
}

// setRetention replaces the retention. A trim at trimAt applies it to the existing data.
func (s *State) setRetention(r Retention, trimAt Time) {
	s.Retention, s.TrimAt = r, 0
	if !r.IsNone() && s.RetainedBytes() > 0 {
		s.TrimAt = max(trimAt, 1)
	}
}

// appendPolicy writes no tags, and stored states, log entries and entity tags depend on its layout. Do not add a field here.
func appendPolicy(b []byte, p Policy) []byte {
	return appendRetention(binary.AppendUvarint(appendLifetime(b, p.Lifetime), p.TTLAfterClose), p.Retention)
}

func (d *decoder) policy() Policy {
	return Policy{Lifetime: d.lifetime(), TTLAfterClose: d.uvarint(), Retention: d.retention()}
}

// Tags of optional fields of Create.
const (
	tagCreateDefaults      = 4
	tagCreateTTLAfterClose = 5
)

func appendCreatePolicy(b []byte, c *Create) []byte {
	if c.Defaults != (Policy{}) {
		b = appendPolicy(append(b, tagCreateDefaults), c.Defaults)
	}
	if c.TTLAfterClose != 0 {
		b = binary.AppendUvarint(append(b, tagCreateTTLAfterClose), c.TTLAfterClose)
	}
	return b
}

func (d *decoder) createPolicy(c *Create) {
	if d.hasTag(tagCreateDefaults) {
		c.Defaults = d.policy()
	}
	if d.hasTag(tagCreateTTLAfterClose) {
		c.TTLAfterClose = d.uvarint()
	}
}

const tagOwnLifetime = 25 // of an Append

func appendOwnLifetime(b []byte, l *Lifetime) []byte {
	if l == nil {
		return b
	}
	return appendLifetime(append(b, tagOwnLifetime), *l)
}

func (d *decoder) ownLifetime() *Lifetime {
	if !d.hasTag(tagOwnLifetime) {
		return nil
	}
	return new(d.lifetime())
}

// Tags of optional fields of State.
const (
	tagTTLAfterClose    = 14
	tagRequested        = 15
	tagLifetimeFromRule = 16
	tagBeforeClose      = 17
)

func appendPolicyFields(b []byte, s *State) []byte {
	if s.TTLAfterClose != 0 {
		b = binary.AppendUvarint(append(b, tagTTLAfterClose), s.TTLAfterClose)
	}
	if s.Requested != nil {
		b = appendPolicy(append(b, tagRequested), *s.Requested)
	}
	if s.LifetimeFromRule {
		b = append(b, tagLifetimeFromRule)
	}
	if s.BeforeClose != nil {
		b = appendPolicy(append(b, tagBeforeClose), *s.BeforeClose)
	}
	return b
}

func (d *decoder) policyFields(s *State) {
	if d.hasTag(tagTTLAfterClose) {
		s.TTLAfterClose = d.uvarint()
	}
	if d.hasTag(tagRequested) {
		requested := d.policy()
		s.Requested = &requested
	}
	s.LifetimeFromRule = d.hasTag(tagLifetimeFromRule)
	if d.hasTag(tagBeforeClose) {
		open := d.policy()
		s.BeforeClose = &open
	}
}
