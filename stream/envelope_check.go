package stream

import (
	"errors"
	"fmt"
)

// CheckEnvelope returns an error unless every replica can apply the envelope. A replica stops at an
// entry that it cannot apply, so the leader calls CheckEnvelope before it proposes an envelope from
// another node.
//
// The function checks the encoding, the feature level and the range of every value. It does not
// check whether JSON messages are valid JSON. checkSubscription checks the content of a
// SubscriptionCommand. It does not allocate for an Append with a common content type and no IDs.
func CheckEnvelope(envelope []byte, checkSubscription func(encoded []byte) error) error {
	h, rest, err := ParseHeader(envelope)
	switch {
	case err != nil:
		return err
	case len(rest) == 0:
		return errors.New("envelope: no commands")
	}
	for i := 0; len(rest) > 0; i++ {
		var command []byte
		if command, rest, err = cutCommand(rest); err == nil {
			err = checkCommand(command, h.FeatureLevel, checkSubscription)
		}
		if err != nil {
			return fmt.Errorf("envelope: command %d: %w", i, err)
		}
	}
	return nil
}

func checkCommand(b []byte, level byte, checkSubscription func(encoded []byte) error) error {
	if len(b) > 0 && commandKind(b[0]) == kindAppend {
		return checkAppend(b, level)
	}
	c, err := DecodeCommand(b)
	if err != nil {
		return err
	}
	if required := RequiredFeatureLevel(c); required > level {
		return levelError(required, level)
	}
	switch c := c.(type) {
	case OpenSession, ChecksumRange, Probe, RepairClock, ContinueErase, ContinueNumbering, Purge, AdvancePurge, UnblockFolder,
		AgeProducers:
		return nil
	case BlockFolder:
		if c.Seconds < 1 || c.Seconds > BlockSecondsMax {
			return errOutOfRange
		}
		return nil
	case Branch:
		if c.Skip > BranchSkipMax {
			return errOutOfRange
		}
		return nil
	case SubscriptionCommand:
		return checkSubscription(c.Encoded)
	case Create:
		return c.check()
	case TierCommand:
		return c.Check()
	case Compact:
		if min(c.MinAge, c.DeleteRetention) < 0 || max(c.MinAge, c.DeleteRetention) > IntegerMax {
			return errOutOfRange
		}
	case SetPolicy:
		if !c.Policy.isInRange() {
			return errOutOfRange
		}
	case DropProducers:
		if !c.isInRange() {
			return errOutOfRange
		}
	case SetLabels:
		if !c.Labels.isChange() {
			return errOutOfRange
		}
	case Expire, ClearUnreadable:
		if c.streamName().IsRetired() {
			return nil
		}
	case Trim:
		if c.To != nil && c.To.Pos > offsetMax {
			return errOutOfRange
		}
	}
	return CheckName(string(c.streamName()))
}

var errOutOfRange = errors.New("a value is out of range")

func levelError(required, level byte) error {
	return fmt.Errorf("the command requires feature level %d, and the envelope has level %d", required, level)
}

// checkAppend checks an encoded Append. It reads the fields in the order of decoder.append, but
// does not build the command.
func checkAppend(b []byte, level byte) error {
	d := decoder{b: b[1:]}
	name := d.bytes()
	flags := d.flags(appendFlags)
	contentType := d.contentType()
	d.bytes() // Stream-Seq can have any value
	inRange := flags&flagCheckpoint == 0 || isCheckpointName(d.bytes())
	if flags&flagCreate != 0 {
		inRange = d.policy().isInRange() && inRange
	}
	if flags&flagIfMatch != 0 {
		inRange = d.offset().Pos <= offsetMax && inRange
	}
	if flags&flagProducer != 0 {
		id, epoch, seq := d.bytes(), d.uvarint(), d.uvarint()
		inRange = inRange && len(id) > 0 && len(id) <= producerIDBytesMax && epoch <= IntegerMax &&
			seq <= IntegerMax
	}
	if flags&flagLease != 0 && d.leaseRequest().check() != nil {
		inRange = false
	}
	framed := d.checkPayload(contentType, flags&flagPacked != 0)
	required := appendFeatureLevel(flags)
	if labels := d.labels(); labels != "" {
		required, inRange = max(required, LabelsFeatureLevel), inRange && labels.isChange()
	}
	if reason := d.closeReason(); reason != NoCloseReason {
		required = max(required, reason.featureLevel())
	}
	if d.messageIDs() != nil {
		required = max(required, MessageIDsFeatureLevel)
	}
	if l := d.ownLifetime(); l != nil {
		required, inRange = max(required, AppendLifetimeFeatureLevel), inRange && Policy{Lifetime: *l}.isInRange()
	}
	if d.hasTag(tagPrecondition) {
		d.precondition()
		required = max(required, PreconditionsFeatureLevel)
	}
	if err := d.done(); err != nil {
		return err
	}
	switch {
	case required > level:
		return levelError(required, level)
	case !inRange:
		return errOutOfRange
	case !framed:
		return errFraming
	case !isPlainName(name):
		if err := CheckName(string(name)); err != nil {
			return err
		}
	}
	return checkContentType(contentType)
}

