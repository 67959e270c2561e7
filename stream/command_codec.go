package stream

import (
	"encoding/binary"
	"fmt"
)

// Flags of encoded commands. A decoder rejects unknown flags.
const (
	flagClose = 1 << iota
	flagProducer
	flagFork
	flagForkOffset
	flagRaw
	flagIfMatch
	flagRetention
	flagLease
	flagCompact    = flagProducer   // Create has no producer, and Append has no Stream-Compact.
	flagLoaded     = flagIfMatch    // Create has no If-Match.
	flagCheckpoint = flagFork       // only of Append
	flagCreate     = flagForkOffset // only of Append
	flagPacked     = flagRaw        // only of Append

	createFlags = flagClose | flagFork | flagForkOffset | flagRaw | flagRetention | flagLease | flagCompact | flagLoaded
	appendFlags = flagCheckpoint | flagCreate | flagClose | flagProducer | flagIfMatch | flagLease | flagPacked
)

// AppendCommand appends the encoding of c to b. Nodes forward a command and store it in the log in
// the same encoding.
func AppendCommand(b []byte, c Command) []byte {
	b = appendFields(b, c)
	if precondition := PreconditionOf(c); precondition != nil {
		b = appendPrecondition(b, precondition)
	}
	return b
}

func appendFields(b []byte, c Command) []byte {
	b = append(b, byte(c.kind()))
	b = appendBytes(b, c.streamName())
	switch c := c.(type) {
	case Create:
		return appendPackedFields(appendCloseReason(appendLabels(appendCreate(b, c), c.Labels), c.CloseReason), &c)
	case Append:
		b = appendCloseReason(appendLabels(appendAppend(b, c), c.Labels), c.CloseReason)
		return appendOwnLifetime(appendMessageIDs(b, c.IDs), c.Lifetime)
	case SetLabels:
		return appendLabels(b, c.Labels)
	case Delete, Touch, Expire, OpenSession, Erase, RenewLease, Probe, RepairClock, ContinueErase, ContinueNumbering:
		return b
	case SetPolicy:
		return appendPolicy(append(b, byte(c.Parts)), c.Policy)
	case Purge, AgeProducers:
		return b
	case DropProducers:
		return c.appendTo(b)
	case AdvancePurge:
		return c.appendTo(b)
	case BlockFolder:
		return c.appendTo(b)
	case UnblockFolder:
		return c.appendTo(b)
	case ClearUnreadable:
		return appendNumbers(b, c.From, c.To)
	case Branch:
		return binary.AppendUvarint(b, c.Skip)
	case ExpireLease:
		return appendNumbers(b, c.Version.Incarnation, c.Version.End, c.Version.Number, c.Term)
	case Compact:
		return binary.AppendVarint(binary.AppendVarint(b, int64(c.MinAge)), int64(c.DeleteRetention))
	case TierCommand:
		return c.Operation.appendTo(b)
	case ChecksumRange:
		b = appendBytes(b, c.From)
		return binary.AppendUvarint(b, c.Bytes)
	case SubscriptionCommand:
		return appendBytes(b, c.Encoded)
	case Trim:
		if c.To == nil {
			return append(b, 0)
		}
		return appendOffset(append(b, 1), *c.To)
	}
	panic(fmt.Sprintf("stream: no encoding for %T", c))
}

// DecodeCommand decodes a command. Its payload refers to the memory of b.
func DecodeCommand(b []byte) (Command, error) { return decodeCommand(decoder{b: b}) }

