package stream

import "slices"

// SetPolicy changes parts of the policy of a stream, and renews its TTL. It counts as adding no data, so
// that a shorter TTL or retention can free a full disk.
//
// Bound: one state.
type SetPolicy struct {
	Name   Name
	Parts  PolicyParts // The other parts of Policy are ignored.
	Policy Policy
	If     *Precondition // nil for none
}

// PolicyParts is a set of parts of a Policy.
type PolicyParts uint8

// The parts of a Policy.
const (
	PartLifetime PolicyParts = 1 << iota
	PartTTLAfterClose
	PartRetentionBytes
	PartRetentionAge

	allPolicyParts = 1<<iota - 1
)

func (SetPolicy) kind() commandKind  { return kindSetPolicy }
func (c SetPolicy) streamName() Name { return c.Name }

func (d *decision) setPolicy(c SetPolicy) (Outcome, *Rejection) {
	s, rej := d.matching(c.Name, c.If)
	if rej != nil {
		return Outcome{}, rej
	}
	next, requested, retention := *s, s.requested(), s.Retention
	next.Requested = &requested
	if c.Parts&PartLifetime != 0 {
		next.Lifetime, next.LifetimeFromRule, next.HeldUntil, next.BeforeClose = c.Policy.Lifetime, false, 0, nil
	}
	if c.Parts&PartTTLAfterClose != 0 {
		next.TTLAfterClose = c.Policy.TTLAfterClose
	}
	if c.Parts&PartRetentionBytes != 0 {
		retention.Bytes = c.Policy.Retention.Bytes
	}
	if c.Parts&PartRetentionAge != 0 {
		retention.Age = c.Policy.Retention.Age
	}
	if s.IsCompacted() && !retention.IsNone() {
		return Outcome{}, malformed("a stream with Stream-Compact", "cannot have a retention",
			"append delete messages instead")
	}
	if retention != s.Retention {
		next.setRetention(retention, d.dueNow(s.TrimAt))
	}
	if rej := d.checkTotal(uint64(len(next.Lifetime.text)), uint64(len(s.Lifetime.text))); rej != nil {
		return Outcome{}, rej
	}
	next.applyTTLAfterClose()
	if next.renewDeadline(d.now); next.Deadline == 0 {
		next.IndexedDeadline = 0
	}
	d.put(c.Name, next)
	return Outcome{Next: next.Tail(), Closed: next.Closed}, nil
}

// CanBeFirst reports whether an append can be the first one of a stream. Any other append continues a stream
// that has expired or was deleted, and must not create it again.
func (c *Append) CanBeFirst() bool {
	return !c.Body.Empty() && (c.Producer == nil || c.Producer.Seq == 0) && (c.IfMatch == nil || c.IfMatch.IsZero()) &&
		!c.If.needsStream()
}

// appendOrCreate executes an append, which creates its stream if Append.Create permits. A rejected append creates nothing.
func (d *decision) appendOrCreate(c Append) (Outcome, *Rejection) {
	if c.Create == nil || !c.CanBeFirst() {
		return d.append(c)
	}
	d.retireIfErased(c.Name)
	if d.unexpired(c.Name) != nil {
		return d.append(c)
	}
	removals := slices.Clone(d.change.Streams)
	create := Create{Name: c.Name, ContentType: c.ContentType, Defaults: *c.Create}
	if c.Lifetime != nil {
		create.Lifetime = *c.Lifetime
	}
	if _, rej := d.create(create); rej != nil {
		return Outcome{}, rej
	}
	c.If = nil // It was true for the missing stream.
	out, rej := d.append(c)
	if rej != nil {
		d.change.Streams, d.change.Allocated = append(d.change.Streams[:0], removals...), 0
		return Outcome{}, rej
	}
	out.Created = true
	return out, nil
}