var errFraming = errors.New("the encoding of the body does not match its content type")

// checkPayload reads a payload and reports whether it has the form that Frame returns. Unlike
// isFramed, it allocates only for a packed body, because the leader checks every forwarded append.
func (d *decoder) checkPayload(t ContentType, isPacked bool) bool {
	n := d.count()
	lengths := *d
	for range n {
		d.uvarint()
	}
	data, _ := d.payloadData(isPacked)
	if n == 0 {
		return len(data) == 0 || !t.JSON()
	}
	for range n {
		var ok bool
		if data, ok = cutMessage(data, lengths.uvarint()); !ok {
			return false
		}
	}
	return len(data) == 0 && t.JSON()
}

// cutMessage removes the first message of data, which has n bytes including its comma.
func cutMessage(data []byte, n uint64) (rest []byte, ok bool) {
	if n < 2 || n > uint64(len(data)) || data[n-1] != ',' {
		return nil, false
	}
	return data[n:], true
}

func (c *Create) check() error {
	if err := errors.Join(CheckName(string(c.Name)), checkContentType(c.ContentType)); err != nil {
		return err
	}
	if f := c.Fork; f != nil {
		if err := CheckName(string(f.Source)); err != nil {
			return err
		}
		if f.SubOffset > IntegerMax || f.Offset != nil && f.Offset.Pos > offsetMax {
			return errOutOfRange
		}
	}
	if !c.Policy.isInRange() || !c.Defaults.isInRange() || c.Labels != "" && !c.Labels.isChange() {
		return errOutOfRange
	}
	if c.Lease != nil && c.Lease.check() != nil || c.Checkpoint != "" && !isCheckpointName(c.Checkpoint) {
		return errOutOfRange
	}
	// The body of a fork that inherits its content type is framed when the type is known.
	inherits := c.Fork != nil && c.ContentType == ""
	if !c.Body.Raw && !c.Body.Empty() && (inherits || !c.Body.isFramed(c.ContentType)) {
		return errFraming
	}
	return nil
}

// isFramed reports whether Frame could have returned the payload for a body of type t.
func (p Payload) isFramed(t ContentType) bool {
	if p.Messages == nil {
		return !t.JSON()
	}
	data := p.Data
	for _, n := range p.Messages {
		var ok bool
		if data, ok = cutMessage(data, uint64(n)); !ok {
			return false
		}
	}
	return len(data) == 0 && t.JSON()
}

func checkContentType(t ContentType) error {
	if t == "application/json" || t == DefaultContentType || t == "text/plain" {
		return nil
	}
	parsed, err := ParseContentType(string(t))
	if err == nil && parsed != t {
		return errors.New("the content type has spaces around it")
	}
	return err
}

// CheckName returns an error unless s is a stream name in its canonical form.
func CheckName(s string) error {
	name, err := ParseName(s)
	if err == nil && string(name) != s {
		return errors.New("the stream name is not in its canonical form")
	}
	return err
}

// isPlainName reports whether b is a valid name without escapes and without a segment that begins
// with a dot. Most names are like this. CheckName decides about the others.
func isPlainName(b []byte) bool {
	segment := true // the next byte begins a segment
	for _, c := range b {
		if !isLiteral(c) || segment && c == '.' {
			return false
		}
		segment = c == '/'
	}
	return len(b) > 0 && len(b) <= NameBytesMax
}