func decodeCommand(d decoder) (Command, error) {
	k, name := commandKind(d.byte()), Name(d.string())
	var c Command
	switch k {
	case kindCreate:
		c = d.create(name)
	case kindAppend:
		c = d.append(name)
	case kindDelete:
		c = Delete{Name: name}
	case kindTouch:
		c = Touch{name}
	case kindExpire:
		c = Expire{name}
	case kindOpenSession:
		c = OpenSession{}
	case kindChecksumRange:
		c = ChecksumRange{From: d.string(), Bytes: d.uvarint()}
	case kindSubscriptionCommand:
		c = SubscriptionCommand{Encoded: d.bytes()}
	case kindTrim:
		c = d.trim(name)
	case kindErase:
		c = Erase{Name: name}
	case kindRenewLease:
		c = RenewLease{name}
	case kindExpireLease:
		c = ExpireLease{name, LeaseVersion{d.uvarint(), d.uvarint(), d.uvarint()}, d.uvarint()}
	case kindCompact:
		c = Compact{name, Time(d.varint()), Time(d.varint())}
	case kindTier, kindRecall:
		if c = (TierCommand{d.tierOperation()}); c.kind() != k {
			d.fail()
		}
	case kindContinueErase:
		c = ContinueErase{}
	case kindContinueNumbering:
		c = ContinueNumbering{}
	case kindPurge:
		c = Purge{}
	case kindAdvancePurge:
		c = d.advancePurge()
	case kindClearUnreadable:
		c = ClearUnreadable{name, Range{d.uvarint(), d.uvarint()}}
	case kindBranch:
		c = Branch{Skip: d.uvarint()}
	case kindSetPolicy:
		c = SetPolicy{Name: name, Parts: PolicyParts(d.flags(allPolicyParts)), Policy: d.policy()}
	case kindSetLabels:
		c = SetLabels{Name: name, Labels: d.labels()}
	case kindBlockFolder:
		c = BlockFolder{d.digest(), d.uvarint(), d.digest(), d.uvarint(), d.sealed()}
	case kindUnblockFolder:
		c = UnblockFolder{d.digest(), d.flags(1) != 0}
	case kindAgeProducers:
		c = AgeProducers{}
	case kindDropProducers:
		c = d.dropProducers(name)
	case kindProbe:
		c = Probe{}
	case kindRepairClock:
		c = RepairClock{}
	default:
		return nil, fmt.Errorf("stream: this version of mainstem does not support command kind %d; "+
			"start the version that wrote it, or upgrade this node", k)
	}
	if d.hasTag(tagPrecondition) {
		precondition := d.precondition()
		if c = WithPrecondition(c, &precondition); c == nil {
			d.fail()
		}
	}
	return c, d.done()
}

func (c Create) flags() (flags byte) {
	if c.Closed {
		flags |= flagClose
	}
	if c.Compact {
		flags |= flagCompact
	}
	if c.Body.Raw {
		flags |= flagRaw
	}
	if c.Fork != nil {
		flags |= flagFork
		if c.Fork.Loaded != nil {
			flags |= flagLoaded
		}
		if c.Fork.Offset != nil {
			flags |= flagForkOffset
		}
	}
	if !c.Retention.IsNone() {
		flags |= flagRetention
	}
	if c.Lease != nil {
		flags |= flagLease
	}
	return flags
}

func appendCreate(b []byte, c Create) []byte {
	b = append(b, c.flags())
	b = appendBytes(b, c.ContentType)
	b = appendLifetime(b, c.Lifetime)
	if !c.Retention.IsNone() {
		b = appendRetention(b, c.Retention)
	}
	if f := c.Fork; f != nil {
		b = appendBytes(b, f.Source)
		if f.Offset != nil {
			b = appendOffset(b, *f.Offset)
		}
		b = binary.AppendUvarint(b, f.SubOffset)
		if f.Loaded != nil {
			b = appendBytes(appendOffset(b, f.Loaded.At), c.loaded().unlessPacked().Data)
		}
	}
	if c.Lease != nil {
		b = appendLeaseRequest(b, c.Lease)
	}
	b = appendPayload(b, c.Body.unlessPacked())
	if c.Checkpoint != "" { // Optional fields follow in the order of their tags.
		b = appendBytes(append(b, tagCheckpoint), c.Checkpoint)
	}
	return appendCreatePolicy(b, &c)
}

