package stream

// AppendExtent appends the encoding of e to b.
func AppendExtent(b []byte, e Extent) []byte {
	return appendNumbers(b, e.Incarnation, e.From, e.To, e.Object.Epoch, e.Object.Sequence, e.Offset,
		uint64(e.Checksum), e.UsedBytes)
}

// DecodeExtent decodes the result of AppendExtent.
func DecodeExtent(b []byte) (Extent, error) {
	d := decoder{b: b}
	e := Extent{d.span(), d.objectID(), d.uvarint(), uint32(d.uvarint()), d.uvarint()}
	return e, d.done()
}

// AppendObject appends the encoding of o to b.
func AppendObject(b []byte, o Object) []byte {
	b = appendBytes(appendNumbers(b, o.ID.Epoch, o.ID.Sequence), o.Owner)
	b = appendNumbers(b, o.Bytes, o.DataBytes, o.UsedBytes, o.RecordedIndex, o.ReleasedIndex,
		uint64(o.ReleasedAt), uint64(o.ShrunkAt))
	if o.HasErased {
		return append(b, 1)
	}
	return append(b, 0)
}

// DecodeObject decodes the result of AppendObject.
func DecodeObject(b []byte) (Object, error) {
	d := decoder{b: b}
	o := Object{d.objectID(), d.string(), d.uvarint(), d.uvarint(), d.uvarint(), d.uvarint(), d.uvarint(),
		Time(d.uvarint()), Time(d.uvarint()), d.flags(1) != 0}
	return o, d.done()
}

// AppendHold appends the encoding of h to b.
func AppendHold(b []byte, h Hold) []byte {
	return appendNumbers(appendBytes(b, h.ID), h.From, h.To, uint64(h.At))
}

// DecodeHold decodes the result of AppendHold.
func DecodeHold(b []byte) (Hold, error) {
	d := decoder{b: b}
	h := Hold{d.string(), d.uvarint(), d.uvarint(), Time(d.uvarint())}
	return h, d.done()
}

// AppendTierState appends the encoding of s to b.
func AppendTierState(b []byte, s TierState) []byte {
	b = appendBytes(appendBytes(b, s.Owner), s.Token)
	return appendNumbers(b, s.Last.Epoch, s.Last.Sequence, s.LocalBytes, s.ArchivedBytes, s.Objects, s.ObjectBytes,
		uint64(s.Mode), s.RecalledIndex)
}

// DecodeTierState decodes the result of AppendTierState.
func DecodeTierState(b []byte) (TierState, error) {
	d := decoder{b: b}
	s := TierState{d.string(), d.string(), d.objectID(), d.uvarint(), d.uvarint(), d.uvarint(), d.uvarint(),
		d.tierMode(), d.uvarint()}
	return s, d.done()
}

func (d *decoder) span() Span         { return Span{d.uvarint(), d.uvarint(), d.uvarint()} }
func (d *decoder) objectID() ObjectID { return ObjectID{d.uvarint(), d.uvarint()} }

func (d *decoder) tierMode() TierMode {
	if m := TierMode(d.byte()); m <= TierResuming {
		return m
	}
	d.fail()
	return TierOn
}