func (d *decoder) create(name Name) Create {
	flags := d.flags(createFlags)
	c := Create{Name: name, Closed: flags&flagClose != 0, Compact: flags&flagCompact != 0}
	c.ContentType = d.contentType()
	c.Lifetime = d.lifetime()
	if flags&flagRetention != 0 {
		c.Retention = d.retention()
	}
	if flags&flagFork != 0 {
		c.Fork = &Fork{Source: Name(d.string())}
		if flags&flagForkOffset != 0 {
			at := d.offset()
			c.Fork.Offset = &at
		}
		c.Fork.SubOffset = d.uvarint()
		if flags&flagLoaded != 0 {
			c.Fork.Loaded = &LoadedBytes{At: d.offset(), Data: d.bytes()}
		}
	} else if flags&flagLoaded != 0 {
		d.fail()
	}
	if flags&flagLease != 0 {
		c.Lease = d.leaseRequest()
	}
	c.Body = d.payload(false)
	if d.hasTag(tagCheckpoint) {
		c.Checkpoint = d.string()
	}
	d.createPolicy(&c)
	c.Labels, c.CloseReason = d.labels(), d.closeReason()
	d.packedFields(&c)
	c.Body.Raw = flags&flagRaw != 0
	return c
}

func (c Append) flags() (flags byte) {
	if c.Body.Packed != nil {
		flags |= flagPacked
	}
	if c.Close {
		flags |= flagClose
	}
	if c.Producer != nil {
		flags |= flagProducer
	}
	if c.Checkpoint != "" {
		flags |= flagCheckpoint
	}
	if c.IfMatch != nil {
		flags |= flagIfMatch
	}
	if c.Create != nil {
		flags |= flagCreate
	}
	if c.Lease != nil {
		flags |= flagLease
	}
	return flags
}

func appendAppend(b []byte, c Append) []byte {
	b = append(b, c.flags())
	b = appendBytes(b, c.ContentType)
	b = appendBytes(b, c.Seq)
	if c.Checkpoint != "" {
		b = appendBytes(b, c.Checkpoint)
	}
	if c.Create != nil {
		b = appendPolicy(b, *c.Create)
	}
	if c.IfMatch != nil {
		b = appendOffset(b, *c.IfMatch)
	}
	if p := c.Producer; p != nil {
		b = appendBytes(b, p.ID)
		b = binary.AppendUvarint(b, p.Epoch)
		b = binary.AppendUvarint(b, p.Seq)
	}
	if c.Lease != nil {
		b = appendLeaseRequest(b, c.Lease)
	}
	if c.Body.Packed != nil {
		return appendPackedPayload(b, c.Body)
	}
	return appendPayload(b, c.Body)
}

func (d *decoder) append(name Name) Append {
	flags := d.flags(appendFlags)
	c := Append{Name: name, Close: flags&flagClose != 0}
	c.ContentType = d.contentType()
	c.Seq = d.string()
	if flags&flagCheckpoint != 0 {
		c.Checkpoint = d.string()
	}
	if flags&flagCreate != 0 {
		defaults := d.policy()
		c.Create = &defaults
	}
	if flags&flagIfMatch != 0 {
		at := d.offset()
		c.IfMatch = &at
	}
	if flags&flagProducer != 0 {
		c.Producer = &Producer{ID: d.string(), Epoch: d.uvarint(), Seq: d.uvarint()}
	}
	if flags&flagLease != 0 {
		c.Lease = d.leaseRequest()
	}
	c.Body = d.payload(flags&flagPacked != 0)
	c.Labels, c.CloseReason = d.labels(), d.closeReason()
	c.IDs, c.Lifetime = d.messageIDs(), d.ownLifetime()
	return c
}

func (d *decoder) trim(name Name) Trim {
	switch d.byte() {
	case 0:
		return Trim{Name: name}
	case 1:
		to := d.offset()
		return Trim{Name: name, To: &to}
	}
	d.fail()
	return Trim{}
}

func (d *decoder) flags(known byte) byte {
	f := d.byte()
	if f&^known != 0 {
		d.fail()
	}
	return f
}
